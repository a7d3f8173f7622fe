// Creates and follows an `OriginalReference`. Only code that computes with a key follows one, so nothing that changes
// or destroys replicas gets the handle of an original. The application can replace its original at any time, so each
// search for one ends with a proof of its value, and the handle is bound to that value.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static var probeDigits: Int { 16 }

    func references(to identity: [UInt8]) throws -> [(object: ObjectHandle, target: OriginalReference)] {
        guard KeyIdentity(bytes: identity) != nil else { return [] }
        return try keys(identity: OriginalReference.identifier(of: identity)).compactMap { object in
            object.identity[.label].flatMap(OriginalReference.init(label:)).map { (object, $0) }
        }
    }

    /// The original that serves as a key's replica; nil if there is none, or if it is no longer that key.
    package func referencedOriginal(of identity: [UInt8], _ objectClass: ObjectClass) throws -> ObjectHandle?
    {
        guard objectClass == .secretKey || objectClass == .privateKey else { return nil }
        let targets: [OriginalReference] = try references(to: identity).map(\.target).filter {
            $0.objectClass == objectClass
        }
        guard !targets.isEmpty else { return nil }
        var found: ObjectHandle?
        for target in targets where found == nil {
            for object in try nativeObjects(target.name, bindsValue: true) where found == nil {
                found = try bound(object, to: target, identity)
            }
        }
        let original: TokenCache.Original = found.map { .at($0.number) } ?? .missing
        cache.originals.withLock { originals in
            if originals.count >= ObjectLimits.scanned { originals = [:] }
            originals[identity] = original
        }
        return found
    }

    /// The handle with a binding to the key's value; nil if the object is another key.
    private func bound(_ object: ObjectHandle, to target: OriginalReference, _ identity: [UInt8]) throws
        -> ObjectHandle?
    {
        let (key, proof): (ApplicationKey, KeyProof)
        do {
            (key, proof) = try probe(of: object, target.name, identity) { key in
                var chosen: ApplicationKey = key
                chosen.proofMechanism = target.use
                return [chosen]
            }
        } catch let failure as EndpointFailure where failure == .wrongPrivateKey {
            return nil
        }
        guard proof.probe.prefix(Self.probeDigits) == target.probe else { return nil }
        var handle: ObjectHandle = object
        let showsValue: Bool = object.identity[.checkValue] != nil || object.identity[.modulus] != nil
        handle.binding = ValueBinding(
            proof: showsValue ? nil : repetition(of: proof, by: key, challenge: SHA256.hash(identity)))
        return handle
    }

    /// Any error but that of a failing or busy HSM ends the binding, and leaves the verdict to the next search.
    private func repetition(of expected: KeyProof, by key: ApplicationKey, challenge: [UInt8])
        -> ValueBinding.Proof
    {
        // The cache holds handles, and with them this closure.
        return {
            [weak cache] (session: consuming Session, object: ObjectHandle) throws(PKCS11Error) -> Bool in
            let prover: TokenOperator = TokenOperator(session: session, cache: cache ?? TokenCache())
            do {
                return try prover.proof(of: object, key, challenge).matches(expected)
            } catch let error as PKCS11Error where error.isTransient && !error.isInvalidHandle {
                throw error
            } catch {
                return false
            }
        }
    }

    /// The same for the name under which a scan has listed a reference.
    func referencedOriginals(listedAs name: ForeignKey, _ classes: [ObjectClass]) throws -> [ObjectHandle] {
        guard try references(to: name.identity).contains(where: { $0.target.replicaLabel == name.label })
        else {
            return []
        }
        return try classes.compactMap { try referencedOriginal(of: name.identity, $0) }
    }

    /// Makes an original the replica of a key. Returns true if it already was.
    /// - Parameter hasUses: Whether these attributes permit all that the replica has to do.
    func refer(
        to name: ForeignObject, as identity: [UInt8], label: String, hasUses: ([ObjectAttribute]) -> Bool
    ) throws -> Bool {
        let objectClass: ObjectClass = ObjectClass(rawValue: UInt(name.objectClass))
        let original: ObjectHandle = try foreignObject(name.name, objectClass)
        let attributes: [ObjectAttribute] = try portableAttributes(of: original, class: name.objectClass)
        guard attributes.flag(CKA.SENSITIVE) || !attributes.flag(CKA.EXTRACTABLE) else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "adopt: the key's value is readable, and the HSM makes no sensitive copy")
        }
        guard hasUses(attributes) else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "adopt: the object lacks some of the key's uses, and the HSM makes no copy")
        }
        guard try referencedOriginal(of: identity, objectClass) == nil else { return true }
        for stale in try references(to: identity) { try session.destroyObject(stale.object) }
        let (key, proof): (ApplicationKey, KeyProof) = try probe(
            of: original, name, identity, choices: \.permittedProofs)
        var template: Template = Self.unusableKey(identifier: OriginalReference.identifier(of: identity))
        template[.label] =
            OriginalReference(
                replicaLabel: label, original: name.name, use: key.proofMechanism,
                probe: String(proof.probe.prefix(Self.probeDigits))
            ).label
        let created: ObjectHandle? = try unlessPolicyRefuses { try generateKey(.aesKeyGeneration, template) }
        // An HSM can shorten a label without an error.
        guard try referencedOriginal(of: identity, objectClass) == nil else { return false }
        if let created { try session.destroyObject(created) }
        throw EndpointFailure(
            .keyNotExtractable,
            detail: "adopt: the HSM does not copy this key, and stores no AES key with a label of "
                + "\(template[.label]?.utf8.count ?? 0) bytes that could refer to it")
    }

    private func probe(
        of object: ObjectHandle, _ name: ForeignObject, _ identity: [UInt8],
        choices: (ApplicationKey) -> [ApplicationKey]
    ) throws -> (ApplicationKey, KeyProof) {
        let reply: HSMReply = try describe(
            object, named: name, challenge: SHA256.hash(identity), options: DescriptionOptions(),
            choices: choices)
        guard case .foreignKey(let key, let proof, _) = reply else {
            throw EndpointFailure(.invalidRequest, detail: "the original is not a key")
        }
        return (key, proof)
    }
}
