import ClusterModel
import OperationWire
import PKCS11
import TokenOperations
import WireFormat

// A package lets any token host restore a generated session key. The application stores it, sealed under the storage
// key, so it can neither change the attributes nor submit other wrapped keys to a transport key.

/// Everything needed to restore one session object.
struct SessionKeyPackage: Codable {
    /// The user who generated the key. Only that user can restore a private object.
    var user: String?
    /// That user's partition; nil for the default one.
    var partition: SlotNumber?
    /// See `UserGrant`. Absent in packages from earlier versions.
    var revision: UInt64?
    /// Seconds since 1970. Absent in packages from earlier versions.
    var createdAt: UInt64?
    /// The complete template. For a public key it includes the value.
    var template: [ObjectAttribute]
    /// See `DataClient.Owned.history`.
    var history: [ObjectAttribute]
    /// A secret or private key, wrapped for the transport key of each endpoint. Nil for a public key.
    var wrapped: [String: WrappedKey]?
    /// The endpoints whose encrypted key is omitted, each with another one that has the same.
    var sameEncryptedKey: [String: String]?
    var secretBytes: Int?
    /// Some tokens need the public key to unwrap the private key.
    var publicHalf: [ObjectAttribute] = []
    /// The application has left CKA_SENSITIVE to the HSM. Absent in packages from earlier versions.
    var omitsSensitivity: Bool?
    /// CKA_WRAP or CKA_DECRYPT, if the application has left it to the defaults. Absent in earlier versions.
    var expendableUse: UInt64?

    fileprivate var provenance: KeyProvenance {
        KeyProvenance(users: user.map { [UserGrant(name: $0, revision: revision ?? 0)] } ?? [])
    }

    /// `expendableUse` of a copy that has all uses of the template.
    var defaultUse: ExpendableUse? {
        expendableUse.flatMap { template.flag($0) ? ExpendableUse(type: $0, isWithheld: false) : nil }
    }

    /// The key as it was wrapped for an endpoint.
    func wrappedKey(for endpoint: String) -> WrappedKey? {
        guard var key = wrapped?[endpoint] else { return nil }
        if let other = sameEncryptedKey?[endpoint].flatMap({ wrapped?[$0] }) {
            key.encryptedKey = other.encryptedKey
        }
        return key
    }

    /// Stores equal encrypted keys once. Earlier versions cannot read that, so it is done only where eight copies of an
    /// ML-DSA key, for example, would not fit.
    mutating func compactIfLarge() {
        guard let all = wrapped,
            all.values.reduce(0, { $0 + $1.encryptedKey.count }) > OperationLimits.packageBytes * 3 / 4
        else { return }
        var first: [[UInt8]: String] = [:]
        var same: [String: String] = [:]
        for (name, key) in all {
            same[name] = first[key.encryptedKey]
            if same[name] == nil { first[key.encryptedKey] = name } else { wrapped?[name]?.encryptedKey = [] }
        }
        sameEncryptedKey = same
    }

    func record(_ handle: ObjectHandle, session: UInt64, sealed: [UInt8], expendableUse: ExpendableUse?)
        -> DataClient.Owned
    {
        DataClient.Owned(
            handle: handle, session: session, isPrivate: template.flag(CKA.PRIVATE),
            needsAuthentication: template.flag(CKA.ALWAYS_AUTHENTICATE), history: history,
            sealedPackage: sealed, unwrapTemplate: template.value(CKA.UNWRAP_TEMPLATE),
            provenance: provenance, rules: SessionKeyRules(template), mayBeForcedSensitive: true,
            expendableUse: expendableUse)
    }
}

extension DataWorker {
    /// Restores a session object from its package.
    func restore(_ sealed: [UInt8], session: UInt64, _ client: DataClient) throws -> OperationReply.Body {
        let content: SessionKeyPackage
        do {
            content = try unsealPackage(sealed)
        } catch let refusal as DataRefusal where refusal == .keyHandle {
            // This HSM lacks the storage key. One that takes packages gets it again, as after a refill.
            throw DataRefusal(
                .functionNotSupported, destinations()?.isEmpty == true ? OperationReply.unsupportedKey : nil)
        }
        if content.user != nil, content.partition ?? Partition.defaultSlot != client.partition {
            throw DataRefusal(client.role == nil ? .userNotLoggedIn : .keyFunctionNotPermitted)
        }
        if service.login.isRequired, content.template.flag(CKA.PRIVATE) {
            guard client.role != nil else { throw DataRefusal(.userNotLoggedIn) }
            guard client.role != .observer, client.user == content.user else {
                throw DataRefusal(
                    .keyFunctionNotPermitted,
                    "the session key belongs to another user, or the user's role is observer")
            }
        }
        try checkValidity(of: content, client)
        let owner = try owner(session, client)
        let made: CreatedObjects
        do {
            made = try instantiate(content, in: owner)
        } catch {
            // The package is authentic, so another HSM may accept it.
            if (error as? PKCS11Error)?.isTransient == true { throw error }
            let failure: EndpointFailure? =
                (error as? PKCS11Error).map { EndpointFailure($0, during: "") } ?? error as? EndpointFailure
            let isFinal: Bool =
                failure?.isPolicyRefusal == true
                || content.wrapped != nil && content.wrappedKey(for: service.endpoint.rawValue) == nil
            throw DataRefusal(.functionNotSupported, isFinal ? OperationReply.unsupportedKey : nil)
        }
        let record: DataClient.Owned = content.record(
            made.handles[0], session: session, sealed: sealed, expendableUse: made.expendableUse)
        return .handles(try register([record], in: owner, client), incarnation: service.incarnation)
    }

    /// Throws if the package has been revoked.
    func checkValidity(of content: SessionKeyPackage, _ client: DataClient) throws(DataRefusal) {
        try authorize(content.provenance, for: CKA.UNWRAP, client)
        // This is a setting of each node, so the provider may try another.
        guard content.createdAt ?? 0 >= service.policy?.current.packagesValidSince ?? 0 else {
            throw .keyHandle
        }
    }

    /// The package with changed attributes. It must be released only after the HSM has accepted the changes.
    func repackage(_ sealed: [UInt8], changing changes: [WireAttribute]) throws -> [UInt8] {
        var content = try unsealPackage(sealed)
        for attribute in changes.flattened { content.template.set(attribute) }
        return try seal(content)
    }

    func seal(_ content: SessionKeyPackage) throws -> [UInt8] {
        let sealed = try seal(try CBOREncoder.encode(content), as: .sessionKey)
        guard sealed.count <= OperationLimits.packageBytes else { throw DataRefusal.attribute }
        return sealed
    }

    func unsealPackage(_ sealed: [UInt8]) throws -> SessionKeyPackage {
        try CBORDecoder.decode(SessionKeyPackage.self, from: try unseal(sealed, as: .sessionKey))
    }

    /// Creates the object on this HSM.
    func instantiate(_ content: SessionKeyPackage, in owner: Monitor<DataSession>) throws -> CreatedObjects {
        var template = try DataTranslation.sessionObject(
            copy: content.template.map { WireAttribute($0.type, bytes: $0.value) })
        // When unwrapping, SoftHSM rejects every attribute that follows CKA_MODIFIABLE false.
        let isModifiable = template[.modifiable]
        template[.modifiable] = nil
        template[.modifiable] = isModifiable
        guard content.wrapped != nil else {
            return try run(owner) { try create(template, content.template, in: $0) }
        }
        guard let wrapped = content.wrappedKey(for: service.endpoint.rawValue) else {
            throw DataRefusal(.functionNotSupported)
        }
        let transfer = try tokenOperator()
        let use: ExpendableUse? = content.defaultUse
        func unwrap(_ form: (template: Template, use: ExpendableUse?)) throws -> CreatedObjects {
            let key: ObjectHandle = try run(owner) {
                try transfer.unwrapSessionKey(
                    wrapped, template: form.template, secretBytes: content.secretBytes,
                    publicHalf: content.publicHalf, in: &$0.session)
            }
            return CreatedObjects(handles: [key], expendableUse: form.use)
        }
        var forms: [(template: Template, use: ExpendableUse?)] = [(template, use)]
        // Some HSMs allow only sensitive keys. If the value may be read, the provider gets it from another HSM.
        if template[.sensitive] == false, template[.extractable] == false || content.omitsSensitivity == true
        {
            template[.sensitive] = true
            forms.append((template, use))
        }
        if let type = use?.type, template[.wrap] == true, template[.decrypt] == true {
            for var form in forms.map(\.template) {
                form[AttributeKey<Bool>(AttributeType(UInt(type)))] = false
                forms.append((form, ExpendableUse(type: type, isWithheld: true)))
            }
        }
        for form in forms.dropLast() {
            if let made = try unlessPolicyRefuses({ try unwrap(form) }) { return made }
        }
        return try unwrap(forms[forms.count - 1])
    }

    /// Whether the error concerns the session or the token, so that the request should be retried.
    func isRecoverable(_ error: any Error) -> Bool {
        switch (error as? PKCS11Error)?.returnValue {
        case .sessionHandleInvalid?, .sessionClosed?, .userNotLoggedIn?, .deviceRemoved?, .tokenNotPresent?,
            .objectHandleInvalid?:
            true
        default: false
        }
    }
}
