import Foundation
import RingLink
import Testing

@testable import PKCS11
@testable import TokenHost

// What a token host skips after checks have crashed its predecessors.

private let proof = CheckCrashes.Check(ofKey: [1])

@Suite final class CheckCrashTests {
    private let path = NSTemporaryDirectory() + "/crash-checks-\(UUID().uuidString)"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func begin(_ check: CheckCrashes.Check, at time: Int64) -> CheckCrashes.Run {
        CheckCrashes(path: path, at: time) { _ in }.begin(check, at: time)
    }

    /// Returns the time of the last record in the file.
    private func crash(in function: Function) -> Int64 {
        let run = begin(proof, at: RingClock.now())
        run.filter.willCall(.encryptInit)
        _ = run.filter.admits(.aesECB)
        run.filter.didCall()
        run.filter.willCall(function)
        run.recordCrash()
        return FileManager.default.contents(atPath: path)?.suffix(8).withUnsafeBytes {
            $0.loadUnaligned(as: Int64.self)
        } ?? RingClock.now()
    }

    private func admits(
        _ check: CheckCrashes.Check = proof, _ function: Function = .encryptInit,
        _ mechanism: MechanismType = .aesECB, at time: Int64
    ) -> Bool {
        let filter = begin(check, at: time).filter
        filter.willCall(function)
        return filter.admits(mechanism)
    }

    @Test func thePausesGrowAndEnd() {
        for seconds: Int64 in [60, 600, 3_600, 3_600] {
            let end = crash(in: .encrypt) + seconds * 1_000_000_000
            #expect(!admits(at: end - 1) && admits(at: end))
        }
        #expect(admits(at: RingClock.now() + 86_401_000_000_000))
        #expect(FileManager.default.contents(atPath: path)?.isEmpty == true)
    }

    @Test func onlyTheOperationThatCrashedIsSkipped() {
        #expect(admits(at: crash(in: .getAttributeValue)))
        let time = crash(in: .encrypt)
        #expect(admits(.knownAnswers, at: time) && admits(proof, .decryptInit, at: time))
        #expect(admits(proof, .encryptInit, .aesCBC, at: time) && !admits(at: time))
        #expect(admits(.init(ofKey: [2]), at: time))
    }

    @Test(arguments: [UInt8(0), 0x7F, 0x80, 0xFF]) func aDamagedFileIsRepaired(byte: UInt8) throws {
        try Data(repeating: byte, count: 77).write(to: URL(filePath: path))
        #expect(admits(at: RingClock.now()))
        #expect(!admits(at: crash(in: .encrypt)))
    }
}
