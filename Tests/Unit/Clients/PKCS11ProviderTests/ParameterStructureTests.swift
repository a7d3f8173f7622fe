import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

// The transmitted forms are those of released providers.

@Suite struct ParameterStructureTests {
    private func read(_ bytes: [UInt8], _ layout: ParameterLayout?, _ abi: StructureABI = .lp64)
        -> ParameterReader?
    {
        guard let layout else { return nil }
        return bytes.withUnsafeBytes { try? ParameterReader($0, layout, abi: abi) }
    }

    private func bytes(_ words: [some FixedWidthInteger]) -> [UInt8] { words.withUnsafeBytes { Array($0) } }

    private func transmitted(_ type: UInt64, _ words: [UInt]) -> [UInt8]? {
        guard let layout = MechanismTable.row(type)?.layout, let reader = read(bytes(words), layout),
            case .bytes(let packed) = WireMechanism.Parameter(reader.values, for: layout)
        else { return nil }
        return packed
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

    @Test(arguments: [[1], [1, 0], [1, 0, 0, 0], [1, 3, 0], [1, .max, 8], [1, 256, 8]] as [[UInt]])
    func malformedStructuresAreRejected(words: [UInt]) {
        #expect(transmitted(0x1057, words) == nil)
    }

    @Test func bothFormsOfGCMGiveTheSameValues() {
        ([7, 8, 9] as [UInt8]).withUnsafeBytes { iv in
            let (address, layout) = (
                UInt(bitPattern: iv.baseAddress), MechanismTable.row(CKM.AES_GCM)?.layout
            )
            let expected = WireMechanism.Values(.gcm, numbers: [24, 128], strings: [[7, 8, 9], []])
            #expect(read(bytes([address, 3, 24, 0, 0, 128]), layout)?.values == expected)
            #expect(read(bytes([address, 3, 0, 0, 128]), layout)?.values == expected)
        }
    }

    @Test func hkdfReadsItsSaltKeyOnlyIfSelected() {
        let layout = MechanismTable.row(0x402A)?.layout
        #expect(read(bytes([0x0101, 0x250, 1, 0, 0, 77, 0, 0] as [UInt]), layout)?.handles == [])
        #expect(read(bytes([0x0101, 0x250, 4, 0, 0, 77, 0, 0] as [UInt]), layout)?.handles == [77])
    }

    @Test func windowsStructuresReachTheHSMInItsOwnLayout() throws {
        func narrow(_ number: UInt32) -> [UInt8] { bytes([number]) }
        func pointer(_ target: UnsafeRawBufferPointer) -> [UInt8] {
            bytes([UInt(bitPattern: target.baseAddress)])
        }
        let layout = MechanismTable.row(CKM.SP800_108_COUNTER_KDF)?.layout
        let values = (narrow(1) + [1] + narrow(16)).withUnsafeBytes { format in
            (narrow(3) + pointer(format) + narrow(9)).withUnsafeBytes { parts in
                let structure = [narrow(0x108A), narrow(1), pointer(parts), narrow(0), bytes([0 as UInt])]
                return read(Array(structure.joined()), layout, .windows)?.values
            }
        }
        let part: [ParameterImage.Member] = [.number(3), .pointer(bytes([1, 1, 16] as [UInt])), .number(24)]
        #expect(
            ParameterImage(.structure(try #require(values)), layout)
                == .structure([.number(0x108A), .number(1), .structure(part), .number(0), .structure([])]))
    }
}
