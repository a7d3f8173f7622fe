import ClusterModel
import PKCS11
import RingLink
import Testing
import WireFormat

@testable import TokenHost

// The results that wait for a check get their verdict without a thread of their own.

@Suite struct ReplicaProofTests {
    private let right = KeyProof(keyCheckValue: "123456", probe: "right")
    private let jobs = Monitor<[EndpointJob]>([])
    private let verdicts = Monitor<[ProofSchedule.Verdict]>([])
    private let receipts = ResultReceipts(endpoint: EndpointName("hsm-a"))
    private let proofs: ReplicaProofs

    init() {
        proofs = ReplicaProofs(receipts: receipts, saturation: Saturation()) {
            [jobs] job in
            jobs.change { $0.append(job) }
            return true
        }
    }

    private func withhold(_ count: Int, milliseconds: Int64 = 600_000) throws {
        let rule = try CBOREncoder.encode(
            ExpectedProof(
                replica: .master(identity: [1]), challenge: [], proof: right, lifetimeMilliseconds: 0))
        let now = RingClock.now()
        let use = ProofSchedule.Use(
            beganAt: now, provedAfter: now, waitsUntil: now + milliseconds * 1_000_000)
        for _ in 0..<count {
            proofs.awaitVerdict(on: [1], rule: rule, for: use) { [verdicts] verdict in
                verdicts.change { $0.append(verdict) }
            }
        }
    }

    private func respond(_ result: Result<EndpointReply, EndpointFailure>) throws {
        let job = jobs.wait(until: .now.adding(milliseconds: 60_000)) { $0.popLast() }
        try #require(job).completion?(result)
    }

    @Test(arguments: [EndpointFailure.Kind.deadlineExceeded, .busy])
    func anInterruptedCheckIsRepeatedAndThenReleasesEveryResult(kind: EndpointFailure.Kind) throws {
        try withhold(100)
        try respond(.failure(EndpointFailure(kind, detail: "no result")))
        #expect(verdicts.look { $0.isEmpty })
        try respond(.success(.proof(right)))
        #expect(verdicts.look { $0 } == Array(repeating: .usable, count: 100))
    }

    @Test func aFailedCheckIsReported() throws {
        try withhold(2)
        try respond(.success(.proof(KeyProof(keyCheckValue: "123456", probe: "wrong"))))
        #expect(verdicts.look { $0 } == [.damaged, .damaged] && receipts.take().map(\.finding) == [.suspect])
    }

    @Test func resultsStopWaitingForACheckThatHangs() throws {
        try withhold(3, milliseconds: 20)
        let all = verdicts.wait(until: .now.adding(milliseconds: 60_000)) { $0.count == 3 ? $0 : nil }
        #expect(all == [.pending, .pending, .pending])
    }
}
