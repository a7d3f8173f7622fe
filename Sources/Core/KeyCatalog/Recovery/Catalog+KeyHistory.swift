import ClusterModel

// The history of each key. It is derived from the changes to the key's record, so no command can bypass it, and it
// outlives the audit log's retention limit.

package struct KeyEvent: Hashable, Sendable, Codable {
    package enum Kind: String, Hashable, Sendable, Codable {
        case requested, generated, imported, adopted, copied, promoted, restricted, lost, detached, wrapped
        case state, failed, purged, erased, recovered
        /// Uses were removed or returned.
        case uses
        /// See `KeyActivity`.
        case exported, duplicated, denied
        /// See `KeySealing`.
        case sealed, unsealed
        /// The events before this one were reconstructed from the key's record.
        case reconstructed
    }

    package struct Cause: Hashable, Sendable, Codable {
        package var at: Int64
        package var actor: String?
        package var approvers: [String]?
        package var reason: String?
    }

    package var kind: Kind
    /// An endpoint, a recovery key or a state.
    package var subject: String
    package var serialNumber: String?
    package var cause: Cause?
    /// For a `KeyActivity`: how often it has happened, and when it last did.
    package var count: UInt64?
    package var lastAt: Int64?

    init(_ kind: Kind, _ subject: String, _ cause: Cause?) {
        self.kind = kind
        self.subject = subject
        self.cause = cause
    }

    fileprivate var placesReplica: Bool { [.generated, .imported, .adopted, .copied].contains(kind) }
}

extension Catalog {
    /// Beyond this, repetitions of replica events are dropped. State changes and first copies are always retained.
    private static let historyLimit = 200

    package func history(of key: ManagedKey) -> [KeyEvent] {
        recovery.histories[key.operation] ?? events(from: nil, to: key, cause: nil) + [
            KeyEvent(.reconstructed, "", nil)
        ]
    }

    /// The HSMs that have held a purged key and have not confirmed its destruction.
    package func unconfirmedHolders(of key: ManagedKey) -> [(endpoint: String, serialNumber: String?)] {
        guard key.isDestroyed, let history = recovery.histories[key.operation] else { return [] }
        var holders: [KeyEvent] = []
        for event in history where event.placesReplica || event.kind == .erased {
            holders.removeAll { $0.subject == event.subject && $0.serialNumber == event.serialNumber }
            if event.placesReplica, event.subject != EndpointName.vault.rawValue { holders.append(event) }
        }
        return holders.map { ($0.subject, $0.serialNumber) }
    }

    package func awaitsErasure(_ key: ManagedKey, on name: EndpointName) -> Bool {
        unconfirmedHolders(of: key).contains { $0 == (name.rawValue, endpoints[name]?.serialNumber) }
    }

    func cause(_ note: AuditNote) -> KeyEvent.Cause {
        // The keys of one recovery share the approval of its first command.
        let shared =
            note.action == "key.recover" ? note.origin?.requestID.flatMap { access.approvals[$0] } : nil
        let approvers = (shared ?? approval(for: note))?.approvers
        return KeyEvent.Cause(at: note.at, actor: note.origin?.actor, approvers: approvers)
    }

    mutating func recordHistory(of key: ManagedKey, was old: ManagedKey?, _ changes: inout [RowChange]) {
        let events = events(from: old, to: key, cause: recovery.cause)
        guard !events.isEmpty else { return }
        store(history: (old.map(history) ?? []) + events, of: key.operation, &changes)
    }

    mutating func note(
        _ kind: KeyEvent.Kind, on name: EndpointName, of key: ManagedKey, _ changes: inout [RowChange]
    ) {
        store(
            history: history(of: key) + [event(kind, on: name, recovery.cause)], of: key.operation, &changes)
    }

    mutating func store(history: [KeyEvent], of operation: OperationID, _ changes: inout [RowChange]) {
        var history = history
        var seen: Set<KeyEvent> = []
        var position = 0
        while history.count > Self.historyLimit, position < history.count - Self.historyLimit / 2 {
            var event = history[position]
            event.cause = nil
            if seen.insert(event).inserted || event.serialNumber == nil {
                position += 1
            } else {
                history.remove(at: position)
            }
        }
        recovery.histories[operation] = history
        changes.append(Table.keyHistories.row(operation.description, history))
    }

    private func event(_ kind: KeyEvent.Kind, on name: EndpointName, _ cause: KeyEvent.Cause?) -> KeyEvent {
        var event = KeyEvent(kind, name.rawValue, cause)
        event.serialNumber = endpoints[name]?.serialNumber
        return event
    }

    private func events(from old: ManagedKey?, to key: ManagedKey, cause: KeyEvent.Cause?) -> [KeyEvent] {
        func time(on name: EndpointName) -> KeyEvent.Cause {
            cause ?? KeyEvent.Cause(at: key.replicas[name]?.verifiedAt ?? key.createdAt)
        }
        var events: [KeyEvent] = []
        var origin: EndpointName?
        if cause != nil, key.state == .usable, old?.state != .usable, old?.state != .pending {
            events.append(KeyEvent(.recovered, "", cause))
        } else {
            if old == nil {
                events.append(KeyEvent(.requested, "", cause ?? KeyEvent.Cause(at: key.createdAt)))
            }
            origin = old?.generated == nil ? key.generated?.endpoint : nil
        }
        if let origin {
            let kind: KeyEvent.Kind =
                key.adopted != nil ? .adopted : key.importedCheckValue != nil ? .imported : .generated
            events.append(event(kind, on: origin, time(on: origin)))
        }
        for name in key.verifiedEndpoints where name != origin {
            let before = old?.replicas[name]
            if before?.isVerified != true {
                events.append(event(.copied, on: name, time(on: name)))
            } else if before?.isExtractable != key.replicas[name]?.isExtractable {
                events.append(
                    event(before?.isExtractable == true ? .restricted : .promoted, on: name, time(on: name)))
            }
        }
        for name in old?.verifiedEndpoints ?? []
        where key.state == .usable && key.replicas[name]?.isVerified != true {
            events.append(event(key.replicas[name] == nil ? .detached : .lost, on: name, cause))
        }
        if key.state == .usable && old?.state != .usable || key.keyState != old?.keyState ?? .active {
            let verified = key.replicas.values.map(\.verifiedAt).max()
            let activation = old == nil ? nil : verified.map { KeyEvent.Cause(at: $0) }
            events.append(KeyEvent(.state, key.keyState.rawValue, cause ?? activation))
        }
        if hasKeySafeguards, let old {
            let (before, now) = (
                Set(old.application?.removedUses ?? []), Set(key.application?.removedUses ?? [])
            )
            for (verb, uses) in [("removed", now.subtracting(before)), ("returned", before.subtracting(now))]
            where !uses.isEmpty {
                events.append(KeyEvent(.uses, "\(verb) \(Self.names(ofUses: Array(uses)))", cause))
            }
        }
        if let since = key.sealedSince, old?.sealedSince == nil {
            let subject = old?.state == .pending ? "since its creation" : "converted"
            events.append(KeyEvent(.sealed, subject, KeyEvent.Cause(at: since)))
        } else if key.state == .usable, key.sealedSince == nil, old?.sealedSince != nil {
            events.append(KeyEvent(.unsealed, "", cause))
        }
        if case .failed(let reason) = key.state, old?.state != key.state {
            events.append(key.isDestroyed ? KeyEvent(.purged, "", cause) : KeyEvent(.failed, reason, cause))
        }
        return events
    }
}
