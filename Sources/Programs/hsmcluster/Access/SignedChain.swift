// Verifies audit records with their signatures. A restore or recovery continues the log from an earlier record, so an
// export can contain several branches. Each new branch must contain the record of that restore or recovery.

import ClusterModel
import ManagementModel
import TransportSecurity

struct SignedChain {
    /// The numbers of two signature records.
    struct CoveredSignature: Encodable {
        var record: UInt64
        var coveredBy: UInt64
    }

    /// A restore from a backup without the signing key creates a new one, so there can be several.
    let keys: [SignatureKey]
    /// The current branch.
    private(set) var chain = AuditChain()
    private(set) var count = 0
    private(set) var first: UInt64?
    /// The last record with a valid signature.
    private(set) var signedUpTo: UInt64?
    /// The record before each restore or recovery.
    private(set) var restores: [UInt64] = []
    /// Invalid signatures that a later valid one covers. Earlier versions recorded whatever an HSM returned.
    private(set) var covered: [CoveredSignature] = []
    /// The invalid signatures of the current branch that are not covered yet.
    private var invalid: [UInt64] = []
    /// Unsigned records at the ends of earlier branches.
    private var abandoned = 0
    private var unsigned: [(number: UInt64, at: Int64)] = []
    private var longestAbandoned: Int64 = 0
    private var latest: Int64 = 0
    /// Where the current branch starts, until its restore record is seen.
    private var unexplainedBranch: UInt64?
    /// Record numbers by the first half of the record's hash.
    private var numbers: [Identifier128: UInt64] = [:]

    init(keys: [SignatureKey]) { self.keys = keys }

    var unsignedCount: Int { abandoned + unsigned.count }

    /// The longest time, in seconds, over which a branch ends without a signature.
    var unsignedSpan: Int64 { max(longestAbandoned, (unsigned.last?.at ?? 0) - (unsigned.first?.at ?? 0)) }

    func number(ofHash hash: String?) -> UInt64? { hash.flatMap(Self.short).flatMap { numbers[$0] } }

    /// Takes a record that has its `previousHash`.
    mutating func take(_ record: AuditList.Record) throws(AuditChain.Fault) {
        let previous = record.previousHash.flatMap { Hex.decode($0) } ?? []
        if let first {
            let continuesEarlier =
                number(ofHash: record.previousHash) == record.number &- 1 || record.number <= first
            if previous != chain.hash, continuesEarlier, number(ofHash: record.hash) == nil {
                try finish()
                unexplainedBranch = record.number
                (longestAbandoned, abandoned) = (unsignedSpan, unsignedCount)
                (chain, unsigned) = (AuditChain(after: previous), [])
            }
        } else {
            (first, chain) = (record.number, AuditChain(after: previous))
        }
        let signature = try chain.take(record)
        count += 1
        if let short = Self.short(record.hash) { numbers[short] = record.number }
        if record.isRestore {
            unexplainedBranch = nil
            restores.append(record.number &- 1)
        }
        guard !keys.isEmpty else { return }
        guard let signature else {
            // Events that a node stored during an outage carry earlier times.
            let at = max(Timestamp.seconds(of: record.at) ?? 0, latest)
            latest = at
            return unsigned.append((record.number, at))
        }
        guard keys.contains(where: { $0.verifies(signature.bytes, of: signature.message) }) else {
            return invalid.append(record.number)
        }
        covered += invalid.filter { $0 <= signature.record }.map {
            CoveredSignature(record: $0, coveredBy: record.number)
        }
        invalid.removeAll { $0 <= signature.record }
        signedUpTo = signature.record
        unsigned.removeAll { $0.number <= signature.record }
    }

    /// Throws if the current branch ends with an invalid signature, or has no record that explains it.
    func finish() throws(AuditChain.Fault) {
        if let number = invalid.first {
            let hint =
                restores.isEmpty ? "" : "; if the restore changed the key, give --signer once for each key"
            throw AuditChain.Fault(
                number: number, problem: "is not signed by that key, and no later signature covers it" + hint)
        }
        guard let start = unexplainedBranch else { return }
        throw AuditChain.Fault(
            number: start, problem: "replaces an earlier record, but no restore is recorded")
    }

    private static func short(_ hash: String) -> Identifier128? {
        Hex.decode(String(hash.prefix(32))).flatMap { Identifier128(bytes: $0) }
    }
}

extension AuditList.Record {
    var isRestore: Bool { action == "cluster.restore" || action == "cluster.recover" }
}

extension AuditList {
    /// The records, each with the hash of the one before.
    var linked: [Record] {
        zip(records, [previousHash] + records.map(\.hash)).map { record, previous in
            var record = record
            record.previousHash = previous
            return record
        }
    }
}
