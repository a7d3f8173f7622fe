import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Makes session keys alike on HSMs of different makes. Only attributes that the application could have set itself are
// added, and an HSM that refuses them keeps its own policy.

/// New objects, with what the token host has added to their templates on the cluster's behalf.
struct CreatedObjects {
    var handles: [ObjectHandle]
    var addedDefaults: [[ObjectAttribute]] = []
    var expendableUse: ExpendableUse?

    func defaults(at index: Int) -> [ObjectAttribute] { addedDefaults.dropFirst(index).first ?? [] }

    func hasAddedInsensitivity(at index: Int) -> Bool { defaults(at: index).value(CKA.SENSITIVE) == [0] }
}

extension DataWorker {
    private static let checkValueBytes: Int = 3

    /// Where this HSM differs from the cluster. Nil if all HSMs are of one make.
    var templateDefaults: TemplateDefaults? {
        service.policy?.current.templateDefaults[service.endpoint.rawValue]
    }

    /// Calls `body` with the completed templates, in a form that the HSM accepts.
    /// - Parameters:
    ///   - templates: One, or the public and the private one of a pair.
    ///   - mechanism: The one that generates or derives the key.
    func withDefaults(
        _ origin: TemplateDefaults.Origin, _ templates: [Template], by mechanism: Mechanism? = nil,
        _ body: ([Template]) throws -> [ObjectHandle]
    ) throws -> CreatedObjects {
        var created: CreatedObjects = CreatedObjects(handles: [])
        if let defaults = templateDefaults, !defaults.rows.isEmpty {
            let missing: [[ObjectAttribute]] = templates.map {
                defaults.additions(
                    to: $0.attributes(TemplateDefaults.relevantTypes), origin,
                    by: mechanism.map { UInt64($0.type.rawValue) })
            }
            created.addedDefaults = missing
            let uses: [[ObjectAttribute]] = missing.map { $0.filter { !$0.removesProtection } }
            let limits: [[ObjectAttribute]] = uses.map {
                $0.filter { $0.type == CKA.SENSITIVE || $0.value == [0] }
            }
            let expendable: ObjectAttribute = ObjectAttribute(
                TemplateDefaults.expendableUse(wraps: templates[0][.wrap] == true), true)
            if templates.count == 1, missing[0].contains(expendable) {
                created.expendableUse = ExpendableUse(type: expendable.type, isWithheld: true)
            }
            var tried: [[Template]] = [templates]
            for (additions, separates) in [
                (missing, false), (uses, false), (missing, true), (uses, true), (limits, true),
            ] {
                let completed: [Template] = zip(templates, additions).map { template, added in
                    template.adding(separates ? added.filter { $0 != expendable } : added)
                }
                guard !tried.contains(completed) else { continue }
                tried.append(completed)
                do {
                    created.handles = try TemplateForms.create(completed, keepsLock: true, by: body)
                    created.expendableUse?.isWithheld = separates
                    return created
                } catch let error as PKCS11Error {
                    let evidence: ErrorEvidence = ErrorEvidence(EndpointFailure(error, during: ""))
                    // A pair that fails the HSM's test of a use gives only a general error.
                    guard
                        evidence == .rejection || evidence == .ambiguous && error.function == .generateKeyPair
                    else { throw error }
                }
            }
        }
        created.handles = try TemplateForms.create(templates, keepsLock: true, by: body)
        return created
    }

    /// Reads an attribute of the base key only if the defaults depend on it.
    func origin(ofKeyDerivedFrom base: ObjectHandle, _ reference: ObjectReference) throws
        -> TemplateDefaults.Origin
    {
        guard case .hostObject = reference, let defaults = templateDefaults,
            defaults.attributes(.derived, CKO.SECRET_KEY, isRSA: false)
                != defaults.attributes(.derivedFromReadable, CKO.SECRET_KEY, isRSA: false)
        else { return .derived }
        return try ownSession().session.attribute(.sensitive, of: base) == false
            ? .derivedFromReadable : .derived
    }

    /// Some HSMs allow only sensitive keys. That makes no difference to a key that is not extractable, or that
    /// another HSM can restore from its package, so the application reads what it would on any other route.
    /// - Throws: If that takes the value, so that the provider asks another HSM or reports an outage.
    func hideForcedSensitivity(
        in results: inout [OperationReply.AttributeResult], of key: ObjectHandle, _ owned: DataClient.Owned
    ) throws {
        guard owned.mayBeForcedSensitive, owned.rules.forbids(CKA.SENSITIVE) else { return }
        if results.contains(where: \.isSensitive), owned.sealedPackage != nil, !owned.rules.hidesValue,
            templateDefaults != nil, try ownSession().session.attribute(.sensitive, of: key) == true
        {
            throw DataRefusal(.deviceError, "this HSM allows only a sensitive copy of the readable key")
        }
        guard let index = results.firstIndex(where: { $0.type == CKA.SENSITIVE && $0.value == [1] }),
            try owned.rules.forbids(CKA.EXTRACTABLE) || owned.sealedPackage != nil
                || ownSession().session.attribute(.extractable, of: key) == false
        else { return }
        results[index] = .init(type: CKA.SENSITIVE, value: [0], isSensitive: false)
    }

    /// Some HSMs refuse to set a protection that the key has already. Other makes accept that, and the application may
    /// even have read that the key is not sensitive.
    func omittingPresentProtection(_ changes: Template, of owned: DataClient.Owned?) throws -> Template {
        guard let owned else { return changes }
        var changes: Template = changes
        func omit(_ key: AttributeKey<Bool>, _ value: Bool) throws {
            guard changes[key] == value, try ownSession().session.attribute(key, of: owned.handle) == value
            else { return }
            changes[key] = nil
        }
        if templateDefaults != nil || owned.mayBeForcedSensitive && owned.rules.forbids(CKA.SENSITIVE) {
            try omit(.sensitive, true)
        }
        if templateDefaults != nil { try omit(.extractable, false) }
        return changes
    }

    /// NSS gives a secret key no CKA_DERIVE unless its template has one, and derives from it all the same.
    func reportDerivation(
        in results: inout [OperationReply.AttributeResult], of key: ObjectHandle, _ owned: DataClient.Owned
    ) throws {
        guard let index = results.firstIndex(where: { $0.type == CKA.DERIVE && $0.value == nil }),
            templateDefaults != nil, try ownSession().session.attribute(.objectClass, of: key) == .secretKey
        else { return }
        results[index] = .init(
            type: CKA.DERIVE, value: [owned.rules.forbids(CKA.DERIVE) ? 0 : 1], isSensitive: false)
    }

    /// NSS has no CKA_CHECK_VALUE, and SoftHSM's is not the standard one for a derived AES key (PKCS#11 v2.40 §4.10).
    func computeCheckValue(in results: inout [OperationReply.AttributeResult], of key: ObjectHandle)
        throws
    {
        guard let index = results.firstIndex(where: { $0.type == CKA.CHECK_VALUE }), templateDefaults != nil
        else { return }
        do {
            guard var block = try checkBlock(of: key) else { return }
            defer { block.zero() }
            results[index] = .init(
                type: CKA.CHECK_VALUE, value: Array(block.prefix(Self.checkValueBytes)), isSensitive: false)
        } catch let error as PKCS11Error where !error.isTransient && !error.isInvalidHandle {
            // The HSM does not compute with this key, so its own answer stands.
        }
    }

    private func checkBlock(of key: ObjectHandle) throws -> [UInt8]? {
        switch try ownSession().session.attribute(.keyType, of: key) {
        case .aes?: return try compute(.encrypt, key, .aesECB, [UInt8](repeating: 0, count: 16))
        case .des2?, .des3?: return try compute(.encrypt, key, .des3ECB, [UInt8](repeating: 0, count: 8))
        case .genericSecret?: return try digest(of: key, after: [], .sha1)
        default: return nil
        }
    }
}

extension Template {
    fileprivate func attributes(_ types: [UInt64]) -> [ObjectAttribute] {
        types.compactMap { type in
            self[AttributeKey<[UInt8]>(AttributeType(UInt(type)))].map { ObjectAttribute(type, $0) }
        }
    }

    /// The additions come first, because SoftHSM rejects what follows CKA_MODIFIABLE false.
    func adding(_ additions: [ObjectAttribute]) -> Template {
        Template { result in
            for addition in additions {
                result[AttributeKey<[UInt8]>(AttributeType(UInt(addition.type)))] = addition.value
            }
            for key in types.map({ AttributeKey<[UInt8]>($0) }) { result[key] = self[key] }
        }
    }
}
