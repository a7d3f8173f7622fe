import ClusterModel
import OperationWire
import PKCS11

// Verifies a sample of the signatures of cluster keys with their public keys. Most signatures are randomized, so a
// second HSM's signature would show nothing.

extension DataWorker {
    /// Signs, and withholds a sampled signature that is invalid.
    func sampledSignature(
        of input: [UInt8], with key: ObjectHandle, _ identifier: [UInt8], using mechanism: Mechanism,
        _ client: DataClient
    ) throws -> [UInt8] {
        func sign() throws -> [UInt8] { try data(.sign, key, mechanism, input, []) ?? [] }
        let signature = try sign()
        let number = service.signatures.add(1, ordering: .relaxed).newValue
        guard service.policy?.current.resultChecks?.samples(call: number) == true,
            let publicKey = try? publicKey(of: key, identifier)
        else { return signature }
        defer { try? ownSession().session.destroyObject(publicKey) }
        /// Nil if the HSM cannot tell.
        func isValid(_ signature: [UInt8]) -> Bool? {
            do {
                _ = try data(.verify, publicKey, mechanism, input, signature)
                return true
            } catch {
                return (error as? PKCS11Error)?.returnValue == .signatureInvalid ? false : nil
            }
        }
        guard isValid(signature) == false else { return signature }
        let caller = client.isNode(among: service.nodes) ? nil : client.caller(among: service.nodes)
        let second = try sign()
        guard isValid(second) == true else {
            // Some tokens sign unusual input that they cannot verify, so a known-answer test must decide.
            service.receipts.note(.suspect, identifier, by: caller)
            throw DataRefusal(.deviceError)
        }
        service.receipts.note(.wrong("a signature did not match the public key"), identifier, by: caller)
        return second
    }

    /// A session object; nil if the public key is not known.
    private func publicKey(of key: ObjectHandle, _ identifier: [UInt8]) throws -> ObjectHandle? {
        guard let type = try ownSession().session.attribute(.keyType, of: key),
            let pair = ApplicationKey.Kind(keyType: UInt64(type.rawValue))?.pair
        else { return nil }
        var parts = try attributes(key, pair.sharedAttributes).map { ($0.type, $0.value) }
        if let type = pair.publicValue {
            parts.append((type, service.policy?.current.keys[identifier]?.value(CKA.publicValueRule)))
        }
        guard parts.allSatisfy({ $0.1 != nil }) else { return nil }
        return try ownSession().session.createObject(
            Template { template in
                template[.objectClass] = .publicKey
                template[.keyType] = type
                template[.token] = false
                template[.verify] = true
                for (type, value) in parts {
                    template[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(type)))] = value
                }
            })
    }
}
