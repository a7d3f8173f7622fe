// How answers about cards look as text.

import ClusterModel
import ManagementModel

/// How answers about cards look as text.
enum CredentialTables {
    static func credentials(_ credentials: [CredentialInfo]) -> String {
        var table = Table("TYPE", "SERIAL", "HOLDER", "MASTER KEY", "STATUS")
        for card in credentials {
            table.add(
                card.type, card.serial, card.holder.isEmpty ? "-" : card.holder,
                card.masterKey ?? "factory key",
                card.status.isEmpty ? "-" : words(card).joined(separator: ","))
        }
        return table.text(otherwise: "No matching cards.")
    }

    /// Its states. A key that was derived beforehand waits for the card, and nobody is at work.
    static func words(_ card: CredentialInfo) -> [String] {
        guard let update = card.update, !update.keyHandedOut else { return card.status }
        return card.status.map { $0 == ListCredentials.updateUnderWay ? "New key ready" : $0 }
    }

    static func history(_ events: [CardEvent]) -> String {
        var table = Table("WHEN", "WHO", "WHAT", "DETAILS", "OUTCOME")
        for event in events { table.add(event.at, event.actor, event.action, event.subject, event.outcome) }
        return table.text(otherwise: "The audit log has no records for this card.")
    }

    static func text(_ card: CredentialInfo) -> String {
        var lines = [
            "\(card.type) \(card.serial)", "Status: \(words(card).joined(separator: ", "))",
            "Holder: \(card.holder.isEmpty ? "-" : card.holder)", "Note: \(card.note ?? "-")",
            "Key: \(card.masterKey.map { "derived from \($0) with \(card.method ?? "-")" } ?? "factory key")",
        ]
        if let algorithm = card.key { lines.append("Algorithm: \(algorithm)") }
        if let update = card.update {
            let place = update.keyHandedOut ? "the card may already have it" : "not yet released"
            lines.append("Next key: derived from \(update.masterKey); \(place)")
        }
        if card.openAnswers > 0 { lines.append("Failed or unconfirmed attempts: \(card.openAnswers)") }
        if card.stuck {
            lines.append(
                "Authentication is suspended to protect the card; see 'credentials try-again --help'")
        }
        lines.append("Registered: \(card.registeredAt), changed: \(card.changedAt)")
        if let id = card.importID { lines.append("Import ID: \(id)") }
        return lines.map(\.printable).joined(separator: "\n")
    }

    static func text(_ result: RegistrationResult, _ revision: RegisterCredentials.Revision? = nil) -> String
    {
        var text: String
        var left = result.differing
        if let revised = result.revised {
            left = result.proven ?? 0
            text = "\(revision == .removal ? "Removed" : "Corrected") \(cardCount(revised))"
            if left > 0 { text += ", \(left) kept (retired, or key confirmed)" }
        } else {
            text = "Registered \(result.added) new, \(result.present) already registered"
            if let keys = result.otherKeys, keys > 0 {
                text += ", \(keys) skipped because of a different key (see --correct)"
                left -= keys
            }
            if left > 0 {
                text += ", \(left) skipped because of different values (see 'credentials bulk-change')"
            }
        }
        let named = result.differingSerials
        return (text + (named.isEmpty ? "" : ": \(named.joined(separator: ", "))")).printable
    }

    static func types(_ types: [CredentialTypeInfo]) -> String {
        var table = Table("TYPE", "FAMILY", "KEY", "FACTORY KEY", "SERIALS", "METHOD", "RECORDED")
        for type in types {
            let methods = type.methods.map { method in
                let key = method.key.map { ", \($0)" } ?? ""
                return "\(method.masterKey): \(method.method)\(key) (\(method.credentials))"
            }
            table.add(
                type.name, type.family, type.key, type.factoryKey,
                type.readerSerials.map { "\($0) (stored as \(type.serials))" } ?? type.serials, type.method,
                methods.isEmpty ? "-" : methods.joined(separator: ", "))
        }
        return table.text(otherwise: "no types; define one with 'hsmcluster credentials types add NAME'")
    }
}
