import OperationWire
import Testing

// A parameter that is passed on as bytes must have a length at which it cannot be a structure with pointers.

@Suite struct ParameterLayoutTests {
    private func lengths(_ type: UInt64) -> [Int] {
        (1...128).filter { WireMechanism(type, .bytes([UInt8](repeating: 1, count: $0))).hasExpectedLayout }
    }

    @Test(
        arguments: [
            (0x108E, [12]), (0x1082, [16]), (0x1071, [16]), (0x0133, [8]), (0x2109, [8]), (0x210B, [4]),
            (0x1086, [24]),
            (0x000D, [24]), (0x0065, [24]), (0x108B, [8]), (0x0365, [8]), (0x1087, []), (0x1104, []),
            (0x0360, []),
        ] as [(UInt64, [Int])])
    func bytesHaveTheLengthOfTheStandard(type: UInt64, expected: [Int]) {
        #expect(lengths(type) == expected)
    }

    @Test func onlyPublicValuesAndContextsAreLongerThanThreeWords() {
        let long = (UInt64(0)...0x5000).filter {
            ParameterLayout($0) != nil && lengths($0).contains { $0 > 24 }
        }
        #expect(long == [0x0021, 0x1057])
        #expect(!WireMechanism(0x0021, .bytes([UInt8](repeating: 1, count: 2_050))).hasExpectedLayout)
    }

    @Test func requiredParameterCannotBeLeftOut() {
        for type in [0x1084, 0x0103, 0x0144, 0x0252, 0x1087, 0x108E, 0x0009, 0x1050, 0x1104, 0x0360]
            as [UInt64]
        {
            #expect(!WireMechanism(type).hasExpectedLayout, "\(type)")
        }
        for type in [0x1081, 0x108A, 0x2109, 0x1057, 0x0040] as [UInt64] {
            #expect(WireMechanism(type).hasExpectedLayout, "\(type)")
        }
    }

    @Test func counterKDFFormatsHaveTheirSizes() {
        func isValid(_ type: UInt64, bytes: Int) -> Bool {
            let part = WireMechanism.DerivationPart(type: type, value: [UInt8](repeating: 0, count: bytes))
            return WireMechanism(0x3AC, .counterKDF(prf: 0x108A, parts: [part])).hasExpectedLayout
        }
        #expect(isValid(1, bytes: 16) && isValid(3, bytes: 24) && isValid(4, bytes: 5))
        #expect(!isValid(1, bytes: 1) && !isValid(3, bytes: 16) && !isValid(5, bytes: 8))
    }
}
