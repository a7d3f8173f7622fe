import ClusterModel
import KeyCatalog
import NodeCore
import Raft
import WireFormat

// Watches every step with eyes that no node has: all logs, all disks, all tokens, everything that clients
// were told. The promises of consensus are those of Ongaro & Ousterhout, figure 3; those of the catalog and
// of key generation are the project's own. A second catalog, fed with the committed log, says what is true.

/// The state of all checks.
struct Checker {
    /// The catalog after every entry that any node has applied.
    var catalog = Catalog()
    /// The last entry in it.
    var applied = LogIndex.zero
    /// Who votes after it.
    var configuration: VoterConfiguration
    /// Who may come to vote, since somebody asked for it.
    var mayVote: Set<NodeID>
    /// Who was ever a member, a voter, and left out of a committed configuration.
    var wasMember: Set<NodeID>
    var wasVoter: Set<NodeID>
    var wasOut: Set<NodeID> = []
    /// The highest log position that an acknowledgement or a read has shown to a client.
    var acknowledged = LogIndex.zero

    /// All votes that were ever sent.
    var votes = VoteRegister()
    /// In a restored cluster, the objects that it found on the tokens. Its log has no history to compare with.
    var protectedAfterRestore: Set<[UInt8]>?
    /// The last term that a leader was elected in.
    private(set) var latestLeader = Term.zero

    private var gossip = GossipWatch()
    private var history: [AppliedEntry] = []
    /// The term of the node that first knew each entry to be committed: at least that of the leader who did it.
    private var committedIn: [Term] = []
    private var leaders: [Term: NodeID] = [:]
    private var commits: [LogIndex]
    private var appliedIndices: [LogIndex]
    private var wasLeader: [Bool]
    private var entries: [EntryName: (payload: Payload, previous: Term)] = [:]
    private var intents: Set<OperationID> = []
    private var labels: Set<UInt64> = []
    private var usable: [RequestID: OperationID] = [:]
    private var usableAt: [OperationID: LogIndex] = [:]
    private var usableIdentities: [[UInt8]: OperationID] = [:]
    private var storeAt: [String: LogIndex] = [:]
    /// When each object that is an orphan was first seen to be one.
    private(set) var orphanSince: [String: VirtualTime] = [:]
    /// Where each of them stands.
    private(set) var orphans: [String: FoundOrphan] = [:]

    /// The state of each node's catalog that was compared last.
    private var compared: [Int: Compared] = [:]

    private struct Compared: Equatable {
        var life: Int
        var index: LogIndex
    }

    private struct EntryName: Hashable {
        var index: LogIndex
        var term: Term
    }

    init(nodes: Int, voters: [NodeID]) {
        configuration = VoterConfiguration(voters: voters)
        mayVote = Set(voters)
        wasMember = mayVote
        wasVoter = mayVote
        commits = Array(repeating: .zero, count: nodes)
        appliedIndices = commits
        wasLeader = Array(repeating: false, count: nodes)
    }

    // MARK: Consensus

    mutating func restarted(_ number: Int, _ simulation: Simulation) {
        guard protectedAfterRestore == nil else { return }
        guard let node = simulation.nodes[number].node else { return }
        commits[number] = node.raft.commitIndex
        appliedIndices[number] = node.appliedIndex
        wasLeader[number] = false
        if node.appliedIndex == applied, node.catalog != catalog {
            simulation.fail("node \(node.settings.id) read another catalog from its rows than it had written")
        }
    }

    mutating func stepped(_ number: Int, _ effects: NodeEffects, _ simulation: Simulation) {
        guard protectedAfterRestore == nil else { return }
        // Most steps change nothing of interest; a copy of the node would cost more than the step.
        guard let commit = simulation.nodes[number].node?.log.commitIndex else { return }
        if commit < commits[number] {
            simulation.fail("node \(number + 1) moved its commit index back to \(commit)")
        }
        let hasMoved = commit > commits[number]
        commits[number] = commit
        if hasMoved, let raft = simulation.nodes[number].node?.raft, raft.isLeader {
            simulation.checkCommitIsSafe(raft)
        }
        guard effects.roleChanged || !effects.applied.isEmpty else { return }
        guard let raft = simulation.nodes[number].node?.raft else { return }
        if effects.roleChanged { roleChanged(number, raft, simulation) }
        for entry in effects.applied { applied(entry, number, raft, simulation) }
    }

    private mutating func roleChanged(_ number: Int, _ raft: Consensus, _ simulation: Simulation) {
        let isLeader = raft.isLeader
        defer { wasLeader[number] = isLeader }
        guard isLeader else { return }
        if let other = leaders[raft.term], other != raft.id {
            simulation.fail("nodes \(other) and \(raft.id) both lead term \(raft.term)")
        }
        if leaders[raft.term] == nil {
            simulation.count("leader elected")
            // Leader completeness: what was committed in earlier terms is there. A vote that comes late can make
            // a leader when a later term has gone on already. The last entry implies the rest (log matching).
            let position = committedIn.lastIndex { $0 < raft.term }
            if let last = position.map({ history[$0] }),
                last.index > raft.snapshot?.lastIndex ?? .zero, raft.term(at: last.index) != last.term
            {
                simulation.fail(
                    "node \(raft.id) leads term \(raft.term) without committed entry \(last.index)")
            }
        }
        leaders[raft.term] = raft.id
        latestLeader = max(latestLeader, raft.term)
    }

    /// A node may not decide to delete what is committed. Asked when it decides: a disk that stalls carries it out when
    /// others may have committed the entry, without this copy.
    func willOrder(_ number: Int, _ batch: PersistBatch, _ simulation: Simulation) {
        guard let from = batch.truncateFrom else { return }
        let disk = simulation.nodes[number].disk
        var log = Array(disk.entries(from: .zero.next))
        for job in disk.logWork + disk.logQueue {
            switch job {
            case .write(let earlier):
                if let cut = earlier.truncateFrom { log.removeAll { $0.index >= cut } }
                log += earlier.entries
            case .compact, .install: break
            }
        }
        for entry in log where entry.index >= from && entry.index <= applied {
            if history[Int(entry.index.rawValue) - 1].term == entry.term {
                return simulation.fail(
                    "node \(simulation.nodes[number].id) deletes committed entry \(entry.index)")
            }
        }
    }

    /// Log matching: entries of the same index and term are the same, and so are their predecessors.
    mutating func willWrite(_ number: Int, _ batch: PersistBatch, _ simulation: Simulation) {
        let disk = simulation.nodes[number].disk
        let id = simulation.nodes[number].id
        if let hardState = batch.hardState {
            if hardState.term < disk.hardState.term {
                return simulation.fail("node \(id) went back from term \(disk.hardState.term)")
            }
            if hardState.term == disk.hardState.term, let vote = disk.hardState.votedFor,
                hardState.votedFor != vote
            {
                return simulation.fail("node \(id) changed its vote in term \(hardState.term)")
            }
        }
        let end = min(disk.lastIndex, batch.truncateFrom?.previous ?? disk.lastIndex)
        var previous = end == .zero ? .zero : disk.term(at: end) ?? .zero
        var expected = end.next
        for entry in batch.entries {
            guard entry.index == expected else {
                return simulation.fail("node \(id) writes entry \(entry.index) where \(expected) comes next")
            }
            let name = EntryName(index: entry.index, term: entry.term)
            if let known = entries[name], known.payload != entry.payload || known.previous != previous {
                return simulation.fail(
                    "entry \(entry.index) of term \(entry.term) is not the same on all nodes")
            }
            entries[name] = (entry.payload, previous)
            previous = entry.term
            expected = entry.index.next
        }
    }

    /// A snapshot replaces a node's state: it has to be the truth, and may take back nothing that is committed.
    func willInstall(
        _ number: Int, _ metadata: SnapshotMetadata, over node: Node, _ simulation: Simulation
    ) {
        guard metadata.lastIndex > node.raft.commitIndex, metadata.lastIndex > node.appliedIndex else {
            return simulation.fail("node \(number + 1) installs a snapshot of what it has already")
        }
        let disk = simulation.nodes[number].disk
        let beyond = disk.entries(from: metadata.lastIndex.next)
        // Raft §7: such a log continues the snapshot, and the node may have acknowledged all of it.
        if !beyond.isEmpty, disk.term(at: metadata.lastIndex) == metadata.lastTerm {
            return simulation.fail(
                "node \(number + 1) installs a snapshot up to \(metadata.lastIndex) and loses what its log holds "
                    + "after it")
        }
        if let entry = beyond.first, entry.index <= applied,
            history[Int(entry.index.rawValue) - 1].term == entry.term
        {
            return simulation.fail("node \(number + 1) replaces committed entry \(entry.index) by a snapshot")
        }
        guard metadata.lastIndex <= applied,
            history[Int(metadata.lastIndex.rawValue) - 1].term == metadata.lastTerm
        else {
            return simulation.fail("node \(number + 1) installs a snapshot of what is not committed")
        }
    }

    /// Called when the node has taken the snapshot over.
    mutating func installed(_ number: Int, _ metadata: SnapshotMetadata, _ simulation: Simulation) {
        guard let node = simulation.nodes[number].node else { return }
        if node.appliedIndex < metadata.lastIndex {
            simulation.fail("node \(number + 1) did not take over a snapshot up to \(metadata.lastIndex)")
        }
        appliedIndices[number] = max(appliedIndices[number], metadata.lastIndex)
        if node.appliedIndex == applied, node.catalog != catalog {
            simulation.fail("node \(number + 1) has another catalog after a snapshot up to \(applied)")
        }
    }

    private mutating func applied(
        _ entry: AppliedEntry, _ number: Int, _ raft: Consensus, _ simulation: Simulation
    ) {
        guard entry.index == appliedIndices[number].next else {
            return simulation.fail("node \(raft.id) applied \(entry.index) after \(appliedIndices[number])")
        }
        appliedIndices[number] = entry.index
        guard entry.index > applied else {
            if history[Int(entry.index.rawValue) - 1] != entry {
                simulation.fail("node \(raft.id) applied another entry \(entry.index) than others did")
            }
            return
        }
        guard let logged = raft.entry(at: entry.index), logged.term == entry.term else {
            return simulation.fail("node \(raft.id) applied entry \(entry.index), which is not in its log")
        }
        checkDurability(of: entry, number, raft, simulation)
        applied = entry.index
        history.append(entry)
        committedIn.append(raft.term)
        var changes: [RowChange] = []
        if case .command(let bytes) = logged.payload,
            let command = try? CBORDecoder.decode(CatalogCommand.self, from: bytes)
        {
            simulation.note("entry \(entry.index): \("\(command)".prefix(260))")
            let outcome = catalog.apply(command, term: entry.term, index: entry.index, changes: &changes)
            if case .refused(let refusal) = outcome { simulation.note("  refused: \(refusal)") }
            committed(command.plain, outcome, simulation)
        }
        if case .configuration(let configuration) = logged.payload {
            simulation.note("entry \(entry.index): \(configuration)")
            take(configuration, simulation)
            let membership = Membership(
                voters: configuration.voters, learners: configuration.learners, index: entry.index)
            catalog.apply(membership, changes: &changes)
        }
        simulation.backups.offer(catalog, entry.index, entry.term)
        if changes != entry.changes {
            simulation.fail("node \(raft.id) made another change of entry \(entry.index) than it should")
        }
    }

    // MARK: Catalog and keys

    private mutating func committed(
        _ command: CatalogCommand, _ outcome: CatalogOutcome, _ simulation: Simulation
    ) {
        if case .key(let key) = outcome { simulation.checkBackup(of: key, in: catalog) }
        switch (command, outcome) {
        case (.dropReplica(_, let name, ManagedKey.Replica.damaged), .key(let key)):
            simulation.checkExclusion(of: key, on: name)
        case (.beginKey(let intent), .key(let key)), (.beginImport(let intent, _), .key(let key)),
            (.beginSealed(let intent, _, _, _), .key(let key)):
            guard key.operation == intent.operation, intents.insert(key.operation).inserted else { return }
            // An application may take a label again that a failed key had; nobody was ever given that one.
            let isTaken = !labels.insert(key.number).inserted
            let isInUse = catalog.masterKeysInOrder.contains {
                $0.number == key.number && $0.operation != key.operation
                    && ($0.state == .usable || $0.state == .pending)
            }
            if isTaken, key.template == nil || isInUse {
                simulation.fail("the number of \(key.label) was given out twice")
            }
            // A sealed key is usable at once where a software key store is in use.
            if key.state == .usable { activated(key, simulation) }
        case (.switchKeyStore, .keyStore(let store)):
            simulation.count("key store switched")
            checkComplete(store, simulation)
        case (.addKeyStore, .keyStore(let store)):
            if storeAt[store.name] == nil { storeAt[store.name] = applied }
        case (.recordGenerated(_, _, let name, _, _), .key(let key)):
            simulation.loseOrigin(name)
            simulation.loseOriginOfLaterAttempt(key, name)
        case (.reportLogin(let name, _, .abandoned), .done):
            // Nobody knows whether the PIN was tried; another node may.
            guard let endpoint = simulation.tokens.firstIndex(where: { $0.name == name }) else { return }
            simulation.tokens[endpoint].unknownTries += 1
        case (.enableEndpoint(let name), .done), (.addEndpoint(let name, _, _), .done):
            // An operator's word: what was known of a removed endpoint, rejections included, is forgotten.
            guard let endpoint = simulation.tokens.firstIndex(where: { $0.name == name }) else { return }
            simulation.tokens[endpoint].forgetTries()
        case (.hsm(.recordFault(let name, _)), _): simulation.checkFault(of: name)
        case (.activateKey, .key(let key)) where usableAt[key.operation] == nil:
            activated(key, simulation)
        default: break
        }
    }

    private mutating func activated(_ key: ManagedKey, _ simulation: Simulation) {
        simulation.count("key activated")
        usableAt[key.operation] = applied
        if let other = usable[key.requestID] {
            simulation.fail("request \(key.requestID) has two usable keys, \(other) and \(key.operation)")
        }
        usable[key.requestID] = key.operation
        guard let generated = key.generated else {
            return simulation.fail("\(key.label) became usable without having been generated")
        }
        usableIdentities[generated.identity.bytes] = key.operation
        let standing = key.verifiedEndpoints.filter { name in
            simulation.tokens.contains { $0.name == name && $0.objects[generated.identity.bytes] != nil }
        }
        guard standing.count >= key.minimumReplicas else {
            return simulation.fail(
                "\(key.label) became usable with \(standing.count) replicas of \(key.minimumReplicas)")
        }
        checkSecrets(of: key, simulation)
    }

    /// A store takes over only when it has every key.
    private func checkComplete(_ store: KeyStore, _ simulation: Simulation) {
        guard !store.isSoftware else { return }
        for key in catalog.masterKeysInOrder where key.state == .usable {
            let identity = key.generated?.identity.bytes ?? []
            let count = simulation.tokens.filter { $0.objects[identity] != nil }.count
            if count < store.minimumReplicas {
                simulation.fail("\(store.name) took over with \(count) replicas of \(key.label)")
            }
        }
    }

    /// All objects of a usable key are the same key, and have its proof. A corrupt HSM can leave other objects behind,
    /// which must not count as replicas.
    private func checkSecrets(of key: ManagedKey, _ simulation: Simulation) {
        guard let generated = key.generated else { return }
        let corruption = simulation.corruption
        let secrets = Set(
            simulation.tokens.flatMap { token in
                (token.objects[generated.identity.bytes] ?? []).map(\.secret).filter {
                    if let damage = corruption.damage[key.operation], damage == (token.number, $0) {
                        return false
                    }
                    return key.replicas[token.name]?.isVerified == true
                        || !corruption.wrongSecrets.contains($0)
                }
            })
        if secrets.count > 1 { simulation.fail("the replicas of \(key.label) are not the same key") }
        if !secrets.isDisjoint(with: corruption.wrongSecrets) {
            simulation.fail("\(key.label) has a wrong value from a corrupt HSM")
        }
        if corruption.wrongProbes.contains(generated.proof.probe) {
            simulation.fail("\(key.label) has a wrong proof from a corrupt HSM")
        }
    }

    mutating func destroyed(_ identity: [UInt8], count: Int, on name: EndpointName, _ simulation: Simulation)
    {
        guard count > 0 else { return }
        simulation.count("object destroyed")
        if let protected = protectedAfterRestore {
            if protected.contains(identity) {
                simulation.fail("an object on \(name) from before the restore was destroyed")
            }
            return
        }
        if let operation = usableIdentities[identity] {
            let label = catalog.keys[operation]?.label ?? "?"
            simulation.fail("the replica of the usable key \(label) on \(name) was destroyed")
        }
        // What is an orphan once, is one for good: an order to destroy may take effect at any time.
        guard let stamp = KeyIdentity(bytes: identity), !catalog.isOrphan(stamp) else { return }
        let label = catalog.keys[stamp.operation]?.label ?? "?"
        simulation.fail("an object of \(label) on \(name) was destroyed, which is no orphan")
    }

    // MARK: Clients

    mutating func answered(_ operation: ClientOperation, _ reply: ClientReply, _ simulation: Simulation) {
        switch (operation.kind, reply) {
        case (_, .refused(.generationFailed(let label, _))):
            guard let request = operation.kind.keyRequest else { break }
            let key = catalog.key(ofRequest: request)
            guard let key, key.label == label, case .failed = key.state else {
                return simulation.fail("a client was told that \(label) failed, which it did not")
            }
            return
        case (_, .refused): return
        case (.generate(let request), .key(let key)):
            guard key.requestID == request.requestID, key.master?.algorithm == request.algorithm else {
                return simulation.fail(
                    "a client that asked for \(request.requestID) was given \(key.label) of \(key.requestID)")
            }
            guard key.state == .usable, usable[request.requestID] == key.operation,
                let index = usableAt[key.operation]
            else {
                return simulation.fail("a client was given \(key.label), which is not usable")
            }
            acknowledged = max(acknowledged, index)
            return
        case (.sealKey(let seal), .key(let key)):
            return checkMade(key, seal.requestID, simulation)
        case (.importKey(let imported), .key(let key)), (.importObject(let imported, _), .key(let key)):
            return checkMade(key, imported.requestID, simulation)
        case (.object(_, let request), .key(let key)): return checkMade(key, request, simulation)
        case (.activateKeyStore, .keyStore), (.reseal, .keyStore), (.reseal, .done),
            (.credentials, .credentials):
            return
        case (.readCredential(let name), .credentialAnswer(let answer)):
            return simulation.judgeCredential(name, answer)
        case (.addKeyStore(let name, _, _), .keyStore(let store)):
            guard store.name == name, let index = storeAt[name] else {
                return simulation.fail("a client that asked for \(name) was given \(store.name)")
            }
            acknowledged = max(acknowledged, index)
            return
        case (.read, .catalog(let view)):
            return readAnswered(operation, view, simulation)
        case (.retryLogin, .done), (.transferLeadership, .done), (.change, .done): return
        case (.drainEndpoint, .done), (.enableEndpoint, .done), (.removeEndpoint, .done),
            (.addEndpoint, .done):
            return
        case (.addNode(let number), .done), (.promoteNode(let number), .done),
            (.removeNode(let number), .done):
            return changeAnswered(operation.kind, number, simulation)
        default: break
        }
        simulation.fail("\(operation.kind.brief) was answered with \(reply.brief)")
    }

    private mutating func checkMade(_ key: ManagedKey, _ request: RequestID, _ simulation: Simulation) {
        guard key.requestID == request, key.state == .usable, let index = usableAt[key.operation] else {
            return simulation.fail("a client that brought \(request) in was given \(key.label)")
        }
        acknowledged = max(acknowledged, index)
    }

    private mutating func readAnswered(
        _ operation: ClientOperation, _ view: CatalogView, _ simulation: Simulation
    ) {
        guard view.appliedIndex >= operation.floor else {
            return simulation.fail(
                "a read showed the catalog at \(view.appliedIndex), though \(operation.floor) had been seen "
                    + "before it was asked")
        }
        acknowledged = max(acknowledged, view.appliedIndex)
        if view.appliedIndex == applied, view.keys != catalog.masterKeysInOrder {
            simulation.fail("a read showed other keys than the log at \(applied) makes")
        }
        let shown = Set(view.keys.filter { $0.state == .usable }.map(\.operation))
        for (operation, index) in usableAt where index <= view.appliedIndex && !shown.contains(operation) {
            if catalog.keys[operation]?.master != nil { simulation.fail("a read lacks a usable master key") }
        }
    }

    // MARK: At intervals

    /// Compares whole states, which every step cannot afford. A catalog that was found to be right is compared again
    /// when something was applied to it, and at the end of each phase.
    mutating func compareAll(_ simulation: Simulation, isPhaseEnd: Bool = false) {
        for number in simulation.nodes.indices
        where simulation.nodes[number].node?.appliedIndex == applied {
            let state = Compared(life: simulation.nodes[number].life, index: applied)
            guard isPhaseEnd || compared[number] != state else { continue }
            compared[number] = state
            if simulation.nodes[number].node?.catalog != catalog {
                simulation.fail("node \(number + 1) has another catalog at \(applied)")
            }
        }
        for (_, operation) in usableIdentities.sorted(by: { $0.value < $1.value }) {
            guard let key = catalog.keys[operation], let identity = key.generated?.identity.bytes else {
                continue
            }
            guard key.state == .usable else {
                simulation.fail("\(key.label) was usable and is not any more")
                continue
            }
            checkSecrets(of: key, simulation)
            let count = simulation.tokens.filter { $0.objects[identity] != nil }.count
            if count < min(key.minimumReplicas, key.verifiedEndpoints.count) {
                simulation.fail("\(key.label) has \(count) replicas left")
            }
        }
        findOrphans(simulation)
        gossip.compare(simulation, except: wasOut)
    }

    private mutating func findOrphans(_ simulation: Simulation) {
        var found: [String: VirtualTime] = [:]
        orphans = [:]
        for token in simulation.tokens {
            for bytes in token.identities {
                guard let identity = KeyIdentity(bytes: bytes), catalog.keys[identity.operation] != nil else {
                    simulation.fail("an object on \(token.name) belongs to no operation of the catalog")
                    continue
                }
                guard catalog.isOrphan(identity) else { continue }
                let rowKey = Orphan.rowKey(token.name, identity)
                found[rowKey] = orphanSince[rowKey] ?? simulation.now
                orphans[rowKey] = FoundOrphan(
                    endpoint: token.number, identity: bytes,
                    visibleAt: token.objects[bytes]?.map(\.hiddenUntil).max() ?? 0)
                if orphanSince[rowKey] == nil { simulation.count("orphan") }
            }
        }
        orphanSince = found
    }

    /// Orphans that stand on a token and that the catalog does not report.
    var unreportedOrphans: [String] {
        orphanSince.keys.sorted().filter { rowKey in
            guard let orphan = catalog.orphans[rowKey] else { return true }
            return orphan.state == .destroyed
        }
    }
}
