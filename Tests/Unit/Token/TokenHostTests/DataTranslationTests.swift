import ClusterModel
import OperationWire
import PKCS11
import Testing

@testable import TokenHost

// The token host rebuilds the C structure of a parameter from its transmitted form.

@Suite struct DataTranslationTests {
    private func expect(_ type: UInt64, _ bytes: [UInt8], becomes fields: [ParameterField]) throws {
        let mechanism = try BuiltMechanism(
            WireMechanism(type, .bytes(bytes)), MechanismTable.row(type)?.layout
        ) {
            _ in throw DataRefusal.keyHandle
        }.mechanism
        #expect(mechanism == Mechanism(MechanismType(rawValue: UInt(type)), structure: fields))
    }

    @Test func edDSAParametersGetTheirLengthAndPointer() throws {
        try expect(
            0x1057, [1, 7, 8, 9],
            becomes: [.inline([1, 0, 0, 0, 0, 0, 0, 0]), .number(3), .pointer([7, 8, 9])])
        try expect(0x1057, [0], becomes: [.inline([0, 0, 0, 0, 0, 0, 0, 0]), .number(0), .pointer([])])
    }

    @Test func scalarsKeepTheirOrder() throws {
        let block = [UInt8](1...16)
        try expect(0x1086, [0, 1, 0, 0, 0, 0, 0, 0] + block, becomes: [.number(256), .inline(block)])
    }
}
