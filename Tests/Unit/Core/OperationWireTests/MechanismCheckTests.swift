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

    @Test func keysAndHashesFitTheFamilyAndTheName() {
        for row in MechanismTable.rows where row.family != .unsupported {
            #expect((row.keys == .noKey) == (row.family == .digest), "\(row.name)")
            if row.name.hasPrefix("DES") { #expect(row.keys.areDES, "\(row.name)") }
            if row.family == .digest { #expect(row.hash.flatMap(MechanismTable.digest) == row.type) }
            guard let digest = row.hash.flatMap(MechanismTable.digest).flatMap(MechanismTable.row) else {
                continue
            }
            let (name, hash): (String, String) = (row.name, digest.name)
            #expect(name.contains(hash) || hash == "SHA_1" && name.contains("SHA1"), "\(name)")
        }
    }

    @Test func onlyGenerationForRSADSAAndDHSearchesForPrimes() {
        let parameters: [UInt64] = [0x2000, 0x2001, 0x2002]
        let pairs: [UInt64] = [0x0, 0xA, 0x10, 0x20, 0x30]
        let types: [UInt64] = MechanismTable.rows.map(\.type)
        #expect(types.filter { WireMechanism($0).generatesDomainParameters } == parameters)
        #expect(types.filter { WireMechanism($0).searchesForPrimes } == pairs + parameters)
    }

    @Test func sharedMechanismsIndicateNoKeyType() {
        let singleDES: [UInt64] = Array(0x120...0x125)
        #expect(MechanismTable.mechanisms(indicating: CKK.DES) == singleDES)
        #expect(MechanismTable.mechanisms(indicating: CKK.EC_MONTGOMERY).isEmpty)
    }

    @Test func rsaIsComparedOnlyWhereThatIsSafe() {
        func compared(_ type: UInt64) -> [DataFunction] {
            DataFunction.allCases.filter(WireMechanism(type).isComparable)
        }
        #expect(compared(CKM.RSA_X_509) == [.encrypt, .decrypt])
        #expect(compared(CKM.RSA_PKCS_OAEP) == [.decrypt])
        for type in [CKM.RSA_PKCS, CKM.SHA256_RSA_PKCS, CKM.RSA_AES_KEY_WRAP] {
            #expect(compared(type).isEmpty)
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
