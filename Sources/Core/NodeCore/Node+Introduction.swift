import ClusterModel
import KeyCatalog
import LogModel

// A node that joins has to know one member only. Every member that it is linked to tells it where the others are, so
// that the leader, whoever that is, can send it the rest.

extension Node {
    /// A link to the peer is up.
    mutating func introduceMembers(to peer: NodeID) {
        guard !voters.isEmpty, !log.configuration.isVoter(peer) else { return }
        var records = peerRecords
        if let own = ownRecord { records.append(own) }
        let members = records.filter { $0.id != peer && log.configuration.isMember($0.id) }
        effects.send.append(PeerEnvelope(to: peer, message: .introduction(members)))
    }

    /// Where this node is reached, as was agreed on, else as its configuration file says.
    package var ownRecord: NodeRecord? {
        catalog.nodes[settings.id] ?? settings.nodes.first { $0.id == settings.id }
    }

    mutating func takeIntroduction(_ records: [NodeRecord]) {
        // Who knows the members needs no introduction: the log says where they are.
        guard catalog.membership == nil, voters.isEmpty else { return }
        let others = records.prefix(CatalogLimits.nodes).filter { $0.id != settings.id }
        guard introduced != others else { return }
        introduced = others
        effects.peersChanged = true
    }
}
