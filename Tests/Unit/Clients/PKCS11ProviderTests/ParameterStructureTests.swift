import OperationWire
import Testing

@testable import PKCS11Provider

// The transmitted forms are those of released providers.

@Suite struct ParameterStructureTests {
    private func transmitted(_ type: UInt64, _ words: [UInt]) -> [UInt8]? {
        guard case .structure(let structure)? = ParameterLayout(type) else { return nil }
        return words.withUnsafeBytes { try? flattened($0, as: structure) }
    }

    @Test func edDSAParametersBecomeTheFlagAndTheContext() {
        ([7, 8, 9] as [UInt8]).withUnsafeBytes { context in
            let address = UInt(bitPattern: context.baseAddress)
            #expect(transmitted(0x1057, [1, 3, address]) == [1, 7, 8, 9])
            // The padding after the flag is not initialized.
            #expect(transmitted(0x1057, [0xFF00, 2, address]) == [0, 7, 8])
        }
        #expect(transmitted(0x1057, [0, 0, 0]) == [0])
    }

    @Test func scalarsKeepTheirOrder() {
        let counter: [UInt8] =
            [32, 0, 0, 0, 0, 0, 0, 0] + [1, 0, 0, 0, 0, 0, 0, 0] + [2, 0, 0, 0, 0, 0, 0, 0]
        #expect(transmitted(0x1086, [32, 1, 2]) == counter)
    }

    @Test(arguments: [[1], [1, 0], [1, 0, 0, 0], [1, 3, 0], [1, .max, 8]] as [[UInt]])
    func malformedStructuresAreRejected(words: [UInt]) {
        #expect(transmitted(0x1057, words) == nil)
    }
}
