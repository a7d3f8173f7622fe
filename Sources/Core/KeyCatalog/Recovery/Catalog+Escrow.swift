import ClusterModel

// Recovery keys, and the copies of keys that HSMs have wrapped for them. The copies are part of the catalog, so any
// node can write a complete backup without an HSM or a quorum.

extension Catalog {
    package func escrow(of key: ManagedKey) -> KeyEscrow { recovery.escrow[key.operation] ?? KeyEscrow() }

    /// The recovery keys for which the key has no copy, or only suspect ones.
    package func missingEscrow(of key: ManagedKey) -> [RecoveryKey] {
        recovery.recoveryKeys.filter { !escrow(of: key).covers($0.fingerprint) }
    }

    /// The endpoints from which a further copy for this recovery key is wanted.
    package func escrowCandidates(of key: ManagedKey, for recoveryKey: RecoveryKey) -> [EndpointName] {
        let done = escrow(of: key).sources(for: recoveryKey.fingerprint)
        guard done.count < KeyEscrow.wantedSources else { return [] }
        let able = key.sources.filter { endpoints[$0]?.fault == nil } + (key.sealed == nil ? [] : [.vault])
        return able.filter { !done.contains($0) }
    }

    /// Why the key cannot be wrapped; nil if it can.
    package func escrowProblem(of key: ManagedKey) -> String? {
        guard key.sealed != nil || !key.sources.isEmpty else { return "no HSM holds an exportable replica" }
        return recovery.escrow[key.operation]?.problem
    }

    /// Whether the key can be wrapped for a recovery key and has not been.
    package func awaitsEscrow(_ key: ManagedKey) -> Bool {
        !missingEscrow(of: key).isEmpty && escrowProblem(of: key) == nil
    }

    mutating func enrolRecoveryKey(
        _ name: String, _ key: TransportPublicKey, at time: Int64, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        guard (1...CatalogLimits.nameBytes).contains(name.utf8.count),
            name.utf8.allSatisfy(NameAlphabet.contains)
        else { throw .outOfBounds("a recovery key's name has 1 to 64 letters, digits, '.', '_' or '-'") }
        let modulus = Array(key.modulus.drop { $0 == 0 })
        guard (256...512).contains(modulus.count), modulus[0] >= 0x80, modulus[modulus.count - 1] & 1 == 1,
            key.publicExponent.drop(while: { $0 == 0 }) == [1, 0, 1]
        else {
            throw .outOfBounds("a recovery key is an RSA key of 2048 to 4096 bits with the exponent 65537")
        }
        let fingerprint = key.fingerprint
        if let known = recovery.recoveryKeys.first(where: { $0.name == name || $0.fingerprint == fingerprint }
        ) {
            if known.name == name, known.fingerprint == fingerprint { return }
            throw .rule(
                .conflict, "The recovery key '\(known.name)' (\(known.fingerprint)) is already enrolled.",
                "Use a new name and a new key.")
        }
        guard recovery.recoveryKeys.count < RecoveryKey.limit else {
            throw .rule(
                .conflict, "\(RecoveryKey.limit) recovery keys are already enrolled.", "Remove one first.")
        }
        var publicKey = TransportPublicKey(
            modulus: modulus, publicExponent: [1, 0, 1], wraps: [.plain, .padded, .cbc])
        publicKey.hashes = OAEPHash.allCases
        updateSettings(&changes) {
            $0.recoveryKeys.append(
                RecoveryKey(name: name, fingerprint: fingerprint, publicKey: publicKey, enrolledAt: time))
        }
    }

    mutating func removeRecoveryKey(
        _ name: String, _ isForced: Bool, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        guard let fingerprint = recovery.recoveryKeys.first(where: { $0.name == name })?.fingerprint else {
            return
        }
        let wrapped = recovery.escrow.filter { !$0.value[fingerprint].isEmpty }.sorted {
            $0.key < $1.key
        }
        let dependent = wrapped.filter { _, escrow in
            !escrow.fingerprints.contains { $0 != fingerprint && escrow.covers($0) }
        }.compactMap { keys[$0.key] }
        guard isForced || dependent.isEmpty else {
            throw .rule(
                .conflict,
                "'\(name)' is the only recovery key for \(Self.summary(dependent.map { qualifiedName(of: $0) })).",
                "Add another recovery key and wait until it covers them, or use --force.")
        }
        for (operation, var escrow) in wrapped {
            escrow[fingerprint] = []
            store(escrow: escrow == KeyEscrow() ? nil : escrow, of: operation, &changes)
        }
        updateSettings(&changes) { $0.recoveryKeys.removeAll { $0.name == name } }
    }

    mutating func recordEscrow(
        _ identity: KeyIdentity, _ fingerprint: String, _ wrapped: WrappedKey, by source: EndpointName?,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> ManagedKey {
        let key = try liveKey(identity)
        var escrow = escrow(of: key)
        let isFirst = !escrow.covers(fingerprint)
        guard let recoveryKey = recovery.recoveryKeys.first(where: { $0.fingerprint == fingerprint }),
            source.map(escrowCandidates(of: key, for: recoveryKey).contains) ?? isFirst
        else { return key }
        guard (1...EndpointLimits.blobBytes).contains(wrapped.encryptedKey.count),
            wrapped.encryptedWrappingKey.count <= EndpointLimits.blobBytes
        else { throw .outOfBounds("the wrapped key has an invalid length") }
        escrow.add(EscrowCopy(key: wrapped, source: source), for: fingerprint)
        store(escrow: escrow, of: key.operation, &changes)
        guard isFirst else { return key }
        let event = KeyEvent(.wrapped, "\(recoveryKey.name) (\(fingerprint))", recovery.cause)
        store(history: history(of: key) + [event], of: key.operation, &changes)
        return key
    }

    /// Marks copies as possibly wrong, so that the leader has their keys wrapped again.
    mutating func suspectEscrow(
        of operations: [OperationID], _ changes: inout [RowChange], where isSuspect: (EscrowCopy) -> Bool
    ) {
        for operation in operations {
            guard var escrow = recovery.escrow[operation] else { continue }
            for fingerprint in escrow.fingerprints {
                escrow[fingerprint] = escrow[fingerprint].map {
                    EscrowCopy(key: $0.key, source: $0.source, isSuspect: $0.isSuspect || isSuspect($0))
                }
            }
            if escrow != recovery.escrow[operation] { store(escrow: escrow, of: operation, &changes) }
        }
    }

    mutating func record(
        _ verification: BackupVerification, with fingerprint: String, damaged: Set<String>,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        guard let position = recovery.recoveryKeys.firstIndex(where: { $0.fingerprint == fingerprint }) else {
            throw .rule(
                .conflict, "The recovery key \(fingerprint.quoted) is not enrolled.",
                "Verify a backup with a key from 'hsmcluster recovery-keys list'.")
        }
        if verification.at >= recovery.recoveryKeys[position].verification?.at ?? .min {
            updateSettings(&changes) { $0.recoveryKeys[position].verification = verification }
        }
        guard !damaged.isEmpty else { return }
        suspectEscrow(of: recovery.escrow.keys.sorted(), &changes) { damaged.contains($0.key.digest) }
    }

    mutating func recordUnexportable(
        _ identity: KeyIdentity, _ reason: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        var escrow = recovery.escrow[try liveKey(identity).operation] ?? KeyEscrow()
        escrow.problem = cut(reason)
        store(escrow: escrow, of: identity.operation, &changes)
    }

    private func liveKey(_ identity: KeyIdentity) throws(CatalogRefusal) -> ManagedKey {
        let key = try knownKey(identity.operation)
        guard key.generated?.identity == identity, key.state == .usable || key.state == .pending else {
            throw .keyNotPending(identity.operation)
        }
        return key
    }

    mutating func store(escrow: KeyEscrow?, of operation: OperationID, _ changes: inout [RowChange]) {
        recovery.escrow[operation] = escrow
        changes.append(Table.escrow.row(operation.description, escrow))
    }

    /// The first few names and the number of the others.
    package static func summary(_ names: [String], limit: Int = CatalogLimits.labelsNamed) -> String {
        names.prefix(limit).joined(separator: ", ")
            + (names.count > limit ? " and \(names.count - limit) more" : "")
    }
}
