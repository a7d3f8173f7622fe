// C_WrapKey needs both keys and the mechanism on one HSM. In a cluster of unlike HSMs, that may take another form of
// the wrapping key or of the mechanism.

internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

extension Library {
    private static let paddingReason: String =
        "only HSMs that pad CKM_AES_KEY_WRAP_PAD differently from the usual ones have one of the keys, so the "
        + "format of the result would change; use CKM_AES_KEY_WRAP_KWP or CKM_AES_KEY_WRAP"

    func wrap(
        _ key: KeySource, with wrapping: KeySource, by mechanism: FlatMechanism, _ session: UInt64,
        in view: DirectoryView
    ) throws(Refusal) -> Ciphertext {
        func attempt(_ wrapping: KeySource, _ mechanism: FlatMechanism) throws(Refusal) -> Ciphertext {
            try mechanism.ciphertext(in: view) { flat throws(Refusal) in
                let keys: [KeySource] = [wrapping, key] + flat.sources
                return try perform(ProviderCall(session: session, view: view, keys: keys, mechanism: flat)) {
                    .wrap(wrappingKey: $0[0], flat.wire($0.dropFirst(2)), key: $0[1])
                }.reply.body
            }
        }
        if case .token(let number) = key, let entry = view.key(number: number),
            !entry.flags.contains(.extractable)
        {
            // The token host rejects it too, and records the attempt in the audit log.
            if entry.livesOnTokens { _ = try? attempt(wrapping, mechanism) }
            throw Refusal(CKR_KEY_UNEXTRACTABLE)
        }
        do throws(Refusal) {
            return try attempt(wrapping, mechanism)
        } catch {
            guard error.mayShowSeparateKeys else { throw error }
            if let copy = try? portableCopy(of: wrapping, session, in: view) {
                return try attempt(.session(copy), mechanism)
            }
            if [wrapping, key].contains(where: { view.hasOnlyOtherPadding($0, than: mechanism) }) {
                guard let equivalent = view.equivalent(of: mechanism, after: error) else {
                    // The usual HSMs may also be failing, so a temporary error keeps its value.
                    throw Refusal(error.isTemporary ? error.code : CKR_MECHANISM_INVALID, Self.paddingReason)
                }
                return try attempt(wrapping, equivalent)
            }
            guard !error.isTemporary, view.areSeparate([wrapping, key], after: error) else { throw error }
            throw Refusal(CKR_KEY_NOT_WRAPPABLE, error.reason)
        }
    }

    /// A generated RSA public key stays with its private key if that cannot be wrapped, but any HSM can create an equal
    /// one. Nil for other keys.
    private func portableCopy(of source: KeySource, _ session: UInt64, in view: DirectoryView) throws(Refusal)
        -> SessionObject?
    {
        guard case .session(let object) = source, view.directory.endpoints.count > 1,
            case .generated(let requested) = object.recipe.withLock({ $0 }),
            requested.number(CKA_CLASS) == CKO.PUBLIC_KEY
        else { return nil }
        let types: [UInt64] = [CKA.KEY_TYPE, CKA.MODULUS, CKA.PUBLIC_EXPONENT, CKA.WRAP]
        var read: [WireAttribute] = []
        for (type, answer) in zip(types, try attributes(of: object, types, session: session, in: view)) {
            guard case .value(let bytes) = answer else { return nil }
            read.append(WireAttribute(type, bytes: bytes))
        }
        // Some HSMs allow each CKA_ID only once.
        let kept: [WireAttribute] = requested.filter { $0.type != CKA.MODULUS_BITS && $0.type != CKA.ID }
        return SessionObject(
            handle: object.handle, owner: session, recipe: .create(template: kept.changed(by: read)))
    }
}
