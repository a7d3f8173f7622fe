// An export of the audit: a record as JSON in each line, with the hash of the one before, so that a file can begin
// anywhere.

import ClusterModel
import Foundation
import ManagementModel
import TransportSecurity

enum AuditFile {
    /// How much is read at once.
    private static let piece = 1 << 20

    /// The line for a record that has its `previousHash`.
    static func line(_ record: AuditList.Record) -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // Encoding values of numbers and texts cannot fail.
        return ((try? encoder.encode(record)) ?? Data()) + Data("\n".utf8)
    }

    /// The file, to be written at its end; made for its owner only. Nil when that cannot be.
    static func appending(_ path: String) -> FileHandle? {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        return descriptor < 0 ? nil : FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
    }

    /// Checks a whole file. What comes before its first record is not there, and is believed.
    static func check(_ path: String, _ keys: [SignatureKey]) throws(CommandFailure) -> SignedChain {
        guard let handle = FileHandle(forReadingAtPath: path) else {
            throw .usage("'\(path.printable)' cannot be read.")
        }
        defer { try? handle.close() }
        var chain = SignedChain(keys: keys)
        var rest = Data()
        var number = 0
        // A read error must not pass for the end of the file.
        func read() throws(CommandFailure) -> Data? {
            do { return try handle.read(upToCount: piece) } catch {
                throw .usage("'\(path.printable)' cannot be read: \(error.localizedDescription)")
            }
        }
        while let data = try read(), !data.isEmpty {
            rest += data
            var begin = rest.startIndex
            while let end = rest[begin...].firstIndex(of: 0x0A) {
                number += 1
                try take(rest[begin..<end], &chain, "Line \(number) of '\(path.printable)'")
                begin = rest.index(after: end)
            }
            rest = Data(rest[begin...])
        }
        guard rest.isEmpty else {
            throw .usage(
                "The last line of '\(path.printable)' is not complete.",
                whatToDo: "An export was interrupted. Remove that line, then export again.")
        }
        return chain
    }

    private static func take(
        _ line: Data, _ chain: inout SignedChain, _ place: String
    ) throws(CommandFailure) {
        guard let record = try? JSONDecoder().decode(AuditList.Record.self, from: line),
            record.previousHash.flatMap({ Hex.decode($0) }) != nil
        else { throw .usage("\(place) is not an audit record.") }
        do throws(AuditChain.Fault) {
            try chain.take(record)
        } catch {
            throw .tampered(AuditChain.Fault(number: error.number, problem: "\(error.problem) (\(place))"))
        }
    }
}

extension CommandFailure {
    /// A record is not what was written.
    static func tampered(_ fault: AuditChain.Fault) -> CommandFailure {
        CommandFailure(
            local: ManagementError(
                .auditTampered, detail: "\(fault)",
                whatToDo:
                    "Compare with an export, other nodes and backups, and investigate who had write access."
            ))
    }

    /// Records went before they were exported.
    static func auditGap(from first: UInt64, to last: UInt64) -> CommandFailure {
        CommandFailure(
            local: ManagementError(
                .auditGap, detail: "The cluster no longer stores records \(first) to \(last).",
                whatToDo: "Keep this file, start a new one, and export more often."))
    }
}
