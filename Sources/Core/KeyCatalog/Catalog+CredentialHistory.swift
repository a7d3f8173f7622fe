import ClusterModel

// What the audit says of one card. Registrations of many cards at once name none of them.

extension Catalog {
    func suffix(nextKeyOf name: CredentialName) -> String {
        guard case .derived(let operation, _)? = nextKey(name)?.key, let key = keys[operation] else {
            return ""
        }
        return ", \(key.label)"
    }

    /// Holders and notes are personal data, so the text says only that they changed.
    func suffix(
        changing name: CredentialName, _ adding: CredentialStatus, _ removing: CredentialStatus,
        holder: String?, note: String?
    ) -> String {
        guard let old = try? anyCredential(name).record else { return "" }
        var parts: [String] = []
        for (field, before, after) in [("holder", old.holder, holder), ("note", old.note, note)] {
            guard let after, after != before else { continue }
            parts.append("\(field) \(after.isEmpty ? "cleared" : before.isEmpty ? "set" : "changed")")
        }
        parts += adding.subtracting(old.status).words.map { "state \($0) added" }
        parts += removing.intersection(old.status).words.map { "state \($0) removed" }
        return ": \(parts.isEmpty ? "no change" : parts.joined(separator: ", "))"
    }

    func suffix(correctedKey key: RegisteredKey) -> String {
        let label: String? =
            switch key {
            case .factory: CredentialView.factoryKey
            case .active: activeMasterKey?.label
            case .master(let operation): keys[operation]?.label
            }
        return label.map { ": now \($0)" } ?? ""
    }

    /// A card's history is looked up by subject, so the subject must not depend on how a request spells the serial.
    func withCanonicalSerial(_ subject: String) -> String {
        let card = subject.prefix { $0 != ":" && $0 != "," }
        let parts = card.split(separator: "/")
        guard parts.count == 2,
            let serial = credentials.type(named: String(parts[0]))?.serial(String(parts[1]))
        else { return subject }
        return "\(parts[0])/\(serial)\(subject[card.endIndex...])"
    }
}

extension AuditTrail {
    /// The latest records about a card, newest first.
    package func records(of card: CredentialName, limit: Int) -> [AuditRecord] {
        let name = "\(card)"
        var found: [AuditRecord] = []
        var number = next
        while number > first, found.count < limit {
            number -= 1
            guard let record = line(number)?.record, record.subject.hasPrefix(name) else { continue }
            // Not one whose serial number only begins like this.
            let rest = record.subject.dropFirst(name.count)
            if rest.isEmpty || rest.hasPrefix(":") || rest.hasPrefix(",") { found.append(record) }
        }
        return found
    }
}
