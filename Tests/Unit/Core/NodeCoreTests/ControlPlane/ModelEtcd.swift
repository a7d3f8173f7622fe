import ClusterModel
import EtcdLog
import NodeCore

// etcd in virtual time, with its default limits and with the faults that a client can observe. Like the real client, it
// may execute a request twice, or long after reporting a timeout. Tests/e2e/etcd uses real etcd.

final class ModelEtcd {
    struct Contents {
        var keys: [String: (value: [UInt8], lease: Int64)] = [:]
        var leases: [Int64: (expiry: Int64, life: Int64)] = [:]
        /// The changes of each revision, from 1.
        var history: [[(key: String, value: [UInt8]?)]] = []
    }

    typealias Reply = (EtcdResult.Response) -> Void

    var contents = Contents()
    var unreachableFrom: Set<NodeID> = []
    /// The percentage of calls that are lost, repeated or delayed.
    var faultRate: UInt64 = 0
    var compactsAtOnce = false
    var stallsWatches = false
    var isFull = false
    /// In milliseconds. Real etcd derives it from its election timeout.
    var shortestLease: Int64 = 2_000
    private(set) var bytesWritten = 0
    private(set) var violations: [String] = []
    private var generator: SeededGenerator
    private var watches: [NodeID: (keys: Range<String>, next: Int, reply: Reply)] = [:]
    private var scheduled: [Int64: [() -> Void]] = [:]
    private var now: Int64 = 0
    private var lastLease: Int64 = 0
    private static let timeout = EtcdResult.Response.failed(EtcdFailure("no response", isTransient: true))

    init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

    func restore(_ snapshot: Contents) {
        contents = snapshot
        contents.leases = snapshot.leases.mapValues { (now + $0.life, $0.life) }
        for node in watches.keys.sorted() { watches.removeValue(forKey: node)?.reply(Self.timeout) }
    }

    func advance(to time: Int64) {
        now = time
        for work in scheduled.removeValue(forKey: now) ?? [] { work() }
        if now % 500 == 0 {
            for id in contents.leases.filter({ $0.value.expiry <= now }).keys.sorted() { revoke(id) }
        }
        guard now % 3 == 0, !stallsWatches else { return }
        for node in watches.keys.sorted() where !unreachableFrom.contains(node) {
            guard let watch = watches[node], watch.next <= contents.history.count else { continue }
            watches[node]?.next = contents.history.count + 1
            watch.reply(
                .changes(
                    contents.history[(watch.next - 1)...].joined().filter { watch.keys.contains($0.key) }))
        }
    }

    func execute(_ request: EtcdCall.Request, from node: NodeID, reply: @escaping Reply) {
        func after(_ milliseconds: UInt64, _ work: @escaping () -> Void) {
            scheduled[now + 1 + Int64(generator.next() % milliseconds), default: []].append(work)
        }
        switch request {
        case .encode(let catalog, let metadata):
            reply(.encoding(catalog, metadata, cluster: "test", node: node, at: 0))
        case .decode(let bytes): reply(.decoding(bytes))
        case .stopWatch: watches[node] = nil
        case _ where unreachableFrom.contains(node):
            reply(.failed(EtcdFailure("connection refused", isTransient: false)))
        case .watch(let keys, let revision):
            if compactsAtOnce { reply(Self.timeout) } else { watches[node] = (keys, Int(revision), reply) }
        case _ where generator.next() % 100 < faultRate:
            if generator.next() % 3 > 0 {
                after(generator.next() % 2 == 0 ? 3 : 4_000) { _ = self.perform(request) }
            }
            after(600) { reply(self.generator.next() % 2 == 0 ? Self.timeout : self.perform(request)) }
        default:
            after(2) {
                let response = self.perform(request)
                after(6) { reply(response) }
            }
        }
    }

    private func perform(_ request: EtcdCall.Request) -> EtcdResult.Response {
        switch request {
        case .transaction(let transaction): return perform(transaction)
        case .grantLease(let seconds):
            lastLease += 1
            let life = max(Int64(seconds) * 1_000, shortestLease)
            contents.leases[lastLease] = (now + life, life)
            return .lease(lastLease)
        case .renewLease(let id):
            guard let lease = contents.leases[id] else { return .lease(nil) }
            contents.leases[id] = (now + lease.life, lease.life)
            return .lease(id)
        case .readLeaseTime(let id): return .leaseTime(contents.leases[id].map { .milliseconds($0.life) })
        case .revokeLease(let id):
            revoke(id)
            return .lease(nil)
        default: preconditionFailure("handled by execute")
        }
    }

    private func perform(_ transaction: EtcdTransaction) -> EtcdResult.Response {
        let succeeded = transaction.conditions.allSatisfy { contents.keys[$0.key]?.value == $0.value }
        let operations = succeeded ? transaction.success : transaction.failure
        var values: [String: [UInt8]] = [:]
        var changes: [(key: String, value: [UInt8]?)] = []
        for case .put(_, _, let lease) in operations {
            if isFull { return .failed(EtcdFailure("database space exceeded", isTransient: false)) }
            if lease != 0, contents.leases[lease] == nil { return .lease(nil) }
        }
        for operation in operations {
            switch operation {
            case .read(let range, let limit):
                for key in keys(in: range).prefix(limit == 0 ? .max : limit) {
                    values[key] = contents.keys[key]?.value
                }
            case .put(let key, let value, let lease):
                contents.keys[key] = (value, lease)
                changes.append((key, value))
            case .delete(let range): changes += delete(keys(in: range))
            }
        }
        let size = changes.reduce(0) { $0 + ($1.value?.count ?? 0) }
        bytesWritten += size
        if size > 1_572_864 || operations.count > 128 { violations.append("a request exceeds etcd's limits") }
        if !changes.isEmpty { contents.history.append(changes) }
        return .transaction(succeeded: succeeded, revision: Int64(contents.history.count), values: values)
    }

    func keys(in range: Range<String>) -> [String] { contents.keys.keys.filter(range.contains).sorted() }

    private func delete(_ keys: [String]) -> [(key: String, value: [UInt8]?)] {
        for key in keys { contents.keys[key] = nil }
        return keys.map { ($0, nil) }
    }

    private func revoke(_ lease: Int64) {
        contents.leases[lease] = nil
        let changes = delete(contents.keys.filter { $0.value.lease == lease }.keys.sorted())
        if !changes.isEmpty { contents.history.append(changes) }
    }
}
