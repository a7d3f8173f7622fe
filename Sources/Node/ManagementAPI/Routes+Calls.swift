// Runs an operation as its declaration says: reads the parameters and the body, calls the handler within the deadline
// and the concurrency limit, and writes the response.

import ClusterModel
import Foundation
import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    func respond<Parameters, Body, Value>(
        to operation: ManagementOperation<Parameters, Body, Value>, _ request: Request,
        _ context: ManagementContext,
        _ handler: @escaping ClusterService.Handler<Parameters, Body, Value>
    ) async throws -> Response {
        let info = operation.info
        if info.method == .get {
            let call = try await call(of: operation, request, context, id: nil)
            let value = try await read(through: info.options.contains(.local) ? statusGate : gate) {
                try await handler(call)
            }
            return try JSONResponse.make(value, next: (value as? any PagedResponse)?.nextCursor, of: request)
        }
        return try await withRequestID(of: request) { id in
            if info.options.contains(.cryptographic) {
                let call = try await call(of: operation, request, context, id: id)
                return try await compute(id) { try await handler(call) }
            }
            return try await change(info, request, id) {
                let call = try await call(of: operation, request, context, id: id)
                return { try await handler(call) }
            }
        }
    }

    /// A route that wraps the operation's handler.
    func route<Parameters, Body, Value>(
        _ operation: ManagementOperation<Parameters, Body, Value>,
        _ handler:
            @escaping @Sendable (OperationCall<Parameters, Body>, ManagementContext) async throws -> Value
    ) -> (OperationInfo, Handler) {
        (
            operation.info,
            { request, context in
                try await respond(to: operation, request, context) { try await handler($0, context) }
            }
        )
    }

    private func call<Parameters, Body, Value>(
        of operation: ManagementOperation<Parameters, Body, Value>, _ request: Request,
        _ context: ManagementContext,
        id: ClusterModel.RequestID?
    ) async throws -> OperationCall<Parameters, Body> {
        let info = operation.info
        // Checked before the body is read, so that key components from an unauthorized caller go no further.
        if info.options.contains(.importsKeys) { try demandImport(context.caller) }
        let parameters = try operation.parameters.read(RequestArguments(request, context))
        let ticket = info.permission.acceptsTicket ? try Self.ticket(of: request) : nil
        let body: Body = try await body(of: info, request, context)
        var call = OperationCall(parameters, body, ticket: ticket, timeLimit: hsmTimeLimit)
        if let id { call.id = id }
        return call
    }

    var hsmTimeLimit: Duration { RequestTime.limit.map { min($0, deadline) } ?? API.hsmTimeLimit }

    func body<Body: Decodable & Sendable>(
        of info: OperationInfo, _ request: Request, _ context: ManagementContext
    )
        async throws -> Body
    {
        if let none = NoBody() as? Body { return none }
        let isAbsent =
            request.headers[.contentLength] ?? "0" == "0" && !request.headers.contains(.transferEncoding)
        if isAbsent, info.options.contains(.optionalBody) {
            return try JSONDecoder().decode(Strict<Body>.self, from: Data("{}".utf8)).body
        }
        return try await RequestReading.body(
            Body.self, of: request, context: context, within: longest, upTo: info.bodyLimit)
    }

    private static func ticket(of request: Request) throws(ManagementError) -> TicketValue? {
        guard let text = request.headers[.updateTicket] else { return nil }
        guard let ticket = TicketValue(text) else {
            throw ManagementError(.ticketRefused, detail: "A ticket consists of 64 hexadecimal digits.")
        }
        return ticket
    }

    /// Every response to a POST names the request, and so does every error.
    func withRequestID(of request: Request, _ body: (ClusterModel.RequestID) async throws -> Response)
        async throws
        -> Response
    {
        let id = try RequestReading.requestID(of: request)
        do {
            return try await body(id)
        } catch var error as ManagementError {
            error.requestID = error.requestID ?? id
            throw error
        }
    }

    func read<Value: Sendable>(
        through gate: CallGate? = nil, _ call: @escaping @Sendable () async throws -> Value
    )
        async throws -> Value
    {
        let expired = ManagementError(
            .timeout, detail: "The cluster did not respond within \(deadline).", whatToDo: "Try again.")
        return try await (gate ?? self.gate).run(deadline: deadline, expired: expired, call)
    }

    /// Runs a cryptographic operation. It keeps its own time limit, so it needs no separate task.
    func compute(_ id: ClusterModel.RequestID, _ call: () async throws -> any Encodable) async throws
        -> Response
    {
        try keyGate.begin()
        defer { keyGate.leave() }
        return try JSONResponse.make(try await call(), requestID: id)
    }

    /// Runs a change. Its body is kept for approvals and to recognize a reused request ID.
    private func change<Value: Codable & Sendable>(
        _ info: OperationInfo, _ request: Request, _ id: ClusterModel.RequestID,
        _ prepare: () async throws -> @Sendable () async throws -> Value
    ) async throws -> Response {
        let path = request.uri.path
        let (isGuarded, isNamed) = (
            !Self.unguarded.contains(where: path.hasPrefix), request.headers.contains(.idempotencyKey)
        )
        let body = isGuarded || isNamed ? KeptBody() : nil
        let handler = try await CallContext.$body.withValue(body) { try await prepare() }
        let writes = RequestWrites()
        let call: @Sendable () async throws -> Value = { try await writes.track(id, handler) }
        var origin = CallContext.origin
        origin?.requestID = id
        if isGuarded { origin?.asked = body?.bytes.flatMap { AskedRequest(path: path, body: $0) } }
        if isNamed { origin?.digest = body?.bytes.map { RequestReading.digest(of: path, $0) } }
        let isLongRunning = info.options.contains(.longRunning)
        if isLongRunning, Self.prefersNotToWait(request) {
            return try CallContext.$origin.withValue(origin) { try goOn(with: call, id) }
        }
        let expired = ManagementError(
            isLongRunning ? .generationPending : .timeout,
            detail: "The cluster did not finish within \(deadline).",
            requestID: id)
        let end = ContinuousClock.now + deadline
        let value = try await CallContext.$origin.withValue(origin) {
            try await gate.run(deadline: deadline, expired: expired, call)
        }
        var response = try JSONResponse.make(
            value, status: HTTPResponse.Status(code: info.status), requestID: id)
        // The leader checks every card operation, so changes to cards need no confirmation by other nodes.
        if !path.hasPrefix("/v1/credential"), let summary = writes.summary,
            let name = HTTPField.Name(UnconfirmedHeader.name),
            let nodes = await service.enforcement?.unconfirmedNodes(
                after: summary, within: end - ContinuousClock.now),
            !nodes.isEmpty
        {
            response.headers[name] = UnconfirmedHeader.value(nodes)
        }
        return response
    }

    /// Frequent requests that never need approval, so that their bodies need not be kept.
    private static let unguarded = ["/v1/credentials/", "/v1/credential-"]

    private static func prefersNotToWait(_ request: Request) -> Bool {
        request.headers[values: .prefer].contains { $0.lowercased().contains("respond-async") }
    }

    /// Goes on with long work, and answers at once where its state is.
    private func goOn<Value: Codable & Sendable>(
        with call: @escaping @Sendable () async throws -> Value, _ id: ClusterModel.RequestID
    ) throws -> Response {
        let desk = desk
        if try desk.begin(id) {
            Task {
                do {
                    desk.end(id, .success(try await call()))
                } catch {
                    desk.end(id, .failure(ManagementError(wrapping: error)))
                }
            }
        }
        var response = try JSONResponse.make(
            OperationStatus(id: id, state: .running), status: .accepted, requestID: id)
        response.headers[.location] = "/v1/operations/\(id)"
        response.headers[.preferenceApplied] = "respond-async"
        return response
    }
}

extension RequestArguments {
    /// Hummingbird's `queryParameters` does not decode `+`, so all routes read the query through this.
    init(queryOf request: Request) throws(ManagementError) {
        try self.init(encodedQuery: request.uri.query ?? "")
    }

    init(_ request: Request, _ context: ManagementContext) throws(ManagementError) {
        try self.init(queryOf: request)
        for (name, value) in context.parameters {
            // Names reach the audit log, so control characters stay encoded.
            let decoded = value.removingPercentEncoding ?? String(value)
            let hasControls = decoded.unicodeScalars.contains { $0.properties.generalCategory == .control }
            path[String(name)] = hasControls ? String(value) : decoded
        }
    }
}
