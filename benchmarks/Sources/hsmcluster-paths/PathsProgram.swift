// The code that every operation and every write runs through, alone: nothing here waits, so a machine's mood does not
// matter, and the instructions can be counted (benchmarks/instructions).

import ArgumentParser
import ClusterModel
import Failover
import NodeCore
import OperationWire
import Raft

/// A program of its own, without the threads that the others start before their first line: valgrind cannot follow
/// those.
@main
struct PathsProgram: ParsableCommand {
    enum Path: String, ExpressibleByArgument, CaseIterable {
        /// Choosing an endpoint among three, and learning from its answer.
        case route
        /// A signature's request and reply, written and read.
        case wire
        /// A write from its proposal until three nodes have committed it, with all messages written and read.
        case commit
    }

    static let configuration = CommandConfiguration(
        commandName: "hsmcluster-paths",
        abstract: "Run a hot path repeatedly to count its instructions.")

    @Argument(help: "Which: \(Path.allCases.map(\.rawValue).joined(separator: ", ")).")
    var path: Path
    @Option(help: "The number of iterations.")
    var times = 1_000

    func run() throws {
        switch path {
        case .route: try route()
        case .wire: try wire()
        case .commit: try commit()
        }
    }

    private func route() throws {
        let router = Router(endpoints: ["a", "b", "c"].map { RouterEndpoint(name: $0) })
        var now = Instant(nanoseconds: 1)
        for _ in 0..<times {
            var call = router.begin(at: now)
            guard case .send(let attempt, _) = router.next(&call, at: now) else {
                throw PathError(description: "no endpoint was chosen")
            }
            now = now + .microseconds(100)
            _ = router.ended(&call, on: attempt.endpoint, .success, at: now)
            router.finish(&call, at: now)
        }
    }

    private func wire() throws {
        let block = [UInt8](repeating: 7, count: 16)
        for number in 0..<UInt64(times) {
            let request = OperationRequest(
                number: number, session: 1, deadlineMilliseconds: 2_000,
                operation: .data(
                    .sign, key: .clusterKey(objectClass: 4, identifier: block), WireMechanism(0x108A),
                    input: block, signature: []))
            let read = try OperationRequest(decoding: try request.encode())
            let reply = OperationReply(number: read.number, returnValue: 0, body: .bytes(block))
            guard try OperationReply(decoding: try reply.encode()).number == number else {
                throw PathError(description: "a reply was decoded incorrectly")
            }
        }
    }

    private func commit() throws {
        let ids = (1...3 as ClosedRange<UInt64>).map { NodeID($0) }
        var nodes: [NodeID: Consensus] = [:]
        for id in ids {
            nodes[id] = Consensus(
                id: id, recovered: RecoveredState(initialConfiguration: VoterConfiguration(voters: ids)),
                seed: id.rawValue)
        }
        var committed = 0
        func step(_ id: NodeID, _ event: Consensus.Event) throws {
            var events = [(id, event)][...]
            while let (id, event) = events.popFirst() {
                var effects = Consensus.Effects()
                nodes[id]?.step(event, into: &effects)
                committed += effects.committed.count
                for batch in effects.persist { events.append((id, .persisted(through: batch.token))) }
                for envelope in effects.send + effects.persist.flatMap(\.thenSend) {
                    let (kind, payload) = try PeerMessage.raft(envelope.message).encoded()
                    guard case .raft(let message)? = try PeerMessage.decode(kind: kind, payload: payload)
                    else {
                        throw PathError(description: "a message was decoded incorrectly")
                    }
                    events.append((envelope.to, .received(message, from: id)))
                }
            }
        }
        for _ in 0..<100 where nodes[ids[0]]?.isLeader != true { try step(ids[0], .tick) }
        let command = [UInt8](repeating: 7, count: 200)
        for token in 0..<UInt64(times) { try step(ids[0], .proposed(command, token: token)) }
        guard committed >= 3 * times else { throw PathError(description: "not everything was committed") }
    }
}

struct PathError: Error, CustomStringConvertible { var description: String }
