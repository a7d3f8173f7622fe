import ClusterModel
import ManagementModel

// What an import, a correction or an undo would do to each card of a list.

package enum ImportEffect: String, CaseIterable, Sendable {
    case add, correct, remove, unchanged, differs, unregistered, confirmed, notImported

    package var summary: String {
        switch self {
        case .add: "to register"
        case .correct: "to correct"
        case .remove: "to remove"
        case .unchanged: "already registered"
        case .differs: "skipped (registered with different values)"
        case .unregistered: "not registered"
        case .confirmed: "kept (retired, or key confirmed)"
        case .notImported: "kept (not added by this import, or edited since)"
        }
    }
}

extension ImportList {
    package func preview(
        _ revision: RegisterCredentials.Revision?, in directory: some CardDirectory
    ) async throws -> [ImportEffect: [Card]] {
        let records = try await directory.cards(cards.map(\.name))
        return Dictionary(grouping: cards) { card in
            guard let record = records[card.name] else { return revision == nil ? .add : .unregistered }
            let isRetired = record.states.contains(.retired)
            let key = card.group.key ?? RegisterCredentials.activeKey
            let hasKey =
                key == RegisterCredentials.activeKey
                ? record.masterKey != nil && (revision == nil || !record.updateNeeded)
                : key == record.masterKey ?? RegisterCredentials.factoryKey
            switch revision {
            case nil:
                let isSame =
                    record.holder == card.item.holder ?? ""
                    && (card.item.note == nil || card.item.note == record.note)
                    && isRetired == card.group.states.contains(.retired)
                return isSame && (hasKey || record.keyConfirmed == true) ? .unchanged : .differs
            case .removal where record.importID != id: return .notImported
            case .key where hasKey && (card.group.algorithm.map { $0.rawValue == record.key } ?? true):
                return .unchanged
            case .removal: return record.keyConfirmed == true ? .confirmed : .remove
            case .key: return isRetired || record.keyConfirmed == true ? .confirmed : .correct
            }
        }
    }
}
