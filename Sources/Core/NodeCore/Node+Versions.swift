import ClusterModel
import KeyCatalog
import LogModel

// A rolling upgrade: a node stops at a log entry that it cannot carry out, so a leader proposes no command that a
// member is known to be too old for. Members say in their gossip what they know. Of one that has said nothing since
// this leader started nothing is known, and it holds nothing back: it may be gone for good, and draining the endpoint
// beside it must not wait for it. Should it be old, it stops, and says that it has to be upgraded.

extension Node {
    /// The members that cannot carry out what came with this version, as far as is known; ascending.
    package func members(olderThan version: UInt64) -> [NodeID] {
        log.configuration.members.filter { member in
            gossip.commandVersion(of: member).map { $0 < version } ?? false
        }
    }

    /// The highest version that every member has announced. Work that can wait need not risk stopping an old node.
    package var commonVersion: UInt64 {
        log.configuration.members.reduce(.max) { min($0, gossip.commandVersion(of: $1) ?? 0) }
    }

    /// Whether a new key may have an `ApplicationKey.chosenProof`.
    package var supportsChosenProofs: Bool { commonVersion >= ApplicationKey.proofVersion }

    /// A command was not proposed.
    mutating func heldBack(_ purpose: Purpose, by outdated: [NodeID]) {
        switch purpose {
        case .client(let ticket), .transfer(_, let ticket):
            answer(ticket, .refused(.upgradePending(outdated)))
        case .custody, .upkeep, .membership: lost(purpose)
        }
    }
}

extension ClientRequest {
    /// The version that a leader needs to read the command in this request; nil if the request carries none.
    var commandVersion: UInt64? {
        switch self {
        case .change(let command): command.version
        case .access(let command, _): command.version
        case .credentials(let order, _): CatalogCommand.credentials(order).version
        case .objects, .importObject: PartitionCommand.version
        case .adoptKey(let adoption):
            adoption.template == nil ? adoption.source.version : NativeRequest.version
        case .generateKey, .importKey, .sealKey, .importFactoryKey, .sealFactoryKey, .addKeyStore,
            .activateKeyStore, .removeKeyStore, .reseal, .decideNumbering, .addEndpoint, .drainEndpoint,
            .enableEndpoint, .removeEndpoint, .retryLogin, .claimLogin, .reportLogin, .reportResults,
            .transferLeadership, .addNode, .promoteNode, .removeNode, .readCatalog, .readCredentials,
            .readAccess, .readAudit, .confirmRead:
            nil
        }
    }
}
