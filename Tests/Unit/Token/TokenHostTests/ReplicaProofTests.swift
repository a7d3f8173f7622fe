import ClusterModel
import RingLink
import Testing
import WireFormat

@testable import TokenHost

// When a token host checks a replica, and what calls do while the HSM has not responded.

@Suite struct ReplicaProofTests {
    private let key: [UInt8] = [1]
    private let right = KeyProof(keyCheckValue: "123456", probe: "right")
    private let jobs = Monitor<[EndpointJob]>([])
    private let receipts = ResultReceipts(endpoint: EndpointName("hsm-a"))
    private let proofs: ReplicaProofs

    init() {
        proofs = ReplicaProofs(receipts: receipts) { [jobs] job in
            jobs.change { $0.append(job) }
            return true
        }
    }

    /// The verdict for a call that has no time left.
    private func verdict(usedAt time: Int64 = .max, lifetime: Int64 = 86_400_000) throws
        -> ReplicaProofs.Verdict
    {
        let expected = ExpectedProof(
            replica: .master(identity: key), challenge: [], proof: right, lifetimeMilliseconds: lifetime)
        return proofs.verdict(on: key, rule: try CBOREncoder.encode(expected), usedAt: time, until: 0)
    }

    private func check(_ result: Result<EndpointReply, EndpointFailure>) throws {
        proofs.invalidate(key)
        _ = try verdict()
        try #require(jobs.change { $0.popLast() }).completion?(result)
    }

    @Test func onlyOneResultPrecedesTheFirstProof() throws {
        #expect(try [verdict(), verdict()] == [.usable, .unknown])
        try check(.success(.proof(right)))
        #expect(try verdict() == .usable && jobs.look { $0.isEmpty })
    }

    @Test func anErrorNeitherBlocksAReplicaNorClearsIt() throws {
        let full = EndpointFailure(.returnValue, returnValue: CKR.DEVICE_MEMORY, detail: "full")
        try check(.failure(full))
        #expect(try verdict() == .usable)
        try check(.success(.proof(KeyProof(keyCheckValue: "123456", probe: "wrong"))))
        try check(.failure(full))
        #expect(try verdict() == .damaged && receipts.take().map(\.finding) == [.suspect])
    }

    @Test(arguments: [EndpointFailure.Kind.deadlineExceeded, .busy])
    func aCheckThatDoesNotRunProvesNothing(kind: EndpointFailure.Kind) throws {
        try check(.failure(EndpointFailure(kind, detail: "no result")))
        #expect(try verdict() == .unknown && jobs.look { $0.count } == 1)
    }

    @Test func aBusyHSMGetsOneResultForEachPassedCheck() throws {
        let busy = EndpointFailure(.returnValue, returnValue: CKR.DEVICE_MEMORY, detail: "busy")
        var verdicts: [ReplicaProofs.Verdict] = [try verdict(lifetime: 0)]
        for passes in [true, false, false, true] {
            try #require(jobs.change { $0.popLast() }).completion?(
                passes ? .success(.proof(right)) : .failure(busy))
            verdicts.append(try verdict(lifetime: 0))
        }
        #expect(verdicts == [.usable, .usable, .unknown, .unknown, .usable])
    }

    @Test func waitingResultsShareACheckAndLaterOnesNeedAnother() throws {
        for _ in 0..<3 {
            for _ in 0..<4 { _ = try verdict(lifetime: 0) }
            #expect(jobs.look { $0.count } == 1)
            try #require(jobs.change { $0.popLast() }).completion?(.success(.proof(right)))
        }
    }

    @Test func aComparedCallStartsACheckOnlyAfterAnUncheckedResult() throws {
        let rule = try CBOREncoder.encode(
            ExpectedProof(
                replica: .master(identity: key), challenge: [], proof: right, lifetimeMilliseconds: 0))
        proofs.willUse(key, rule: rule, derives: false, isCompared: true)
        #expect(jobs.look { $0.isEmpty })
        proofs.noteUnchecked(key)
        proofs.willUse(key, rule: rule, derives: true, isCompared: true)
        #expect(jobs.look { $0.map(\.prefersDerivation) } == [true])
    }

    @Test func sessionKeysFromBeforeARepairStayUnusable() throws {
        let derivedAt = RingClock.now()
        try check(.failure(EndpointFailure(.keyMismatch, detail: "another key")))
        try check(.success(.proof(right)))
        #expect(try [verdict(), verdict(usedAt: derivedAt)] == [.usable, .damaged])
    }
}
