// Calls the management API of whichever node answers. Every call that changes something carries a request id,
// so it may be repeated at the next node when a node goes away in the middle: the cluster recognises it.

import AsyncHTTPClient
import ClusterModel
import Foundation
import ManagementModel
import NIOCore
import NIOHTTP1
import NIOSSL
import Synchronization
import TransportSecurity

/// Which nodes to call, with which certificate, and for how long.
package struct ManagementClientConfiguration: Sendable {
    /// `https://host:port` of each node, in the order in which they are tried.
    package var nodes: [String]
    /// PEM file with the cluster's authority.
    package var authorityFile: String
    /// PEM file with the client's certificate; empty for none.
    package var certificateFile: String
    /// PEM file with the client's private key.
    package var keyFile: String
    package var passphrase: KeyPassphrase?
    /// A bearer token, with the rights of its account; goes before the certificate.
    package var token: String?
    /// Called with the id of what needs a second person; then the call waits until there was one. Nil: it fails.
    package var onApprovalNeeded: (@Sendable (RequestID) -> Void)?
    /// Called after each change with the nodes that have not confirmed a withdrawal of access, if there are any.
    package var onUnconfirmed: (@Sendable ([NodeID]) -> Void)?
    /// How long a call may take over all nodes.
    package var deadline: Duration = .seconds(60)
    /// How long a connection may take to be ready, TLS included.
    package var connectTimeout: Duration = .seconds(2)
    /// How long one node may take to answer a question before the next one is asked.
    package var questionPatience: Duration = .seconds(10)
    /// How long one node may take to carry out a change before the next one is asked.
    package var changePatience: Duration = .seconds(40)
    /// How long to wait for the election when the nodes say that there is no leader.
    package var electionPatience: Duration = .seconds(5)

    /// A configuration with the usual times.
    package init(nodes: [String], authorityFile: String, certificateFile: String, keyFile: String) {
        self.nodes = nodes
        self.authorityFile = authorityFile
        self.certificateFile = certificateFile
        self.keyFile = keyFile
    }
}

/// A client of the management API. Calls may be made concurrently. `shutdown` has to be called before the
/// last reference goes away; `with` does it.
package struct ManagementClient: Sendable {
    private let configuration: ManagementClientConfiguration
    private let http: HTTPClient
    private let anchors: TrustAnchors
    private let lastChange = LastChange()

    /// The latest change that succeeded.
    private final class LastChange: Sendable {
        let id = Mutex<RequestID?>(nil)
    }

    /// The most bytes of a backup: twice as many as a snapshot between nodes may have.
    private static let backupBytes = 512 << 20
    /// How long to wait between two rounds while an election goes on.
    static let electionPause = Duration.milliseconds(250)
    /// How long to wait between two looks whether a second person has agreed.
    static let approvalPause = Duration.seconds(1)

    /// Reads the PEM files. Connects to nobody yet.
    package init(_ configuration: ManagementClientConfiguration) throws(ManagementClientError) {
        guard !configuration.nodes.isEmpty else {
            throw ManagementClientError(
                .configuration, title: "No nodes are configured", detail: "The list of nodes is empty.",
                whatToDo: "Specify a node, such as https://127.0.0.1:7201.")
        }
        self.configuration = configuration
        let (tls, anchors) = try ClientCertificates.tls(configuration)
        self.anchors = anchors
        var settings = HTTPClient.Configuration(
            tlsConfiguration: tls, redirectConfiguration: .disallow)
        // Shutting down waits for connections that are being made, so these must not outlive the call.
        settings.timeout.connect = TimeAmount(min(configuration.connectTimeout, configuration.deadline))
        settings.connectionPool.retryConnectionEstablishment = false
        settings.httpVersion = .http1Only
        http = HTTPClient(eventLoopGroupProvider: .singleton, configuration: settings)
    }

    /// Runs `body` with a client and shuts the client down afterwards.
    package static func with<Value>(
        _ configuration: ManagementClientConfiguration,
        _ body: (ManagementClient) async throws(ManagementClientError) -> Value
    ) async throws(ManagementClientError) -> Value {
        let client = try ManagementClient(configuration)
        let result: Result<Value, ManagementClientError>
        do throws(ManagementClientError) {
            result = .success(try await body(client))
        } catch {
            let change = client.lastChange.id.withLock { $0 }
            result = .failure(change.map { error.following(change: $0) } ?? error)
        }
        await client.shutdown()
        return try result.get()
    }

    /// Closes all connections. No calls are possible afterwards.
    package func shutdown() async {
        // It can only fail by being called twice, which leaves the client just as shut down.
        try? await http.shutdown()
    }

    /// Calls an operation. A change that needs approval waits for it if `onApprovalNeeded` is set.
    ///
    /// - Parameters:
    ///   - operation: One of `API`.
    ///   - parameters: The values in its path and query.
    ///   - body: Its request body.
    ///   - ticket: An update ticket.
    ///   - requestID: Identifies a change, so that it can be repeated. The default is a new ID.
    /// - Returns: The response of the first node that gives one.
    /// - Throws: The cluster's error, or the reason why no node responded.
    package func call<Parameters, Body: Encodable, Response>(
        _ operation: ManagementOperation<Parameters, Body, Response>, _ parameters: Parameters,
        body: Body, ticket: String? = nil, requestID: RequestID? = nil
    ) async throws(ManagementClientError) -> Response {
        var call = Call(
            method: .GET, path: operation.parameters.write(parameters).target(operation.info.path),
            ticket: ticket)
        if operation.info.method == .post {
            var generator = SystemRandomNumberGenerator()
            call.method = .POST
            call.isChange = operation.info.options.isDisjoint(with: [.cryptographic, .noRequestID])
            call.requestID = requestID ?? .version4(using: &generator)
            // Encoding values of numbers and texts cannot fail.
            call.body = body is NoBody ? nil : try? JSONEncoder().encode(body)
        }
        do throws(ManagementClientError) {
            return try decode(try await answer(to: call).data, call)
        } catch {
            guard let problem = error.clusterError, problem.code == .approvalNeeded,
                let approval = problem.approval, let onApprovalNeeded = configuration.onApprovalNeeded
            else { throw error }
            onApprovalNeeded(approval)
            try await awaitApproval(approval)
            return try decode(try await answer(to: call).data, call)
        }
    }

    private struct Answer {
        var data: Data
        var headers: HTTPHeaders
    }

    private struct Call {
        var method: HTTPMethod
        var path: String
        var body: Data?
        var requestID: RequestID?
        var isChange = false
        var ticket: String?
        /// The most bytes of an answer.
        var answerBytes = 8 << 20
    }

    /// The catalog of the first node that answers, as a file to keep. Needs no quorum.
    /// Call `API.completeBackup` when it has been stored.
    package func backup() async throws(ManagementClientError) -> Backup {
        let call = Call(
            method: .GET, path: API.getBackup.parameters.write(true).target(API.getBackup.info.path),
            answerBytes: Self.backupBytes)
        let answer = try await self.answer(to: call)
        guard let index = answer.headers.first(name: StaleHeader.asOf).flatMap({ UInt64($0) }) else {
            throw unreadable(call.path, nil)
        }
        return Backup(
            file: Array(answer.data), index: LogIndex(index),
            ageMilliseconds: answer.headers.first(name: StaleHeader.age).flatMap { UInt64($0) })
    }

    /// Carries out what has been approved, exactly as it was asked for.
    /// - Returns: The API's answer, JSON.
    package func carryOut(_ id: RequestID) async throws(ManagementClientError) -> Data {
        guard let approval = try await call(API.listApprovals).first(where: { $0.id == id }) else {
            throw ManagementClientError(
                ManagementError(.approvalUnknown, detail: "Approval request \(id) was not found."),
                requestID: id)
        }
        if approval.requestedBy == "application" || approval.requestedBy.hasPrefix("application ") {
            throw ManagementClientError(
                ManagementError(
                    .approvalUnknown, detail: "\(id) was requested through PKCS#11.",
                    whatToDo: "Once it is approved, repeat the operation in the application."), requestID: id)
        }
        guard let request = approval.request else {
            throw ManagementClientError(
                ManagementError(
                    .approvalUnknown, detail: "The parameters of request \(id) are not stored.",
                    whatToDo: "Run the original command again with --request-id \(id)."), requestID: id)
        }
        let body = request.body.isEmpty ? nil : Data(request.body.utf8)
        let change = Call(method: .POST, path: request.path, body: body, requestID: id, isChange: true)
        return try await answer(to: change).data
    }

    /// One node's error says nothing about an attempt that another node has left unresolved.
    private func answer(to call: Call) async throws(ManagementClientError) -> Answer {
        var isUnresolved = false
        do throws(ManagementClientError) {
            let answer = try await firstAnswer(to: call, isUnresolved: &isUnresolved)
            if call.isChange { lastChange.id.withLock { $0 = call.requestID } }
            return answer
        } catch {
            throw call.isChange && isUnresolved ? error.afterUnresolvedAttempt : error
        }
    }

    /// Asks the nodes in order until one answers; again while they say that an election goes on.
    private func firstAnswer(to call: Call, isUnresolved: inout Bool) async throws(ManagementClientError)
        -> Answer
    {
        let start = ContinuousClock.now
        let end = start + configuration.deadline
        let electionEnd = min(end, start + configuration.electionPatience)
        while true {
            var failures: [NodeFailure] = []
            for node in configuration.nodes {
                let remaining = end - ContinuousClock.now
                guard remaining > .zero else { break }
                switch await attempt(call, at: node, within: remaining) {
                case .success(let answer):
                    if let nodes = answer.headers.first(name: UnconfirmedHeader.name) {
                        configuration.onUnconfirmed?(UnconfirmedHeader.nodes(in: nodes))
                    }
                    return answer
                case .failure(let failure):
                    if failure.mayHaveArrived || failure.problem?.code == .outcomeUnknown {
                        isUnresolved = true
                    } else if let problem = failure.problem, problem.httpStatus != 503 || !problem.retryable {
                        throw ManagementClientError(problem, requestID: call.requestID)
                    }
                    failures.append(failure)
                }
                if Task.isCancelled { break }
            }
            let isElecting = failures.contains { [.noLeader, .outcomeUnknown].contains($0.problem?.code) }
            guard isElecting, ContinuousClock.now + Self.electionPause < electionEnd, !Task.isCancelled else {
                for index in failures.indices where failures[index].kind == .authority && .now < end {
                    await failures[index].diagnose(
                        configuration.authorityFile, anchors, on: http.eventLoopGroup.any())
                }
                throw ManagementClientError.summary(
                    of: failures, isOutOfTime: ContinuousClock.now >= end, requestID: call.requestID)
            }
            // Cancellation is seen after the next round.
            try? await Task.sleep(for: Self.electionPause)
        }
    }

    private func attempt(
        _ call: Call, at node: String, within remaining: Duration
    ) async -> Result<Answer, NodeFailure> {
        var request = HTTPClientRequest(url: node + call.path)
        request.method = call.method
        request.headers.add(name: "Accept", value: "application/json")
        request.headers.add(name: "User-Agent", value: "hsmcluster/\(SoftwareVersion.current)")
        if let id = call.requestID { request.headers.add(name: "Idempotency-Key", value: id.description) }
        if let token = configuration.token {
            request.headers.add(name: "Authorization", value: "Bearer \(token)")
        }
        if let ticket = call.ticket { request.headers.add(name: TicketValue.header, value: ticket) }
        if let body = call.body {
            request.headers.add(name: "Content-Type", value: "application/json")
            request.body = .bytes(body)
        }
        let patience =
            call.method == .GET ? configuration.questionPatience : configuration.changePatience
        let isLast = node == configuration.nodes.last
        let limit = isLast ? remaining : min(remaining, patience)
        do {
            let response = try await http.execute(request, deadline: .now() + TimeAmount(limit))
            let body = try await response.body.collect(upTo: call.answerBytes)
            let data = Data(body.readableBytesView)
            if (200...299).contains(response.status.code) {
                return .success(Answer(data: data, headers: response.headers))
            }
            guard let problem = try? JSONDecoder().decode(ManagementError.self, from: data) else {
                return .failure(
                    NodeFailure(
                        node: node, kind: .foreign,
                        reason: "it returned HTTP status \(response.status.code)",
                        mayHaveArrived: true))
            }
            return .failure(NodeFailure(node: node, kind: .problem, reason: problem.detail, problem: problem))
        } catch {
            return .failure(ConnectionFailure.classify(error, node: node))
        }
    }

    private func decode<Answer: Decodable>(
        _ data: Data, _ call: Call
    ) throws(ManagementClientError) -> Answer {
        do {
            return try JSONDecoder().decode(Strict<Answer>.self, from: data).body
        } catch {
            throw unreadable(call.path, call.requestID)
        }
    }

    func unreadable(_ path: String, _ requestID: RequestID?) -> ManagementClientError {
        ManagementClientError(
            .unexpectedAnswer, title: "Invalid response",
            detail:
                "This client (version \(SoftwareVersion.current)) cannot decode the response from \(path).",
            whatToDo: "Use a client of the same version as the nodes.", mayHaveArrived: true,
            requestID: requestID)
    }
}
