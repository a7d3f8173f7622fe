import ClusterModel
import WireFormat

// The dual control rule for cards. A card's record decides who can obtain its key: whoever registers a serial number
// with a factory key, or corrects a record to one, can pose as the card.

extension Catalog {
    /// How much of a batch's serial numbers approvers see. All approvals must fit into one message between nodes.
    private static let shownSerialBytes = 8_500

    func dualControl(of batch: CredentialBatch, _ verb: String, showsKey: Bool) -> DualControl {
        // Describing every batch would slow imports down.
        guard access.rules.approvals.contains(.cards) else { return .exempt("limited by role") }
        return .approval(.cards, "\(verb) \(summary(of: batch, showsKey: showsKey))")
    }

    /// Whether the command registers only cards that are registered already.
    func addsNoCard(_ command: CatalogCommand) -> Bool {
        guard case .credentials(let order) = command.plain, case .register(let batch) = order.command,
            let type = credentials.type(named: batch.type), let items = batch.items
        else { return false }
        return items.allSatisfy { item in
            type.serial(item.serial).flatMap { credentials.directory.record(type: type.number, serial: $0) }
                != nil
        }
    }

    /// Holders and notes are personal data, so only the digest covers them.
    private func summary(of batch: CredentialBatch, showsKey: Bool) -> String {
        let (type, items) = (credentials.type(named: batch.type), batch.items ?? [])
        let definition =
            type.map {
                "\($0.family.rawValue), \($0.serialForm.rawValue) serial numbers, \($0.method.rawValue)"
            }
        let key =
            switch batch.key {
            case .factory: "their factory key"
            case .active: "a key from the active master key"
            case .master(let operation): "a key from \(keys[operation]?.label ?? operation.description)"
            }
        var room = Self.shownSerialBytes
        let serials = items.map { type?.serial($0.serial) ?? $0.serial.quoted }.prefix { serial in
            room -= serial.utf8.count + 1
            return room >= 0
        }
        let digest = Hex.encode(SHA256.hash((try? CBOREncoder.encode(batch)) ?? []).prefix(16))
        return "\(items.count) \(items.count == 1 ? "card" : "cards") of the type \(batch.type.quoted) "
            + "(\(definition ?? "not defined"))\(showsKey ? ", with \(key)" : ""): "
            + serials.joined(separator: " ")
            + (serials.count < items.count ? " and \(items.count - serials.count) that are NOT SHOWN" : "")
            + " (batch \(digest))"
    }
}
