// Previewing and exporting card lists, for the console. A preview changes nothing: it returns the registration requests
// for the client to send.

import CardLists
import ClusterModel
import Foundation
import Hummingbird
import ManagementModel

extension Routes {
    /// A node holds the whole list in memory, so its limits are lower than those of the command line.
    private enum Limits {
        static let unpackedBytes = 32 << 20
        static let rows = 20_000
        static let exportedCards = 100_000
        static let gate = CallGate(limit: 2)
    }

    func previewList(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let body: UploadedList = try await body(of: API.previewCardList.info, request, context)
        let json = try await processList { directory in
            var preview = ListPreview()
            do {
                var options = body.options
                (options.rowLimit, options.unpackedLimit) = (Limits.rows, Limits.unpackedBytes)
                let (types, keys) = (try await directory.types(), try await directory.masterKeyLabels())
                let reader = try ListReader(
                    ListInput(name: body.name, bytes: Array(body.content)), fields: ImportList.fields,
                    required: "serial", options)
                preview.unusedColumns = reader.unusedColumns
                let list = try ImportList(
                    reader, defaults: body.defaults, allowsMixedLengths: body.mixedLengths, types: types,
                    masterKeys: keys)
                try await list.validate(with: directory)
                let effects = try await list.preview(nil, in: directory)
                preview.requests = list.requests(for: effects[.add] ?? [])
                preview.added = effects[.add]?.count ?? 0
                preview.present = effects[.unchanged]?.count ?? 0
                preview.differingSerials = effects[.differs]?.map(\.item.serial) ?? []
            } catch let error as ListError {
                preview.problems = error.rows.isEmpty ? ["\(error.detail) \(error.remedy)"] : error.rows
            }
            return try JSONResponse.encodeByParts(preview)
        }
        return Response(
            status: .ok, headers: [.contentType: "application/json"],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: json)))
    }

    func exportList(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let arguments = try RequestArguments(request, context)
        let query = try OperationParameters.cardQuery.read(arguments)
        guard let format = ListFormat(rawValue: arguments["format"] ?? "csv") else {
            throw ManagementError.invalid("the format is unknown", "Use csv or xlsx.")
        }
        let file = try await processList {
            try await $0.export(query, as: format, limit: Limits.exportedCards).file
        }
        let type =
            format == .csv
            ? "text/csv; charset=utf-8" : "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
        return Response(
            status: .ok,
            headers: [
                .contentType: type, .contentDisposition: "attachment; filename=cards.\(format.rawValue)",
            ],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: file)))
    }

    /// Runs `work` outside the event loops, which must not block.
    private func processList(_ work: @escaping @Sendable (NodeDirectory) async throws -> Data) async throws
        -> Data
    {
        try await read(through: Limits.gate) { [service] in
            do {
                return try await withTaskExecutorPreference(globalConcurrentExecutor) {
                    try await work(NodeDirectory(service: service))
                }
            } catch let error as ListError {
                throw ManagementError(.invalidRequest, detail: error.detail, whatToDo: error.remedy)
            } catch {
                throw error as? ManagementError
                    ?? ManagementError(.internalError, detail: "The list could not be processed.")
            }
        }
    }
}

/// A supplier's list may contain keys.
struct UploadedList: CheckedBody, SecretBody {
    /// A file of 4 MiB in Base64, and the options.
    static let bodyBytes = (4 << 20) / 3 * 4 + ManagementLimits.bodyBytes

    var fileName: String?
    var content: Data
    var type: String?
    var key: String
    @JSONMember<Format.Flag> var mixedLengths: Bool
    var columns: [String: String]?
    var ignoreColumns: [String]?
    var noHeader: Bool?
    var encoding: TextEncoding?
    var sheet: String?

    enum CodingKeys: String, CodingKey, CaseIterable {
        case fileName = "name"
        case content, type, key, mixedLengths, columns, ignoreColumns, noHeader, encoding, sheet
    }

    var name: String { fileName?.quotable ?? "list" }
    var defaults: ImportList.Group { ImportList.Group(type: type ?? "", states: [], key: key) }

    var options: ListOptions {
        var options = ListOptions()
        (options.columns, options.ignoredColumns) = (columns ?? [:], ignoreColumns ?? [])
        (options.hasNoHeader, options.encoding, options.sheet) = (noHeader ?? false, encoding, sheet)
        return options
    }
}

struct ListPreview: Codable, Sendable {
    var problems: [String] = []
    var unusedColumns: [String] = []
    var added = 0
    var present = 0
    var differingSerials: [String] = []
    var requests: [RegisterCredentials] = []
}

private struct NodeDirectory: CardDirectory {
    let service: ClusterService

    func types() async throws -> [CredentialTypeInfo] { try await service.call(API.listCredentialTypes) }
    func masterKeyLabels() async throws -> [String] {
        try await service.call(API.listMasterKeys).map(\.label)
    }
    func page(_ query: ListCredentials) async throws -> CredentialListPage {
        try await service.call(API.listCredentials, OperationCall(query, NoBody()))
    }

    func card(_ name: CredentialName) async throws -> CredentialInfo? {
        do throws(ManagementError) {
            return try await service.call(API.getCredential, OperationCall(name, NoBody()))
        } catch {
            guard error.code == .credentialUnknown else { throw error }
            return nil
        }
    }

    func problem(with request: RegisterCredentials) async throws -> ManagementError? {
        var generator = SystemRandomNumberGenerator()
        do throws(ManagementError) {
            _ = try await service.call(
                API.registerCredentials, OperationCall((), request, id: .version4(using: &generator)))
            return nil
        } catch {
            guard !error.retryable else { throw error }
            return error
        }
    }
}
