import AsyncHTTPClient
import ClusterConfiguration
import ClusterModel
import Dispatch
import EtcdLog
import Foundation
import NIOCore
import NIOPosix
import Synchronization

// Executes the calls of `EtcdLog`. It uses one member until that fails, and then tries each of the others once.

package final class EtcdClient: EtcdExecutor {
    private struct State {
        var connection: Result<EtcdConnection, EtcdFailure>
        var member = 0
        var watch: HTTPClient.Task<Void>?
        var clusterID: String?
        var unreachable: Set<Int> = []
    }

    private let configuration: EtcdConfiguration
    private let cluster: String
    private let node: NodeID
    private let json: GatewayJSON
    private let state: Mutex<State>
    private let login: EtcdLogin
    /// Separate from the API's threads, so that a busy API does not delay the renewal of the lease.
    private static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    /// Unusable credentials fail the calls rather than the node's start, which key use depends on.
    package init(_ configuration: EtcdConfiguration, cluster: String, node: NodeID) {
        self.configuration = configuration
        self.cluster = cluster
        self.node = node
        json = GatewayJSON(prefix: configuration.prefix)
        login = EtcdLogin(user: configuration.user?.name, on: Self.loop)
        state = Mutex(State(connection: .failure(EtcdFailure("not connected", isTransient: true))))
        reloadCredentials()
    }

    /// Names the prefix and the etcd cluster that responded last, whose ID etcd's tools print in hexadecimal.
    package var target: String {
        let id = state.withLock { $0.clusterID }.flatMap { UInt64($0) } ?? 0
        return "prefix \(configuration.prefix) of etcd cluster \(String(id, radix: 16))"
    }

    package var unreachableEndpoints: [String] {
        state.withLock { $0.unreachable }.sorted().map { configuration.endpoints[$0] }
    }

    private var certificates: EtcdCertificates? { state.withLock { try? $0.connection.get() }?.certificates }

    package var certificateEnds: [String: Int64] { certificates?.ends ?? [:] }

    /// Why the TLS files cannot be used; nil if they can. Does not contact etcd.
    package static func problem(withCertificatesOf configuration: EtcdConfiguration) -> String? {
        var configuration = configuration
        // The password may be available only to the service.
        configuration.user = nil
        do throws(EtcdFailure) {
            let ends = try EtcdConnection(.init(configuration), on: loop).certificates.ends
            return ends.filter { $0.value < time(nil) }.keys.min().map { "\($0) has expired: renew it" }
        } catch {
            return error.reason
        }
    }

    package func checkEndpoints() {
        for url in configuration.endpoints { certificates?.read(from: url, on: Self.loop) }
        guard login.isComplete else { return }
        for member in configuration.endpoints.indices {
            post("kv/txn", json.body(EtcdProbe.ping), to: member, .seconds(2), mayRenewToken: false)
                .whenComplete { (result: Result<GatewayJSON.Transaction, any Error>) in
                    self.state.withLock {
                        if case .failure(let error) = result, (error as? Rejection)?.needsNewToken != true {
                            $0.unreachable.insert(member)
                        } else {
                            $0.unreachable.remove(member)
                        }
                    }
                }
        }
    }

    package func reloadCredentials() {
        let current = state.withLock { try? $0.connection.get() }
        do throws(EtcdFailure) {
            let credentials = try EtcdConnection.Credentials(configuration)
            guard credentials != current?.credentials else { return }
            let connection = try EtcdConnection(credentials, on: Self.loop)
            state.withLock { $0.connection = .success(connection) }
            login.reset()
        } catch {
            if current == nil { state.withLock { $0.connection = .failure(error) } }
        }
    }

    package func execute(_ request: EtcdCall.Request, _ completion: @escaping Completion) {
        Self.loop.execute { self.begin(request, completion) }
    }

    private func begin(_ request: EtcdCall.Request, _ completion: @escaping Completion) {
        switch request {
        case .transaction(let transaction):
            send("kv/txn", json.body(transaction), transaction.timeout, completion) {
                (response: GatewayJSON.Transaction) in
                self.state.withLock { $0.clusterID = response.header["cluster_id"] }
                let revision = response.header["revision"].flatMap { Int64($0) } ?? 0
                return .transaction(
                    succeeded: response.succeeded == true, revision: min(revision, .max - 1),
                    values: self.json.values(response))
            }
        case .grantLease(let seconds):
            send("lease/grant", #"{"TTL":"\#(seconds)"}"#, .seconds(2), completion) {
                (lease: GatewayJSON.Lease) in .lease(lease.id.flatMap { Int64($0) })
            }
        case .renewLease(let id):
            send("lease/keepalive", #"{"ID":"\#(id)"}"#, .milliseconds(700), completion) {
                (lease: GatewayJSON.Streamed<GatewayJSON.Lease>) in
                .lease(lease.result.seconds.flatMap { Int64($0) } ?? 0 > 0 ? id : nil)
            }
        case .revokeLease(let id):
            send("lease/revoke", #"{"ID":"\#(id)"}"#, .seconds(1), completion) { (_: GatewayJSON.Lease) in
                .lease(nil)
            }
        case .readLeaseTime(let id):
            send("lease/timetolive", #"{"ID":"\#(id)"}"#, .seconds(2), completion) {
                (lease: GatewayJSON.Lease) in
                let seconds = lease.grantedSeconds.flatMap { Int32($0) } ?? 0
                return .leaseTime(seconds > 0 ? .seconds(seconds) : nil)
            }
        case .watch(let keys, let revision): watch(json.watch(keys, revision: revision), completion)
        case .stopWatch: replaceWatch(with: nil)
        case .encode(let catalog, let metadata):
            DispatchQueue.global().async {
                completion(
                    .encoding(catalog, metadata, cluster: self.cluster, node: self.node, at: Int64(time(nil)))
                )
            }
        case .decode(let bytes): DispatchQueue.global().async { completion(.decoding(bytes)) }
        }
    }

    private func send<Value: Decodable & Sendable>(
        _ path: String, _ body: String, _ timeout: Duration, _ completion: @escaping Completion,
        failures: [Int: MemberFailure] = [:], _ response: @escaping @Sendable (Value) -> EtcdResult.Response
    ) {
        let (count, preferred) = (configuration.endpoints.count, state.withLock { $0.member })
        guard let member = (0..<count).map({ (preferred + $0) % count }).first(where: { failures[$0] == nil })
        else {
            let reasons = failures.sorted { $0.key < $1.key }.map {
                "\(configuration.endpoints[$0]): \($1.reason)"
            }
            let remedies = Set(failures.values.compactMap(\.remedy)).sorted()
            return completion(
                .failed(
                    EtcdFailure(
                        (["etcd is unavailable (\(reasons.joined(separator: "; ")))"] + remedies).joined(
                            separator: ". "),
                        isTransient: failures.values.contains(where: \.isTransient))))
        }
        post(path, body, to: member, timeout).whenComplete { (result: Result<Value, any Error>) in
            switch result {
            case .success(let value): completion(response(value))
            case .failure(let failure as EtcdFailure): completion(.failed(failure))
            case .failure(let error):
                if let rejection = error as? Rejection {
                    if rejection.message.contains("lease not found") { return completion(.lease(nil)) }
                    if let remedy = rejection.remedy {
                        return completion(
                            .failed(
                                EtcdFailure(
                                    "etcd rejected the request (\(rejection.message)). \(remedy)",
                                    isTransient: false)))
                    }
                }
                self.leave(member)
                self.send(
                    path, body, timeout, completion,
                    failures: failures.merging([member: MemberFailure(error)]) { $1 }, response)
            }
        }
    }

    private func leave(_ member: Int) {
        guard state.withLock({ $0.member }) == member else { return }
        state.withLock { $0.member = (member + 1) % configuration.endpoints.count }
        replaceWatch(with: nil)
    }

    private func url(_ path: String, _ member: Int) -> String {
        "\(configuration.endpoints[member])/v3/\(path)"
    }

    private func post<Value: Decodable & Sendable>(
        _ path: String, _ body: String, to member: Int, _ timeout: Duration, mayRenewToken: Bool = true
    ) -> EventLoopFuture<Value> {
        Self.loop.makeCompletedFuture(state.withLock { $0.connection }.mapError { $0 }).flatMap {
            connection in
            self.token(connection, member).flatMap { token in
                connection.post(self.url(path, member), body, token: token, timeout: timeout).flatMapError {
                    error in
                    if mayRenewToken, (error as? Rejection)?.needsNewToken == true {
                        self.login.rejected(token)
                        return self.post(path, body, to: member, timeout, mayRenewToken: false)
                    }
                    if mayRenewToken, MemberFailure.isTimeout(error) { self.login.timedOut(token) }
                    return Self.loop.makeFailedFuture(error)
                }
            }
        }
    }

    private func token(_ connection: EtcdConnection, _ member: Int) -> EventLoopFuture<String?> {
        login.token(from: url("auth/authenticate", member), over: connection)
    }

    // MARK: Watch

    private func watch(_ body: String, _ completion: @escaping Completion) {
        let (connection, member) = state.withLock { (try? $0.connection.get(), $0.member) }
        guard let connection else { return completion(.failed(EtcdWatch.ended)) }
        token(connection, member).flatMapThrowing {
            try EtcdConnection.request(self.url("watch", member), body, token: $0)
        }.flatMap { request in
            let task = connection.http.execute(
                request: request, delegate: EtcdWatch(json: self.json, deliver: completion))
            self.replaceWatch(with: task)
            return task.futureResult
        }.whenComplete { _ in completion(.failed(EtcdWatch.ended)) }
    }

    private func replaceWatch(with task: HTTPClient.Task<Void>?) {
        state.withLock { exchange(&$0.watch, with: task) }?.cancel()
    }
}
