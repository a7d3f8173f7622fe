import Foundation
import Glibc
import Repository

// A real cluster for one test: cluster/local/up in a folder and on ports of its own, with the programs of this
// very build. Whatever happens in the test, the cluster is taken down afterwards.

/// Where the tests find things.
enum Place {
    static let repository = Repository.root

    /// The programs lie beside the test bundle, which is this process's own executable.
    static let programs: URL = {
        if let folder = ProcessInfo.processInfo.environment["HSMCLUSTER_BIN"] { return URL(filePath: folder) }
        return URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
    }()

    /// If set, applications work in this partition instead of slot 1.
    static let partition = ProcessInfo.processInfo.environment["HSMCLUSTER_TEST_PARTITION"]
    static let tokenLabel = partition ?? "local"

    /// Short, because the paths of Unix sockets are bounded (107 bytes).
    static let clusters = URL(
        filePath: ProcessInfo.processInfo.environment["HSMCLUSTER_TEST_DIR"] ?? "/tmp")
}

struct LocalCluster: Sendable {
    static let usualEndpoints = ["hsm-a", "hsm-b", "hsm-c"]

    let directory: URL
    let basePort: Int
    let nodes: Int
    let endpoints: [String]
    /// Whose scripts and programs are used.
    var version = Version.today
    var topology: String?

    struct Version: Sendable {
        var scripts: URL
        var programs: URL

        static let today = Version(
            scripts: Place.repository.appending(path: "cluster/local"), programs: Place.programs)
    }

    /// A folder and ports that nobody has yet.
    static func new(nodes: Int = 3, endpoints: [String] = usualEndpoints) throws -> LocalCluster {
        LocalCluster(
            directory: Place.clusters.appending(path: "hc-\(UUID().uuidString.prefix(8).lowercased())"),
            basePort: try FreePorts.base(nodes: nodes), nodes: nodes, endpoints: endpoints)
    }

    /// What `up` writes first, and takes for the sign that the folder is a cluster's.
    func writeSettings() throws {
        var lines = [
            "base_port=\(basePort)", "nodes=\(nodes)", "endpoints=\(endpoints.joined(separator: ","))",
            "bin=\(version.programs.path)",
        ]
        if let topology { lines.append("topology=\(topology)") }
        let file = directory.appending(path: "settings")
        try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: file)
    }

    // MARK: The scripts of cluster/local

    /// Runs `up`; throws with everything it said when it fails.
    @discardableResult
    func up(_ options: String...) async throws -> String {
        let ports = ["--base-port", "\(basePort)", "--nodes", "\(nodes)"]
        let names = ["--endpoints", endpoints.joined(separator: ","), "--bin", version.programs.path]
        let output = try await script("up", ports + names + options)
        if let partition = Place.partition, !options.contains("--no-start") {
            let outcome = try await Command.run(
                Place.repository.appending(path: "Tests/Support/use-partition").path,
                [directory.path, partition],
                environment: ["HSMCLUSTER_BIN": version.programs.path])
            guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
        }
        return output
    }

    @discardableResult
    func kill(_ what: String...) async throws -> String { try await script("kill", what) }
    @discardableResult
    func pause(_ what: String...) async throws -> String { try await script("pause", what) }
    @discardableResult
    func resume(_ what: String...) async throws -> String { try await script("resume", what) }
    @discardableResult
    func start(_ what: String...) async throws -> String { try await script("start", what) }

    @discardableResult
    func script(_ name: String, _ arguments: [String]) async throws -> String {
        let outcome = try await Command.run(
            version.scripts.appending(path: name).path, ["--dir", directory.path] + arguments,
            environment: ["HSMCLUSTER_BIN": version.programs.path])
        guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
        return outcome.output
    }

    // MARK: The command line tool

    /// Runs hsmcluster against all nodes, or against one only.
    func hsmcluster(_ arguments: String..., at node: Int? = nil, limit: Duration = .seconds(120)) async throws
        -> Outcome
    {
        try await Command.run(
            version.programs.appending(path: "hsmcluster").path, arguments,
            environment: ["HSMCLUSTER_CONFIG": try clientConfiguration(node)], limit: limit)
    }

    func status(at node: Int? = nil) async throws -> StatusAnswer {
        try decode(StatusAnswer.self, from: try await hsmcluster("status", "--output", "json", at: node))
    }

    func masterKeys(at node: Int? = nil) async throws -> [MasterKeyAnswer] {
        let outcome = try await hsmcluster("masterkey", "list", "--output", "json", at: node)
        return try decode([MasterKeyAnswer].self, from: outcome)
    }

    func key(_ label: String, at node: Int? = nil) async throws -> MasterKeyAnswer {
        // Not #require: this is asked again and again until it is so.
        guard let key = try await masterKeys(at: node).first(where: { $0.label == label }) else {
            throw CommandError(description: "no key \(label)")
        }
        return key
    }

    /// The labels that the next master keys get.
    func nextLabels(_ count: Int) async throws -> [String] {
        let last = try await masterKeys().map(\.keyID).max() ?? 4_098
        return (1...count).map { "CMS MK \(last + $0)" }
    }

    /// Asks for a key; the outcome may be a refusal.
    func requestKey(
        algorithm: String = "aes256", requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> Outcome {
        try await hsmcluster(
            "masterkey", "generate", "--algorithm", algorithm, "--request-id",
            requestID.uuidString.lowercased(), "--yes",
            "--output", "json", at: node)
    }

    /// Asks for a key until there is one: while a leader or an endpoint is being replaced, a refusal that
    /// invites to ask again (exit code 3 or 4) is a fair answer.
    @discardableResult
    func generate(
        algorithm: String = "aes256", requestID: UUID = UUID(), at node: Int? = nil
    ) async throws -> MasterKeyAnswer {
        let deadline = ContinuousClock.now + .seconds(90)
        while true {
            let outcome = try await requestKey(algorithm: algorithm, requestID: requestID, at: node)
            if outcome.exitCode == 0 { return try decode(MasterKeyAnswer.self, from: outcome) }
            guard [3, 4].contains(outcome.exitCode), ContinuousClock.now < deadline else {
                throw CommandError(description: outcome.everything)
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    func decode<Answer: Decodable>(_ type: Answer.Type, from outcome: Outcome) throws -> Answer {
        do {
            return try JSONDecoder().decode(type, from: Data(outcome.output.utf8))
        } catch {
            throw CommandError(
                description: "not the JSON that was expected (\(error)):\n\(outcome.everything)")
        }
    }

    /// The client configuration, narrowed to one node if one is named.
    func clientConfiguration(_ node: Int?) throws -> String {
        let common = directory.appending(path: "client/client.yaml")
        guard let node else { return common.path }
        let narrowed = directory.appending(path: "client/client-\(node).yaml")
        let lines = try String(contentsOf: common, encoding: .utf8).split(separator: "\n").map { line in
            line.hasPrefix("nodes:")
                ? "nodes: [\"https://127.0.0.1:\(basePort + 100 + node)\"]" : String(line)
        }
        try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: narrowed, options: .atomic)
        return narrowed.path
    }

    // MARK: The tokens, seen by other programs

    /// The CMS keys on a token, by label.
    func keys(on endpoint: String) async throws -> [TokenKey] {
        let outcome = try await token(endpoint, "list")
        return try decode([TokenKey].self, from: outcome).filter { $0.label.hasPrefix("CMS MK") }
            .sorted { $0.label < $1.label }
    }

    /// What an application must get if it derives from the key with this label, computed directly on one token.
    func expectedDerivation(from label: String, data: String) async throws -> String {
        var stored = label
        if let partition = Place.partition {
            struct Key: Decodable { let id: UInt64 }
            let shown = try await hsmcluster(
                "keys", "show", label, "--partition", partition, "--output", "json")
            stored = "HSMCluster key \(try decode(Key.self, from: shown).id)"
        }
        let id = try await eventually("\(stored) on hsm-b") {
            try decode([TokenKey].self, from: await token("hsm-b", "list")).first { $0.label == stored }?.id
        }
        return try await derive(on: "hsm-b", id: id, data: data)
    }

    /// Derives from a key on a token by encrypting `data` with it.
    func derive(on endpoint: String, id: String, data: String) async throws -> String {
        struct Derived: Decodable { let value: String }
        return try decode(Derived.self, from: try await token(endpoint, "derive", id, data)).value
    }

    @discardableResult
    func token(_ endpoint: String, _ verb: String, _ arguments: String...) async throws -> Outcome {
        let outcome = try await Command.run(
            Place.repository.appending(path: "Tests/Support/token").path, [verb, endpoint] + arguments,
            environment: try tokenEnvironment(endpoint))
        guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
        return outcome
    }

    func tokenEnvironment(_ endpoint: String) throws -> [String: String] {
        [
            "SOFTHSM2_CONF": directory.appending(path: "\(endpoint)/softhsm2.conf").path,
            "TOKEN_PIN": try String(contentsOf: pinFile(endpoint), encoding: .utf8),
        ]
    }

    func pinFile(_ endpoint: String) -> URL { directory.appending(path: "secrets/\(endpoint).pin") }
    func folder(ofNode node: Int) -> URL { directory.appending(path: "node-\(node)") }
    func log(ofNode node: Int) -> String {
        (try? String(contentsOf: folder(ofNode: node).appending(path: "log"), encoding: .utf8)) ?? ""
    }

    func printLogs() {
        for node in 1...nodes {
            let lines = log(ofNode: node).split(separator: "\n").suffix(25)
            print("the last lines of node \(node)'s log:\n    " + lines.joined(separator: "\n    "))
        }
    }

    /// Changes every node's configuration by replacing text.
    func editConfigurations(_ change: (String) -> String) throws {
        for node in 1...nodes {
            let file = folder(ofNode: node).appending(path: "node.yaml")
            try Data(change(try String(contentsOf: file, encoding: .utf8)).utf8).write(to: file)
        }
    }

    // MARK: Waiting

    /// Waits until the leader is another than `old`, as the node `at` sees it, and returns it.
    @discardableResult
    func newLeader(otherThan old: Int? = nil, at node: Int? = nil) async throws -> Int {
        try await eventually("a leader other than \(old.map(String.init) ?? "none")") {
            let leader = try await status(at: node).leader
            return leader == old ? nil : leader
        }
    }

    /// Waits until the cluster can lose any node. A restarted node is alive as soon as one peer has connected to
    /// it, but each peer does that after its own backoff.
    func allNodesLinked(within limit: Duration = .seconds(60)) async throws {
        for node in 1...nodes {
            try await eventually("node \(node) has a leader and all its links", within: limit) {
                let status = try await status(at: node)
                return status.quorum && status.leader != nil && status.alive == Array(1...nodes)
                    && status.links.count == nodes - 1 ? true : nil
            }
        }
    }

    /// Waits until exactly these endpoints are in service, all of them by default.
    func endpointsInService(_ names: [String]? = nil, at node: Int? = nil) async throws {
        try await eventually("\(names ?? endpoints) in service") {
            try await status(at: node).inService == (names ?? endpoints).sorted() ? true : nil
        }
    }

    /// Waits until `connections check` succeeds, and returns its report. Unlike the status, which shows a lost
    /// endpoint as in service for a few seconds, this command calls the HSMs.
    @discardableResult
    func checked() async throws -> String {
        try await eventually("all connections work") {
            let outcome = try await hsmcluster("connections", "check")
            guard outcome.exitCode == 0 else { throw CommandError(description: outcome.everything) }
            return outcome.output
        }
    }

    /// Waits until the key has a verified replica on each of these endpoints, all of them by default.
    @discardableResult
    func replicas(of label: String, on names: [String]? = nil) async throws -> MasterKeyAnswer {
        try await eventually("replicas of \(label) on \(names ?? endpoints)") {
            let key = try await key(label)
            return Set(names ?? endpoints).isSubset(of: key.verified) ? key : nil
        }
    }
}

/// Polls until the body returns something, at most `limit`. Errors count as "not yet" and are told at the end.
/// The pauses grow with the wait, because most bodies start a process and so slow down what they wait for.
@discardableResult
func eventually<Result>(
    _ what: String, within limit: Duration = .seconds(60), _ body: () async throws -> Result?
) async throws -> Result {
    let start = ContinuousClock.now
    let deadline = start + limit
    var last = "nothing"
    while true {
        do {
            if let result = try await body() { return result }
            last = "not so"
        } catch {
            last = "\(error)"
        }
        guard ContinuousClock.now < deadline else {
            throw CommandError(description: "waited \(limit) in vain for: \(what); last: \(last)")
        }
        let waited = ContinuousClock.now - start
        try await Task.sleep(for: min(.milliseconds(200) + waited / 4, .seconds(1)))
    }
}

/// Runs a test against a cluster of its own. `prepare` runs when tokens, certificates and configurations exist
/// and no node runs yet; `release` when nothing runs any more, before the folder is removed.
func withCluster(
    nodes: Int = 3, endpoints: [String] = LocalCluster.usualEndpoints, firstKey: Bool = true,
    version: LocalCluster.Version = .today, prepare: ((LocalCluster) async throws -> Void)? = nil,
    release: ((LocalCluster) async -> Void)? = nil, _ body: (LocalCluster) async throws -> Void
) async throws {
    var cluster = try LocalCluster.new(nodes: nodes, endpoints: endpoints)
    cluster.version = version
    var failure: (any Error)?
    do {
        try await Materials.shared.place(in: cluster)
        if let prepare {
            try await cluster.up("--no-start")
            try await prepare(cluster)
        }
        if firstKey { try await cluster.up() } else { try await cluster.up("--no-key") }
        try await body(cluster)
    } catch {
        failure = error
        cluster.printLogs()
    }
    do {
        if let release {
            try await cluster.script("down", [])
            await release(cluster)
        }
        try await cluster.script("down", ["--wipe"])
    } catch {
        failure = failure ?? error
    }
    if let failure { throw failure }
}
