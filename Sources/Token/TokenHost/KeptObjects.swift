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
        _ id: RequestID, _ client: DataClient, _ request: () throws -> ObjectRequest
    ) throws -> OperationReply.Body {
        switch try service.desk.outcome(of: id, for: client.user, request) {
        case .pending: return .none
        case .done(let numbers): return .handles(numbers, incarnation: 0)
        case .refused(let value, _): throw DataRefusal(ReturnValue(rawValue: UInt(value)))
        }
    }

    /// Makes a session object of the client findable for the node; returns the request for the node.
    func offer(
        _ reference: ObjectReference, as key: ApplicationKey, _ client: DataClient
    ) throws -> ObjectRequest {
        guard case .hostObject(let handle, let incarnation) = reference, incarnation == service.incarnation,
            let owned = client.owned(UInt(handle))
        else { throw DataRefusal.objectHandle }
        guard !owned.isWeak || key.masterAlgorithm == nil else { throw DataRefusal(.actionProhibited) }
        var key = key
        if let rules = owned.rulesOfOriginal { try Self.inherit(rules, into: &key.template) }
        if owned.needsAuthentication {
            key.template.set(ObjectAttribute(ObjectNumbers.storedAlwaysAuthenticate, true))
        }
        return .keep(key, object: owned.supplied.offer(owned.handle))
    }

    /// A copy may do no more than its original. CKA_MODIFIABLE and CKA_DESTROYABLE protect the object, not the key, so
    /// the template of a copy may change them (PKCS#11 v2.40 §5.7, C_CopyObject).
    private static func inherit(_ rules: [ObjectAttribute], into template: inout [ObjectAttribute])
        throws(DataRefusal)
    {
        for rule in rules where !uses.contains(rule.type) && template.value(rule.type) == nil {
            template.append(rule)
        }
        let authentication = ObjectNumbers.storedAlwaysAuthenticate
        guard uses.filter(template.flag).allSatisfy(rules.flag),
            template.flag(authentication) || !rules.flag(authentication)
        else { throw DataRefusal(.attributeReadOnly) }
        if let allowed = rules.allowedMechanisms,
            template.allowedMechanisms?.allSatisfy(allowed.contains) != true
        {
            throw DataRefusal(.attributeReadOnly)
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
        return try rules(ofKey: identifier)
            ?? types.map { ObjectAttribute(UInt64($0.type.rawValue), attributes[$0] == true) }
    }

    static let uses = [
        ObjectNumbers.encrypt, ObjectNumbers.decrypt, ObjectNumbers.wrap, ObjectNumbers.unwrap,
        ObjectNumbers.sign, ObjectNumbers.signRecover, ObjectNumbers.verify, ObjectNumbers.derive,
    ]
}
