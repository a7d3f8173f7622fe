import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Session objects that are to become keys of the cluster. The node that is asked for one comes back to this token host
// to have the value wrapped, and names the object by a number that was drawn for this purpose:
// modules use handles again, and another client's object must never be taken for this one.

extension DataWorker {
    /// Asks the cluster, or after what has become of an earlier request.
    func ask(
        _ id: RequestID, _ client: DataClient, _ request: () throws -> ObjectRequest?
    ) throws -> OperationReply.Body {
        switch try service.desk.outcome(of: id, for: client.caller(among: service.nodes), request) {
        case .pending: return .none
        case .done(let numbers): return .handles(numbers, incarnation: 0)
        case .refused(let value, let reason): throw DataRefusal(ReturnValue(rawValue: UInt(value)), reason)
        }
    }

    /// Makes a session object of the client findable for the node; returns the request for the node.
    func offer(
        _ reference: ObjectReference, as key: ApplicationKey, _ client: DataClient
    ) throws -> ObjectRequest {
        guard var owned = client.owned(reference), owned.handle.isValid else {
            throw DataRefusal.objectHandle
        }
        guard !owned.isWeak || key.masterAlgorithm == nil else {
            throw DataRefusal(.actionProhibited, "the value is too weak for a master key")
        }
        // The node gets the handle without its record.
        try ownSession().session.awaitBase(of: owned.handle)
        var key = key
        let isCopyOfTokenKey = owned.rulesOfOriginal != nil
        if let required = owned.requiredAttributes { try Self.impose(required, on: &key.template) }
        if let packed = owned.unwrapTemplate {
            try Self.impose([ObjectAttribute(CKA.UNWRAP_TEMPLATE, packed)], on: &key.template)
        }
        if let sealed = owned.packageOfOriginal {
            owned = try extractableCopy(of: owned, from: sealed, client)
        }
        if let rules = owned.rulesOfOriginal { try Self.inherit(rules, into: &key.template) }
        if (owned.history + (owned.rulesOfOriginal ?? [])).flag(CKA.LOCAL) {
            key.isLocalCopy = true
        }
        if owned.needsAuthentication {
            key.template.set(ObjectAttribute(CKA.storedAlwaysAuthenticate, true))
        }
        if isCopyOfTokenKey {
            let original = owned.provenance.sources.first.flatMap { KeyIdentity(bytes: $0.identifier) }
            key.origin = original.map { .tokenKey($0.operation) }
        } else if owned.provenance.isCopy {
            key.origin = .sessionKey(
                digest: key.kind?.isPair == true ? [] : try digest(ofCopy: owned, client))
        }
        return .keep(key, object: owned.supplied.offer(owned.handle))
    }

    /// Empty if the HSM does not compute with the key, which must not prevent the copy.
    private func digest(ofCopy owned: DataClient.Owned, _ client: DataClient) throws -> [UInt8] {
        do {
            return try fingerprint(of: owned, client)
        } catch let error as PKCS11Error where !error.isTransient && !isRecoverable(error) {
            return []
        }
    }

    private static func impose(_ required: [ObjectAttribute], on template: inout [ObjectAttribute])
        throws(DataRefusal)
    {
        var stored = required.filter {
            $0.type != CKA.TOKEN && $0.type != CKA.ALWAYS_AUTHENTICATE
        }
        if required.flag(CKA.ALWAYS_AUTHENTICATE) {
            stored.append(ObjectAttribute(CKA.storedAlwaysAuthenticate, true))
        }
        guard required.value(CKA.TOKEN) != [0], let complete = template.requiring(stored) else {
            throw DataRefusal(.templateInconsistent, "the template contradicts a CKA_UNWRAP_TEMPLATE")
        }
        template = complete
    }

    /// Restores a non-extractable session key in a form that can be replicated. The client cannot use that object, and
    /// the token key is not exportable.
    private func extractableCopy(of owned: DataClient.Owned, from sealed: [UInt8], _ client: DataClient)
        throws -> DataClient.Owned
    {
        let actual = try attributes(owned.handle, Self.uses + [CKA.EXTRACTABLE]).compactMap { result in
            result.value.map { ObjectAttribute(result.type, $0) }
        }
        guard !actual.flag(CKA.EXTRACTABLE) else { return owned }
        var (content, copy) = (try unsealPackage(sealed), owned)
        try checkValidity(of: content, client)
        copy.rulesOfOriginal = actual + content.template.filter { $0.type == CKA.ALLOWED_MECHANISMS }
        content.template.removeAll {
            [CKA.ALLOWED_MECHANISMS, CKA.WRAP_WITH_TRUSTED, CKA.MODIFIABLE].contains($0.type)
        }
        for attribute in actual { content.template.set(attribute) }
        content.template.set(ObjectAttribute(CKA.EXTRACTABLE, true))
        let owner = try owner(of: owned, client)
        copy.handle = try instantiate(content, in: owner).handles[0]
        _ = try register([copy], in: owner, client)
        return copy
    }

    /// A copy may do no more than its original. CKA_MODIFIABLE and CKA_DESTROYABLE protect the object, not the key, so
    /// the template of a copy may change them (PKCS#11 v2.40 §5.7, C_CopyObject).
    private static func inherit(_ rules: [ObjectAttribute], into template: inout [ObjectAttribute])
        throws(DataRefusal)
    {
        let inherited = rules.filter {
            !uses.contains($0.type) && $0.type != CKA.LOCAL && !CKA.internalRules.contains($0.type)
        }
        try impose(rules.filter { $0.type == CKA.UNWRAP_TEMPLATE }, on: &template)
        if !rules.flag(CKA.EXTRACTABLE) {
            template.removeAll { $0.type == CKA.EXTRACTABLE }
        }
        for rule in inherited where template.value(rule.type) == nil {
            template.append(rule)
        }
        let authentication = CKA.storedAlwaysAuthenticate
        guard uses.filter(template.flag).allSatisfy(rules.flag),
            template.flag(authentication) || !rules.flag(authentication)
        else {
            throw DataRefusal(.attributeReadOnly, "a copy cannot have fewer restrictions than its original")
        }
        if let allowed = rules.allowedMechanisms,
            template.allowedMechanisms?.allSatisfy(allowed.contains) != true
        {
            throw DataRefusal(.attributeReadOnly, "a copy cannot have fewer restrictions than its original")
        }
    }

    /// What the key of the cluster may do that an operation copies; nil for other operations.
    func rulesOfOriginal(
        _ operation: OperationWire.Operation, _ client: DataClient
    ) throws -> [ObjectAttribute]? {
        guard case .copyObject(.clusterKey(let objectClass, let identifier), template: _) = operation else {
            return nil
        }
        let original = try find(.clusterKey(objectClass: objectClass, identifier: identifier), client)
        let types = Self.uses.map { AttributeKey<Bool>(AttributeType(rawValue: UInt($0))) }
        let attributes = try ownSession().session.attributes(
            of: original, types.map(\.type) + [AttributeKey<Bool>.extractable.type])
        // Other endpoints may have a copy that can be wrapped.
        guard attributes[.extractable] == true else { throw DataRefusal(.keyUnextractable) }
        return try rules(ofKey: identifier, for: client)
            ?? types.map { ObjectAttribute(UInt64($0.type.rawValue), attributes[$0] == true) }
    }

    static let uses = [
        CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP,
        CKA.SIGN, CKA.SIGN_RECOVER, CKA.VERIFY, CKA.DERIVE,
    ]
}
