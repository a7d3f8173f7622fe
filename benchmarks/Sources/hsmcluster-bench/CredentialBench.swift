// Many credentials on a running cluster: how fast they are registered, what a page of those that need an update costs,
// how much memory each node has, and how long a campaign takes.

import ArgumentParser
import ClusterModel
import Foundation
import Glibc
import ManagementClient
import ManagementModel

struct CredentialBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "credentials", abstract: "Measure a local cluster with many credentials.",
        discussion:
            "Populates the cluster that cluster/local/up created in --directory, and generates a master key."
    )

    @Option(help: "The directory of a running local cluster.")
    var directory: String
    @Option(help: "The number of credentials.")
    var count = 1_000_000
    @Option(help: "The number of pages to read.")
    var pages = 1_000
    @Option(help: "The number of credentials that a campaign prepares, in a separate type; default: none.")
    var campaign = 0
    @Option(help: "The number of concurrent requests.")
    var parallel = 4
    @Flag(help: "Kill the leader in the middle of the campaign.")
    var killLeader = false

    /// A registration that waits for an election is no failure.
    private static let patience = Duration.seconds(60)
    /// After how many cards the way so far is told.
    private static let progress = 100_000

    /// How many credentials a page has.
    private static let pageSize = 100

    func validate() throws {
        guard (1_000...CredentialLimits.credentials).contains(count), (1...100_000).contains(pages),
            (0...count).contains(campaign), (1...16).contains(parallel)
        else { throw ValidationError("A numeric option is out of range.") }
    }

    func run() async throws {
        let cluster = try BenchCluster(directory: directory, repository: ".")
        try await cluster.withClient(except: nil, deadline: Self.patience) { client in
            for type in ["bench", "campaign"] {
                _ = try await client.call(
                    API.defineCredentialType, body: DefineCredentialType(name: type, family: .minidriver),
                    requestID: Self.fresh)
            }
            try await register(client, "bench", 0..<count - campaign)
            if campaign > 0 { try await register(client, "campaign", count - campaign..<count) }
            try memory("after registration")
            let key = try await client.call(
                API.generateMasterKey, body: GenerateMasterKey(algorithm: .aes256), requestID: Self.fresh)
            print("\(key.label) is in use")
            try await read(client)
            try memory("after \(pages) pages")
            if campaign > 0 { try await runCampaign(client, cluster) }
            try memory("at the end")
        }
    }

    private static var fresh: RequestID {
        var generator = SystemRandomNumberGenerator()
        return .version4(using: &generator)
    }

    private func register(_ client: ManagementClient, _ type: String, _ numbers: Range<Int>) async throws {
        let start = ContinuousClock.now
        var next = numbers.lowerBound
        func batch() -> RegisterCredentials? {
            guard next < numbers.upperBound else { return nil }
            let end = min(next + CredentialLimits.batch, numbers.upperBound)
            defer { next = end }
            return RegisterCredentials(
                type: type, status: [.assigned, .issued],
                credentials: (next..<end).map {
                    .init(serial: String(format: "%012X", $0 * 37), holder: "Holder \($0)")
                })
        }
        var done = 0
        try await withThrowingTaskGroup(of: RegistrationResult.self) { group in
            func begin() {
                guard let batch = batch() else { return }
                group.addTask {
                    try await client.call(API.registerCredentials, body: batch, requestID: Self.fresh)
                }
            }
            for _ in 0..<parallel { begin() }
            for try await result in group {
                done += result.added + result.present
                if done.isMultiple(of: Self.progress) {
                    let seconds = (ContinuousClock.now - start) / .seconds(1)
                    print("  \(done) after \(Int(seconds)) s")
                }
                begin()
            }
        }
        let seconds = (ContinuousClock.now - start) / .seconds(1)
        print(
            "\(done) credentials registered in \(Int(seconds)) s, \(Int(Double(done) / seconds)) per second")
    }

    private func read(_ client: ManagementClient) async throws {
        var first: [Duration] = []
        var following: [Duration] = []
        var query = ListCredentials(states: [ListCredentials.updateNeeded], limit: Self.pageSize)
        for number in 0..<pages {
            // Half of the pages begin anywhere, the others where the last one ended.
            let isAnywhere = number.isMultiple(of: 2)
            if isAnywhere {
                let serial = String(format: "%012X", Int.random(in: 0..<count) * 37)
                query.after = Hex.encode([0, 0] + Array(serial.utf8))
            }
            let start = ContinuousClock.now
            let page = try await client.call(API.listCredentials, query)
            if isAnywhere {
                first.append(ContinuousClock.now - start)
            } else {
                following.append(ContinuousClock.now - start)
            }
            if number == 0 { print("\(page.updateNeeded) of \(page.inUse) need an update") }
            query.after = page.next
        }
        let rows = [
            Percentiles("a page of \(Self.pageSize) at an arbitrary position", first),
            Percentiles("the next page", following),
        ]
        print(Percentiles.table(rows.compactMap { $0 }))
    }

    private func runCampaign(_ client: ManagementClient, _ cluster: BenchCluster) async throws {
        let start = ContinuousClock.now
        let id = Self.fresh
        var info = try await client.call(
            API.startCampaign, body: StartCampaign(type: "campaign"), requestID: id)
        var killed: Int?
        while info.state == "running" {
            try await Task.sleep(for: .milliseconds(500))
            info = try await client.call(
                API.startCampaign, body: StartCampaign(type: "campaign"), requestID: id)
            guard killLeader, killed == nil, info.done > info.total / 2 else { continue }
            let leader = try await cluster.settled()
            kill(try cluster.process(ofNode: leader), SIGKILL)
            print("  node \(leader), the leader, was killed after \(info.done) of \(info.total)")
            killed = leader
        }
        if let killed { try await cluster.restart(killed) }
        let seconds = (ContinuousClock.now - start) / .seconds(1)
        print(
            "campaign \(info.state): \(info.done) of \(info.total) derived, \(info.failed) failed, in "
                + "\(Int(seconds)) s, \(Int(Double(info.done) / max(seconds, 0.001))) per second")
    }

    /// The resident memory of each node of the cluster, from /proc.
    private func memory(_ when: String) throws {
        let folder = URL(filePath: directory).resolvingSymlinksInPath().path
        let processes = try FileManager.default.contentsOfDirectory(atPath: "/proc").compactMap { Int($0) }
        for process in processes.sorted() {
            guard let line = FileManager.default.contents(atPath: "/proc/\(process)/cmdline") else {
                continue
            }
            let arguments = line.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
            guard arguments.first?.hasSuffix("hsmclusterd") == true,
                let file = arguments.first(where: { $0.hasPrefix(folder) && $0.hasSuffix("node.yaml") }),
                let status = try? String(contentsOfFile: "/proc/\(process)/status", encoding: .utf8)
            else { continue }
            let lines = status.split(separator: "\n").filter {
                $0.hasPrefix("VmRSS") || $0.hasPrefix("VmHWM")
            }
            let figures = lines.map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
            print("\(when): \(file.dropFirst(folder.count)): \(figures.joined(separator: ", "))")
        }
    }
}
