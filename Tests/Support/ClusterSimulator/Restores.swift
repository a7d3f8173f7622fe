import ClusterModel
import KeyCatalog
import NodeCore
import Raft

// Some seeds end with a disaster. A backup from an arbitrary log entry is restored on one node, against the tokens as
// the run left them. The restored cluster first runs as a drill, then takes over, recovers the newer keys and replaces
// every HSM, while calls fail and the node crashes. No acknowledged key may be destroyed or lose its sources.

/// A uniform sample of the catalogs of a run.
struct BackupSample {
    var dice: Dice
    var count = 0
    var chosen: (catalog: Catalog, index: LogIndex, term: Term)?

    mutating func offer(_ catalog: Catalog, _ index: LogIndex, _ term: Term) {
        count += 1
        if dice.below(count) == 0 { chosen = (catalog, index, term) }
    }
}

extension Simulation {
    static let recoveryKey = TransportPublicKey(
        modulus: [UInt8](repeating: 0xFF, count: 256), publicExponent: [1, 0, 1])

    func endWithRestore() {
        guard options.bug == nil, backups.dice.chance(0.25), let (catalog, index, term) = backups.chosen
        else { return }
        let restored = Simulation(options)
        restored.now = now
        restored.lastFresh = lastFresh
        restored.tokens = tokens
        let backup = CatalogBackup(
            cluster: "simulated", node: NodeID(1), madeAt: 0, index: index, term: term, rows: catalog.allRows)
        restored.recover(
            from: backup, acknowledged: checker.catalog.keysInOrder.filter { $0.state == .usable })
        count(catalog.pendingKeys.isEmpty ? "restore" : "restore with a pending key")
        for name in ["quarantined key recovered", "HSM replaced"] { coverage[name] = restored.coverage[name] }
        trace += restored.trace
        mix(restored.traceHash)
        if let violation = restored.violation { fail("after a restore of entry \(index): \(violation)") }
    }

    /// Why a key has fewer exportable objects on the tokens than the settings ask for.
    func whySourcesAreMissing(in catalog: Catalog) -> String? {
        guard catalog.recovery.settings != nil else { return nil }
        for key in catalog.keysInOrder where key.state == .usable && !key.sources.isEmpty {
            guard let identity = key.generated?.identity else { continue }
            let able = tokens.filter {
                key.verifiedEndpoints.contains($0.name) && catalog.canBeSource(key, on: $0.name)
            }
            let count = able.count { $0.isSource(of: identity) && key.sources.contains($0.name) }
            if count < min(key.repairSources, able.count) { return "\(key.label) has \(count) sources" }
        }
        return nil
    }

    private var restoredCatalog: Catalog? { nodes[0].node?.catalog }

    private func recover(from backup: CatalogBackup, acknowledged: [ManagedKey]) {
        func contents() -> [[[UInt8]: [KeySpecification]]] {
            tokens.map { $0.objects.mapValues { $0.map(\.specification) } }
        }
        let before = contents()
        let isInUse = tokens.map { $0.marker != nil || !$0.objects.isEmpty }
        checker.protectedAfterRestore = Set(tokens.flatMap(\.objects.keys))
        install(backup)

        note("the drill begins")
        for endpoint in tokens.indices where dice.chance(0.7) {
            takeAway(endpoint, for: 25_000_000, replaced: false)
        }
        run(until: now + 30_000_000)
        if tokens.indices.allSatisfy({ isInUse[$0] }) { send(newKey()) }
        run(until: now + 15_000_000)
        let after = contents()
        for position in tokens.indices where isInUse[position] && before[position] != after[position] {
            return fail("\(tokens[position].name) was changed before it was taken over")
        }

        takeOverAll()
        repeating(.enrolRecoveryKey(name: "vault", Self.recoveryKey)) { !$0.recovery.recoveryKeys.isEmpty }
        guard violation == nil, restoredCatalog?.activeKeyStore?.isSoftware == false else { return }
        generateAnother(besides: acknowledged)
        for key in acknowledged where key.application == nil { recoverIfQuarantined(key) }
        settle()
        for endpoint in tokens.indices where violation == nil { replace(endpoint) }
    }

    private func install(_ backup: CatalogBackup) {
        (swarm.nodes, swarm.endpoints, swarm.crashAtStep, swarm.reinstallation) = (1, tokens.count, 0, 0)
        (swarm.disk, swarm.races, swarm.laterRaces) = (.init(), .init(), .init())
        swarm.callFault = min(swarm.callFault, 0.03)
        nodes = [SimulatedNode(number: 0, endpoints: tokens.count)]
        nodes[0].records = [record(of: 0)]
        for endpoint in tokens.indices { nodes[0].hosts[endpoint].pin = tokens[endpoint].pin }
        guard var catalog = try? Catalog(rows: backup.rows) else { return fail("the backup cannot be read") }
        let (id, index) = (nodes[0].id, backup.index.next)
        catalog.beginLineage(2, founder: id, records: nodes[0].records, at: index)
        catalog.beginIncarnation(cluster: backup.cluster, from: backup, on: id, at: moment(of: 0).wallClock)
        let snapshot = SnapshotMetadata(
            lastIndex: index, lastTerm: backup.term,
            configuration: VoterConfiguration(voters: [id], learners: [], lineage: 2))
        var disk = SimulatedDisk()
        disk.catalog = .init(appliedIndex: index, appliedTerm: backup.term, installed: snapshot)
        disk.catalog.write(catalog.allRows)
        (disk.syncedCatalog, disk.hardState, disk.isNew) = (disk.catalog, HardState(term: backup.term), false)
        disk.install(snapshot)
        nodes[0].disk = disk
        start(0)
    }

    private func takeOverAll() {
        for name in tokens.map(\.name) {
            wait(for: "\(name) to be taken over") { catalog in
                send(.retryLogin(name))
                send(.enableEndpoint(name))
                send(.change(.recovery(.takeOver([name]), at: 0)))
                return catalog.isWritable(name) && catalog.endpoints[name]?.isInService == true
            }
        }
    }

    private func newKey() -> ClientRequest {
        .generateKey(
            .init(
                requestID: freshIdentifier(of: 2, nil), keyStore: nil, algorithm: .aes256,
                parameters: .init(comment: "new")))
    }

    private func generateAnother(besides acknowledged: [ManagedKey]) {
        wait(for: "a new key") { catalog in
            let created = catalog.keysInOrder.filter { $0.comment == "new" && $0.state == .usable }
            for key in created {
                if acknowledged.contains(where: { $0.label == key.label }) {
                    fail("\(key.label) was given to another key")
                }
                if catalog.awaitsEscrow(key) { fail("\(key.label) was activated before it was wrapped") }
            }
            if created.isEmpty, catalog.pendingKeys.isEmpty { send(newKey()) }
            return !created.isEmpty
        }
    }

    /// Does what the recovery service does with the objects that it finds.
    private func recoverIfQuarantined(_ original: ManagedKey) {
        guard let catalog = restoredCatalog, let generated = original.generated, original.sealed == nil,
            catalog.keys[original.operation]?.isQuarantined != false
        else { return }
        var key = catalog.keys[original.operation] ?? original
        key.replicas = [:]
        for token in tokens where token.objects[generated.identity.bytes] != nil {
            _ = key.addFound(
                generated.identity, on: token.name, generated.proof,
                isExtractable: token.isSource(of: generated.identity),
                at: 0)
        }
        repeating(.recover(key)) { $0.keys[key.operation]?.state == .usable }
        count("quarantined key recovered")
    }

    private func replace(_ endpoint: Int) {
        let name = tokens[endpoint].name
        let keys = (restoredCatalog ?? Catalog()).keysInOrder.filter { $0.state == .usable }
        guard tokens[endpoint].profile == nil, keys.allSatisfy({ $0.sources.count > 1 }) else { return }
        let isPlanned = dice.chance(0.5)
        note("\(name) is \(isPlanned ? "removed and replaced" : "zeroized")")
        if isPlanned {
            wait(for: "the removal of \(name)") { catalog in
                if catalog.endpoints[name]?.withdrawal == .removed { return true }
                send(
                    catalog.endpoints[name]?.withdrawal == nil
                        ? .drainEndpoint(name) : .removeEndpoint(name, isForced: true))
                return false
            }
        }
        tokens[endpoint].zeroize()
        interrupt(0, endpoint, .tokenAway)
        wait(for: "\(name) to be enrolled again") { catalog in
            if isPlanned { send(.enableEndpoint(name)) }
            if catalog.endpoints[name]?.standing?.ownership.isZeroized == true {
                send(.change(.recovery(.refill([name]), at: 0)))
            }
            return catalog.endpoints[name]?.transportKey?.modulus == tokens[endpoint].modulus
        }
        settle()
        for key in keys {
            guard let identity = key.generated?.identity,
                tokens.count(where: { $0.isSource(of: identity) }) < 2
            else { continue }
            fail("\(key.label) has lost a source through the replacement of \(name)")
        }
        count("HSM replaced")
    }

    /// Waits until every key has all its replicas, its sources and its wrapped copy.
    private func settle() {
        if dice.chance(0.5) {
            plan(after: dice.between(1, 2_000_000), "crash") { $0.crash(0, restartAfter: 500_000) }
        }
        run(until: now + 4_000_000)
        isFaulty = false
        run(until: max(now, lastLateEffect))
        wait(for: "replicas, sources and wrapped copies") { catalog in
            whySourcesAreMissing(in: catalog) == nil && catalog.pendingKeys.isEmpty
                && catalog.keysInOrder.allSatisfy { key in
                    key.state != .usable || key.sources.isEmpty
                        || !catalog.awaitsEscrow(key) && !tokens.contains { catalog.lacks(key, on: $0.name) }
                }
        }
        isFaulty = true
    }

    /// Nobody waits for the response.
    func send(_ request: ClientRequest, to number: Int = 0) {
        nodes[number].lastRequest += 1
        let id = ClientRequestID(nodes[number].lastRequest)
        post(.request(request, id: id, freshIdentifier: freshIdentifier(of: 3, nil)), to: number)
    }

    private func repeating(_ command: RecoveryCommand, until isDone: (Catalog) -> Bool) {
        wait(for: String("\(command)".prefix(120))) { catalog in
            if isDone(catalog) { return true }
            send(.change(.recovery(command, at: 0)))
            return false
        }
    }

    private func wait(for what: @autoclosure () -> String, _ isDone: (Catalog) -> Bool) {
        let end = now + 900_000_000
        while violation == nil {
            // Rows trail the log after a crash, and a repeated request may still be in it.
            if let node = nodes[0].node, node.isLeader, node.appliedIndex == node.raft.lastIndex,
                isDone(node.catalog)
            {
                return
            }
            guard now < end else { return fail("liveness: still waiting for \(what())") }
            run(until: now + 500_000)
        }
    }
}
