// Finds the items of the key inventory that a command line names, and prints them.

import ManagementClient
import ManagementModel

struct KeySelection {
    let items: [InventoryItem]
    private let options: GlobalOptions

    init(in partition: String?, _ options: GlobalOptions) async throws {
        var items: [InventoryItem] = []
        try await options.perform { client throws(ManagementClientError) in
            items = try await client.inventory(partition: partition, includesAll: true)
        }
        self.items = items
        self.options = options
    }

    /// The item with this ID or else this label. A key takes precedence over the certificate that shares its label.
    func one(_ name: String) throws -> InventoryItem {
        if let item = items.first(where: { $0.id == UInt64(name) }) { return item }
        let labelled = items.filter { $0.label == name }
        let keys = labelled.filter { ["master-key", "secret-key", "private-key"].contains($0.kind) }
        let found = keys.isEmpty ? labelled : keys
        return try options.reading { () throws(CommandFailure) in
            if found.count == 1 { return found[0] }
            let choices = found.prefix(10).map { "\($0.id) in \($0.partition)" }.joined(separator: ", ")
            let problem =
                found.isEmpty
                ? ManagementError(
                    .keyUnknown, detail: "No key has the ID or label '\(name.quotable)'.",
                    whatToDo: "See 'hsmcluster keys list --all'.")
                : ManagementError(
                    .keyAmbiguous, detail: "'\(name.quotable)' matches \(choices).",
                    whatToDo: "Specify one of these IDs.")
            throw CommandFailure(ManagementClientError(problem, requestID: nil))
        }
    }

    /// The keys and certificates that share an item's CKA_ID. Java labels only the certificate of a key store entry.
    func companions(of key: InventoryItem) -> [InventoryItem] {
        let kinds = ["private-key", "public-key", "certificate"]
        guard kinds.contains(key.kind), key.ckaID != nil else { return [] }
        return items.filter {
            $0.partition == key.partition && $0.ckaID == key.ckaID
                && $0.kind != key.kind && kinds.contains($0.kind)
        }
    }
}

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
