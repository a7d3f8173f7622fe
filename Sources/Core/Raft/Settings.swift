// The settings of the machine. Times are counted in ticks; how long a tick
// is, is the shell's affair. Raft §5.6 wants broadcast time well below the election timeout, hence heartbeats
// several times as often as the shortest timeout.

import ClusterModel

/// Limits and timeouts of consensus. All nodes of a cluster should use the same.
package struct RaftSettings: Hashable, Sendable, Codable {
    /// Ticks between two heartbeats; at least 1 and less than `electionTicks`.
    package var heartbeatTicks: Int
    /// The shortest election timeout in ticks. Each timeout is drawn from `electionTicks ..< 2 *
    /// electionTicks`. It is also how long a follower protects a leader it has heard, how long a leader may
    /// go without hearing a quorum, and how long a leadership transfer may take.
    package var electionTicks: Int
    /// The most entries in one append request.
    package var maxEntriesPerAppend: Int
    /// The most bytes in one append request, as `LogEntry.byteCount` counts; one entry always fits.
    package var maxBytesPerAppend: Int
    /// The most append requests with entries that one follower has not answered yet.
    package var maxInflightAppends: Int
    /// The most bytes of commands that a leader holds uncommitted before it refuses proposals.
    package var maxUncommittedBytes: Int
    /// The largest command, in bytes.
    package var maxCommandBytes: Int
    /// The most reads that wait for a leader's confirmation.
    package var maxPendingReads: Int
    /// How many entries stay in memory behind a snapshot, so that a slightly late follower needs no snapshot.
    package var entriesKeptBehindSnapshot: Int
    /// Whether followers hear of a new commit index by a message of its own; otherwise with the next entries, or at the
    /// next tick. Clients have their answers from the leader, so nobody waits for it, and it is half of all messages.
    package var tellsCommitAtOnce: Bool
    /// Whether commands that come while others are on their way to a majority wait until those have got there, and then
    /// go together: one message to each follower and one sync of every disk. Otherwise each goes at once.
    package var gathersCommands: Bool

    /// Sane settings for a cluster on one local network; every limit can be given.
    package init(
        heartbeatTicks: Int = 2, electionTicks: Int = 10, maxEntriesPerAppend: Int = 256,
        maxBytesPerAppend: Int = 512 * 1024, maxInflightAppends: Int = 64,
        maxUncommittedBytes: Int = 16 * 1024 * 1024, maxCommandBytes: Int = 256 * 1024,
        maxPendingReads: Int = 4096, entriesKeptBehindSnapshot: Int = 1024,
        tellsCommitAtOnce: Bool = true, gathersCommands: Bool = false
    ) {
        precondition(heartbeatTicks >= 1, "heartbeatTicks must be at least 1")
        precondition(electionTicks > heartbeatTicks, "electionTicks must exceed heartbeatTicks")
        precondition(maxEntriesPerAppend >= 1 && maxInflightAppends >= 1, "append limits must be at least 1")
        self.heartbeatTicks = heartbeatTicks
        self.electionTicks = electionTicks
        self.maxEntriesPerAppend = maxEntriesPerAppend
        self.maxBytesPerAppend = maxBytesPerAppend
        self.maxInflightAppends = maxInflightAppends
        self.maxUncommittedBytes = maxUncommittedBytes
        self.maxCommandBytes = maxCommandBytes
        self.maxPendingReads = maxPendingReads
        self.entriesKeptBehindSnapshot = entriesKeptBehindSnapshot
        self.tellsCommitAtOnce = tellsCommitAtOnce
        self.gathersCommands = gathersCommands
    }
}
