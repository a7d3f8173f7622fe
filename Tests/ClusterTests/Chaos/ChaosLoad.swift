import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import Synchronization

// The clients of a chaos run: each talks to the nodes in an order of its own, generates keys and reads the
// catalog, and writes down what it asked and heard.

/// Clients that work until they are stopped.
final class ChaosLoad: Sendable {
    private let history = Mutex(ChaosHistory())
    private let isStopped = Mutex(false)
    private let cluster: LocalCluster
    private static let clients = 4
    private static let pause = Duration.milliseconds(200)
    /// How often a generation is asked for again before its outcome counts as unknown.
    private static let attempts = 3
    /// Of so many reads, one is of the key stores, and after so many a client makes a key store.
    private static let readsPerStoreRead = 4, readsPerStore = 25

    init(cluster: LocalCluster) { self.cluster = cluster }

    func stop() { isStopped.withLock { $0 = true } }
    var recorded: ChaosHistory { history.withLock { $0 } }

    /// Works until `stop`. Client 1 and 2 generate; the others read, and now and then make a key store, of which
    /// both want the same name.
    func run() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 1...Self.clients {
                group.addTask { try await self.work(as: number) }
            }
            try await group.waitForAll()
        }
    }

    /// The keys at the end, read by a client of its own, as part of the history.
    func finalRead() async throws -> [MasterKeyStatus] {
        let client = try ManagementClient(configuration(for: 0, deadline: .seconds(30)))
        let began = Self.now()
        let result: Result<[MasterKeyStatus], any Error>
        do { result = .success(try await client.call(API.listMasterKeys)) } catch { result = .failure(error) }
        await client.shutdown()
        let keys = try result.get()
        history.withLock { $0.read(keys, asked: began, answered: Self.now()) }
        return keys
    }

    /// Makes the key store with which the cluster begins, and writes that down: reads will show it.
    func beginWithStore(_ name: String) async throws {
        let request = RequestID(high: 1, low: 1)
        let asked = Self.now()
        let outcome = try await cluster.hsmcluster("keystore", "add", name)
        guard outcome.exitCode == 0 else { throw CommandError(description: "no key store: \(outcome)") }
        var store = KeyStoreStatus(name: name, active: true, minimumReplicas: 2, masterKeys: 0)
        store.requestID = request
        history.withLock {
            $0.willCreate(name, request, asked: asked)
            $0.created(name, request, asked: asked, answered: Self.now(), .success(store))
        }
    }

    private func work(as number: Int) async throws {
        let client = try ManagementClient(configuration(for: number, deadline: .seconds(8)))
        var reads = 0
        while !isStopped.withLock({ $0 }) {
            if number <= 2 {
                await generate(client)
            } else {
                reads += 1
                await read(client, keyStores: reads.isMultiple(of: Self.readsPerStoreRead))
                if reads.isMultiple(of: Self.readsPerStore) {
                    await createStore(client, "load \(reads / Self.readsPerStore)")
                }
            }
            try? await Task.sleep(for: Self.pause)
        }
        await client.shutdown()
    }

    private func generate(_ client: ManagementClient) async {
        var random = SystemRandomNumberGenerator()
        let request = RequestID.version4(using: &random)
        for _ in 0..<Self.attempts {
            let asked = Self.now()
            history.withLock { $0.willGenerate(request, .aes256, asked: asked) }
            let answer: Result<MasterKeyStatus, ChaosFailure>
            do throws(ManagementClientError) {
                answer = .success(
                    try await client.call(
                        API.generateMasterKey, body: GenerateMasterKey(algorithm: .aes256), requestID: request
                    ))
            } catch {
                answer = .failure(ChaosFailure(error))
            }
            let answered = Self.now()
            history.withLock {
                $0.generated(request, .aes256, asked: asked, answered: answered, answer)
            }
            switch answer {
            case .success: return
            case .failure(let failure): if failure.problem?.code == .generationFailed { return }
            }
            try? await Task.sleep(for: Self.pause)
        }
    }

    private func createStore(_ client: ManagementClient, _ name: String) async {
        var random = SystemRandomNumberGenerator()
        let request = RequestID.version4(using: &random)
        let asked = Self.now()
        history.withLock { $0.willCreate(name, request, asked: asked) }
        let answer: Result<KeyStoreStatus, ChaosFailure>
        do throws(ManagementClientError) {
            answer = .success(
                try await client.call(
                    API.createKeyStore, body: CreateKeyStore(name: name), requestID: request))
        } catch {
            answer = .failure(ChaosFailure(error))
        }
        let answered = Self.now()
        history.withLock { $0.created(name, request, asked: asked, answered: answered, answer) }
    }

    private func read(_ client: ManagementClient, keyStores: Bool) async {
        let asked = Self.now()
        if keyStores {
            guard let stores = try? await client.call(API.listKeyStores) else { return }
            let answered = Self.now()
            history.withLock { $0.read(stores, asked: asked, answered: answered) }
        } else {
            guard let keys = try? await client.call(API.listMasterKeys) else { return }
            let answered = Self.now()
            history.withLock { $0.read(keys, asked: asked, answered: answered) }
        }
    }

    private func configuration(for number: Int, deadline: Duration) -> ManagementClientConfiguration {
        let order = (0..<cluster.nodes).map { ($0 + number) % cluster.nodes + 1 }
        let folder = cluster.directory.path
        var configuration = ManagementClientConfiguration(
            nodes: order.map { "https://127.0.0.1:\(cluster.basePort + 100 + $0)" },
            authorityFile: folder + "/ca/ca.pem", certificateFile: folder + "/client/admin.pem",
            keyFile: folder + "/client/admin.key")
        configuration.deadline = deadline
        configuration.questionPatience = .seconds(2)
        configuration.changePatience = .seconds(5)
        return configuration
    }

    private static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
