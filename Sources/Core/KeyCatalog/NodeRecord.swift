import ClusterModel

// Which nodes the cluster consists of, as far as it had to be agreed on: where each one is reached, and who votes.
// The voters are those of consensus' own configuration entries; the catalog repeats them, so that a node that
// starts, or that got a snapshot, knows the members without searching a log that may be gone.

/// Where a node is reached.
package struct NodeRecord: Hashable, Sendable, Codable {
    package var id: NodeID
    /// Where other nodes reach it, `host:port`.
    package var peerAddress: String
    /// Where clients reach its management API, `https://host:port`.
    package var apiAddress: String

    package init(id: NodeID, peerAddress: String, apiAddress: String) {
        self.id = id
        self.peerAddress = peerAddress
        self.apiAddress = apiAddress
    }
}

/// The members as the latest committed configuration entry has them.
package struct Membership: Hashable, Sendable, Codable {
    /// Who votes, ascending.
    package var voters: [NodeID]
    /// Who only receives the log, ascending.
    package var learners: [NodeID]
    package var index: LogIndex
    /// Who was a member and is none any more, ascending, at most `CatalogLimits.formerNodes`. Rows of before lack it.
    package var former: [NodeID]?
    /// Where the latest of those were reached, the latest last, at most `CatalogLimits.formerRecords`: one that was
    /// away when it was removed must find somebody who tells it.
    package var formerRecords: [NodeRecord]?
    /// Which learners were voters until they lost their votes, and shall be voters again, ascending. Rows of before
    /// lack it.
    package var demoted: [NodeID]?
    /// The line of the cluster's history, as in the configuration entry; nil is the first.
    package var lineage: UInt64?

    package init(voters: [NodeID], learners: [NodeID], index: LogIndex, lineage: UInt64? = nil) {
        self.lineage = lineage
        self.voters = voters
        self.learners = learners
        self.index = index
    }

    /// Whether the node is a voter or a learner.
    package func contains(_ node: NodeID) -> Bool { voters.contains(node) || learners.contains(node) }
}

extension Catalog {
    /// Notes what a configuration entry says.
    package mutating func apply(_ membership: Membership, changes: inout [RowChange]) {
        var membership = membership
        // As long as there is no membership, the records are those of the founders.
        let before = self.membership.map { $0.voters + $0.learners } ?? nodes.keys.sorted()
        let former = Set(self.membership?.former ?? []).union(before).filter { !membership.contains($0) }
            .sorted()
        // Nobody asks for a voter to be made a learner; only a repair does.
        let demoted = Set(self.membership?.demoted ?? []).union(self.membership?.voters ?? [])
            .intersection(membership.learners).sorted()
        membership.demoted = demoted.isEmpty ? nil : demoted
        membership.former = former.isEmpty ? nil : Array(former.suffix(CatalogLimits.formerNodes))
        let left = before.filter { !membership.contains($0) }.compactMap { nodes[$0] }
        let records = (self.membership?.formerRecords ?? []).filter { record in
            !membership.contains(record.id) && !left.contains { $0.id == record.id }
        }
        let latest = (records + left).suffix(CatalogLimits.formerRecords)
        membership.formerRecords = latest.isEmpty ? nil : Array(latest)
        self.membership = membership
        changes.append(Table.membership.row(membership))
    }

    mutating func register(
        _ record: NodeRecord, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        let lengths = 1...CatalogLimits.addressBytes
        guard record.id.rawValue > 0, lengths.contains(record.peerAddress.utf8.count),
            lengths.contains(record.apiAddress.utf8.count)
        else {
            throw .outOfBounds("a node needs a number and addresses of 1 to \(lengths.upperBound) bytes")
        }
        guard nodes[record.id] != nil || nodes.count < CatalogLimits.nodes else {
            throw .outOfBounds("there are \(nodes.count) nodes already")
        }
        let isTaken = nodes.values.contains {
            $0.id != record.id
                && ($0.peerAddress == record.peerAddress || $0.apiAddress == record.apiAddress)
        }
        guard !isTaken else { throw .outOfBounds("another node has one of these addresses") }
        nodes[record.id] = record
        changes.append(Table.nodes.row(record))
        return .done
    }

    /// Forgets where a node that is no member any more was reached.
    mutating func forgetNode(_ id: NodeID, _ changes: inout [RowChange]) -> CatalogOutcome {
        guard membership?.contains(id) != true, nodes.removeValue(forKey: id) != nil else { return .done }
        changes.append(Table.nodes.deletion(of: id.description))
        return .done
    }
}
