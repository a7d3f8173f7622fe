// Checks the audit, record by record, as it comes from a node or from an export. Knows no node and no file, so that an
// auditor can trust it without either.

import ClusterModel

/// The audit as far as it has been checked.
package struct AuditChain: Hashable, Sendable {
    /// The number of the last record that was checked; nil before the first.
    package private(set) var last: UInt64?
    package private(set) var hash: [UInt8]
    /// How many records were checked.
    package private(set) var count = 0
    /// The latest signature whose record was checked too.
    package private(set) var signature: Signature?
    /// Hashes of the latest records, for signatures to come.
    private var recent: [UInt64: String] = [:]

    /// How many records a signature may come after the one that it signs.
    private static let reach: UInt64 = 4_096

    /// A signature by a key in the HSMs over the number (8 bytes, big-endian) and the hash of a record.
    package struct Signature: Hashable, Sendable {
        /// The record that was signed.
        package var record: UInt64
        /// What was signed.
        package var message: [UInt8]
        /// ECDSA over SHA-256 of it: r and s, 32 bytes each.
        package var bytes: [UInt8]
    }

    /// What is wrong with a record.
    package struct Fault: Error, Hashable, Sendable, CustomStringConvertible {
        /// The record's number.
        package var number: UInt64
        /// What is wrong.
        package var problem: String
        /// Says what is wrong.
        package init(number: UInt64, problem: String) {
            self.number = number
            self.problem = problem
        }
        package var description: String { "Record \(number) \(problem)." }
    }

    /// Begins after a record with this hash; 32 zeros before the first of all.
    package init(after hash: [UInt8] = AuditRecord.origin, number: UInt64? = nil) {
        self.hash = hash
        last = number
    }

    /// Takes the next record. Returns the signature in it, if it is one, whose key is still to be checked.
    @discardableResult
    package mutating func take(_ record: AuditList.Record) throws(Fault) -> Signature? {
        if let last, record.number != last + 1 {
            throw Fault(number: record.number, problem: "follows \(last): records are missing or duplicated")
        }
        guard let expected = record.expectedHash(after: hash), expected == record.hash,
            let bytes = Hex.decode(expected)
        else {
            throw Fault(number: record.number, problem: "has been modified: its hash does not match")
        }
        hash = bytes
        last = record.number
        count += 1
        recent[record.number] = expected
        if record.number > Self.reach { recent[record.number - Self.reach] = nil }
        guard record.action == Self.signingAction, record.actor == "cluster" else { return nil }
        return try signature(in: record)
    }

    /// What records of signatures have as their action.
    package static let signingAction = "audit.sign"

    private mutating func signature(in record: AuditList.Record) throws(Fault) -> Signature? {
        guard let found = Signature(subject: record.subject, outcome: record.outcome) else {
            throw Fault(number: record.number, problem: "contains an unreadable signature")
        }
        // The signed record may lie before those that are at hand.
        guard let known = recent[found.record] else { return nil }
        guard record.subject.hasSuffix(" " + known) else {
            throw Fault(number: record.number, problem: "signs a different version of record \(found.record)")
        }
        signature = found
        return found
    }
}

extension AuditChain.Signature {
    /// Reads the members of a signature record.
    package init?(subject: String, outcome: String) {
        let parts = subject.split(separator: " ")
        guard parts.count == 2, let number = UInt64(parts[0]), let signed = Hex.decode(String(parts[1])),
            let bytes = Hex.decode(outcome)
        else { return nil }
        self.init(record: number, message: ByteOrder.bigEndian(number) + signed, bytes: bytes)
    }
}
