// Three members of etcd on this machine, with the certificates of a local cluster and their data beside its own, so
// that both write to the same disk. etcd's defaults, and --pre-vote.

import ChildProcess
import Foundation
import Glibc

final class EtcdCluster {
    private let folder: String
    private let certificates: String
    private let basePort: Int
    private var members: [ChildProcess] = []

    /// - Parameter cluster: The folder of a local cluster.
    init(beside cluster: String, basePort: Int) throws {
        certificates = cluster
        folder = cluster + "/reference-etcd"
        self.basePort = basePort
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    }

    static var program: String? { ["/usr/bin/etcd"].first { Glibc.access($0, X_OK) == 0 } }

    func access(toMember number: Int) -> ControlAccess {
        ControlAccess(
            nodes: ["https://127.0.0.1:\(basePort + number)"], authority: certificates + "/ca/ca.pem",
            certificate: certificates + "/client/admin.pem", key: certificates + "/client/admin.key")
    }

    private func peer(_ number: Int) -> String { "https://127.0.0.1:\(basePort + 10 + number)" }

    func start() async throws {
        for number in 1...3 { members.append(try launch(number, isNew: true)) }
        _ = try await leader()
    }

    private func launch(_ number: Int, isNew: Bool) throws -> ChildProcess {
        let client = "https://127.0.0.1:\(basePort + number)"
        let files = [
            "cert-file=\(certificates)/node-\(number)/node.pem",
            "key-file=\(certificates)/node-\(number)/node.key",
            "trusted-ca-file=\(certificates)/ca/ca.pem",
        ]
        let arguments =
            [
                "--name=m\(number)", "--data-dir=\(folder)/m\(number)", "--pre-vote",
                "--listen-client-urls=\(client)",
                "--advertise-client-urls=\(client)", "--listen-peer-urls=\(peer(number))",
                "--initial-advertise-peer-urls=\(peer(number))",
                "--initial-cluster=" + (1...3).map { "m\($0)=\(peer($0))" }.joined(separator: ","),
                "--initial-cluster-state=\(isNew ? "new" : "existing")", "--client-cert-auth",
                "--peer-client-cert-auth", "--logger=zap", "--log-level=error",
            ] + files.map { "--\($0)" } + files.map { "--peer-\($0)" }
        let log = folder + "/log-\(number)"
        return try ChildProcess(
            Self.program ?? "/usr/bin/etcd", arguments, output: .file(log), errorOutput: .file(log))
    }

    /// The member that leads, once all agree.
    func leader() async throws -> Int {
        for _ in 0..<600 {
            var found: [(member: UInt64, leader: UInt64)] = []
            for number in 1...3 {
                let target = try EtcdTarget(access(toMember: number))
                if let status = try? await target.status() { found.append(status) }
                await target.shutdown()
            }
            if found.count == 3, Set(found.map(\.leader)).count == 1,
                let position = found.firstIndex(where: { $0.member == $0.leader })
            {
                return position + 1
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw BenchError(description: "etcd did not elect a leader; see \(folder)/log-1")
    }

    var processes: [pid_t] { members.map(\.identifier) }

    func kill(_ number: Int) { members[number - 1].send(SIGKILL) }

    func restart(_ number: Int) throws {
        members[number - 1].wait()
        members[number - 1] = try launch(number, isNew: false)
    }

    func stop() {
        for member in members { member.send(SIGKILL) }
        for member in members { member.wait() }
        members = []
    }
}
