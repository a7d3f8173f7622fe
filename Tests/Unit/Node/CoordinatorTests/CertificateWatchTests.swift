import ClusterModel
import Foundation
import Synchronization
import Testing
import TransportSecurity

@testable import Coordinator

@Suite struct CertificateWatchTests {
    private struct Unusable: Error {}

    /// Counts what the watch does.
    private final class Duty: Sendable {
        let reloads = Atomic(0)
        let handovers = Atomic(0)
        let isUsable = Atomic(true)
        let leads = Atomic(true)
        let validity: CertificateValidity

        init(endsAt: Int64, authorityEndsAt: Int64 = .max) {
            validity = CertificateValidity(endsAt: endsAt, authorityEndsAt: authorityEndsAt)
        }

        var duties: CertificateWatch.Duties {
            CertificateWatch.Duties(
                reload: {
                    guard self.isUsable.load(ordering: .relaxed) else { throw Unusable() }
                    self.reloads.add(1, ordering: .relaxed)
                }, validity: { self.validity },
                handOver: {
                    guard self.leads.load(ordering: .relaxed) else { return false }
                    self.handovers.add(1, ordering: .relaxed)
                    return true
                })
        }
    }

    private let day: Int64 = 86_400

    @Test func changedFilesAreTakenUpOnceTheyStandStill() throws {
        let file = NSTemporaryDirectory() + "hsmcluster-watch-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: file) }
        func write(_ text: String) throws { try Data(text.utf8).write(to: URL(fileURLWithPath: file)) }
        try write("one")
        let (log, duty) = (LogRecorder(), Duty(endsAt: 1_000 * day))
        let watch = CertificateWatch(node: NodeID(1), files: [file], logger: log.logger)
        func look() -> Int {
            watch.look(duty.duties, at: 0)
            return duty.reloads.load(ordering: .relaxed)
        }
        #expect(look() == 0)
        try write("another")
        #expect(look() == 0, "it may be half written")
        #expect(look() == 1)
        #expect(look() == 1)
        #expect(log.lines == ["notice: loaded the renewed certificate, valid until 1972-09-27T00:00:00Z"])

        duty.isUsable.store(false, ordering: .relaxed)
        try write("of no use")
        for _ in 0..<3 { #expect(look() == 1) }
        #expect(
            log.lines.count == 2 && log.lines[1].hasPrefix("error: cannot load the changed certificate files")
        )
        duty.isUsable.store(true, ordering: .relaxed)
        try write("mended")
        _ = look()
        #expect(look() == 2)
    }

    @Test func theEndIsToldThirtyDaysAheadAndOnceADay() {
        let end = 100 * day
        let (log, duty) = (LogRecorder(), Duty(endsAt: end))
        let watch = CertificateWatch(node: NodeID(2), files: [], logger: log.logger)
        watch.look(duty.duties, at: end - 30 * day)
        #expect(log.lines.isEmpty)
        for second in [0, 5, day - 1, day] { watch.look(duty.duties, at: end - 30 * day + 1 + second) }
        #expect(log.lines.count == 2)
        #expect(log.lines[0].hasPrefix("warning: the certificate of node 2 expires on 1970-04-11: renew it"))
        #expect(duty.validity.warnings(of: NodeID(2), at: end)[0].contains("expired on 1970-04-11"))
        // Renewing would not help.
        let authority = CertificateValidity(endsAt: end, authorityEndsAt: end)
        #expect(authority.warnings(of: NodeID(2), at: end - day)[0].contains("rotate the cluster's CA"))
    }

    @Test func aLeaderWithAnExpiredCertificateLetsOthersLeadNowAndThen() {
        let duty = Duty(endsAt: 0)
        let watch = CertificateWatch(node: NodeID(1), files: [], logger: LogRecorder().logger)
        func handovers(at second: Int64) -> Int {
            watch.look(duty.duties, at: second)
            return duty.handovers.load(ordering: .relaxed)
        }
        duty.leads.store(false, ordering: .relaxed)
        #expect(handovers(at: -5) == 0)
        #expect(handovers(at: 0) == 0)
        duty.leads.store(true, ordering: .relaxed)
        #expect(handovers(at: 5) == 1)
        #expect(handovers(at: 10) == 1)
        #expect(handovers(at: 605) == 2)
    }
}
