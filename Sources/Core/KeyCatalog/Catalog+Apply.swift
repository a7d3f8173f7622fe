import ClusterModel

// The rules of the catalog. The safety of generation rests on three of them: a label number is given out once
// and never again; the first attempt that the log names as generated wins; activation is refused unless the
// minimum of verified replicas stands, and is never undone.

extension Catalog {
    /// Applies the command of the log entry (`term`, `index`) and appends the changed rows to `changes`.
    /// Deterministic; a refused command changes nothing.
    package mutating func apply(
        _ command: CatalogCommand, term: Term, index: LogIndex, changes: inout [RowChange]
    ) -> CatalogOutcome {
        do {
            switch command {
            case .registerEndpoint(let name):
                return try register(name, &changes)
            case .enrolEndpoint(let name, let serial, let label, let transportKey):
                return try updateEndpoint(name, &changes) { endpoint in
                    endpoint.serialNumber = endpoint.serialNumber ?? serial
                    endpoint.tokenLabel = endpoint.tokenLabel ?? label
                    endpoint.transportKey = endpoint.transportKey ?? transportKey
                }
            case .profileEndpoint(let name, let serial, let label, let profile):
                return try updateEndpoint(name, &changes) { endpoint in
                    endpoint.profile = profile
                    // With a transport key it is enrolled by that, and until then another token may be the right one.
                    guard profile.level == .keeps else { return }
                    endpoint.serialNumber = endpoint.serialNumber ?? serial
                    endpoint.tokenLabel = endpoint.tokenLabel ?? label
                }
            case .setService(let name, let isInService, let reason):
                return try setService(name, isInService, reason, &changes)
            case .claimLogin(let name, let node):
                return try claimLogin(name, node, index, &changes)
            case .reportLogin(let name, let node, let outcome):
                return try reportLogin(name, node, outcome, &changes)
            case .clearRejection(let name):
                forgetTrials(of: name, &changes)
                return try updateEndpoint(name, &changes) { endpoint in
                    endpoint.rejectedBy = nil
                    endpoint.wasAcceptedBefore = false
                    endpoint.loginClaim = nil
                }
            case .beginKey(let intent):
                return try beginKey(intent, importedCheckValue: nil, &changes)
            case .beginImport(let intent, let keyCheckValue):
                return try beginKey(intent, importedCheckValue: keyCheckValue, &changes)
            case .beginAttempt(let operation, let endpoint):
                return try beginAttempt(operation, endpoint, term, &changes)
            case .recordGenerated(let operation, let identity, let endpoint, let proof, let time):
                return try recordGenerated(operation, identity, endpoint, proof, time, &changes)
            case .recordReplica(
                let operation, let identity, let endpoint, let proof, let isExtractable, let time):
                return try recordReplica(operation, identity, endpoint, proof, isExtractable, time, &changes)
            case .discardGenerated(let operation, let identity):
                return try discardGenerated(operation, identity, &changes)
            case .dropReplica(let operation, let endpoint, let problem):
                return try dropReplica(operation, endpoint, problem, &changes)
            case .activateKey(let operation, let identity, let keyCheckValue):
                return try activate(operation, identity, keyCheckValue, &changes)
            case .failKey(let operation, let reason):
                return try fail(operation, reason, &changes)
            case .commentKey(let operation, let comment):
                return try changeComment(of: operation, to: comment, &changes)
            case .reportOrphan(let endpoint, let identity, let label):
                return try reportOrphan(endpoint, identity, label, &changes)
            case .destroyOrphan(let endpoint, let identity):
                return try moveOrphan(endpoint, identity, to: .destroying, &changes)
            case .orphanDestroyed(let endpoint, let identity):
                return try moveOrphan(endpoint, identity, to: .destroyed, &changes)
            case .reportDuplicate(let endpoint, let identity):
                return try reportDuplicate(endpoint, identity, &changes)
            case .removeDuplicates(let endpoint, let identity):
                return try moveDuplicate(endpoint, identity, to: .destroying, &changes)
            case .duplicatesRemoved(let endpoint, let identity):
                return try moveDuplicate(endpoint, identity, to: .destroyed, &changes)
            case .noteTransfer(let requestID):
                return noteTransfer(requestID, term, &changes)
            case .registerNode(let record):
                return try register(record, &changes)
            case .forgetNode(let node):
                return forgetNode(node, &changes)
            case .hsm(let command): return try apply(command, &changes)
            case .migrate(let migration): return apply(migration, term: term, index: index, &changes)
            case .topology(let command):
                return try apply(command, &changes)
            case .recovery(let command, let time):
                return try apply(command, at: time, term: term, &changes)
            case .partitions(let command, let requestID):
                return try apply(command, requestID, &changes)
            case .drainEndpoint(let name):
                return try drain(name, &changes)
            case .enableEndpoint(let name):
                return try enable(name, &changes)
            case .removeEndpoint(let name, let isForced):
                return try remove(name, isForced, &changes)
            case .addEndpoint(let name, let definition, let requestID):
                return try add(name, definition, requestID, &changes)
            case .tryEndpoint(let name, let definition):
                return try tryOut(name, definition, &changes)
            case .named(let command, _):
                return apply(command, term: term, index: index, changes: &changes)
            case .object(let request, let order):
                return try apply(request, order, &changes)
            case .keepObject(let key, let order, let keyCheckValue):
                return try beginObject(key, order, importedCheckValue: keyCheckValue, &changes)
            case .recordGeneratedObject(
                let operation, let identity, let endpoint, let proof, let attributes, let time):
                try checkBounds(attributes)
                _ = try recordGenerated(operation, identity, endpoint, proof, time, &changes)
                return try recordPublicHalf(operation, attributes, &changes)
            case .addKeyStore(let order):
                return try add(order, &changes)
            case .wantKeyStore(let name):
                return try want(name, &changes)
            case .switchKeyStore(let name):
                return try switchTo(name, &changes)
            case .abandonKeyStore(let name):
                return abandon(name, &changes)
            case .removeKeyStore(let name):
                return try removeKeyStore(name, &changes)
            case .beginSealed(let intent, let sealed, let proof, let isImported):
                return try beginSealed(intent, sealed, proof, isImported: isImported, &changes)
            case .credentials(let order):
                return try apply(order, &changes)
            case .beginAdoption(let intent, let source, let keyCheckValue):
                return try beginAdoption(intent, source, keyCheckValue, &changes)
            case .decideNumbering(let numbering):
                return try decide(numbering, &changes)
            case .reseal(let order):
                return try apply(order, &changes)
            case .access(let order):
                return try apply(order, &changes)
            case .audited(let command, let note):
                recovery.cause = cause(note)
                defer { recovery.cause = nil }
                return applyAudited(command, note, term: term, index: index, &changes)
            case .controlled(let command, let note):
                recovery.cause = cause(note)
                defer { recovery.cause = nil }
                return applyControlled(command, note, term: term, index: index, &changes)
            }
        } catch {
            return .refused(error)
        }
    }

    // MARK: Endpoints

    private mutating func register(
        _ name: EndpointName, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard endpoints[name] == nil else { return .done }
        guard endpoints.count < CatalogLimits.endpoints else { throw .outOfBounds("too many endpoints") }
        store(EndpointRecord(name: name, isInService: false, wasInService: false), &changes)
        return .done
    }

    private mutating func updateEndpoint(
        _ name: EndpointName, _ changes: inout [RowChange], _ body: (inout EndpointRecord) -> Void
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var endpoint = try presentEndpoint(name)
        body(&endpoint)
        store(endpoint, &changes)
        return .done
    }

    private mutating func setService(
        _ name: EndpointName, _ isInService: Bool, _ reason: String?, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var endpoint = endpoints[name] else { throw .endpointUnknown(name) }
        guard !isInService || endpoint.withdrawal == nil && undeclaredTwin(of: name) == nil else {
            throw .endpointWithdrawn(name)
        }
        let changed = endpoint.isInService != isInService
        endpoint.isInService = isInService
        endpoint.wasInService = endpoint.wasInService || isInService
        if isInService { endpoint.faultySerialNumber = nil }
        endpoint.reason = reason.map(cut)
        store(endpoint, &changes)
        if changed {
            counters.viewEpoch += 1
            storeCounters(&changes)
        }
        return .done
    }

    private mutating func claimLogin(
        _ name: EndpointName, _ node: NodeID, _ index: LogIndex, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        var endpoint = try presentEndpoint(name)
        if let rejectedBy = endpoint.rejectedBy { throw .pinRejected(by: rejectedBy) }
        if let claim = endpoint.loginClaim, claim.node != node { throw .loginClaimed(by: claim.node) }
        // The paths to one store count wrong PINs together.
        for path in otherPaths(of: name) {
            if let claim = endpoints[path]?.loginClaim { throw .loginClaimed(by: claim.node) }
        }
        endpoint.loginClaim = .init(node: node, index: index)
        store(endpoint, &changes)
        return .done
    }

    private mutating func reportLogin(
        _ name: EndpointName, _ node: NodeID, _ outcome: LoginOutcome, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var endpoint = endpoints[name] else { throw .endpointUnknown(name) }
        if endpoint.loginClaim?.node == node { endpoint.loginClaim = nil }
        if outcome == .rejected || outcome == .revoked {
            endpoint.rejectedBy = node
            endpoint.wasAcceptedBefore = endpoint.wasAcceptedBefore || outcome == .revoked
            for var path in otherPaths(of: name).compactMap({ endpoints[$0] }) {
                path.rejectedBy = node
                path.wasAcceptedBefore = endpoint.wasAcceptedBefore
                store(path, &changes)
            }
        }
        store(endpoint, &changes)
        return .done
    }

    // MARK: Orphans

    /// True when the object `identity` belongs to a known operation and can never become usable.
    package func isOrphan(_ identity: KeyIdentity) -> Bool {
        guard let key = keys[identity.operation], !isProtectedByRollback(identity, of: key) else {
            return false
        }
        if case .failed = key.state { return true }
        if key.attempts.contains(where: { $0.identity == identity && $0.isDiscarded }) { return true }
        guard let generated = key.generated else { return planted("pending-orphan") }
        return generated.identity != identity
    }

    private mutating func reportOrphan(
        _ endpoint: EndpointName, _ identity: KeyIdentity, _ label: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        _ = try presentEndpoint(endpoint)
        guard isOrphan(identity) else { throw .notAnOrphan(identity) }
        let rowKey = Orphan.rowKey(endpoint, identity)
        if let known = orphans[rowKey], known.state != .destroyed { return .done }
        store(Orphan(endpoint: endpoint, identity: identity, label: label, state: .reported), &changes)
        return .done
    }

    mutating func moveOrphan(
        _ endpoint: EndpointName, _ identity: KeyIdentity, to state: Orphan.State,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard isOrphan(identity), var orphan = orphans[Orphan.rowKey(endpoint, identity)] else {
            throw .notAnOrphan(identity)
        }
        orphan.state = state
        store(orphan, &changes)
        return .done
    }

    // MARK: Storing

    mutating func store(_ record: EndpointRecord, _ changes: inout [RowChange]) {
        let before = endpoints.updateValue(record, forKey: record.name)
        // Changes which endpoints a key belongs on.
        if before == nil || before?.takesPart != record.takesPart
            || before?.profile != record.profile || before?.transportKey != record.transportKey
            || before?.sealing?.problem != record.sealing?.problem || before?.handOver != record.handOver
        {
            findUnfinished()
        }
        changes.append(Table.endpoints.row(record))
    }

    mutating func store(_ record: KeyStore, _ changes: inout [RowChange]) {
        let before = keyStores.updateValue(record, forKey: record.name)
        // Changes which sealed keys belong on the endpoints.
        if before?.isWanted != record.isWanted || before?.isActive != record.isActive { findUnfinished() }
        changes.append(Table.keyStores.row(record))
    }

    mutating func store(_ record: ManagedKey, _ changes: inout [RowChange]) {
        var record = record
        if keys.index(forKey: record.operation) == nil { record.internAttributes() }
        track(&record, &changes)
        let change = Table.keys.row(record.operation.description, record)
        keyIndex.replace(
            keys.updateValue(record, forKey: record.operation), with: record, row: change.value ?? [])
        keyRequests[record.requestID] = record.operation
        noteWork(on: record)
        changes.append(change)
    }

    mutating func store(_ record: Orphan, _ changes: inout [RowChange]) {
        let rowKey = Orphan.rowKey(record.endpoint, record.identity)
        orphans[rowKey] = record
        if record.state == .destroyed {
            unsettledOrphans.remove(rowKey)
        } else {
            unsettledOrphans.insert(rowKey)
        }
        changes.append(Table.orphans.row(record))
    }

    mutating func storeCounters(_ changes: inout [RowChange]) {
        changes.append(Table.counters.row(counters))
    }

    func cut(_ text: String) -> String {
        guard text.utf8.count > CatalogLimits.reasonBytes else { return text }
        return String(decoding: Array(text.utf8.prefix(CatalogLimits.reasonBytes)), as: UTF8.self)
    }

    func isPrintable(_ text: String) -> Bool {
        text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7F }
    }
}
