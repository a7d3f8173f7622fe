// Resolves the key names of API requests, and explains why a name selects no single key.

import ClusterModel
import KeyCatalog
import ManagementModel

extension Catalog {
    /// - Parameter unknown: The error code for a name that matches nothing.
    func match(_ name: KeySelector, among scope: KeyScope, unknown: ManagementError.Code = .keyUnknown)
        throws(ManagementError) -> NameMatch
    {
        var slot: SlotNumber?
        if let partition = name.partition { slot = try self.partition(named: partition).slot }
        do {
            return try resolve(name.key, in: slot, among: scope)
        } catch {
            let quoted = "'\(name.key.quotable)'"
            switch error {
            case .ambiguous(let matches):
                let isInOnePartition = Set(matches.map(\.partition)).count == 1
                throw ManagementError(
                    .keyAmbiguous, detail: "\(quoted) matches \(describe(matches)).",
                    whatToDo: isInOnePartition
                        ? "Use one of these numbers." : "Specify --partition, or use one of these numbers.")
            case .unknown(let excluded):
                let subject =
                    (scope == .masterKeys ? "master key" : "key")
                    + (name.partition.map { " in partition \($0)" } ?? "")
                guard !excluded.isEmpty else {
                    throw ManagementError(
                        unknown, detail: "No \(subject) has the label or number \(quoted).",
                        whatToDo: "See 'hsmcluster \(scope.listCommand)'.")
                }
                guard !excluded.allSatisfy({ $0.key?.isInternal == true }) else {
                    throw ManagementError(
                        unknown, detail: "\(quoted) names a key that the cluster uses itself.",
                        whatToDo: "Choose another key; see 'hsmcluster \(scope.listCommand)'.")
                }
                throw ManagementError(
                    unknown, detail: "\(quoted) matches only \(describe(excluded)).",
                    whatToDo: scope == .masterKeys
                        ? "Name a \(subject). For application keys, use 'hsmcluster keys'."
                        : "For a key in another partition, specify --partition. "
                            + "For destroyed keys, see 'hsmcluster keys states'.")
            }
        }
    }

    /// The key with this name, for a scope that contains only keys.
    func key(_ name: KeySelector, among scope: KeyScope, unknown: ManagementError.Code = .keyUnknown)
        throws(ManagementError) -> ManagedKey
    {
        guard let key = try match(name, among: scope, unknown: unknown).key else {
            throw ManagementError(unknown, detail: "'\(name.key.quotable)' is not a key.")
        }
        return key
    }

    func partition(named name: String) throws(ManagementError) -> Partition {
        guard let partition = partitions.named(name) else {
            throw ManagementError(PartitionRefusal.unknown(name), requestID: nil)
        }
        return partition
    }

    private func describe(_ matches: [NameMatch]) -> String {
        Self.summary(
            matches.map { match in
                let kind = match.key.map { $0.keyState == .destroyed ? "destroyed key" : "key" } ?? "object"
                return "\(kind) \(match.number) in partition \(partitions.name(of: match.partition))"
            })
    }
}

extension KeyScope {
    fileprivate var listCommand: String {
        switch self {
        case .masterKeys: "master-keys list"
        case .keys, .deletedKeys: "keys states"
        case .inventory: "keys list --all"
        }
    }
}
