// What other programs left on a token, and keys that they send wrapped. A foreign object is found by its label and
// CKA_ID together and is never changed; adopting it makes a copy of it on the same token (C_CopyObject), under an
// identity of ours, with the permissions of a master key. A wrapped key is unwrapped inside the token for the length of
// a request, checked, and wrapped anew for each endpoint, so that it arrives there like any other import.

import ClusterModel
import Diversification
import PKCS11

extension TokenOperator {
    // MARK: Objects of other programs

    /// What the token tells about a foreign key.
    func examine(_ foreign: ForeignKey) throws -> ForeignKeyReport {
        let object = try foreignObject(foreign)
        let attributes = try session.attributes(of: object, ObjectLimits.described)
        let portable: [ObjectAttribute] = try portableAttributes(of: object, class: CKO.SECRET_KEY)
        var report = ForeignKeyReport(
            algorithm: attributes.algorithm, keyCheckValue: nil,
            isExtractable: attributes[.extractable] ?? false)
        report.usage = KeyUsage(KeyUsage.attributes.filter { portable.flag($0.types[0]) }.map(\.use))
        // Only the cipher matters to a check value, and all AES lengths share it.
        let cipher: KeyAlgorithm
        switch attributes[.keyType] {
        case KeyType.aes?: cipher = .aes256
        case KeyType.des2?, KeyType.des3?: cipher = .desEDE3
        default: return report
        }
        let challenge = [UInt8](repeating: 0, count: Self.foreignChallengeBytes)
        // The replicas of a key that only computes MACs also derive, because that is how they are verified.
        let derives: Bool = portable.flag(CKA.DERIVE) || !portable.flag(CKA.ENCRYPT)
        var key = ApplicationKey(mechanism: cipher.kind.generation, template: portable, publicTemplate: nil)
        if attributes[.keyType] == .des2 { key.mechanism = CKM.DES2_KEY_GEN }
        if report.algorithm == nil { key.template.removeAll { $0.type == CKA.VALUE_LEN } }
        key.template.set(ObjectAttribute(CKA.DERIVE, derives))
        func prove() throws -> KeyProof {
            try withProvingKey(object, portable, as: key) {
                try self.proof(of: $0, cipher, challenge: challenge)
            }
        }
        guard let proof = try derives == portable.flag(CKA.DERIVE) ? prove() : unlessRejected(prove) else {
            return report
        }
        report.keyCheckValue = proof.knownCheckValue
        if derives {
            report.substitute = KeyProof.substituteCheckValue(probe: proof.probe)
        }
        return report
    }

    private static var foreignChallengeBytes: Int { 32 }

    /// The one object of this class with this label and CKA_ID.
    func foreignObject(_ foreign: ForeignKey, _ objectClass: ObjectClass = .secretKey) throws -> ObjectHandle
    {
        let found = try nativeObjects(ForeignObject(objectClass: UInt64(objectClass.rawValue), name: foreign))
        guard let object = found.first else {
            throw EndpointFailure(.keyNotFound, detail: "no key labelled '\(foreign.label)' with that CKA_ID")
        }
        guard found.count == 1 else {
            throw EndpointFailure(
                .keyMismatch,
                detail: "\(found.count) keys have the label '\(foreign.label)' and the same CKA_ID")
        }
        return object
    }

    // MARK: Wrapped keys

    /// Unwraps a key that came from outside and wraps it for each destination.
    func importWrapped(_ request: WrappedMasterKey) throws -> CombinedKey {
        let wrappingKey = try foreignWrappingKey(request.wrappingKey, request.wrapping)
        let mechanism = try foreignMechanism(request.wrapping)
        var template = DerivedTemplate.unreadable(request.algorithm.keyType)
        template[.extractable] = true
        let object = try unwrapForeign(request, with: wrappingKey, using: mechanism, template)
        return try withTemporary(object) { try checked($0, request) }
    }

    /// The unwrapped key for each destination, once it has proved to be what was announced.
    private func checked(_ object: ObjectHandle, _ request: WrappedMasterKey) throws -> CombinedKey {
        let algorithm = request.algorithm
        try demandLength(object, algorithm)
        let computed = try leadingBytes(object, algorithm)
        guard Array(computed.prefix(request.checkValue.count)) == request.checkValue else {
            throw EndpointFailure(
                .componentRefused,
                detail: "the wrapped key does not match the specified check value")
        }
        guard
            let combined = try unlessPolicyRefuses({
                try package(object, algorithm, for: request.destinations)
            })
        else {
            // Without export, each HSM unwraps the key with its own copy of the wrapping key.
            var original = WrappedKey(
                encryptedWrappingKey: [], encryptedKey: request.wrapped, usesSHA256: false, wrap: .direct)
            original.foreignKeyLabel = request.wrappingKey
            original.foreignWrapping = request.wrapping
            guard request.wrapping.isRSA || request.wrapped.count == algorithm.keyBytes + 8 else {
                throw EndpointFailure(
                    .componentRefused, detail: "the wrapped key is not \(algorithm.displayName)")
            }
            return CombinedKey(
                keyCheckValue: Hex.encode(computed.prefix(Self.checkValueBytes)).uppercased(),
                packages: request.destinations.map { _ in original })
        }
        // A token need not tell the length of what it unwrapped, but AES key wrap adds just 8 bytes.
        for package in combined.packages where !package.mayHold(bytes: algorithm.keyBytes) {
            throw EndpointFailure(
                .componentRefused, detail: "the wrapped key is not \(algorithm.displayName)")
        }
        return combined
    }

    private func unwrapForeign(
        _ request: WrappedMasterKey, with wrappingKey: ObjectHandle, using mechanism: Mechanism,
        _ template: Template
    ) throws -> ObjectHandle {
        do {
            return try UnwrapForms(template, secretBytes: request.algorithm.keyBytes).unwrap {
                form throws(PKCS11Error) in
                try session.unwrapKey(request.wrapped, with: wrappingKey, using: mechanism, template: form)
            }
        } catch {
            throw Self.refusal(of: request, error)
        }
    }

    private static func refusal(of request: WrappedMasterKey, _ error: PKCS11Error) -> any Error {
        guard isAboutTheBlob(error) else { return error }
        // Nobody can mend the parity of a key that never leaves the HSM in clear; a ceremony can.
        let parity =
            request.algorithm.isTripleDES
            ? ", or it lacks the odd parity that some HSMs require: wrap it again with odd parity, or "
                + "import its components"
            : ""
        return EndpointFailure(
            .componentRefused,
            detail: "the key cannot be unwrapped with '\(request.wrappingKey)' (\(error)): it is damaged, or "
                + "was wrapped with another key or mechanism\(parity)")
    }

    private func demandLength(_ object: ObjectHandle, _ algorithm: KeyAlgorithm) throws {
        guard try session.attributes(of: object, ObjectLimits.described).fits(algorithm) else {
            throw EndpointFailure(
                .componentRefused, detail: "the wrapped key is not \(algorithm.displayName)")
        }
    }

    /// Unwraps a key that no HSM could wrap again.
    func unwrapForeign(
        _ blob: [UInt8], withKey label: String, _ wrapping: ForeignWrapping, _ forms: UnwrapForms
    ) throws -> ObjectHandle {
        let mechanism = try foreignMechanism(wrapping)
        do {
            let key = try foreignWrappingKey(label, wrapping)
            return try forms.unwrap { form throws(PKCS11Error) in
                try session.unwrapKey(blob, with: key, using: mechanism, template: form)
            }
        } catch let failure as EndpointFailure {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "without key export, every HSM needs the wrapping key: \(failure.detail)")
        }
    }

    private func foreignWrappingKey(_ label: String, _ wrapping: ForeignWrapping) throws -> ObjectHandle {
        let objectClass: ObjectClass = wrapping.isRSA ? .privateKey : .secretKey
        let template = Template {
            $0[.objectClass] = objectClass
            $0[.token] = true
            $0[.label] = label
        }
        let found = try session.findTokenObjects(matching: template, limit: ObjectLimits.duplicates).filter {
            try $0.identity[.label] == label && session.attribute(.unwrap, of: $0) == true
        }
        guard let key = found.first else {
            throw EndpointFailure(
                .keyNotFound,
                detail:
                    "no \(wrapping.isRSA ? "private" : "secret") key labelled '\(label)' that may "
                    + "unwrap")
        }
        guard found.count == 1 else {
            throw EndpointFailure(
                .keyMismatch,
                detail: "\(found.count) keys that may unwrap are labelled '\(label)'")
        }
        return key
    }

    private func foreignMechanism(_ wrapping: ForeignWrapping) throws -> Mechanism {
        let mechanism = wrapping.mechanism
        guard try token.mechanisms().contains(mechanism.type) else {
            throw EndpointFailure(
                .mechanismMissing, detail: "the token does not unwrap with \(wrapping.rawValue)")
        }
        return mechanism
    }

    private static func isAboutTheBlob(_ error: PKCS11Error) -> Bool {
        [
            .generalError, .functionFailed, .argumentsBad, .dataInvalid, .dataLengthRange, .wrappedKeyInvalid,
            .wrappedKeyLengthRange, .encryptedDataInvalid, .encryptedDataLengthRange,
        ].contains(error.returnValue) && !error.isTransient
    }
}

extension ForeignWrapping {
    /// What unwraps it.
    fileprivate var mechanism: Mechanism {
        switch self {
        case .aesKeyWrap: .aesKeyWrap
        case .aesKeyWrapWithPadding: Mechanism(MechanismType(UInt(CKM.AES_KEY_WRAP_KWP)))
        case .rsaOAEP: .rsaOAEP(hash: .sha1)
        case .rsaOAEPWithSHA256: .rsaOAEP(hash: .sha256)
        }
    }
}
