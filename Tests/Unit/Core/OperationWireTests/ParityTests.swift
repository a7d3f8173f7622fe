import ClusterModel
import OperationWire
import Testing

// Correct HSMs give a derived DES key different parity bits, so a result that depends on them is no evidence.

@Suite struct ParityTests {
    @Test(arguments: [
        (CKK.DES, true), (CKK.CDMF, true), (CKK.DES2, false), (CKK.DES3, false), (CKK.AES, false),
        (CKK.GENERIC_SECRET, false),
    ])
    func onlyTheHMACFingerprintOfADESKeyDependsOnParity(type: UInt64, depends: Bool) {
        let template = [WireAttribute(CKA.KEY_TYPE, bytes: ObjectAttribute(CKA.KEY_TYPE, number: type).value)]
        let fingerprint = Operation.fingerprint(.hostObject(handle: 1, incarnation: 1))
        #expect(fingerprint.dependsOnParity(keyCount: 1) { _ in template.desKeyType } == depends)
    }
}
