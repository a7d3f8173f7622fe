// `hsmcluster audit`: who did what, whether anybody has changed it since, and a copy to keep.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import TransportSecurity

/// `hsmcluster audit`.
struct Audit: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "View, verify and export the audit log.",
        discussion: """
            The audit log is a hash chain of all changes and rejected requests. The cluster retains the \
            latest 50,000 records; use 'audit export' to archive them.
            """,
        subcommands: [List.self, Verify.self, Export.self, Key.self], defaultSubcommand: List.self)

    /// How many records are fetched at once.
    static let page = 1_000

    /// A whole export; reports what is wrong with it and exits.
    static func checked(
        _ file: String, _ key: SignatureKey?, _ options: GlobalOptions
    ) throws -> SignedChain {
        do throws(CommandFailure) {
            return try AuditFile.check(file, key)
        } catch {
            error.report(options.output)
            throw ExitCode(error.exitStatus)
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the latest records in chronological order.",
            discussion: """
                Examples:
                  hsmcluster audit list
                  hsmcluster audit list --after 1200 --limit 50
                """)

        @Option(help: "Start after this record number.")
        var after: UInt64?

        @Option(help: "The maximum number of records, 1 to 1000.")
        var limit = 50

        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard (1...1_000).contains(limit) else { throw ValidationError("--limit is 1 to 1000.") }
        }

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let list = try await client.audit(
                    AuditQuestion(after: after ?? 0, limit: limit, isNewest: after == nil))
                if options.output == .json { return Output.json(list) }
                var table = Table("NUMBER", "TIME", "WHO", "ACTION", "WHAT", "OUTCOME")
                for record in list.records {
                    let isSignature = record.action == AuditChain.signingAction
                    table.add(
                        "\(record.number)", record.at, record.actor, record.action,
                        isSignature ? String(record.subject.prefix(while: { $0 != " " })) : record.subject,
                        isSignature ? "signed" : record.outcome)
                }
                print(table.text(otherwise: "nothing has been written yet"))
            }
        }
    }

    struct Verify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Verify that no record was modified, removed or inserted.",
            discussion: """
                Verifies the records in the cluster or, with --file, an export without contacting a node. \
                Store the public key from 'audit key' where it cannot be modified and pass it with --signer. \
                Signatures are then checked against that key instead of the one that the cluster reports.

                Examples:
                  hsmcluster audit verify
                  hsmcluster audit verify --file audit.jsonl --signer audit.pem
                """)

        @Option(
            help: ArgumentHelp("A file written by 'audit export'.", valueName: "file"), completion: .file())
        var file: String?

        @Option(
            name: .customLong("signer"),
            help: ArgumentHelp("The public signing key (PEM).", valueName: "file"), completion: .file())
        var signer: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var key: SignatureKey?
            if let signer {
                key = (try? TextFile.text(of: signer)).flatMap { SignatureKey(pem: $0) }
                guard key != nil else {
                    return try options.fail(.usage("'\(signer.printable)' is no public key in PEM."))
                }
            }
            if let file { return try report(try Audit.checked(file, key, options)) }
            var chain: SignedChain?
            var fault: AuditChain.Fault?
            try await options.perform { client throws(ManagementClientError) in
                var after: UInt64? = 0
                while let position = after {
                    let list = try await client.audit(AuditQuestion(after: position, limit: Audit.page))
                    // The oldest may go while the others are read: then the chain begins anew behind them.
                    if chain == nil || list.records.first.map({ $0.number > position + 1 }) == true {
                        chain = SignedChain(
                            after: Hex.decode(list.previousHash) ?? [],
                            key: key ?? list.publicKey.flatMap { SignatureKey(pem: $0) })
                    }
                    do throws(AuditChain.Fault) {
                        for record in list.records { try chain?.take(record) }
                    } catch {
                        fault = error
                        return
                    }
                    after = list.next
                }
            }
            if let fault { try options.fail(.tampered(fault)) }
            if let chain { try report(chain) }
        }

        private func report(_ signed: SignedChain) throws {
            let chain = signed.chain
            struct Result: Encodable {
                var records: Int
                var last: UInt64?
                var hash: String
                var signedUpTo: UInt64?
            }
            if options.output == .json {
                return Output.json(
                    Result(
                        records: chain.count, last: chain.last, hash: Hex.encode(chain.hash),
                        signedUpTo: signed.signedUpTo))
            }
            let end = chain.last.map { ", the last is \($0) with hash \(Hex.encode(chain.hash))" } ?? ""
            print("\(chain.count) records are as they were written\(end)")
            print(
                signed.signedUpTo.map { "signed by a key in the HSMs up to record \($0)" }
                    ?? "no signature was checked: there is none yet, or no key")
        }
    }

    struct Key: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the public key for audit log signatures as PEM.",
            discussion: """
                The private key is stored in the HSMs. The pair is created for the first signature.

                Example:
                  hsmcluster audit key > audit.pem
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var key: String?
            try await options.perform { client throws(ManagementClientError) in
                key = try await client.audit(AuditQuestion(limit: 1, isNewest: true)).publicKey
            }
            guard let key else {
                return try options.fail(
                    .usage("The audit has not been signed yet.", whatToDo: "Try again in ten minutes."))
            }
            if options.output == .json { Output.json(["publicKey": key]) } else { print(key, terminator: "") }
        }
    }

    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Append new audit records to a JSON Lines file.",
            discussion: """
                Run this regularly. It resumes at the end of the file and verifies that the new records \
                continue its hash chain. Each line is one record in the API's format.

                Example:
                  hsmcluster audit export --to /srv/audit/cluster.jsonl
                """)

        @Option(help: ArgumentHelp("The file to append to.", valueName: "file"), completion: .file())
        var to: String

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var chain = AuditChain()
            if FileManager.default.fileExists(atPath: to) {
                chain = try Audit.checked(to, nil, options).chain
            }
            guard let output = AuditFile.appending(to) else {
                return try options.fail(.usage("'\(to.printable)' cannot be written."))
            }
            let before = chain.count
            var failure: CommandFailure?
            try await options.perform { client throws(ManagementClientError) in
                var after = chain.last
                repeat {
                    let list = try await client.audit(AuditQuestion(after: after ?? 0, limit: Audit.page))
                    if let first = list.records.first, first.number > (chain.last ?? 0) + 1 {
                        guard chain.last == nil else {
                            failure = .auditGap(from: (chain.last ?? 0) + 1, to: first.number - 1)
                            return
                        }
                        chain = AuditChain(after: Hex.decode(list.previousHash) ?? [])
                    }
                    var lines = Data()
                    do throws(AuditChain.Fault) {
                        for record in list.records { lines += try AuditFile.line(record, &chain) }
                    } catch {
                        failure = .tampered(error)
                        return
                    }
                    output.write(lines)
                    after = list.next
                } while after != nil
            }
            try? output.synchronize()
            try? output.close()
            if let failure { try options.fail(failure) }
            Terminal.note("\(chain.count - before) records were added to \(to.printable)")
        }
    }
}
