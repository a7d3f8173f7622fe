import ClusterModel

// Links the keys that C_CopyObject has made from one another. They have the same value, so they are compromised
// together.

extension ManagedKey {
    /// Equal for a key and all its copies: the first key's operation, or a hash of the session key that was copied.
    var copyGroup: Identifier128 { lifecycle?.copyGroup ?? operation }
}

extension Catalog {
    /// The other keys with the same origin, in any state, by number.
    func copies(of key: ManagedKey) -> [ManagedKey] {
        let group = key.copyGroup
        return keys.values.filter { $0.copyGroup == group && $0.operation != key.operation }
            .sorted { ($0.number, $0.operation) < ($1.number, $1.operation) }
    }

    /// The group that a new key joins; nil if it is not a copy. The token host has checked the original's state, but
    /// may not have known the latest one.
    func copyGroup(for origin: KeyOrigin?, in slot: SlotNumber, publicKey: [ObjectAttribute] = [])
        throws(CatalogRefusal) -> Identifier128?
    {
        switch origin {
        case nil, .unwrapped?: return nil
        case .tokenKey(let operation)?:
            let original = try knownKey(operation)
            let state = original.lifecycle?.state ?? .active
            guard state == .active else { throw Self.refusal(toCopy: original, state) }
            // A session copy from before the conversion could still be wrapped.
            guard original.sealing == nil else {
                throw .rule(
                    .keyState, "Key \(original.number) is sealed and cannot be copied.", "Use another key.")
            }
            return original.copyGroup
        case .sessionKey(let digest)?:
            let value = digest + (publicKey.value(CKA.MODULUS) ?? publicKey.value(CKA.EC_POINT) ?? [])
            guard !value.isEmpty else { return nil }
            // With the slot, an application cannot link its key to one of another partition.
            let hash = SHA256.hash(Array("slot \(slot):".utf8) + value)
            guard let group = Identifier128(bytes: Array(hash.prefix(16))) else { return nil }
            let compromised = keys.values.filter {
                $0.copyGroup == group && $0.lifecycle?.state == .compromised
            }
            if let key = compromised.min(by: { $0.number < $1.number }) {
                throw Self.refusal(toCopy: key, .compromised)
            }
            return group
        }
    }

    private static func refusal(toCopy key: ManagedKey, _ state: KeyState) -> CatalogRefusal {
        .rule(.keyState, "Key \(key.number) is \(state.rawValue) and cannot be copied.", "Use another key.")
    }

    /// Stores a new key, and records its origin in its history and in that of the key that it is a copy of.
    mutating func store(
        new key: inout ManagedKey, from origin: KeyOrigin?, in group: Identifier128?,
        _ changes: inout [RowChange]
    ) {
        key.application?.origin = nil
        key.updateLifecycle { $0.copyGroup = group }
        if case .tokenKey(let original)? = origin {
            let activity = KeyActivity(
                .duplicated, key: original, subject: "as key \(auditName(of: key))",
                actor: recovery.cause?.actor, at: key.createdAt)
            record(activity, &changes)
        }
        if case .unwrapped? = origin {
            recovery.cause?.approvers = access.approvals[key.requestID]?.approvers
        }
        if let reason = description(of: origin) { recovery.cause?.reason = reason }
        store(key, &changes)
    }

    /// Includes pending and destroyed copies, so that none becomes or returns as an active key.
    mutating func compromiseCopies(of key: ManagedKey, at time: Int64, _ changes: inout [RowChange]) {
        let cause = recovery.cause
        defer { recovery.cause = cause }
        let reason = "has the same value as key \(key.number)"
        recovery.cause?.reason = reason
        for var copy in copies(of: key) where copy.lifecycle?.state != .compromised {
            copy.updateLifecycle { $0.state = .compromised }
            store(copy, &changes)
            guard copy.keyState == .compromised else { continue }
            let subject = "\(auditName(of: copy)): \(reason)"
            record(cause?.actor ?? "cluster", time, "key.compromise", subject, "done", &changes)
        }
    }
}
