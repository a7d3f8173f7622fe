import ClusterModel
import Gossip
import KeyCatalog
import NodeCore
import Raft

// One run: whole nodes (the very code of the daemon's pure floors) in virtual time, with everything around
// them replaced by faulty parts. First a safety phase, in which things go wrong and no promise may be broken;
// then a liveness phase, in which a random majority is healed for good and has to finish all work (the idea
// is that of TigerBeetle's VOPR). Everything follows from the seed.

/// What to run.
package struct SimulationOptions: Sendable {
    /// Decides everything.
    package var seed: UInt64
    /// The length of the safety phase, in virtual time; nil lets the seed draw it.
    package var safetyPhase: Duration?
    /// How long the healed core may take to finish all work.
    package var livenessBound = Duration.seconds(240)
    /// Whether the report holds a readable trace.
    package var isTracing = false
    /// Whether every fault comes, instead of the few that the seed draws.
    package var everyFault = false
    /// A bug to plant, so that the checkers are checked.
    package var bug: PlantedBug?
    /// Whether single answers are judged when they come; without, only the history as a whole is. For tests.
    var judgesAnswers = true
    /// Whether reads are answered as the node furthest behind would. For tests.
    var answersStale = false

    /// A run of the seed with defaults.
    package init(seed: UInt64) { self.seed = seed }
}

/// What came of a run.
package struct SimulationReport: Sendable {
    /// The run's seed.
    package var seed: UInt64
    /// A promise that was broken, in one sentence; nil when none was.
    package var violation: String?
    /// Depends on every happening of the run, in order.
    package var traceHash: UInt64
    /// How much virtual time passed.
    package var virtualTime: Duration
    /// How many things happened.
    package var happenings: Int
    /// How often each kind of operation, fault and outcome occurred.
    package var coverage: [String: Int]
    /// Which faults happened, and which of them at the same time.
    package var faults: FaultCoverage
    /// Readable lines, when asked for.
    package var trace: [String]
}

/// One run of a simulated cluster.
package final class Simulation {
    let options: SimulationOptions
    var swarm: Swarm
    var dice: Dice
    /// For faults of which most seeds have none.
    var faultDice: Dice
    /// For aimed faults that came later still.
    var raceDice: Dice
    /// For the front end of a CMS and its cards.
    var frontEndDice: Dice
    var frontEnd = FrontEnd()
    /// For machines that are set up anew.
    var reinstallationDice: Dice
    var applicationDice: Dice
    /// For cut routes and rolled-back disks.
    var availabilityDice: Dice
    var partialDice: Dice
    var keyActionDice: Dice
    /// For the order of search results.
    var searchDice: Dice
    var corruption: Corruption
    var handles: HandleBehavior
    var backups: BackupSample
    var applications: [SimulatedApplication] = []
    /// Which request was given which label.
    var givenLabels: [String: RequestID] = [:]
    var now: VirtualTime = 0
    var heap = EventHeap()
    var nodes: [SimulatedNode] = []
    var tokens: [SimulatedToken] = []
    var network: SimulatedNetwork
    var clients: [SimulatedClient] = []
    var operations: [ClientOperation] = []
    var checker: Checker
    var coverage: [String: Int] = [:]
    var faults = FaultRecord()
    var trace: [String] = []
    var traceHash: UInt64 = 0xCBF2_9CE4_8422_2325
    var happenings = 0
    var violation: String?
    /// False once faults have stopped for good.
    var isFaulty = true
    /// When the last effect comes that a call of the safety phase may still have.
    var lastLateEffect: VirtualTime = 0
    var lastFresh: UInt64 = 0
    var lastClientEvent: Int64 = 0
    var lastStore = 0
    var stepsUntilCrash = 0
    /// How many changes of the members the operators still await the end of.
    var membershipQuestions = 0
    var orphanWaits: [String: OrphanWait] = [:]
    var wireSample = 0
    /// A strike that waits for its moment.
    var armedStrike: ArmedStrike?
    /// Whether the next candidate dies.
    var isCandidateDoomed = false
    /// Whether the endpoint of the next generated key goes away.
    var isOriginDoomed = false
    /// Messages that may come again in a later term.
    var kept: [KeptMessage] = []
    /// A change of the members that is to be begun, or was, by a leader that nobody hears.
    var strandedChange: StrandedChange?
    /// The bug in the nodes' own code.
    let planted: Planted

    /// Prepares a run.
    package init(_ options: SimulationOptions) {
        self.options = options
        backups = BackupSample(dice: Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 33))
        dice = Dice(seed: options.seed &* 0x2545_F491_4F6C_DD1D &+ 1)
        swarm = Swarm(&dice)
        var faultDice = Dice(seed: options.seed &* 0x9E37_79B9_7F4A_7C15 &+ 2)
        swarm.drawLaterFaults(&faultDice)
        var raceDice = Dice(seed: options.seed &* 0xD1B5_4A32_D192_ED03 &+ 3)
        swarm.laterRaces = LaterRaces(&raceDice)
        frontEndDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 4)
        swarm.frontEnd = FrontEndWork(&frontEndDice)
        applicationDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 5)
        swarm.applications = ApplicationWork(&applicationDice)
        reinstallationDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 6)
        swarm.reinstallation = reinstallationDice.pick([0, 0, 0.1, 0.5])
        var profileDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 7)
        swarm.drawProfile(&profileDice)
        availabilityDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 8)
        swarm.routeCutPause = availabilityDice.pick([0, 0, 1_000_000, 4_000_000])
        keyActionDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 9)
        swarm.keyActionPause = keyActionDice.pick([0, 0, 0, 0, 300_000, 1_000_000])
        searchDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 10)
        partialDice = Dice(seed: options.seed &* 0xA076_1D64_78BD_642F &+ 13)
        if options.everyFault { swarm.turnEverythingOn(&faultDice) }
        corruption = Corruption(
            seed: options.seed &* 0xA076_1D64_78BD_642F &+ 11, minimumReplicas: swarm.minimumReplicas)
        handles = HandleBehavior(
            seed: options.seed &* 0xA076_1D64_78BD_642F &+ 12, isModelled: options.seed % 4 == 3)
        self.faultDice = faultDice
        self.raceDice = raceDice
        if let length = options.safetyPhase { swarm.safetyPhase = length.wholeNanoseconds / 1_000 }
        let total = swarm.nodes + swarm.membership.spares
        network = SimulatedNetwork(nodes: total)
        planted = options.bug?.planted ?? Planted()
        checker = Checker(nodes: total, voters: (1...swarm.nodes).map { NodeID(UInt64($0)) })
        // The reference is the nodes' own code: what it does wrong, it does wrong as well.
        checker.catalog.planted = planted
        stepsUntilCrash = swarm.crashAtStep
    }

    /// Runs both phases, until the end or the first violation.
    package func run() -> SimulationReport {
        setUp()
        run(until: swarm.safetyPhase)
        if violation == nil { checker.compareAll(self, isPhaseEnd: true) }
        if violation == nil { heal() }
        if violation == nil { converge() }
        if violation == nil { checker.compareAll(self, isPhaseEnd: true) }
        if violation == nil { judgeHistory() }
        if violation == nil { judgeDefiniteErrors() }
        if violation == nil { endWithRestore() }
        if violation == nil { checkProviderFailover() }
        return SimulationReport(
            seed: options.seed, violation: violation, traceHash: traceHash,
            virtualTime: .microseconds(now), happenings: happenings, coverage: coverage,
            faults: faults.coverage, trace: trace)
    }

    private func setUp() {
        note("swarm \(swarm)")
        for number in 0..<swarm.endpoints + swarm.endpointWork.spares {
            tokens.append(SimulatedToken(number: number))
            if number == swarm.endpoints - 1 { tokens[number].profile = swarm.lastProfile }
        }
        for number in 0..<swarm.nodes {
            let node = SimulatedNode(number: number, endpoints: tokens.count)
            node.isOld = swarm.isUpgrade
            node.clockRate = 100 + dice.between(-swarm.clockDriftPercent, swarm.clockDriftPercent)
            node.clockOrigin = dice.between(0, 1_000_000_000_000)
            for endpoint in 0..<swarm.endpoints where dice.chance(swarm.wrongPIN) {
                node.hosts[endpoint].pin = 99
            }
            nodes.append(node)
        }
        for number in swarm.nodes..<swarm.nodes + swarm.membership.spares {
            let node = SimulatedNode(number: number, endpoints: tokens.count)
            node.standing = .spare
            nodes.append(node)
        }
        for number in 0..<swarm.nodes { nodes[number].records = (0..<swarm.nodes).map(record) }
        if swarm.clockDriftPercent > 0 { fault(.clockDrift, for: swarm.safetyPhase) }
        for number in 0..<swarm.nodes {
            plan(after: dice.between(0, 500_000), "start") { $0.start(number) }
        }
        for number in 0..<swarm.clients {
            clients.append(SimulatedClient())
            plan(after: dice.between(0, min(3_000_000, swarm.safetyPhase / 2)), "client") {
                $0.clientActs(number)
            }
        }
        if !swarm.strikes.isEmpty { planStrike() }
        planLaterStrike()
        planMembershipWork()
        planEndpointWork()
        planUpgrade()
        planHold()
        planFrontEnd()
        planApplications()
        planRouteCut()
        planKeyActions()
        planCorruption()
        plan(after: 1_000_000, "check") { $0.checkRegularly() }
    }

    // MARK: Time

    func plan(after delay: VirtualTime, _ name: String, _ action: @escaping (Simulation) -> Void) {
        heap.push(.action(name, action), at: now + delay)
    }

    func run(until end: VirtualTime) {
        while violation == nil, let next = heap.nextTime, next <= end, let item = heap.pop() {
            now = item.time
            happenings += 1
            happen(item.happening)
        }
        if violation == nil { now = max(now, end) }
    }

    private func happen(_ happening: Happening) {
        if let number = happening.node, nodes[number].isPaused {
            nodes[number].backlog.append(happening)
            return
        }
        switch happening {
        case .tick(let node, let life):
            guard isCurrent(node, life) else { return }
            mix(1, node)
            heap.push(happening, at: now + tickLength(node))
            step(node, .tick)
        case .event(let event, let node, let life):
            guard isCurrent(node, life) else { return }
            mix(2, node)
            step(node, event)
        case .message(let message, let from, let to, let generation):
            guard nodes[to].node != nil else { return }
            guard !swarm.isStream || network.generation(from, to) == generation else { return }
            mix(3, from &* 16 &+ to)
            var message = message
            if options.bug == .answersToAnyLife, case .answer(var answer) = message {
                answer.life = nodes[to].disk.incarnation
                message = .answer(answer)
            }
            step(to, .received(message, from: NodeID(UInt64(from + 1))))
        case .logWritten(let node, let life):
            guard isCurrent(node, life) else { return }
            mix(4, node)
            logWritten(node)
        case .rowsWritten(let node, let life):
            guard isCurrent(node, life) else { return }
            mix(5, node)
            rowsWritten(node)
        case .action(let name, let action):
            mix(6, name.utf8.count)
            action(self)
        }
    }

    func isCurrent(_ node: Int, _ life: Int) -> Bool {
        nodes[node].life == life && nodes[node].node != nil
    }

    private func tickLength(_ node: Int) -> VirtualTime {
        // Timers fire late, never early by the node's own clock.
        swarm.tick * 100 / nodes[node].clockRate + dice.between(0, swarm.tick / 20)
    }

    // MARK: Records

    private func mix(_ kind: Int, _ detail: Int) {
        mix(UInt64(bitPattern: now))
        mix(UInt64(truncatingIfNeeded: kind &* 1_000 &+ detail))
    }

    func mix(_ value: UInt64) { traceHash = (traceHash ^ value) &* 0x0000_0100_0000_01B3 }

    func count(_ name: String) { coverage[name, default: 0] += 1 }

    func note(_ text: @autoclosure () -> String) {
        guard options.isTracing else { return }
        let micros = String(now % 1_000_000 + 1_000_000).dropFirst()
        trace.append("\(now / 1_000_000).\(micros) \(text())")
    }

    func fail(_ text: String) {
        guard violation == nil else { return }
        violation = text
        note("VIOLATION: \(text)")
        for node in nodes.compactMap(\.node) { note(node.raft.circumstances) }
    }
}

extension Consensus {
    /// Where a node stands, for whoever reads a trace.
    fileprivate var circumstances: String {
        let vote = votedFor.map { ", voted for \($0)" } ?? ""
        let obstacles = [
            isImpeded ? "disk full" : nil, lostEnd.map { "lost its log up to \($0.index)" },
            rejoin.map { "forgot its votes: \($0)" },
        ]
        return
            "  node \(id): \(role.kind) in term \(term)\(vote), log to \(lastIndex), committed to \(commitIndex), "
            + "members \(configuration.members) \(obstacles.compactMap { $0 }.joined(separator: ", "))"
    }
}
