import RecoveryKit
import SoftwareVault
import Testing

// Verifying a backup compares the two wrapped copies of a key that has no check value.

@Suite struct OpenedKeyTests {
    @Test func onlyDESKeysMayDifferInTheirLowestBits() throws {
        let recoveryKey = try RSAKey(generatingBits: 2_048)
        let copies = try [8, 9, 10].map { (byte: UInt8) in
            let wrapped = try SoftwareVault.wrap(
                [UInt8](repeating: byte, count: 24), in: [.plain], for: recoveryKey.publicKey)
            return try OpenedKey(wrapped, secretBytes: 24, with: recoveryKey)
        }
        #expect(copies.map { $0.contradicts(copies[0], hasParityBits: false) } == [false, true, true])
        #expect(copies.map { $0.contradicts(copies[0], hasParityBits: true) } == [false, false, true])
    }
}
