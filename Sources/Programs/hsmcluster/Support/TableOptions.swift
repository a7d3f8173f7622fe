// Options and error reporting shared by the commands that read or write lists.

import ArgumentParser
import CardLists
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension TextEncoding: ExpressibleByArgument {}

struct TableOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Map a field to a column, as in serial=CSN; may be repeated.", valueName: "name=heading"))
    var column: [String] = []

    @Option(help: ArgumentHelp("Do not read this column; may be repeated.", valueName: "heading"))
    var ignoreColumn: [String] = []

    @Flag(help: "The list has no header. Map columns by position, as in --column holder=2.")
    var noHeader = false

    @Option(help: ArgumentHelp("The worksheet to read, if several contain a list.", valueName: "name"))
    var sheet: String?

    @Option(help: "The encoding of a CSV file, if it is not UTF-8 or UTF-16.")
    var encoding: TextEncoding?

    var isGiven: Bool {
        !column.isEmpty || !ignoreColumn.isEmpty || noHeader || sheet != nil || encoding != nil
    }

    func open(_ path: String, fields: [String], required: String = "serial") throws(ListError) -> ListReader {
        var options = ListOptions()
        (options.ignoredColumns, options.hasNoHeader) = (ignoreColumn, noHeader)
        (options.sheet, options.encoding) = (sheet, encoding)
        for text in column {
            let parts = text.split(separator: "=", maxSplits: 1).map {
                $0.trimmingCharacters(in: .whitespaces)
            }
            guard parts.count == 2 else {
                throw ListError("--column \(text) has no heading.", remedy: "Use the form serial=CSN.")
            }
            guard options.columns.updateValue(parts[1], forKey: parts[0]) == nil else {
                throw ListError("--column maps \(parts[0]) twice.")
            }
        }
        let reader = try ListReader(ListInput(path: path), fields: fields, required: required, options)
        if !reader.unusedColumns.isEmpty {
            Terminal.note(
                "note: columns that are not read: \(reader.unusedColumns.joined(separator: ", "))".printable)
        }
        return reader
    }
}

extension GlobalOptions {
    /// Like `perform`, for work that can also fail because of a list or a file.
    func performWithList(_ body: (RemoteDirectory) async throws -> Void) async throws {
        var failure: (any Error)?
        try await perform { client throws(ManagementClientError) in
            do { try await body(RemoteDirectory(client: client)) } catch { failure = error }
        }
        switch failure {
        case nil: return
        case let error as ManagementClientError: try fail(CommandFailure(error))
        case let error as ManagementError: try fail(CommandFailure(local: error))
        case let error as CommandFailure: try fail(error)
        case let error as ListError:
            for row in error.rows { Terminal.note("error: \(row.printable)") }
            var failure = CommandFailure.usage(error.detail, whatToDo: error.remedy)
            if error.isConflict { failure.exitStatus = ExitStatus.refused }
            try fail(failure)
        case let error?: throw error
        }
    }
}

/// The registered cards, through the API.
struct RemoteDirectory: CardDirectory {
    let client: ManagementClient

    func types() async throws -> [CredentialTypeInfo] { try await client.call(API.listCredentialTypes) }
    func masterKeyLabels() async throws -> [String] { try await client.call(API.listMasterKeys).map(\.label) }
    func page(_ query: ListCredentials) async throws -> CredentialListPage {
        try await client.call(API.listCredentials, query)
    }

    func card(_ name: CredentialName) async throws -> CredentialInfo? {
        do throws(ManagementClientError) {
            return try await client.call(API.getCredential, name)
        } catch {
            // A serial number that is invalid for the type is not registered either.
            guard let code = error.clusterError?.code, [.credentialUnknown, .invalidRequest].contains(code)
            else { throw error }
            return nil
        }
    }

    func problem(with request: RegisterCredentials) async throws -> ManagementError? {
        do throws(ManagementClientError) {
            _ = try await client.call(API.registerCredentials, body: request, requestID: RequestOptions.fresh)
            return nil
        } catch {
            guard CommandFailure(error).exitStatus == ExitStatus.refused,
                error.clusterError?.retryable == false
            else { throw error }
            return error.clusterError
        }
    }
}

/// "1 card", "2 cards".
func cardCount(_ count: Int) -> String { "\(count) card\(count == 1 ? "" : "s")" }
