// Creates and follows an `OriginalReference`. Only code that computes with a key follows one, so nothing that changes
// or destroys replicas gets the handle of an original. The application can replace its original at any time, so each
// search for one ends with a proof of its value.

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
            found = try nativeObjects(target.name, bindsValue: true).first {
                try isOriginal($0, of: target, identity)
            }
        }
        let isBroken: Bool = found == nil
        cache.brokenReferences.withLock { broken in
            if broken.count >= ObjectLimits.scanned { broken = [] }
            if isBroken { broken.insert(identity) } else { broken.remove(identity) }
        }
        return found
    }

    private func isOriginal(_ object: ObjectHandle, of target: OriginalReference, _ identity: [UInt8]) throws
        -> Bool
    {
        do {
            return try probe(of: object, target.name, identity) { key in
                var chosen: ApplicationKey = key
                chosen.proofMechanism = target.use
                return [chosen]
            }.1 == target.probe
        } catch let failure as EndpointFailure where failure == .wrongPrivateKey {
            return false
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
        let (use, probe): (MechanismUse?, String) = try probe(
            of: original, name, identity, choices: \.permittedProofs)
        var template: Template = Self.unusableKey(identifier: OriginalReference.identifier(of: identity))
        template[.label] =
            OriginalReference(replicaLabel: label, original: name.name, use: use, probe: probe).label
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
    ) throws -> (MechanismUse?, String) {
        let reply: HSMReply = try describe(
            object, named: name, challenge: SHA256.hash(identity), options: DescriptionOptions(),
            choices: choices)
        guard case .foreignKey(let key, let proof, _) = reply else {
            throw EndpointFailure(.invalidRequest, detail: "the original is not a key")
        }
        return (key.proofMechanism, String(proof.probe.prefix(Self.probeDigits)))
    }
}
