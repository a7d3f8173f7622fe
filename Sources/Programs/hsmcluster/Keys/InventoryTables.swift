// Prints items of the key inventory.

import ManagementModel

extension Tables {
    static func inventory(_ items: [InventoryItem]) -> String {
        var table = Table(
            "ID", "PARTITION", "LABEL", "KIND", "TYPE", "STATE", "USES", "CREATOR", "REPLICAS", "LAST USE")
        for item in items {
            table.add(
                "\(item.id)", item.partition, item.label, item.kind, item.type ?? "-", item.state ?? "-",
                item.uses.isEmpty ? "-" : item.uses.joined(separator: ","),
                item.creator ?? "-",
                item.replicas.isEmpty ? "-" : "\(item.replicas.count(where: \.verified))",
                item.lastUsedAt ?? "-")
        }
        return table.text(otherwise: "No keys.")
    }

    static func inventoryItem(_ item: InventoryItem) -> String {
        let holders = item.replicas.map { "\($0.endpoint)\($0.verified ? "" : " (not verified)")" }.joined(
            separator: ", ")
        let head = properties([
            "ID": "\(item.id)", "Partition": item.partition, "Label": item.label, "Kind": item.kind,
            "Type": item.type, "State": item.state, "CKA_ID": item.ckaID,
            "Uses": item.uses.joined(separator: ", "), "Exportable": item.exportable ? "yes" : "no",
            "Creator": item.creator ?? "not recorded",
            "Created": item.createdAt, "Replicas": holders,
            "Warning": item.singleReplica
                ? "this key cannot be replicated or backed up, and is lost with its HSM" : nil,
            "Last use": item.lastUsedAt ?? "none recorded",
        ])
        var counts = Table("USER", "OPERATIONS", "LAST USE")
        for use in item.useCounts { counts.add(use.user, "\(use.count)", use.lastUsedAt) }
        return [head, counts.text(otherwise: ""), String(item.publicKey?.dropLast() ?? "")].filter {
            !$0.isEmpty
        }.joined(separator: "\n\n")
    }
}
