import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

// Which initializations the provider tries on an HSM at once.

@Suite struct InitArgumentTests {
    private func isSuitable(
        _ function: DataFunction, _ mechanism: UInt64, _ type: UInt64, keyBytes: UInt64 = 32, iv: Int? = nil
    ) -> Bool {
        InitArguments(
            function: function, mechanism: mechanism, parameterBytes: iv, keyType: type, keyBytes: keyBytes
        ).looksSuitable
    }

    @Test func validArgumentsCostNoRoundTrip() {
        #expect(isSuitable(.encrypt, CKM.AES_OFB, CKK.AES, iv: 16))
        #expect(isSuitable(.encrypt, CKM.DES3_ECB, CKK.DES2))
        #expect(isSuitable(.encrypt, CKM.AES_KEY_WRAP, CKK.AES))
        #expect(isSuitable(.encrypt, CKM.Luna.aesKeyWrap, CKK.AES))
        #expect(isSuitable(.sign, CKM.AES_GMAC, CKK.AES))
        #expect(isSuitable(.sign, CKM.SHA512_HMAC_GENERAL, CKK.GENERIC_SECRET))
    }

    @Test func aWrongKeyFunctionOrIVIsTriedOnAnHSM() {
        #expect(!isSuitable(.encrypt, CKM.AES_OFB, CKK.AES))
        #expect(!isSuitable(.sign, CKM.EDDSA, CKK.RSA))
        #expect(!isSuitable(.sign, CKM.AES_CTR, CKK.AES))
        #expect(!isSuitable(.sign, CKM.SHA256_HMAC, CKK.GENERIC_SECRET, keyBytes: 31))
    }
}
