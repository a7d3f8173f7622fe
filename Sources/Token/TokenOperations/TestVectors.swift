import ClusterModel
import PKCS11

// A known-answer test of the functions that a key's proof does not use. The vectors are the first AES-128 examples of
// NIST SP 800-38A (F.1.1) and SP 800-38B (D.1).

extension TokenOperator {
    private static let key = Hex.decode("2b7e151628aed2a6abf7158809cf4f3c") ?? []
    private static let plaintext = Hex.decode("6bc1bee22e409f96e93d7e117393172a") ?? []
    private static let ciphertext = Hex.decode("3ad77bb40d7a3660a89ecaf32466ef97") ?? []
    private static let cmac = Hex.decode("070a16b46b4d4144f79bdd9dd04a287c") ?? []

    /// The functions that return a wrong result. One that fails has no result, and is skipped.
    func wrongFunctions() throws -> [String] {
        // Closing the session destroys the keys.
        var own = try token.openSession(readWrite: true)
        var template = Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = .aes
            $0[.token] = false
            $0[.private] = true
        }
        var derived = template
        (derived[.valueLength], derived[.sensitive], derived[.extractable]) = (16, false, true)
        for use in [AttributeKey<Bool>.encrypt, .decrypt, .sign, .derive] { template[use] = true }
        template[.value] = Self.key
        let key: ObjectHandle
        do {
            key = try own.createObject(template)
        } catch {
            let attributes = [
                ObjectAttribute(CKA.CLASS, number: CKO.SECRET_KEY), ObjectAttribute(CKA.VALUE, Self.key),
            ]
            guard let unwrapped = try createByUnwrapping(template, attributes, in: &own) else { throw error }
            key = unwrapped
        }
        var wrong: [String] = []
        func expect(_ expected: [UInt8], of name: String, _ result: [UInt8]?) {
            if let result, result != expected { wrong.append(name) }
        }
        expect(Self.ciphertext, of: "C_Encrypt", try? own.encrypt(Self.plaintext, with: key, using: .aesECB))
        expect(Self.plaintext, of: "C_Decrypt", try? own.decrypt(Self.ciphertext, with: key, using: .aesECB))
        expect(Self.cmac, of: "C_Sign", try? own.sign(Self.plaintext, with: key, using: .aesCMAC))
        let made = try? own.deriveKey(from: key, using: .aesECBEncryptData(Self.plaintext), template: derived)
        if let made { expect(Self.ciphertext, of: "C_DeriveKey", try? own.attribute(.value, of: made)) }
        if (try? own.begin(.encrypt, with: key, using: .aesECB)) != nil,
            let first = try? own.update(.encrypt, Self.plaintext),
            let last = try? own.finish(.encrypt, signature: [])
        {
            expect(Self.ciphertext, of: "C_EncryptUpdate", first + last)
        }
        if (try? own.begin(.sign, with: key, using: .aesCMAC)) != nil,
            (try? own.update(.sign, Self.plaintext)) != nil
        {
            expect(Self.cmac, of: "C_SignFinal", try? own.finish(.sign))
        }
        return wrong
    }
}
