import ClusterModel
import OperationWire
import PKCS11

// Some tokens store a restriction without enforcing it: NSS wraps an unextractable key, for example. Adding one to a
// cluster must not weaken session keys, so with several makes the token host enforces their templates itself.

/// What the template of a session key forbids. The HSM decides about everything that it does not mention.
struct SessionKeyRules {
    /// The values that cannot be taken back (PKCS#11 v2.40 §4.2).
    private static let permanent: [ObjectAttribute] = [
        ObjectAttribute(CKA.SENSITIVE, true), ObjectAttribute(CKA.EXTRACTABLE, false),
        ObjectAttribute(CKA.WRAP_WITH_TRUSTED, true), ObjectAttribute(CKA.COPYABLE, false),
    ]
    private static let flags: Set<UInt64> = Set(CKA.ENCRYPT...CKA.DERIVE).union(
        permanent.map(\.type) + [CKA.MODIFIABLE])

    private var attributes: [ObjectAttribute] = []

    init(_ template: [ObjectAttribute] = []) {
        apply(template)
        // The value of any other object is public.
        if template.number(CKA.CLASS).map({ $0 != CKO.SECRET_KEY && $0 != CKO.PRIVATE_KEY }) == true {
            attributes.removeAll { TemplateDefaults.protection.contains($0.type) }
        }
    }

    var hidesValue: Bool { attributes.flag(CKA.SENSITIVE) || forbids(CKA.EXTRACTABLE) }

    /// What a key inherits that contains this key's value.
    var protection: [ObjectAttribute] {
        attributes.filter { TemplateDefaults.protection.contains($0.type) && Self.permanent.contains($0) }
    }

    func forbids(_ type: UInt64) -> Bool { attributes.value(type) == [0] }

    mutating func apply(_ changes: [ObjectAttribute]) {
        for change in changes {
            if change.type == CKA.ALLOWED_MECHANISMS {
                attributes.set(change)
            } else if Self.flags.contains(change.type) {
                attributes.set(ObjectAttribute(change.type, change.value.contains { $0 != 0 }))
            }
        }
    }

    func check(_ role: KeyRole, in operation: OperationWire.Operation) throws(DataRefusal) {
        switch (role, operation) {
        case (.key(let use, let mechanism), _):
            if forbids(use) {
                throw .notPermitted("the key does not have \(CKA.name(of: use) ?? "this use")")
            }
            guard attributes.allowedMechanisms?.contains(mechanism) != false else {
                throw DataRefusal(
                    .mechanismInvalid, "the mechanism is not in the key's CKA_ALLOWED_MECHANISMS")
            }
        case (.wrapped, _):
            if forbids(CKA.EXTRACTABLE) { throw DataRefusal(.keyUnextractable) }
            // Only a security officer can make a key trusted, and no application's key is.
            if attributes.flag(CKA.WRAP_WITH_TRUSTED) { throw DataRefusal(.keyNotWrappable) }
        case (_, .copyObject(_, let changes)): try check(changes.flattened, needing: CKA.COPYABLE)
        case (_, .setAttributes(_, let changes)): try check(changes.flattened, needing: CKA.MODIFIABLE)
        default: break
        }
    }

    private func check(_ changes: [ObjectAttribute], needing permission: UInt64) throws(DataRefusal) {
        if forbids(permission) { throw DataRefusal(.actionProhibited) }
        var changed: SessionKeyRules = self
        changed.apply(changes)
        let keepsMechanisms: Bool? = attributes.allowedMechanisms.map {
            changed.attributes.allowedMechanisms?.allSatisfy($0.contains) == true
        }
        guard keepsMechanisms != false,
            attributes.filter(Self.permanent.contains).allSatisfy(changed.attributes.contains)
        else { throw DataRefusal(.attributeReadOnly) }
    }
}

extension DataService {
    /// Stays true until the token host ends, because session keys outlive the removal of the other makes. It must
    /// therefore also be called while no requests arrive.
    @discardableResult
    func enforcesSessionKeyRules() -> Bool {
        if hasSeenOtherMakes.load(ordering: .relaxed) { return true }
        guard let policy = policy?.current,
            policy.hadOtherMakes || policy.templateDefaults[endpoint.rawValue] != nil
        else { return false }
        hasSeenOtherMakes.store(true, ordering: .relaxed)
        return true
    }
}

extension DataWorker {
    func checkSessionKeys(of operation: OperationWire.Operation, _ client: DataClient) throws(DataRefusal) {
        guard service.enforcesSessionKeyRules() else { return }
        for (reference, role) in operation.keyRoles {
            guard let owned = client.owned(reference) else { continue }
            try owned.rules.check(role, in: operation)
            try owned.expendableUse?.check(role, in: operation)
            // A generated key is stored from its package, and does not become exportable.
            if case .offered = role, owned.packageOfOriginal == nil, owned.rules.forbids(CKA.EXTRACTABLE) {
                throw DataRefusal(.keyUnextractable)
            }
        }
    }

    /// The rules of a key that the operation has just created from this template and its defaults.
    func rules(
        of template: [ObjectAttribute], madeBy operation: OperationWire.Operation, _ client: DataClient
    )
        -> SessionKeyRules
    {
        if case .copyObject(let original, _) = operation {
            var rules: SessionKeyRules = client.owned(original)?.rules ?? SessionKeyRules()
            rules.apply(template)
            return rules
        }
        var rules: SessionKeyRules = SessionKeyRules(template)
        if let type = operation.mechanism?.type, MechanismTable.inheritingDerivations.contains(type) {
            for source in operation.objects { rules.apply(client.owned(source)?.rules.protection ?? []) }
        }
        return rules
    }

    func hideSecrets(in results: inout [OperationReply.AttributeResult], _ rules: SessionKeyRules) {
        guard rules.hidesValue, service.enforcesSessionKeyRules() else { return }
        for index in results.indices
        where results[index].value != nil
            && ApplicationKey.Kind.secretComponents.contains(results[index].type)
        {
            results[index].value?.zero()
            results[index] = .init(type: results[index].type, value: nil, isSensitive: true)
        }
    }
}
