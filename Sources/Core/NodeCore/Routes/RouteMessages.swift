import ClusterModel
import KeyCatalog

// The peer messages with which one node uses the token hosts of another. Older nodes skip them and send no report, so
// they are never chosen as relays.

/// What a node offers to its peers. Valid until the next report or the end of the link.
package struct RouteReport: Hashable, Sendable, Codable {
    /// An endpoint that the sender can use now.
    struct Offer: Hashable, Sendable, Codable {
        var endpoint: EndpointName
        var token: TokenDescription
        /// True when the sender itself needs a relay for it.
        var isIndirect: Bool
    }

    var incarnation: UInt64
    /// Orders the reports of one incarnation.
    var sequence: UInt64
    var placement: NodePlacement
    var offers: [Offer]
    /// Whether the sender has the passphrase of the software key store.
    var hasVault: Bool
    /// The raw value of the sender's `NodeHealth`, and its applied index. Absent in reports from earlier versions.
    var health: String?
    var appliedIndex: UInt64?
    /// Absent in reports from earlier versions, which therefore confirm no withdrawal.
    var withdrawals: WithdrawalReport?
}

/// Asks a peer to call an endpoint.
package struct RelayRequest: Hashable, Sendable, Codable {
    /// The sender's incarnation; with `sequence` it identifies the request.
    var incarnation: UInt64
    var sequence: UInt64
    /// The incarnation of the receiver that may execute it. A later one cannot know whether that has happened.
    var receiver: UInt64
    var endpoint: EndpointName
    /// The token that the sender expects there; nil for the vault.
    var serialNumber: String?
    var request: EndpointRequest
    var deadlineMilliseconds: UInt32
    /// Whether the receiver may pass it on to one more node.
    var mayForward: Bool
}

/// The state of a relayed call.
package struct RelayResponse: Hashable, Sendable, Codable {
    enum Outcome: Hashable, Sendable, Codable {
        /// Repeated while the call runs, to distinguish a slow HSM from a silent node.
        case inProgress
        /// The call was not started and never will be.
        case declined
        case succeeded(EndpointReply)
        case failed(EndpointFailure)
    }

    /// Copied from the request.
    var incarnation: UInt64
    var sequence: UInt64
    var outcome: Outcome
}
