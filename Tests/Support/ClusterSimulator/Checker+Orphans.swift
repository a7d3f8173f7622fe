import ClusterModel
import KeyCatalog
import NodeCore

// Orphans are bounded and reported, never prevented: what matters is that one that stands on a token is reported
// within one reconcile period. Time counts only while one leader leads that can use the token and commits what it
// proposes, and only where no call to an endpoint goes wrong.

extension Simulation {
    /// Looks at the orphans once a second of true time.
    func checkOrphansAreReported() {
        let reported = checker.unreportedOrphans
        var waits: [String: OrphanWait] = [:]
        for rowKey in reported {
            guard let found = checker.orphans[rowKey], let leader = ableLeader(for: found) else { continue }
            let life = nodes[leader].life
            guard let wait = orphanWaits[rowKey], wait.leader == leader, wait.life == life else {
                waits[rowKey] = OrphanWait(leader: leader, life: life, since: now)
                continue
            }
            waits[rowKey] = wait
            if now - wait.since > orphanBound {
                fail(
                    "orphan \(rowKey) was not reported in \((now - wait.since) / 1_000_000) s, though node "
                        + "\(leader + 1) led and could use the endpoint")
            }
        }
        orphanWaits = waits
    }

    /// One period of the slowest clock; a call, a commit, and the second in which this looks.
    private var orphanBound: VirtualTime {
        let period: VirtualTime = 10_000_000
        let drift = period * swarm.clockDriftPercent / 100
        return period + drift + swarm.callDeadline.wholeNanoseconds / 1_000 + 4_000_000
    }

    /// The leader, when it can use the endpoint and the object is in its sight.
    private func ableLeader(for found: FoundOrphan) -> Int? {
        guard !isFaulty || swarm.callFault == 0,
            let leader = nodes.indices.first(where: { nodes[$0].node?.isLeader == true }),
            nodes.indices.filter({ nodes[$0].node?.isLeader == true }).count == 1,
            let node = nodes[leader].node, node.isReady(tokens[found.endpoint].name), node.reachesMajority,
            node.raft.commitIndex == node.raft.lastIndex, node.catalog == checker.catalog,
            !nodes[leader].isPaused, nodes[leader].hosts[found.endpoint].isLoggedIn,
            !tokens[found.endpoint].isReplaced, found.visibleAt <= now,
            // A token is reconciled only after its enrolment, which can wait long for a transport key.
            checker.catalog.endpoints[tokens[found.endpoint].name]?.serialNumber != nil
        else { return nil }
        // An object behind a reused handle, or beyond the page, is seen only when the token host has read it.
        let read = nodes[leader].hosts[found.endpoint].inventory.entries.values
        return !handles.isModelled || read.contains { $0.object.identity == found.identity } ? leader : nil
    }
}

/// Since when a leader could have reported an orphan.
struct OrphanWait {
    var leader: Int
    var life: Int
    var since: VirtualTime
}

/// An object that is an orphan, and from when on every node sees it.
struct FoundOrphan {
    var endpoint: Int
    var identity: [UInt8]
    var visibleAt: VirtualTime
}
