import ClusterModel
import ManagementModel
import Testing

@testable import Coordinator

@Suite struct CertificateUsesTests {
    private let day: Int64 = 86_400
    private let old = CertificateID(holder: .client("cms"), serial: [1])
    private let new = CertificateID(holder: .client("cms"), serial: [2])

    @Test func aForgottenServerIsReportedUntilItStops() {
        var uses = CertificateUses()
        for host in ["a", "b"] { uses.record(old, expiresAt: 10 * day, from: host, isNew: true, at: 0) }
        uses.record(new, expiresAt: 400 * day, from: "a", isNew: true, at: 0)
        for host in ["a", "b"] { uses.record(old, expiresAt: 10 * day, from: host, isNew: false, at: day) }
        uses.prune(at: day)
        #expect(uses.expiries(except: [new]).first?.usedFrom == ["b"])
        uses.prune(at: 2 * day)
        #expect(uses.expiries(except: [new]).isEmpty)
    }

    @Test func anIdleClientIsReportedUntilAWeekAfterItsExpiry() {
        var uses = CertificateUses()
        uses.record(old, expiresAt: 365 * day, from: "a", isNew: true, at: 0)
        uses.prune(at: 371 * day)
        #expect(uses.expiries(except: []).count == 1)
        uses.prune(at: 372 * day)
        #expect(uses.expiries(except: []).isEmpty)
    }
}
