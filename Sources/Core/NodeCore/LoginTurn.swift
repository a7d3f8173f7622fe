import ClusterModel
import KeyCatalog

// A PIN that was accepted before may have been changed on the HSM since. Nodes therefore take turns with it too, by the
// login claim, so that a changed PIN costs one attempt. Unlike a new PIN, it is sent without a claim if the cluster
// cannot grant one, because using an HSM must not depend on a quorum.

/// One node's wait for permission to send an accepted PIN.
struct LoginTurn: Hashable, Sendable {
    /// When the wait began or last made progress.
    var since: Instant
    /// The latest claim of another node.
    var awaited: LogIndex?
    /// The cluster has reported that it cannot decide.
    var isClusterUnavailable = false

    /// Whether to stop waiting.
    /// - Parameter uptime: A node that has just started has no links yet, which says nothing about the others.
    mutating func isOver(
        claim: EndpointRecord.LoginClaim?, at now: Instant, uptime: Duration, _ settings: NodeSettings
    ) -> Bool {
        if claim?.index != awaited { (awaited, since) = (claim?.index, now) }
        if claim != nil { return now - since > settings.callDeadline + settings.retryPause }
        return now - since > settings.leaderPatience
            || isClusterUnavailable && uptime > settings.leaderPatience
    }
}
