internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// A token reports an unsuitable key or mechanism from C_SignInit and the like. The provider normally sends the
// initialization together with the data, to save a round trip. If the arguments look unsuitable, it initializes on an
// HSM at once instead. The HSM decides, because tokens differ: some accept an AES key for HMAC, or a short one.

/// What is known of an initialization without asking an HSM.
struct InitArguments: Equatable {
    var function: DataFunction
    var mechanism: UInt64
    /// Nil for a parameter structure.
    var parameterBytes: Int?
    var keyClass: UInt64?
    var keyType: UInt64?
    var keyBytes: UInt64?
    var isPermitted = true

    /// False if a token is likely to reject them (PKCS#11 v2.40 current mechanisms).
    var looksSuitable: Bool {
        guard isPermitted else { return false }
        guard let row = MechanismTable.row(mechanism), row.family != .unsupported else { return true }
        if let keyType, !row.keys.allows(keyType) { return false }
        if let keyBytes, keyBytes < row.minimumKeyBytes { return false }
        if let wanted = row.ivBytes, parameterBytes != wanted { return false }
        let functions = row.family.properties.functions
        return switch function {
        case .digest: functions == .digest
        case .encrypt: functions.encrypts && keyClass != UInt64(CKO_PRIVATE_KEY)
        case .decrypt: functions.encrypts && keyClass != UInt64(CKO_PUBLIC_KEY)
        case .sign: functions.signs && keyClass != UInt64(CKO_PUBLIC_KEY)
        case .verify: functions.signs && keyClass != UInt64(CKO_PRIVATE_KEY)
        case .signRecover, .verifyRecover: true
        }
    }
}

extension Library {
    /// Throws the HSM's error for an initialization that looks unsuitable and is.
    func checkInit(
        _ operation: ActiveOperation, _ state: inout SessionState, _ session: Session, in view: DirectoryView
    ) throws(Refusal) {
        // These have no multi-part form, so a token host cannot initialize them without data.
        guard operation.function != .signRecover, operation.function != .verifyRecover else { return }
        // The token host would need the context-specific login, which follows the initialization.
        guard !operation.lacksLogin else { return }
        let arguments = initArguments(of: operation, in: view)
        let isLikely: Bool = arguments.looksSuitable && view.mechanism(arguments.mechanism) != nil
        guard !isLikely, arguments != state.acceptedInit else { return }
        try tryInitialization(of: operation, &state, session)
        if arguments.keyBytes != 0 { state.acceptedInit = arguments }
    }

    func initArguments(of operation: ActiveOperation, in view: DirectoryView) -> InitArguments {
        let mechanism = operation.mechanism.mechanism
        var arguments = InitArguments(function: operation.function, mechanism: mechanism.type)
        if case .bytes(let bytes) = mechanism.parameter { arguments.parameterBytes = bytes.count }
        var allowed: [UInt8]?
        switch operation.key {
        case nil: break
        case .token(let number):
            guard let key = view.key(number: number) else { break }
            (arguments.keyClass, arguments.keyType) = (key.objectClass, key.keyType)
            allowed = key.attributes.first { $0.type == UInt64(CKA_ALLOWED_MECHANISMS) }?.value
            if key.objectClass == UInt64(CKO_SECRET_KEY), key.length > 0 { arguments.keyBytes = key.length }
        case .session(let object):
            arguments.keyClass = object.requested { $0.number(CKA_CLASS) }
            arguments.keyType = object.requested { $0.number(CKA_KEY_TYPE) }
            allowed = object.requested { $0.bytes(CKA_ALLOWED_MECHANISMS) }
            // The length of an unwrapped key is unknown, so it counts as too short.
            arguments.keyBytes =
                object.requested { $0.number(CKA_VALUE_LEN) ?? $0.bytes(CKA_VALUE).map { UInt64($0.count) } }
                ?? 0
            if let use = operation.function.keyAttribute {
                arguments.isPermitted = object.requested { $0.bool(use) } ?? true
            }
        }
        if let allowed, !allowed.isEmpty {
            let wanted = ulongBytes(mechanism.type)
            let starts = stride(from: 0, to: allowed.count, by: wanted.count)
            if !starts.contains(where: { allowed[$0...].starts(with: wanted) }) {
                arguments.isPermitted = false
            }
        }
        return arguments
    }
}

extension SessionObject {
    /// Reads from the template of this object, or of the object that it is a copy of.
    func requested<Value>(_ read: ([WireAttribute]) -> Value?) -> Value? {
        let recipe = recipe.withLock { $0 }
        if let value = read(recipe.template) { return value }
        guard case .copy(.session(let original), _) = recipe else { return nil }
        return original.requested(read)
    }
}

extension DataFunction {
    fileprivate var keyAttribute: CK_ATTRIBUTE_TYPE? {
        switch self {
        case .sign: CKA_SIGN
        case .verify: CKA_VERIFY
        case .encrypt: CKA_ENCRYPT
        case .decrypt: CKA_DECRYPT
        case .digest, .signRecover, .verifyRecover: nil
        }
    }
}
