import OperationWire
import Synchronization

// An application follows one node, which sends it the changes to objects. The others only send notices. It follows
// another node when that one has confirmed a search, or has announced a change that is overdue.

/// A change that another node has announced, and the followed node has not sent.
struct MissingChange {
    var applied: UInt64
    var since: Int64
}

extension NodeLinks {
    /// Healthy nodes apply a change within this time of each other.
    private static let lagNanoseconds: Int64 = 20_000_000

    /// Chooses the node to follow. The links must have been read just before.
    func reviewFollowedNode(at now: Int64) {
        let lineage: UInt64 = currentLineage
        var (followed, ahead): (NodeLink?, NodeLink?) = (nil, nil)
        for link in links where link.canBeFollowed && !link.precedes(lineage) {
            if link.isFollowed {
                followed = link
            } else if ahead.map({ $0.noticedEpoch < link.noticedEpoch }) ?? true {
                ahead = link
            }
        }
        guard let ahead else { return }
        guard let followed else { return follow(ahead) }
        let received: UInt64 = Directory.applied(in: followed.directoryEpoch)
        let announced: UInt64 = Directory.applied(in: ahead.noticedEpoch)
        let isOverdue: Bool = missingChange.withLock { missing in
            if missing?.applied ?? 0 <= received || announced <= received { missing = nil }
            if missing == nil, announced > received {
                missing = MissingChange(applied: announced, since: now)
            }
            return missing.map { now - $0.since >= Self.lagNanoseconds } ?? false
        }
        if isOverdue { follow(ahead) }
    }

    func follow(_ chosen: NodeLink) {
        guard chosen.canBeFollowed, !chosen.isFollowed else { return }
        // The lock keeps two threads from leaving two nodes followed.
        missingChange.withLock { missing in
            missing = nil
            for link in links { link.setFollowed(link === chosen) }
        }
    }
}
