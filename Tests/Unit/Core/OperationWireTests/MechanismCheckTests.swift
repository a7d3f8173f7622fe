import ClusterModel
import OperationWire
import Testing

@Suite struct MechanismCheckTests {
    private func call(_ function: DataFunction, _ mechanism: WireMechanism) -> OperationWire.Operation {
        .data(function, key: .hostObject(handle: 1, incarnation: 1), mechanism, input: [], signature: [])
    }

    private func gcm(_ type: UInt64, ivBytes: Int, ivBits: UInt64) -> WireMechanism {
        let iv = [UInt8](repeating: 1, count: ivBytes)
        return WireMechanism(type, .structure(.init(.gcm, numbers: [ivBits, 128], strings: [iv, []])))
    }

    @Test func everyMACAndCipherModeIsCompared() {
        for row in MechanismTable.rows {
            #expect((row.family == .unsupported) == (row.layout == nil), "\(row.name)")
            guard row.layout != nil else { continue }
            let mechanism = WireMechanism(row.type)
            if ["MAC", "MAC_GENERAL"].contains(where: { row.name.hasSuffix($0) }) {
                #expect(call(.sign, mechanism).isComparable, "\(row.name)")
            }
            if ["ECB", "CBC", "CTR", "PAD"].contains(where: { row.name.hasSuffix($0) }) {
                #expect(call(.encrypt, mechanism).isComparable, "\(row.name)")
            }
            if row.name.hasSuffix("PAD") {
                #expect(call(.decrypt, mechanism).mayHideInvalidPadding, "\(row.name)")
            }
        }
    }

    @Test(arguments: [(0, 0), (0, 96), (0, 128), (16, 96)])
    func ivThatTheHSMChoosesIsNotCompared(bytes: Int, bits: UInt64) {
        #expect(!call(.encrypt, gcm(CKM.AES_GCM, ivBytes: bytes, ivBits: bits)).isComparable)
        #expect(!call(.sign, gcm(CKM.AES_GMAC, ivBytes: bytes, ivBits: bits)).isComparable)
        #expect(call(.decrypt, gcm(CKM.AES_GCM, ivBytes: bytes, ivBits: bits)).isComparable)
    }

    @Test(arguments: [96, 0, 12, 0xCCCC_CCCC] as [UInt64])
    func ivOfTheApplicationIsCompared(bits: UInt64) {
        let encryption = call(.encrypt, gcm(CKM.AES_GCM, ivBytes: 12, ivBits: bits))
        #expect(encryption.isComparable)
        #expect(encryption.canProveFault == (bits == 96))
    }

    @Test func parameterThatTokensReadDifferentlyIsNoEvidence() {
        let iv = WireMechanism.Parameter.bytes([UInt8](repeating: 1, count: 16))
        #expect(call(.sign, WireMechanism(CKM.AES_CMAC)).canProveFault)
        #expect(!call(.sign, WireMechanism(CKM.AES_CMAC, iv)).canProveFault)
        #expect(call(.encrypt, WireMechanism(CKM.AES_CBC, iv)).canProveFault)
        #expect(!call(.encrypt, WireMechanism(CKM.AES_CBC)).canProveFault)
    }
}
