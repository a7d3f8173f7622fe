import ClusterModel
import NodeCore
import Raft

// Bugs that are planted on purpose, so that the faults and the checkers are themselves checked. Some spoil what goes
// into or out of a node, and any build can plant them. The others are hooks in the nodes' own code (Planted.swift),
// which only a build with the trait PlantedBugs has. How many seeds it takes to find each one is in
// Tests/SEEDS_TO_FIND.md, which Tests/planted-bugs makes from this list and its comments: one bug a case, its comment
// one sentence with its source.

/// A bug to plant, by name.
package enum PlantedBug: String, CaseIterable, Sendable {
    // MARK: Consensus

    /// A leader commits entries of earlier terms by counting replicas (Raft §5.4.2, figure 8; logcabin#44).
    case priorTermCommit = "prior-term-commit"
    /// A leader counts its own copy of an entry before its disk has it (dissertation §10.2.1).
    case unwrittenCommit = "unwritten-commit"
    /// A follower commits up to the end of its own log instead of the last entry that it has checked (Raft figure 2).
    case unmatchedCommit = "unmatched-commit"
    /// A follower does not compare the entry before the new ones (Raft §5.3, log matching).
    case uncheckedPrefix = "unchecked-prefix"
    /// A follower cuts its log at the first entry of a request even when nothing conflicts (Raft §5.3).
    case eagerTruncation = "eager-truncation"
    /// A leader that steps down throws away what it does not know to be committed (CCF#5674).
    case deposedLeaderTruncates = "deposed-leader-truncates"
    /// A voter gives its vote to more than one candidate in a term (Raft §5.2).
    case secondVote = "second-vote"
    /// A voter does not ask whether the candidate's log is up to date (Raft §5.4.1).
    case staleLogElected = "stale-log-elected"
    /// A candidate takes every answer for a vote (Raft §5.2).
    case anyAnswerElects = "any-answer-elects"
    /// Messages of earlier terms are not turned away (Raft §5.1).
    case staleTermHeard = "stale-term-heard"
    /// A new leader answers reads before it has committed an entry of its term (etcd#7331, tikv#9240).
    case earlyRead = "early-read"
    /// A read that waits for confirmation is confirmed by answers to an earlier question, which a pause of the leader
    /// can hold back until another one leads (etcd#20418, fixed by etcd#21375 and etcd#21399).
    case readJoinsRound = "read-joins-round"
    /// A leader answers reads without asking whether it still leads (etcd 0.4.1, Jepsen 2014).
    case unconfirmedRead = "unconfirmed-read"
    /// Whoever knows of a leader refuses pre-votes, even to that leader: two of three cannot elect
    /// (hashicorp/raft#606).
    case prevoteKnownLeader = "prevote-known-leader"
    /// The successor of a leadership transfer asks for pre-votes, which the leader's lease denies (canonical/raft#205).
    case transferPrevote = "transfer-prevote"
    /// No PreVote and no lease: a node that is cut off unseats working leaders (Cloudflare, 2 November 2020).
    case noPrevote = "no-prevote"
    /// No CheckQuorum: a leader that reaches one follower only keeps that one from helping to elect another
    /// (Cloudflare, 2 November 2020; decentralizedthoughts.github.io, 12 December 2020).
    case noCheckQuorum = "no-check-quorum"
    /// A leader changes the voters before it has committed an entry of its term (Ongaro, raft-dev, 10 July 2015).
    case hastyConfiguration = "hasty-configuration"
    /// A snapshot replaces also what the log holds beyond it (Raft §7).
    case snapshotDiscardsTail = "snapshot-discards-tail"
    /// A follower counts a repeated chunk of a snapshot as the next one (RedisRaft#43 is of this kind).
    case snapshotGap = "snapshot-gap"

    /// A founder whose disk is empty votes at once, as if the cluster were new.
    case emptiedDiskTrusted = "emptied-disk-trusted"

    // MARK: Gossip

    /// A member that is accused does not answer (SWIM §4.2).
    case noRefutation = "no-refutation"
    /// Dead members are never pinged again: the halves of a healed partition stay dead to each other (memberlist).
    case deadStayDead = "dead-stay-dead"
    /// An observation replaces a newer one that came first.
    case oldObservationWins = "old-observation-wins"

    // MARK: Keys

    /// A repeated request makes another key (Vault's pkcs11 seal has no idempotency key).
    case requestRepeated = "request-repeated"
    /// The number of a key that was given up is given out again.
    case labelReuse = "label-reuse"
    /// Attempts run beside each other, and the last one that is named as generated wins, not the first.
    case lastGeneratedWins = "last-generated-wins"
    /// When a generated key is given up, the attempts beside it may still be used (found by the simulator in 2026).
    case onlyWinnerDiscarded = "only-winner-discarded"
    /// A key becomes usable with the first replica.
    case earlyActivation = "early-activation"
    /// The objects of a key in the making are taken for orphans and destroyed.
    case pendingOrphan = "pending-orphan"
    /// Orphans are not looked for.
    case orphansIgnored = "orphans-ignored"
    /// A leader asks an endpoint again for the attempt of an earlier leader, whose call may take effect beside its own
    /// (Kleppmann, "How to do distributed locking", 2016: nothing fences a late writer).
    case attemptReissued = "attempt-reissued"
    /// An untried PIN is tried by every node, without the cluster's permission.
    case loginWithoutClaim = "login-without-claim"

    // MARK: The provider

    /// A password that a token host has rejected is sent to it again in the same call.
    case passwordResent = "password-resent"
    /// The handle of a session key is kept after its token host has lost the key.
    case staleSessionKey = "stale-session-key"
    /// A stream is used again after the reply to one of its steps was lost.
    case pieceRepeated = "piece-repeated"
    /// The first of two differing results is returned.
    case disputeAccepted = "dispute-accepted"

    // MARK: Storage and surroundings; any build can plant these

    /// Entries that should be written are thrown away now and then, yet reported as durable.
    case droppedWrite = "dropped-write"
    /// Term and vote are not written.
    case lostHardState = "lost-hard-state"
    /// The term is written without the vote (tikv#8381 is of this kind).
    case lostVote = "lost-vote"
    /// Messages that depend on a write leave before it.
    case earlySend = "early-send"
    /// What was reported as synced last is lost when the process dies (fsyncgate, 2018).
    case lyingSync = "lying-sync"
    /// A log is cut off before the catalog rows that replace it are synced (etcd#14140 is of this kind).
    case unsyncedSnapshot = "unsynced-snapshot"
    /// A start does not finish the installation of a snapshot that got only half way.
    case unfinishedInstallation = "unfinished-installation"
    /// Entries that another leader has replaced stay on the disk.
    case ignoredTruncation = "ignored-truncation"
    /// Catalog rows are written without the position in the log that belongs to them.
    case rowsWithoutIndex = "rows-without-index"
    /// A node takes an answer to one of its earlier lives for one to this life.
    case answersToAnyLife = "answers-to-any-life"
    /// Token hosts forget that a PIN was rejected.
    case forgottenRejection = "forgotten-rejection"
    /// Token hosts claim that every PIN was accepted before.
    case uncheckedPIN = "unchecked-pin"
    /// Proofs of a copy say what is hoped for, and copies are wrong now and then.
    case skippedProof = "skipped-proof"
    /// The order to destroy an orphan hits every object with its label.
    case destroyedByLabel = "destroyed-by-label"

    /// Whether it is a hook in the code of the nodes or the provider.
    package var isInNodes: Bool {
        switch self {
        case .droppedWrite, .lostHardState, .lostVote, .earlySend, .ignoredTruncation, .rowsWithoutIndex,
            .answersToAnyLife, .lyingSync, .unsyncedSnapshot, .unfinishedInstallation, .forgottenRejection,
            .uncheckedPIN, .skippedProof, .destroyedByLabel:
            false
        default: true
        }
    }

    /// Whether this build can plant it.
    package var isAvailable: Bool {
        #if PlantedBugs
            true
        #else
            !isInNodes
        #endif
    }

    var planted: Planted {
        #if PlantedBugs
            Planted(rawValue)
        #else
            Planted()
        #endif
    }
}

extension PlantedBug {
    /// Spoils what a step of a node wants to be written and sent.
    func mangle(_ effects: inout NodeEffects, _ simulation: Simulation) {
        for position in effects.persist.indices {
            switch self {
            case .droppedWrite where simulation.dice.chance(0.05):
                effects.persist[position].entries = []
            case .lostHardState:
                effects.persist[position].hardState = nil
            case .lostVote:
                effects.persist[position].hardState?.votedFor = nil
            case .earlySend:
                effects.send += effects.persist[position].thenSend.map {
                    PeerEnvelope(to: $0.to, message: .raft($0.message))
                }
                effects.persist[position].thenSend = []
            case .ignoredTruncation:
                effects.persist[position].truncateFrom = nil
            default: break
            }
        }
    }
}
