// Long work, as whoever started it can watch it: a master key on its way to its endpoints, a key store that is being
// filled, a campaign.

import ClusterModel

/// Work that a request has started; GET /v1/operations/:id, and the event `operation`.
package struct OperationStatus: Hashable, Sendable, Codable {
    /// How far it is. Open, as all words are.
    package struct State: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        /// The word in JSON.
        package var rawValue: String
        /// Wraps a word.
        package init(rawValue: String) { self.rawValue = rawValue }
        /// It goes on.
        package static let running = State(rawValue: "running")
        /// It has come to its end.
        package static let done = State(rawValue: "done")
        /// It was given up.
        package static let failed = State(rawValue: "failed")
        /// The node lost track of it, and it may still complete.
        package static let unknown = State(rawValue: "unknown")
        package var description: String { rawValue }
    }

    /// How much of it is done.
    package struct Progress: Hashable, Sendable, Codable {
        /// Steps that are done: replicas that are verified, cards that have a new key.
        package var done: Int
        /// Steps in all.
        package var total: Int

        package init(done: Int, total: Int) {
            self.done = done
            self.total = total
        }
    }

    /// The request that started it.
    package var id: RequestID
    /// How far it is.
    package var state: State
    /// How much of it is done, where that can be told.
    package var progress: Progress?
    package var masterKey: MasterKeyStatus?
    /// The key store that it makes or activates.
    package var keyStore: KeyStoreStatus?
    package var campaign: CampaignInfo?
    /// Why it was given up, or why its outcome is unknown.
    package var problem: ManagementError?

    package init(id: RequestID, state: State) {
        self.id = id
        self.state = state
    }

    /// A key on its way; nil for one that no request has made. `minimum` is the number of replicas that it needs.
    package init?(_ key: MasterKeyStatus, minimum: Int) {
        guard let id = key.requestID else { return nil }
        self.id = id
        state =
            switch key.state {
            case .active: .done
            case .failed: .failed
            default: .running
            }
        let verified = key.replicas.count { $0.verified }
        progress = Progress(done: verified, total: max(minimum, key.replicas.count))
        masterKey = key
        if state == .failed {
            problem = ManagementError(
                .generationFailed,
                detail: "\(key.label) was abandoned: \(key.error ?? "no reason is known").",
                requestID: id)
        }
    }

    package init(_ campaign: CampaignInfo) {
        id = campaign.id
        state = campaign.state == "running" ? .running : campaign.state == "finished" ? .done : .failed
        progress = Progress(done: campaign.done + campaign.failed, total: campaign.total)
        self.campaign = campaign
    }
}

extension ClusterStatus {
    /// The keys that requests make or have made, as operations.
    package var operations: [OperationStatus] {
        masterKeys.compactMap { key in
            OperationStatus(key, minimum: keyStores.first { $0.name == key.keyStore }?.minimumReplicas ?? 1)
        }
    }
}
