import ClusterModel
import Testing

@testable import OperationWire

// A parameter that is passed on as bytes must have a length at which it cannot be a structure with pointers.

extension WireMechanism {
    fileprivate var hasExpectedLayout: Bool {
        ParameterImage(parameter, MechanismTable.row(type)?.layout) != nil
    }
}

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
            MechanismTable.row($0) != nil && lengths($0).contains { $0 > 24 }
        }
        #expect(long == [0x001D, 0x0021] + (0x0023...0x002C) + [0x1057])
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
            let values = WireMechanism.Values(
                .counterKDF, numbers: [0x108A, 1, type], strings: [[UInt8](repeating: 0, count: bytes)])
            return WireMechanism(0x3AC, .structure(values)).hasExpectedLayout
        }
        #expect(isValid(1, bytes: 16) && isValid(3, bytes: 24) && isValid(4, bytes: 5))
        #expect(!isValid(1, bytes: 1) && !isValid(3, bytes: 16) && !isValid(5, bytes: 8))
    }

    @Test func rowsAreInOrderAndEveryPointerHasALength() {
        #expect(zip(MechanismTable.rows, MechanismTable.rows.dropFirst()).allSatisfy { $0.type < $1.type })
        for row in MechanismTable.rows {
            let fields = row.layout?.fields ?? []
            #expect(fields.count(where: \.needsSize) == fields.count(where: \.isSize), "\(row.name)")
        }
    }

    @Test func keyEncapsulationAndStatefulSignaturesHaveNoLayout() {
        for type in [0x0F, 0x17] + Array(StatefulSignatures.mechanisms) {
            #expect(MechanismTable.row(type)?.layout == nil)
        }
    }

    @Test func valuesMustFillTheLayoutExactly() throws {
        let layout = try ParameterLayout(text: "byte, byte(2), length, pointer, key")
        let key = ObjectReference.hostObject(handle: 5, incarnation: 6)
        var values = WireMechanism.Values(
            .general, numbers: [9], strings: [[1, 2], [3, 4, 5]], keys: [key])
        values.layoutDigest = layout.digest
        #expect(
            ParameterImage(.structure(values), layout)
                == .structure([
                    .inline([9, 1, 2, 0, 0, 0, 0, 0]), .number(3), .pointer([3, 4, 5]), .key(key),
                ]))
        let changes: [(inout WireMechanism.Values) -> Void] = [
            { $0.numbers = [256] }, { $0.numbers = [] }, { $0.numbers.append(7) }, { $0.strings[0] = [1] },
            { $0.strings.append([]) }, { $0.keys = [] }, { $0.keys.append(key) }, { $0.layoutDigest += 1 },
            { $0.encoding = .gcm },
        ]
        for change in changes {
            var changed = values
            change(&changed)
            #expect(ParameterImage(.structure(changed), layout) == nil, "\(changed)")
        }
        #expect(ParameterImage(.bytes([UInt8](repeating: 1, count: 32)), layout) == nil)
        #expect(ParameterImage(.none, layout) == nil)
    }

    @Test func structuresTravelAsInEarlierReleases() throws {
        func word(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
        func string(_ value: UInt8) -> [UInt8] { [1, 0, 0, 0, value] }
        let cases: [(WireMechanism.Values, [[UInt8]])] = [
            (.init(.oaep, numbers: [1, 2], strings: [[3]]), [[2], word(1), word(2), string(3)]),
            (
                .init(.gcm, numbers: [1, 2], strings: [[3], [4]]),
                [[3], word(1), word(2), string(3), string(4)]
            ),
            (
                .init(.ccm, numbers: [1, 2], strings: [[3], [4]]),
                [[4], word(1), word(2), string(3), string(4)]
            ),
            (.init(.stringData, strings: [[3]]), [[5], string(3)]),
            (.init(.cbcData, strings: [[3], [4]]), [[6], string(3), string(4)]),
            (.init(.ecdh, numbers: [1], strings: [[3], [4]]), [[7], word(1), string(3), string(4)]),
            (
                .init(.rsaAESKeyWrap, numbers: [1, 2, 3], strings: [[4]]),
                [[9], word(1), word(2), word(3), string(4)]
            ),
            (
                .init(.counterKDF, numbers: [1, 2, 3, 4], strings: [[5], [6]]),
                [[10], word(1), [2, 0, 0, 0], word(3), string(5), word(4), string(6)]
            ),
        ]
        for (values, pieces) in cases {
            var writer = ByteWriter()
            try WireMechanism(7, .structure(values)).encode(into: &writer)
            #expect(writer.bytes == word(7) + pieces.joined())
        }
    }
}
