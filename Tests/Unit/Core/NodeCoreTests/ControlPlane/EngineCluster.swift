import ClusterModel
import EtcdLog
import KeyCatalog
import LogModel
import Testing

@testable import NodeCore

// A test cluster on either engine. It checks the guarantees of `ReplicatedLog` after every step of every node.

final class EngineCluster {
    let cluster: TestCluster
    let etcd: ModelEtcd
    private var entries: [LogIndex: AppliedEntry] = [:]
    private var leaders: [Term: NodeID] = [:]
    private var highestApplied = LogIndex.zero
    /// For each read, what some node had applied before it was requested.
    private var readFloors: [UInt64: LogIndex] = [:]
    private var writes: Set<UInt64> = []
    private(set) var acknowledged: [String] = []
    private(set) var labels: [String] = []
    private var violations: [String] = []

    init(_ engine: ControlPlane.Engine, nodes: UInt64 = 3, seed: UInt64 = 1) {
        etcd = ModelEtcd(seed: seed)
        cluster = TestCluster.ready(nodes: nodes, seed: seed, engine: engine, etcd: etcd) {
            $0.externalLog = { EtcdLog(cluster: "test", $0) }
            $0.snapshotEntries = 20
            $0.snapshotBytes = 64 << 10
            $0.raft.entriesKeptBehindSnapshot = 5
        }
        cluster.observe = { [unowned self] in observe($0, $1) }
    }

    private func observe(_ node: Node, _ effects: NodeEffects) {
        let id = node.settings.id
        if let fatal = effects.fatal { violations.append(fatal) }
        if node.isLeader, leaders.updateValue(id, forKey: node.log.term) ?? id != id {
            violations.append("two leaders in term \(node.log.term)")
        }
        for entry in effects.applied {
            if entries.updateValue(entry, forKey: entry.index) ?? entry != entry {
                violations.append("entry \(entry.index) differs on node \(id)")
            }
            if entry.index > highestApplied, entry.term < entries[highestApplied]?.term ?? .zero {
                violations.append("the term decreases at \(entry.index)")
            }
            highestApplied = max(highestApplied, entry.index)
        }
        for (request, reply) in effects.replies {
            switch reply {
            case .catalog(let view) where view.appliedIndex < readFloors[request.rawValue] ?? .zero:
                violations.append("stale read on node \(id)")
            case .credentials where writes.contains(request.rawValue):
                acknowledged.append("type-\(request.rawValue)")
            case .key(let key): labels.append(key.label)
            default: break
            }
        }
    }

    var ids: [NodeID] { cluster.nodes.keys.sorted() }
    var running: [Node] { ids.compactMap { cluster.nodes[$0] }.filter(\.isUp).map(\.node) }
    var leader: NodeID {
        wait("a leader") { self.cluster.leader != nil }
        return cluster.leader ?? NodeID(1)
    }
    var follower: NodeID { ids.first { $0 != leader } ?? leader }
    func outage(on id: NodeID) -> String { cluster.nodes[id]?.node.log.condition.outage ?? "" }

    func wait(_ what: String, at place: SourceLocation = #_sourceLocation, _ condition: () -> Bool) {
        guard !cluster.run(until: condition, atMost: 30_000) else { return }
        let states = running.map {
            "\($0.settings.id): \($0.controlPlane) \($0.log.role) \($0.appliedIndex) \($0.log.condition)"
        }
        Issue.record("timed out waiting for \(what): \(states)", sourceLocation: place)
    }

    // MARK: Requests

    func ask(_ request: ClientRequest, of id: NodeID) -> ClientReply? {
        cluster.reply(cluster.ask(request, of: id), of: id)
    }

    @discardableResult
    func beginWrite(through id: NodeID) -> UInt64 {
        let number = cluster.nextRequest + 1
        writes.insert(number)
        let type = CredentialTypeDefinition(
            name: "type-\(number)", family: .minidriver, keyKind: .tripleDES, factoryKey: .zero,
            serialForm: .hex, method: .sp800108CMAC)
        return cluster.ask(
            .credentials(CredentialOrder(.defineType(type), at: 0), requestID: .init(high: 2, low: number)),
            of: id)
    }

    @discardableResult
    func beginRead(through id: NodeID) -> UInt64 {
        let floor = highestApplied
        let request = cluster.ask(.readCatalog, of: id)
        readFloors[request] = floor
        return request
    }

    @discardableResult
    func beginGeneration(through id: NodeID) -> UInt64 {
        cluster.ask(
            .generateKey(
                .init(
                    requestID: .init(high: 5, low: cluster.nextRequest), keyStore: nil, algorithm: .aes256)),
            of: id)
    }

    func write(_ count: Int = 1, through id: NodeID, at place: SourceLocation = #_sourceLocation) {
        for _ in 0..<count {
            let reply = cluster.reply(beginWrite(through: id), of: id)
            if case .credentials = reply { continue }
            Issue.record("write failed: \(String(describing: reply))", sourceLocation: place)
            return
        }
    }

    func generate(through id: NodeID, at place: SourceLocation = #_sourceLocation) {
        let reply = cluster.reply(beginGeneration(through: id), of: id)
        if case .key = reply { return }
        Issue.record("generation failed: \(String(describing: reply))", sourceLocation: place)
    }

    /// Lets all nodes report a usable etcd, and returns the request that migrates to the other engine.
    func prepareMigration() -> ClientRequest {
        for id in ids { cluster.post(.migrationTargetChecked(.ready("model")), to: id) }
        cluster.run(milliseconds: 400)
        let current = cluster.nodes[leader]?.node.controlPlane ?? .standard
        return .change(
            .migrate(
                Migration(
                    to: current.engine == .etcd ? .builtin : .etcd, epoch: current.epoch + 1, target: "model")
            ))
    }

    // MARK: Faults

    func isolate(_ id: NodeID) {
        for other in ids { cluster.cut.formUnion([[id, other], [other, id]]) }
        etcd.unreachableFrom.insert(id)
    }

    func wipe(_ id: NodeID) {
        cluster.crash(id)
        cluster.nodes[id]?.disk = ModelDisk()
        cluster.restart(id)
    }

    func heal() {
        cluster.cut = []
        cluster.paused = []
        (etcd.unreachableFrom, etcd.faultRate) = ([], 0)
        for id in ids where cluster.nodes[id]?.isUp == false { cluster.restart(id) }
    }

    /// Waits until the running nodes agree, and checks that they have everything that was acknowledged.
    func verify(at place: SourceLocation = #_sourceLocation) {
        cluster.run(milliseconds: 600)
        wait("agreement", at: place) {
            let (nodes, leader) = (running, cluster.leader)
            return leader != nil
                && nodes.allSatisfy {
                    $0.log.leader == leader && $0.appliedIndex >= highestApplied
                        && $0.log.condition == LogCondition()
                }
        }
        var problems = violations + etcd.violations + cluster.nodes.values.flatMap(\.disk.violations)
        if !cluster.catalogsAgree { problems.append("the catalogs differ") }
        if Set(labels).count != labels.count { problems.append("a label was used twice") }
        for catalog in running.map(\.catalog) {
            problems += acknowledged.filter { catalog.credentials.type(named: $0) == nil }.map {
                "\($0) is lost"
            }
            problems += Set(labels).subtracting(
                catalog.keys.values.filter { $0.state == .usable }.map(\.label)
            ).map { "\($0) is lost" }
        }
        #expect(problems == [], sourceLocation: place)
    }
}
