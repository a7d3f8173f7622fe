// What a run really did. A generator with a blind spot finds nothing there (a bug in TigerBeetle escaped four
// fuzzers that never made the one operation, Jepsen 2025), so each operation and fault is counted, and so is each
// pair of faults that were active at the same time: many bugs need two things to go wrong together.

/// What can go wrong in a run.
package enum Fault: String, CaseIterable, Sendable {
    // The network.
    case messageLost = "message lost"
    /// A message arrives twice.
    case messageDoubled = "message doubled"
    /// A message overtakes an earlier one.
    case messageReordered = "message reordered"
    /// A direction of a link holds its messages up.
    case linkClogged = "link clogged"
    /// A link breaks.
    case linkReset = "link reset"
    /// A node reaches nobody.
    case nodeIsolated = "node isolated"
    /// Two sides do not reach each other.
    case clusterSplit = "cluster split"
    /// A node hears others, who do not hear it.
    case oneWayCut = "one-way cut"
    /// Two nodes do not reach each other, though others reach both.
    case pairCut = "pair cut"
    /// A node does not reach an HSM that other nodes may reach.
    case routeCut = "route cut"

    // Processes.
    /// A process dies between two events.
    case crash
    /// All processes die.
    case crashOfAll = "crash of all"
    /// A process dies with a part of what an event asked for done.
    case crashInStep = "crash in step"
    /// A process dies when it has written and not sent yet.
    case crashAfterWrite = "crash after write"
    /// A process dies between the halves of the installation of a snapshot.
    case crashInInstall = "crash in installation"
    /// A process stands still.
    case pause
    /// Clocks run at different speeds.
    case clockDrift = "clock drift"

    /// A node is dead for good.
    case nodeLost = "node lost"
    /// The nodes run different versions.
    case mixedVersions = "mixed versions"
    /// Not a fault by itself: an operator changes the members.
    case membershipChange = "membership change"
    /// Not a fault by itself: an operator changes the endpoints.
    case endpointChange = "endpoint change"

    // Disks.
    /// A crash loses what was not synced.
    case unsyncedLost = "unsynced writes lost"
    /// A crash leaves half a write behind, which the next start rolls back.
    case tornWrite = "torn write"
    /// The power fails: also what only the page cache held is lost.
    case powerCut = "power cut"
    /// A record of the log has other bits than were written.
    case bitFlip = "bit flip"
    /// Records of the log cannot be read.
    case readError = "read error"
    /// The catalog is not what was written.
    case catalogDamaged = "catalog damaged"
    /// A node does not know any more what it voted for.
    case votesLost = "votes lost"
    /// One write takes long.
    case slowWrite = "slow write"
    /// The disk does not answer for a while.
    case diskStall = "disk stall"
    /// The disk has no room.
    case diskFull = "disk full"
    /// A node starts with an empty disk under its old number.
    case machineReinstalled = "machine reinstalled"

    // Endpoints.
    /// A call does nothing and is never answered.
    case callHangs = "call hangs"
    /// A call takes effect, its reply is lost.
    case replyLost = "reply lost"
    /// A call takes effect long after its deadline.
    case lateEffect = "late effect"
    /// The device reports an error and has done nothing.
    case deviceError = "device error"
    /// The device reports an error and has done it all the same.
    case errorAfterEffect = "error after effect"
    /// All sessions are busy.
    case busy
    /// The token forgets the sessions of a node.
    case sessionDropped = "session dropped"
    /// An object is invisible to other nodes for a while.
    case objectInvisible = "object invisible"
    /// A node has a wrong PIN.
    case wrongPIN = "wrong PIN"
    case tokenAway = "token away"
    /// Another, empty token stands in a token's place.
    case tokenReplaced = "token replaced"
    /// A token host dies.
    case tokenHostKilled = "token host killed"

    /// Its place among the cases.
    var number: Int { Self.numbers[self] ?? 0 }

    private static let numbers = Dictionary(
        uniqueKeysWithValues: zip(Self.allCases, Self.allCases.indices))

    /// How long a fault of an instant counts as active, in microseconds: what follows from it takes that long.
    static let aftermath: VirtualTime = 2_000_000
}

/// How often each fault happened, and each pair of faults at the same time.
package struct FaultCoverage: Hashable, Sendable {
    private static let kinds = Fault.allCases.count
    private var counts = Array(repeating: 0, count: kinds)
    private var pairs = Array(repeating: 0, count: kinds * kinds)

    /// Nothing happened yet.
    package init() {}

    /// How often the fault happened.
    package func count(_ fault: Fault) -> Int { counts[fault.number] }

    /// How often one of the two happened while the other was active.
    package func count(_ one: Fault, _ other: Fault) -> Int {
        let (low, high) = (min(one.number, other.number), max(one.number, other.number))
        return pairs[low * Self.kinds + high]
    }

    /// Adds another run's.
    package mutating func add(_ other: FaultCoverage) {
        for position in counts.indices { counts[position] += other.counts[position] }
        for position in pairs.indices { pairs[position] += other.pairs[position] }
    }

    /// The faults that never happened.
    package var missingFaults: [Fault] { Fault.allCases.filter { count($0) == 0 } }

    /// The pairs that never happened, each once.
    package var missingPairs: [(Fault, Fault)] {
        var missing: [(Fault, Fault)] = []
        for (position, one) in Fault.allCases.enumerated() {
            for other in Fault.allCases.dropFirst(position + 1) where count(one, other) == 0 {
                missing.append((one, other))
            }
        }
        return missing
    }

    /// All pairs with how often they happened.
    package var allPairs: [(one: Fault, other: Fault, count: Int)] {
        var all: [(one: Fault, other: Fault, count: Int)] = []
        for (position, one) in Fault.allCases.enumerated() {
            for other in Fault.allCases.dropFirst(position + 1) {
                all.append((one, other, count(one, other)))
            }
        }
        return all
    }

    fileprivate mutating func add(_ fault: Int, while others: [VirtualTime], at now: VirtualTime) {
        counts[fault] += 1
        for other in others.indices where others[other] >= now && other != fault {
            pairs[min(fault, other) * Self.kinds + max(fault, other)] += 1
        }
    }
}

/// What a run counts as it goes.
struct FaultRecord {
    private(set) var coverage = FaultCoverage()
    private var activeUntil: [VirtualTime] = Fault.allCases.map { _ in -1 }

    mutating func note(_ fault: Fault, at now: VirtualTime, until end: VirtualTime) {
        let number = fault.number
        activeUntil[number] = max(activeUntil[number], end)
        coverage.add(number, while: activeUntil, at: now)
    }
}

extension Simulation {
    /// Counts a fault that begins now and is active for `length`.
    func fault(_ fault: Fault, for length: VirtualTime = 0) {
        faults.note(fault, at: now, until: now + max(length, Fault.aftermath))
    }
}

/// What has to succeed at some time while every fault is on.
package enum WantedOutcomes {
    /// Happens in most seeds, or every few.
    package static let usual = [
        "damage: covered by the catalog", "damage: log cut", "damage: catalog rebuilt",
        "damage: catalog and log lost", "damage: votes lost", "voter made a learner for repair",
        "add node: done", "remove node: done", "replace node", "upgrade node", "drain endpoint: done",
        "enable endpoint: done", "remove endpoint: done", "add endpoint: done",
    ]
    /// Happens once in some seventy seeds: a new node has to catch up in between faults.
    package static let rare = ["promote node: done"]
}
