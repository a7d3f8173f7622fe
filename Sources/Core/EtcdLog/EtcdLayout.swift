import ClusterModel
import LogModel
import WireFormat

// The keys under the prefix and their CBOR values. The names sort so that one range covers the small keys that nodes
// poll, and another the keys that followers watch.

enum Key {
    static let manifest = "catalog"
    static let head = "head"
    /// Exists while the prefix is known to lack entries. Prevents elections.
    static let hold = "hold"
    static let leader = "leader"
    static let polled = manifest..<"log/"
    static let watched = hold..<"log0"

    static func claim(_ node: NodeID) -> String { "claims/\(node)" }
    /// A batch is stored under its last index, so a range starts with the batch that contains a given entry.
    static func batch(_ index: LogIndex) -> String { "log/" + padded(index.rawValue) }
    /// Holds the last index of a finished term.
    static func end(of term: Term) -> String { "terms/" + padded(term.rawValue) }

    static func padded(_ number: UInt64) -> String {
        String(repeating: "0", count: 20 - String(number).utf8.count) + String(number)
    }
}

package enum EtcdLimits {
    /// The size of a batch or snapshot chunk: a third of etcd's default request limit of 1.5 MiB.
    package static let valueBytes = 512 << 10
    package static let batchesPerRead = 64
    /// Each deleted key is an event for every watcher.
    static let entriesPerDeletion = 2_048
    /// The lease to ask for. etcd grants at least 1.5 times its election timeout; see `EtcdLog.leaseTime`.
    static let leaseSeconds = 2
    static let pollPeriod = Duration.milliseconds(500)
    static let bulkTimeout = Duration.seconds(10)
    /// Numbers read from etcd must leave room for arithmetic and fit SQLite's integers.
    static let largestNumber: UInt64 = 1 << 62
}

/// Identifies one use of the prefix. A restore or a migration starts a greater one.
struct Generation: Codable, Comparable, Sendable {
    var lineage: UInt64
    var epoch: UInt64

    static func < (left: Self, right: Self) -> Bool {
        (left.lineage, left.epoch) < (right.lineage, right.epoch)
    }
}

/// The end of the log. Every append compares and replaces it.
struct Head: Codable, Sendable {
    var cluster: String
    var generation: Generation
    /// The end of the local log from which the prefix was initialized.
    var origin: LogPosition
    var end: LogPosition
    /// The total size of all batches since then.
    var logBytes: UInt64 = 0
}

/// The value of the leader key, which is attached to a lease.
struct LeaderRecord: Codable, Sendable {
    enum Kind: String, Codable {
        case leader
        /// The previous leader has reserved the key for this node.
        case successor
        /// The node is writing the first snapshot.
        case initializer
    }

    var kind: Kind
    var node: NodeID
    var term: Term
    /// Makes the value unique.
    var lease: Int64
}

/// Consecutive entries of one term.
struct Batch: Sendable {
    var previous: LogPosition
    var term: Term
    var payloads: [Payload]

    var end: LogPosition { LogPosition(index: previous.index.advanced(by: payloads.count), term: term) }

    /// The entries after `position`, or nil if the batch does not continue a log that ends there.
    func entries(after position: LogPosition) -> [LogEntry]? {
        guard previous.index <= position.index, term >= previous.term,
            term.rawValue < EtcdLimits.largestNumber
        else { return nil }
        let known = previous.index.distance(to: position.index)
        guard known < payloads.count else { return [] }
        guard position.term == (known == 0 ? previous.term : term) else { return nil }
        return (known..<payloads.count).map {
            LogEntry(term: term, index: previous.index.advanced(by: $0 + 1), payload: payloads[$0])
        }
    }
}

extension Batch: CBORCoded {
    func write(to output: inout CBORWriter) throws {
        output.map(4)
        output.key("term")
        output.unsigned(term.rawValue)
        output.key("payloads")
        output.array(payloads.count)
        for payload in payloads { try payload.write(to: &output) }
        output.key("previousTerm")
        output.unsigned(previous.term.rawValue)
        output.key("previousIndex")
        output.unsigned(previous.index.rawValue)
    }

    init(_ item: CBORItem) throws(CBORError) {
        previous = LogPosition(
            index: LogIndex(try item.field("previousIndex").unsigned()),
            term: Term(try item.field("previousTerm").unsigned()))
        term = Term(try item.field("term").unsigned())
        payloads = try item.field("payloads").array { payload throws(CBORError) in try Payload(payload) }
    }
}

/// Describes the snapshot. It is written after all chunks.
struct Manifest: Codable, Sendable {
    var metadata: SnapshotMetadata
    var size = 0
    /// `Head.logBytes` when the snapshot was taken.
    var logBytes: UInt64 = 0

    var end: LogPosition { LogPosition(metadata) }
    var chunks: Range<String> {
        .folder("snapshots/\(Key.padded(end.term.rawValue))-\(Key.padded(end.index.rawValue))")
    }
    func chunk(at offset: Int) -> String { chunks.lowerBound + Key.padded(UInt64(offset)) }
}

/// What a running node has stored, published while the prefix has no usable log.
struct Claim: Codable, Equatable, Sendable {
    var node: NodeID
    var generation: Generation
    var committed: LogPosition
    /// The highest index and term on its disk, including entries that a migration has discarded.
    var highest: LogPosition
    /// Whether etcd has continued with other entries than this node has.
    var hasDiverged: Bool
    var lease: Int64
}

/// The polled keys at one revision.
struct PrefixState: Sendable {
    var revision: Int64
    var values: [String: [UInt8]]
    var head: Head?
    var leader: LeaderRecord?
    var manifest: Manifest?
    var claims: [Claim]

    var isHeld: Bool { values[Key.hold] != nil }

    /// Nil if a value is invalid.
    init?(_ values: [String: [UInt8]], revision: Int64) {
        self.revision = revision
        self.values = values
        head = decoded(values[Key.head])
        leader = decoded(values[Key.leader])
        manifest = decoded(values[Key.manifest])
        claims = values.keys.filter(Range.folder("claims").contains).sorted().compactMap {
            decoded(values[$0])
        }
        let positions = [head?.end, manifest?.end].compactMap { $0 } + claims.map(\.highest)
        let numbers =
            positions.flatMap { [$0.index.rawValue, $0.term.rawValue] } + [
                head?.logBytes ?? 0, manifest?.logBytes ?? 0,
            ]
        guard (head == nil) == (values[Key.head] == nil), (leader == nil) == (values[Key.leader] == nil),
            head == nil || manifest != nil, numbers.allSatisfy({ $0 < EtcdLimits.largestNumber })
        else { return nil }
    }

    func unchanged(_ keys: String...) -> [(key: String, value: [UInt8]?)] { keys.map { ($0, values[$0]) } }
}

extension LogPosition {
    static let start = LogPosition(index: .zero, term: .zero)
    init(_ metadata: SnapshotMetadata) { self.init(index: metadata.lastIndex, term: metadata.lastTerm) }
}

func encoded(_ value: some Encodable) -> [UInt8] {
    guard let bytes = try? CBOREncoder.encode(value) else {
        // Records contain only numbers, text and bytes.
        preconditionFailure("a record cannot be encoded")
    }
    return bytes
}

func decoded<Value: Decodable>(_ bytes: [UInt8]?) -> Value? {
    bytes.flatMap { try? CBORDecoder.decode(Value.self, from: $0) }
}
