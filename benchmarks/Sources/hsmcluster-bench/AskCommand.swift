// One kind of request on a running cluster for as long as a profiler needs, and what each costs whom: node, token hosts
// and clients share the processors, so processor time for a request is what limits how many there are.

import ArgumentParser
import ClusterModel
import Foundation
import Glibc
import ManagementModel

struct AskCommand: AsyncParsableCommand {
    enum Question: String, ExpressibleByArgument, CaseIterable { case write, read, derive, list }

    static let configuration = CommandConfiguration(
        commandName: "ask", abstract: "Send the same request to a local cluster repeatedly.",
        discussion: "Prints requests per second and the CPU time per request of each program.")

    @Option(help: "The directory of a running local cluster.")
    var directory: String
    @Option(help: "What: \(Question.allCases.map(\.rawValue).joined(separator: ", ")).")
    var question = Question.write
    @Option(help: "The number of clients.")
    var clients = 16
    @Option(help: "The duration in seconds.")
    var seconds = 5.0
    @Flag(help: "Start etcd alongside the cluster and send the requests to it.")
    var etcd = false

    func run() async throws {
        let cluster = try BenchCluster(directory: directory, repository: ".")
        var (accesses, programs) = ((1...3).map { cluster.access(startingAt: $0) }, [(String, [pid_t])]())
        let rival = etcd ? try EtcdCluster(beside: cluster.directory, basePort: cluster.basePort + 60) : nil
        defer { rival?.stop() }
        if let rival {
            try await rival.start()
            accesses = (1...3).map { rival.access(toMember: $0) }
            programs = [("etcd", rival.processes)]
        } else {
            for name in ["hsmclusterd", "hsmtokend"] {
                programs.append((name, try cluster.processes(of: name)))
            }
        }
        programs.append(("clients", [getpid()]))
        let (isRival, question) = (rival != nil, question)
        let isDerivation = question == .derive || question == .list
        let label = isDerivation ? try await Self.masterKey(cluster) : ""
        if !isRival, !isDerivation {
            let target = try CatalogTarget(cluster.access(startingAt: 1))
            try await target.prepare()
            await target.shutdown()
        }
        let ready = accesses
        let connect: @Sendable (Int) throws -> any ControlClient = { number in
            let access = ready[number % 3]
            if isDerivation {
                return try DerivationClient(
                    access, master: label, .ecbEncryptData, items: question == .list ? 100 : nil,
                    reveals: question == .list)
            }
            return isRival
                ? try EtcdClient(access, question == .write ? .write : .read) : try CatalogClient(access)
        }
        // Numbers that no earlier run has used, in a range of their own.
        let first = Int(Date.now.timeIntervalSince1970) * 100_000
        if question == .read {
            // Facts to be read; an earlier run may have left them.
            let writer = isRival ? try EtcdClient(ready[0], .write) : try connect(0)
            for number in 0..<Self.facts { try? writer.write(number) }
        }
        let before = programs.map { $0.1.compactMap { ProcessCost(of: $0)?.processor }.reduce(0, +) }
        let (record, _) = await ControlLoad.run(
            question == .read ? .read : .write, clients: clients, seconds: seconds,
            first: question == .read ? Self.facts : first, connect: connect)
        print(
            "\(figure(record.perSecond)) per second, p50 \(figure(record.percentile(50))) ms, "
                + "p99 \(figure(record.percentile(99))) ms, failed: \(record.failures)")
        // The warm-up's requests are not counted, but cost as much.
        let count = Double(record.count) * (seconds + 0.3) / seconds
        for ((name, processes), before) in zip(programs, before) {
            let after = processes.compactMap { ProcessCost(of: $0)?.processor }.reduce(0, +)
            print("\(name): \(figure((after - before) / count * 1e6)) µs per request")
        }
    }

    private static let facts = 500

    private static func masterKey(_ cluster: BenchCluster) async throws -> String {
        let keys = try await cluster.withClient(except: nil) { try await $0.call(API.listMasterKeys) }
        guard let key = keys.first(where: \.active) else {
            throw BenchError(description: "the cluster has no master key")
        }
        return key.label
    }
}
