import ClusterModel
import PKCS11

// The inputs and results of the cluster's own tests. The AES values are the first AES-128 examples of NIST SP 800-38A
// (F.1.1) and SP 800-38B (D.1). The others were computed with OpenSSL for the same plaintext.

enum TestVectors {
    static let key: [UInt8] = bytes("2b7e151628aed2a6abf7158809cf4f3c")
    static let plaintext: [UInt8] = bytes("6bc1bee22e409f96e93d7e117393172a")
    static let ciphertext: [UInt8] = bytes("3ad77bb40d7a3660a89ecaf32466ef97")
    static let cmac: [UInt8] = bytes("070a16b46b4d4144f79bdd9dd04a287c")
    /// HMAC-SHA-256 under two copies of `key`.
    static let hmac: [UInt8] = bytes("69479c26b06115d64a9f33b51ab352cec1e0d45d077bb9e78da12a93a998eab6")
    static let tripleDESKey: [UInt8] = bytes("0123456789abcdef23456789abcdef01456789abcdef0123")
    /// A public key on P-256, and its signature of the plaintext's SHA-256.
    static let point: [UInt8] = bytes(
        "04c978910fdbc192fe68b818ba73abda3f18db30dcf7972fef05b28898482b7a44"
            + "7628cd7da0b774f3f5355e18151614077b1b28635170d5503133cd8679a9af5a")
    static let signature: [UInt8] = bytes(
        "816588390918ba0ac5d9bd9e442b457419f8e40661f4789025545ec5b9c8ef33"
            + "ec185c63fa45de0574fcc9b6b27fa436a2b2659b3e72d5dd7db4aeac77facabd")
    /// An RSA-3072 public key. It is a real one, because HSMs in FIPS mode validate the modulus.
    static let modulus: [UInt8] = bytes(
        """
        8bb8b7a218181284d295ba114a685ee980dc10c6e395c5d079669b2c7bcc558b9b6fd1b3879f4197add3f82de1d52096\
        65102650cf57d3c381b209208db9fede528074b1f47a6466c442f1a7f034c4c6d562755c8d2610f9378094628332d4dd\
        49b8ba66cf7ece8a6a272bc8249bdd7d6393522673fbb48f54c3a0b962784f522c8d660360e7d7b8023dd1367c4dafad\
        afe3efb4a0239dc1a10dca5c80c923422e863949fc717d09fc569ac11d81ec947efafa81ac683f1bc0c843cf282665a5\
        b08c269ad57c0f54ef59e400f949853e7dab65ee4128e3420dbb1f630765ec70bedbb67dcdf3f7c371744f2f421e1d56\
        28945b072923f36aced9871a6008f4f65508a23c7011a18626e6f4fd2e30cb55752fe3b7a3e0c6f29bcf5021ee31be05\
        4c337260f36f1705f9009a6451c8dab718e5bc4d7a24fa341616da0085f97b4fde220d01fbb1541b8ec5c8621be99a53\
        178c9ca5b44b974a901c2474416b8eac65a5ab203dddf89a276ae86884eb96a28797956027e445902569c9a82e5904c9
        """)

    private static func bytes(_ text: String) -> [UInt8] { Hex.decode(text) ?? [] }

    /// A session key with these uses.
    static func template(_ type: KeyType, uses: [AttributeKey<Bool>]) -> Template {
        var template: Template = DerivedTemplate.unreadable(type)
        template[.encrypt] = false
        for use in uses { template[use] = true }
        return template
    }
}

extension TokenOperator {
    /// Runs `body` with the private and the public key of a P-256 session pair.
    func withTestPair<Value>(use: AttributeKey<Bool>, _ body: (ObjectHandle, ObjectHandle) throws -> Value)
        throws -> Value
    {
        let pair: (publicKey: ObjectHandle, privateKey: ObjectHandle) = try generateKeyPair(
            .ecKeyPairGeneration,
            publicTemplate: Template {
                ($0[.token], $0[.ecParameters]) = (false, KeyTypeDescriptor.p256.value)
            },
            privateTemplate: Template {
                ($0[.token], $0[.private], $0[.sensitive], $0[use]) = (false, true, true, true)
            })
        return try withTemporary(pair.publicKey) { publicKey in
            try withTemporary(pair.privateKey) { try body($0, publicKey) }
        }
    }
}
