import ClusterModel
import KeyCatalog
import NodeCore
import Raft

// More faults that are aimed at a moment (compare Races.swift), with dice of their own, so that a seed that has none of
// them is as it was before. Each was missed by the blind ones: messages of an earlier term that come when a later one
// has begun (Raft §5.1 says to turn them away), a change of the members that only a stranded leader knows of while its
// successor is asked for another (Ongaro, "bug in single-server membership changes", raft-dev, 10 July 2015), large
// messages that come late while small ones pass, tokens that go away as soon as they have made a key, and orders to
// destroy that go wrong.

/// What of this kind a run knows.
struct LaterRaces {
    /// How often a message of consensus over a link that is no stream is kept, to come again in a later term.
    var replay = 0.0
    /// How often a leader that begins a change of the members is cut off with it, and its successor asked for another.
    var successorAsked = 0.0
    /// How often a token goes away between making a key and saying so.
    var tokenLoss = 0.0
    /// How often the origin of a key goes away that was not generated at the first attempt.
    var originLoss = 0.0
    /// How often an order to destroy an object goes wrong, beside what befalls all calls.
    var destroyFault = 0.0
    /// About how long it takes until the large messages on a link of the leader are held up again; 0 for never.
    var holdPause: VirtualTime = 0

    init() {}

    init(_ dice: inout Dice) {
        replay = dice.pick([0, 0, 0, 0.05, 0.3])
        successorAsked = dice.pick([0, 0, 0.3, 0.7])
        let isOriginHit = dice.chance(0.4)
        tokenLoss = isOriginHit ? dice.pick([0, 0.1, 0.4]) : 0
        originLoss = isOriginHit ? dice.pick([0.5, 1]) : 0
        destroyFault = dice.pick([0, 0, 0.3, 0.7])
        holdPause = dice.pick([0, 0, 0, 1_000_000, 3_000_000])
    }
}

/// A message that was on its way once, and comes again.
struct KeptMessage {
    var message: Message
    var from: Int
    var to: Int
}

/// How far the fault goes that hits a leader with a change of the members.
enum StrandedChange {
    /// This change is asked for; whoever begins it is cut off.
    case awaited(ClientOperation.Kind)
    /// The node has been cut off with it; the next leader is asked for another one.
    case begun(ClientOperation.Kind, by: Int)
}

extension Simulation {
    // MARK: Messages of earlier terms

    /// The most messages that are kept.
    private var keptMessages: Int { 256 }
    /// The most that come again at once.
    private var replayedMessages: Int { 24 }

    /// Remembers a message for later; the latest ones replace others.
    func keep(_ message: PeerMessage, from: Int, to: Int) {
        guard swarm.laterRaces.replay > 0, !swarm.isStream, isFaulty, case .raft(let raft) = message,
            raceDice.chance(swarm.laterRaces.replay)
        else { return }
        let kept = KeptMessage(message: raft, from: from, to: to)
        if kept.message.isSlight, raceDice.chance(0.8) { return }
        if self.kept.count < keptMessages {
            self.kept.append(kept)
        } else {
            self.kept[raceDice.below(keptMessages)] = kept
        }
    }

    /// A node campaigns or begins to lead: what was said to it, and by it, in earlier terms comes again.
    private func replayEarlierTerms(_ number: Int, _ raft: Consensus) {
        guard !kept.isEmpty, raft.role.kind == .leader || raft.role.kind == .candidate else { return }
        var again = kept.indices.filter {
            kept[$0].message.term < raft.term && (kept[$0].from == number || kept[$0].to == number)
        }
        guard !again.isEmpty else { return }
        count("earlier term heard again")
        fault(.messageDoubled)
        for _ in 0..<min(replayedMessages, again.count) {
            let message = kept[again.remove(at: raceDice.below(again.count))]
            // Some at once, some when the new term has got on.
            let reach = raceDice.pick([1, 4, 30]) * swarm.tick
            heap.push(
                .message(
                    .raft(message.message), from: message.from, to: message.to,
                    generation: network.generation(message.from, message.to)),
                at: now + raceDice.between(100, reach))
        }
    }

    // MARK: Changes that only a stranded leader knows

    /// An operator is about to ask for a change. Those that leave the voters as they are can do no harm.
    func armStrandedChange(_ kind: ClientOperation.Kind) {
        if case .addNode = kind { return }
        guard strandedChange == nil, raceDice.chance(swarm.laterRaces.successorAsked) else { return }
        strandedChange = .awaited(kind)
    }

    /// Called after each step.
    func fireLaterRaces(_ number: Int, _ effects: NodeEffects) {
        guard isFaulty, effects.roleChanged || strandedChange != nil, let raft = nodes[number].node?.raft
        else { return }
        if effects.roleChanged { replayEarlierTerms(number, raft) }
        guard raft.isLeader else { return }
        switch strandedChange {
        case .awaited(let kind):
            let isBegun = effects.persist.contains { batch in
                batch.entries.contains { if case .configuration = $0.payload { true } else { false } }
            }
            guard isBegun else { return }
            strandedChange = .begun(kind, by: number)
            strand(number)
        case .begun(let kind, let leader):
            guard effects.roleChanged, leader != number else { return }
            strandedChange = nil
            askSuccessor(number, beside: kind)
        case nil: return
        }
    }

    /// The leader, and what it has just sent, reach nobody until another one may lead.
    private func strand(_ number: Int) {
        count("leader stranded with a change")
        let others = nodes.indices.filter { $0 != number }
        // Now and then one other node has heard of the change and stays with the leader.
        let companion = raceDice.chance(0.3) ? raceDice.pick(others) : nil
        let left = others.filter { $0 != companion }
        for peer in left { disconnect(number, peer) }
        var pairs = left.flatMap { [(number, $0), ($0, number)] }
        if let companion { pairs += left.flatMap { [(companion, $0), ($0, companion)] } }
        cut(pairs, for: raceDice.between(30 * swarm.tick, 100 * swarm.tick), as: .nodeIsolated)
    }

    private func askSuccessor(_ number: Int, beside other: ClientOperation.Kind) {
        var removed: Int?
        if case .removeNode(let number) = other { removed = number }
        let changes = possibleChanges(beside: removed).filter { change in
            if case .addNode = change { false } else { change.node != other.node }
        }
        guard !changes.isEmpty else { return }
        count("successor asked for another change")
        askForChange(raceDice.pick(changes), of: number)
    }

    // MARK: Large messages that come late

    func planHold() {
        guard swarm.laterRaces.holdPause > 0, !swarm.isStream else { return }
        plan(after: raceDice.between(100_000, 2 * swarm.laterRaces.holdPause), "hold") { simulation in
            guard simulation.isFaulty else { return }
            simulation.holdLargeMessages()
            simulation.planHold()
        }
    }

    /// Entries and snapshots on their way from the leader to one follower come late, in order, as over a path that
    /// loses large packets; what is small passes, so that the follower is known to be alive and to lack them.
    private func holdLargeMessages() {
        guard nodes.count > 1, let leader = nodes.indices.first(where: { nodes[$0].node?.isLeader == true })
        else { return }
        let peer = (leader + 1 + raceDice.below(nodes.count - 1)) % nodes.count
        let length = raceDice.between(4 * swarm.tick, 60 * swarm.tick)
        count("large messages held up")
        fault(.linkClogged, for: length)
        network.heldUntil[network.slot(leader, peer)] = now + length
        for _ in 0..<raceDice.below(8) {
            plan(after: raceDice.between(0, length), "client writes") { $0.writeAgain(at: leader) }
        }
    }

    // MARK: Keys

    /// The token makes the key, and is gone.
    func loseMaker(_ endpoint: Int, _ request: EndpointRequest, madeAfter length: VirtualTime) {
        guard isFaulty, request.isGenerate, raceDice.chance(swarm.laterRaces.tokenLoss) else { return }
        plan(after: length, "maker lost") { simulation in
            guard simulation.isFaulty else { return }
            simulation.count("maker of a key lost")
            simulation.takeAway(
                endpoint, for: simulation.raceDice.between(1_000_000, 6_000_000), replaced: false)
        }
    }

    /// A key has been generated at an attempt that was not its first: the other endpoints may hold objects of it.
    func loseOriginOfLaterAttempt(_ key: ManagedKey, _ name: EndpointName) {
        guard isFaulty, key.attempts.count > 1, raceDice.chance(swarm.laterRaces.originLoss),
            let endpoint = tokens.firstIndex(where: { $0.name == name })
        else { return }
        count("origin of a later attempt lost")
        takeAway(endpoint, for: raceDice.between(4_500_000, 12_000_000), replaced: false)
    }

    /// What goes wrong with an order to destroy.
    func destroyFault(_ request: EndpointRequest) -> CallFault? {
        guard isFaulty, case .destroy = request, raceDice.chance(swarm.laterRaces.destroyFault) else {
            return nil
        }
        return raceDice.pick([.hang, .replyLost, .lateEffect, .lateEffect, .deviceError])
    }
}

extension ClientOperation.Kind {
    /// The node that a change of the members is about.
    fileprivate var node: Int? {
        switch self {
        case .addNode(let node), .promoteNode(let node), .removeNode(let node): node
        default: nil
        }
    }
}

extension PeerMessage {
    /// Holds entries or rows.
    var isLarge: Bool {
        switch self {
        case .raft(.appendRequest(let request)): !request.entries.isEmpty
        case .snapshotChunk: true
        default: false
        }
    }
}

extension Message {
    /// Says nothing that an earlier message has not said: there are very many of these.
    fileprivate var isSlight: Bool {
        switch self {
        case .appendRequest(let request): request.entries.isEmpty
        default: false
        }
    }
}
