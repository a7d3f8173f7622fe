import ClusterModel
import NodeCore

// Faults that are aimed instead of drawn blindly, because the bugs that they find need several things to go wrong
// within milliseconds: a leader that stands still in the middle of a read and goes on when another one leads
// (etcd#20418), a leader that dies right after it has told a client of a write, one that goes on taking writes among a
// minority (Raft figure 8), messages that come seconds too late.

/// What of this kind a run knows.
struct Races {
    /// How often a message over a link that is no stream comes seconds late, and how late at most.
    var straggling = 0.0
    var lateness: VirtualTime = 0
    /// How many entries a request holds, and how many requests may be under way; 0 for the nodes' own limits.
    var entriesPerAppend = 0
    var inflightAppends = 0
    /// How often a call to generate a key goes wrong, beside what befalls all calls.
    var generateFault = 0.0

    init() {}

    init(_ dice: inout Dice) {
        straggling = dice.pick([0, 0, 0.01, 0.05])
        lateness = dice.pick([300_000, 3_000_000, 10_000_000])
        entriesPerAppend = dice.pick([0, 0, 1, 1, 2])
        inflightAppends = dice.pick([0, 0, 1, 3])
        generateFault = dice.pick([0, 0, 0.2, 0.6])
    }
}

/// A strike that waits for its moment.
enum ArmedStrike {
    /// The leader takes a read: it is paused, and what is said to it is held up.
    case leaderReads
    /// The leader tells a client of a success: it dies.
    case leaderReplies
    /// The leader asks an endpoint for a key: it is paused.
    case leaderGenerates
    /// A node becomes leader: nobody hears of it, and so many more times after that.
    case leaderBegins(again: Int)
}

extension Simulation {
    /// How much later than others this message comes.
    func straggling(_ message: PeerMessage) -> VirtualTime {
        guard isFaulty, !swarm.isStream, dice.chance(swarm.races.straggling) else { return 0 }
        // A request that comes again after seconds would be another one: clients give it a new number.
        if case .request = message { return 0 }
        count("message late")
        return dice.between(0, swarm.races.lateness)
    }

    /// Called after each step.
    func fireArmedStrike(_ number: Int, _ event: NodeEvent, _ effects: NodeEffects) {
        guard let armed = armedStrike, isFaulty, nodes[number].node?.isLeader == true else { return }
        switch armed {
        case .leaderReads where event.isRead: pauseMidRead(number)
        case .leaderReplies where effects.replies.contains(where: { $0.reply.isWrite }):
            dieAfterReply(number)
        case .leaderGenerates where effects.calls.contains(where: { $0.request.isGenerate }):
            count("leader paused mid-generate")
            pause(number, for: dice.between(300_000, 2 * swarm.linkTimeout))
        case .leaderBegins(let again) where effects.roleChanged:
            silence(number)
            if again > 0 { return armedStrike = .leaderBegins(again: again - 1) }
        default: return
        }
        armedStrike = nil
    }

    /// The answers to the read wait on the links while the others elect another leader. The old one goes on before
    /// they arrive, and a client asks it.
    private func pauseMidRead(_ number: Int) {
        count("leader paused mid-read")
        let length = dice.between(300_000, max(swarm.linkTimeout - 100_000, 400_000))
        let window = dice.between(1, 9) * swarm.tick
        for peer in nodes.indices where peer != number {
            network.cloggedUntil[network.slot(peer, number)] = now + length + window
        }
        pause(number, for: length)
        let other = (number + 1) % nodes.count
        plan(after: length / 2, "client writes") { $0.writeStore(at: other) }
        for _ in 0..<3 {
            plan(after: length + dice.between(1, window), "client reads") {
                $0.ask(.read, of: number, client: nil)
            }
        }
    }

    /// Leaves the leader with less than half of the nodes, and writes to it that cannot be committed; sometimes the
    /// node dies meanwhile, so that its log goes on only on those. What is written elsewhere is in conflict with that.
    func strandLeader(for length: VirtualTime) {
        guard let leader = nodes.indices.first(where: { nodes[$0].node?.isLeader == true }) else { return }
        count("leader stranded")
        guard nodes.count > 2 else { return }
        var others = nodes.indices.filter { $0 != leader }
        var minority = [leader]
        let size = 1 + dice.below((nodes.count - 1) / 2)
        while minority.count < size { minority.append(others.remove(at: dice.below(others.count))) }
        let pairs = nodes.indices.flatMap { from in nodes.indices.map { (from, $0) } }
        cut(
            pairs.filter { minority.contains($0.0) != minority.contains($0.1) }, for: length,
            as: .clusterSplit)
        for _ in 0...dice.below(4) {
            plan(after: dice.between(0, 20 * swarm.tick), "client writes") { $0.writeAgain(at: leader) }
            if let other = others.first {
                plan(after: dice.between(length / 4, length), "client writes") { $0.writeAgain(at: other) }
            }
        }
        guard dice.chance(0.3) else { return }
        plan(after: dice.between(0, 10 * swarm.tick), "stranded leader dies") {
            $0.crash(leader, restartAfter: $0.dice.between(50_000, length))
        }
    }

    /// An entry for the log that changes nothing: the key store in use is made again. What clients really
    /// make here would leave so many ends open that nobody could judge their history.
    func writeAgain(at number: Int) {
        guard isFaulty, let store = checker.catalog.activeKeyStore else { return }
        nodes[number].lastRequest += 1
        let request = ClientRequest.addKeyStore(
            name: store.name, minimumReplicas: nil, software: store.software, requestID: store.requestID)
        heap.push(
            .event(
                .request(
                    request, id: ClientRequestID(nodes[number].lastRequest),
                    freshIdentifier: freshIdentifier(of: 3, nil)), node: number, life: nodes[number].life),
            at: now)
    }

    private func writeStore(at number: Int) {
        guard isFaulty else { return }
        lastStore += 1
        ask(
            .addKeyStore(name: "store-\(lastStore)", isSoftware: false, freshIdentifier(of: 1, nil)),
            of: number, client: nil)
    }

    /// Cuts a new leader off together with what it has just sent: its first entry stays its own (Raft figure 8). It
    /// hears of clients, though.
    private func silence(_ number: Int) {
        count("new leader silenced")
        let length = dice.between(15 * swarm.tick, 60 * swarm.tick)
        for peer in nodes.indices where peer != number { disconnect(number, peer) }
        let others = nodes.indices.filter { $0 != number }
        cut(others.flatMap { [(number, $0), ($0, number)] }, for: length, as: .nodeIsolated)
        if dice.chance(0.5) { writeAgain(at: number) }
    }

    /// The endpoint where a key has just been generated goes away before there is a copy, long enough for the leader to
    /// give that key up and make another.
    func loseOrigin(_ name: EndpointName) {
        guard isOriginDoomed, isFaulty, let endpoint = tokens.firstIndex(where: { $0.name == name }) else {
            return
        }
        isOriginDoomed = false
        count("origin lost")
        takeAway(endpoint, for: dice.between(4_000_000, 12_000_000), replaced: false)
    }

    /// A node starts anew while the leader works on its request, and asks something else under the same number.
    func restartAsker(_ number: Int) {
        count("asker restarted")
        let pause: VirtualTime = 30_000
        crash(number, restartAfter: pause)
        // By then the links are there again.
        plan(after: 700_000, "client asks") { $0.askForKey(of: number) }
        plan(after: 700_000 + dice.between(1_000, 200_000), "asker dies") {
            $0.crash(number, restartAfter: pause)
        }
        plan(after: 1_500_000, "client asks") { $0.askForKey(of: number) }
    }

    private func askForKey(of number: Int) {
        guard isFaulty else { return }
        let request = ClientRequest.GenerateKey(
            requestID: freshIdentifier(of: 2, nil), keyStore: nil, algorithm: .aes256)
        ask(.generate(request), of: number, client: nil)
    }

    /// A candidate dies right after it has asked for votes, and starts again at once: did it know whom it voted for?
    func killCandidate(_ number: Int, _ message: PeerMessage) {
        guard isCandidateDoomed, isFaulty, case .raft(.voteRequest) = message else { return }
        isCandidateDoomed = false
        count("candidate dies")
        let life = nodes[number].life
        plan(after: 1, "candidate dies") { simulation in
            guard simulation.isCurrent(number, life) else { return }
            simulation.crash(
                number, restartAfter: simulation.dice.between(10_000, 10 * simulation.swarm.tick))
        }
    }

    /// Nobody else knows yet that the write is committed; a client reads at once.
    private func dieAfterReply(_ number: Int) {
        count("leader dies after reply")
        let other = (number + 1) % nodes.count
        crash(number, restartAfter: dice.between(50_000, 5_000_000))
        for _ in 0..<3 {
            plan(after: dice.between(1, 1_500_000), "client reads") { $0.ask(.read, of: other, client: nil) }
        }
    }
}

extension NodeEvent {
    fileprivate var isRead: Bool {
        switch self {
        case .request(.readCatalog, _, _, _): true
        case .received(.request(let forwarded), _): [.readCatalog, .confirmRead].contains(forwarded.request)
        default: false
        }
    }
}

extension ClientReply {
    fileprivate var isWrite: Bool {
        switch self {
        case .keyStore, .key: true
        default: false
        }
    }
}

extension EndpointRequest {
    var isGenerate: Bool {
        if case .generate = self { true } else { false }
    }
}
