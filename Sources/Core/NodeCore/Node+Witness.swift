import ClusterModel
import KeyCatalog
import LogModel

// A witness votes and stores the log. It can be elected, because it may have the only complete log, but it then serves
// only reads and transfers leadership as soon as another voter has caught up.

extension Node {
    package var isWitness: Bool { isWitness(settings.id) }

    /// Whether the catalog records a node as a witness, or the node's configuration makes it one.
    package func isWitness(_ node: NodeID) -> Bool {
        isRecordedWitness(node)
            || (node == settings.id ? settings.isWitness : placement(of: node)?.isWitness == true)
    }

    /// The record outlasts an edit of node.yaml. It is void if every voter has one, as after a forced recovery on the
    /// witness, because no node could then commit a conversion.
    func isRecordedWitness(_ node: NodeID) -> Bool {
        guard catalog.topology[node]?.isWitness == true else { return false }
        return voters.isEmpty || voters.contains { catalog.topology[$0]?.isWitness != true }
    }

    /// The placement that makes a node a full member; nil unless it is connected and not configured as a witness.
    package func placementAsFullMember(of node: NodeID) -> NodePlacement? {
        reportedPlacement(of: node).flatMap { $0.isWitness ? nil : $0 }
    }

    /// Whether keys, components and passwords may pass between this node and a peer.
    package func sharesSecrets(with peer: NodeID) -> Bool {
        log.configuration.isMember(peer) && !isWitness && !isWitness(peer)
    }

    /// A member that has not reported its placement yet may be a witness, unless nodes report none.
    package func mayHoldComponents(_ peer: NodeID) -> Bool {
        sharesSecrets(with: peer) && (placement(of: peer) != nil || catalog.topology.isEmpty)
    }

    /// Older witnesses can decode this error, and their clients then try the next node.
    func rejection(ofWitness node: NodeID) -> ClientReply {
        .refused(
            .controlPlaneUnavailable("node \(node) is a witness and accepts no changes; use another node"))
    }
}

extension ClientRequest {
    /// The request as it is accepted from a witness; nil if it is not. Apart from reads, a witness may report the audit
    /// events of its own API, which then name it.
    func accepted(fromWitness witness: NodeID) -> ClientRequest? {
        guard case .access(.noteEvents(witness, let batch, var events), let id) = self else {
            return isRead ? self : nil
        }
        for index in events.indices { events[index].source = events[index].source.vouchedFor(by: witness) }
        return .access(.noteEvents(node: witness, batch: batch, events), requestID: id)
    }
}
