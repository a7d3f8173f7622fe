// A cluster without nodes or HSMs: it keeps key stores and master keys in memory, remembers request ids as
// the real one does, and fails, waits or hangs when a test says so.

import ClusterModel
import Foundation
import ManagementModel

/// An in-memory `ClusterService` that does what its script says.
package actor ScriptedCluster: LocalNode, AccessControl {
    /// What to do with the next calls.
    package enum Script: Sendable {
        case answer
        case fail(ManagementError)
        /// Fail this many times, then answer.
        case failTimes(Int, ManagementError)
        /// Wait until `release`, ignoring cancellation.
        case hang
    }

    private var script = Script.answer
    private var waiters: [CheckedContinuation<Void, Never>] = []
    private var watchers: [CheckedContinuation<Void, Never>] = []
    private var stores: [KeyStoreStatus] = []
    var keys: [MasterKeyStatus] = []
    private var requests: [RequestID: GenerateMasterKey] = [:]
    private var label: String?
    private var api: [String] = []
    private var isAlone = false
    private var age: UInt64? = 1_500
    private var added: [EndpointName: AddEndpoint] = [:]
    private var states: [EndpointName: EndpointState] = [:]
    var access = ScriptedAccess()
    var cardTypes: [CredentialTypeInfo] = []
    var cards: [CredentialName: CredentialInfo] = [:]
    var shownFitness = NodeFitness(obstacle: nil, isLeader: false)
    let node: NodeID
    /// How many calls have come, `status` included.
    package private(set) var calls = 0
    /// The name of the thread that answered the last question for the status.
    package private(set) var thread = ""
    /// The request ids that have come, in order.
    package private(set) var requestIDs: [RequestID] = []
    /// The imports that have come, in order.
    package private(set) var imported: [ImportMasterKey] = []

    /// A cluster as node `node` sees it.
    package init(node: NodeID = NodeID(1)) { self.node = node }

    /// Decides about the next calls.
    package func follow(_ script: Script) { self.script = script }

    /// Says where the API of node 1 is; that of node 2 is where nobody listens.
    package func setAPI(_ url: String) { api = [url, "https://127.0.0.1:1"] }

    /// Does not know any more when a leader was heard of.
    package func forgetLeader() { age = nil }

    /// Shows node 1 only from now on.
    package func beAlone() { isAlone = true }

    /// Gives keys a token label with whatever the test wants to see on a terminal.
    package func setTokenLabel(_ label: String) { self.label = label }

    /// Lets every hanging call go on, and further ones answer.
    package func release() {
        script = .answer
        for waiter in waiters { waiter.resume() }
        waiters = []
    }

    /// Returns once a call hangs.
    package func waitUntilHanging() async {
        while waiters.isEmpty { await withCheckedContinuation { watchers.append($0) } }
    }

    private func hang() async {
        await withCheckedContinuation { continuation in
            waiters.append(continuation)
            for watcher in watchers { watcher.resume() }
            watchers = []
        }
    }

    /// Counts a change.
    func note(_ requestID: RequestID) async throws(ManagementError) {
        requestIDs.append(requestID)
        try await act()
    }

    /// Changes the stores; `index` is that of the named one.
    func change<Value>(
        _ name: String, _ body: (inout [KeyStoreStatus], Int) throws(ManagementError) -> Value
    ) throws(ManagementError) -> Value {
        guard let index = stores.firstIndex(where: { $0.name == name }) else {
            throw ManagementError(.noKeyStore, detail: "There is no key store \(name).")
        }
        return try body(&stores, index)
    }

    func act() async throws(ManagementError) {
        calls += 1
        switch script {
        case .answer: break
        case .fail(let error): throw error
        case .failTimes(let times, let error):
            script = times > 1 ? .failTimes(times - 1, error) : .answer
            throw error
        case .hang: await hang()
        }
    }

    private var endpointList: [EndpointStatus] {
        var endpoints = [
            EndpointStatus(
                name: EndpointName("hsm-a"), state: .inService, inService: true, tokenLabel: label ?? "hsm-a",
                serialNumber: "0001",
                observedBy: [EndpointObservation(node: node, state: .inService, latencyMicroseconds: 350)]),
            EndpointStatus(
                name: EndpointName("hsm-b"), state: .credentialError, inService: false,
                error: "the token rejected the PIN"),
        ]
        for name in added.keys.sorted() {
            endpoints.append(
                EndpointStatus(
                    name: name, state: .receivingKeys, inService: false, missingKeys: 1,
                    addedAtRunTime: true))
        }
        for position in endpoints.indices {
            guard let state = states[endpoints[position].name] else { continue }
            endpoints[position].state = state
            endpoints[position].inService = state == .inService
        }
        return endpoints
    }

    /// Always answers; a script that hangs makes even this hang.
    package func status(showsInventory: Bool) async -> ClusterStatus {
        calls += 1
        thread = (try? String(contentsOfFile: "/proc/thread-self/comm", encoding: .utf8)) ?? ""
        if case .hang = script { await hang() }
        var status = ClusterStatus(
            cluster: "local", node: node, quorum: true, leader: NodeID(2), term: Term(7),
            commitIndex: LogIndex(42), appliedIndex: LogIndex(41),
            nodes: [
                NodeStatus(
                    id: NodeID(1), role: .follower, state: .alive, address: "127.0.0.1:7101",
                    api: api.first, isLocal: node == NodeID(1), term: Term(7)),
                NodeStatus(
                    id: NodeID(2), role: .leader, state: .alive, address: "127.0.0.1:7102",
                    api: api.last, isLocal: node == NodeID(2), term: Term(7), matchIndex: LogIndex(42)),
            ],
            endpoints: endpointList, keyStores: stores, masterKeys: keys,
            warnings: ["hsm-b needs an operator"], ageMilliseconds: age,
            machine: MachineStatus(clockMilliseconds: 0, freeBytes: 1 << 40, backupAt: nil))
        status.recovery = RecoverySummary()
        status.recovery?.recoveryKeys = 1
        status.recovery?.rotationDueAt = 4_000_000_000
        status.conditions = [
            Condition(.endpointUnavailable, .warning, "hsm-b needs an operator", remedy: "correct the PIN")
        ]
        status.availability = ClusterAvailability(
            useKeys: .init(.yes, "On hsm-a."), createKeys: .init(.no, "Too few HSMs."),
            nextFailure: .init(.keyUse, "Losing hsm-a."))
        return status
    }

    /// The two nodes.
    package func nodes() async -> [NodeStatus] {
        let nodes = await status().nodes
        return isAlone ? Array(nodes.prefix(1)) : nodes
    }

    /// Holds nothing.
    package func backup(isProvisional: Bool) async throws(ManagementError) -> Backup {
        try await act()
        return Backup(file: BackupEnvelope.seal([]), index: LogIndex(41), ageMilliseconds: age)
    }

    /// Knows node 2, which leads already.
    package func transferLeadership(
        _ request: TransferLeadership, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        requestIDs.append(requestID)
        try await act()
        guard request.to ?? NodeID(2) == NodeID(2) else {
            throw ManagementError(.nodeUnknown, detail: "No voter has the number \(request.to ?? node).")
        }
        return await status().nodes
    }

    /// Takes any node.
    package func addNode(
        _ request: AddNode, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        requestIDs.append(requestID)
        try await act()
        let added = NodeStatus(
            id: request.id, role: .follower, state: .unknown, address: request.address, api: request.api,
            membership: .learner, isLocal: false)
        return await status().nodes + [added]
    }

    /// Knows the two nodes.
    package func promoteNode(
        _ id: NodeID, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        requestIDs.append(requestID)
        try await act()
        let nodes = await status().nodes
        guard nodes.contains(where: { $0.id == id }) else {
            throw ManagementError(.nodeUnknown, detail: "No node has the number \(id).")
        }
        return nodes
    }

    package func migrate(_ request: MigrateControlPlane, requestID: RequestID) async throws(ManagementError)
        -> ControlPlaneStatus
    {
        requestIDs.append(requestID)
        try await act()
        return ControlPlaneStatus(engine: request.to, available: true)
    }

    /// Returns the site as declared.
    package func declareSite(_ name: String, isDown: Bool, requestID: RequestID) async throws(ManagementError)
        -> [SiteStatus]
    {
        requestIDs.append(requestID)
        try await act()
        return [SiteStatus(name: name, declaredDown: isDown, nodes: [], endpoints: [], inService: [])]
    }

    /// Leaves the other node.
    package func removeNode(
        _ id: NodeID, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        requestIDs.append(requestID)
        try await act()
        return await status().nodes.filter { $0.id != id }
    }

    /// The two endpoints.
    package func endpoints() async throws(ManagementError) -> [EndpointStatus] {
        try await act()
        return endpointList
    }

    /// The key stores made so far.
    package func keyStores() async throws(ManagementError) -> [KeyStoreStatus] {
        try await act()
        return stores
    }

    /// The master keys made so far.
    package func masterKeys() async throws(ManagementError) -> [MasterKeyStatus] {
        try await act()
        return keys
    }

    /// Makes a key store, once for each name.
    package func createKeyStore(
        _ request: CreateKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        requestIDs.append(requestID)
        try await act()
        guard !stores.contains(where: { $0.name == request.name }) else {
            throw ManagementError(.keyStoreExists, detail: "'\(request.name)' exists.")
        }
        for index in stores.indices { stores[index].active = false }
        var store = KeyStoreStatus(
            name: request.name, active: true, minimumReplicas: request.minimumReplicas ?? 2, masterKeys: 0)
        store.kind = request.kind
        store.replaced = stores.last?.name
        stores.append(store)
        return store
    }

    /// Notes the request, and makes a key as a generation would.
    package func importMasterKey(
        _ request: ImportMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        imported.append(request)
        return try await generateMasterKey(
            GenerateMasterKey(algorithm: request.algorithm, parameters: request.parameters),
            requestID: requestID)
    }

    /// The input itself as the key. Knows every master key but 'none'.
    package func diversify(
        _ request: DiversifyKey, within patience: Duration
    ) async throws(ManagementError) -> DiversifiedKey {
        try await act()
        guard request.master != "none" else {
            throw ManagementError(.masterKeyUnknown, detail: "No usable master key is labelled 'none'.")
        }
        let input = Hex.encode(request.request.input).uppercased()
        return DiversifiedKey(
            master: request.master, method: request.request.method.rawValue, bits: 128,
            key: request.reveals ? input : nil, kcv: "66E94B")
    }

    package func diversify(
        _ requests: [DiversifyKey], within patience: Duration
    ) async -> [Result<DiversifiedKey, ManagementError>] {
        var results: [Result<DiversifiedKey, ManagementError>] = []
        for request in requests {
            do throws(ManagementError) {
                results.append(.success(try await diversify(request, within: patience)))
            } catch { results.append(.failure(error)) }
        }
        return results
    }

    /// Makes a master key, once for each request id.
    package func generateMasterKey(
        _ request: GenerateMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        requestIDs.append(requestID)
        try await act()
        if let earlier = requests[requestID] {
            guard earlier == request, let key = keys.first(where: { $0.requestID == requestID }) else {
                throw ManagementError(.requestIDConflict, detail: "\(requestID) made another key.")
            }
            return key
        }
        requests[requestID] = request
        for index in keys.indices { keys[index].active = false }
        let number = 4_099 + UInt64(keys.count)
        let key = MasterKeyStatus(
            label: "CMS MK \(number)", keyID: number, algorithm: request.algorithm, kcv: "66E94B",
            active: true,
            state: .active, createdAt: Timestamp.text(secondsSince1970: 1_795_572_669),
            keyStore: stores.first { $0.active }?.name ?? "main", comment: request.parameters.comment,
            origin: EndpointName("hsm-a"), requestID: requestID,
            replicas: [
                ReplicaStatus(endpoint: EndpointName("hsm-a"), verified: true),
                ReplicaStatus(endpoint: EndpointName("hsm-b"), verified: false, error: "out of service"),
            ])
        keys.append(key)
        return key
    }

    /// Takes new names only.
    package func addEndpoint(
        _ request: AddEndpoint, requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus {
        requestIDs.append(requestID)
        try await act()
        let isTaken = endpointList.contains { $0.name == request.name }
        guard !isTaken else {
            throw ManagementError(.endpointExists, detail: "'\(request.name)' exists.")
        }
        added[request.name] = request
        states[request.name] = .receivingKeys
        return try known(request.name)
    }

    /// Keeps hsm-a, which its key needs, unless forced.
    func removeEndpoint(_ name: EndpointName, _ removal: RemoveEndpoint, _ requestID: RequestID)
        async throws(ManagementError) -> EndpointStatus
    {
        guard name != EndpointName("hsm-a") || removal.force else {
            throw ManagementError(.endpointNeeded, detail: "CMS MK 4099 needs \(name).")
        }
        return try await move(name, to: .removed, requestID)
    }

    func unchanged(_ name: EndpointName) async throws(ManagementError) -> EndpointStatus {
        try await act()
        return try known(name)
    }

    /// hsm-a is well, the others lack a mechanism.
    package func checkEndpoint(_ name: EndpointName) async throws(ManagementError) -> EndpointCheck {
        try await act()
        _ = try known(name)
        guard name != EndpointName("hsm-a") else {
            let login = EndpointCheck.Step(
                "login", .passed, detail: "server connection successfully established")
            let key = EndpointCheck.Key(label: "CMS MK 4099", outcome: .verified, detail: "KCV 66E94B")
            return EndpointCheck(endpoint: name, node: node, steps: [login], masterKeys: [key])
        }
        let step = EndpointCheck.Step(
            "mechanisms", .failed, detail: "the token lacks CKM_AES_KEY_WRAP", whatToDo: "Enable it.")
        return EndpointCheck(endpoint: name, node: node, steps: [step])
    }

    func move(
        _ name: EndpointName, to state: EndpointState, _ requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus {
        requestIDs.append(requestID)
        try await act()
        _ = try known(name)
        states[name] = state
        return try known(name)
    }

    private func known(_ name: EndpointName) throws(ManagementError) -> EndpointStatus {
        guard let found = endpointList.first(where: { $0.name == name }) else {
            throw ManagementError(.endpointUnknown, detail: "No endpoint is called '\(name)'.")
        }
        return found
    }
}
