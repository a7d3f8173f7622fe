import ClusterModel
import KeyCatalog

// Schedules the leader's work that keeps keys recoverable: wrapping for recovery keys, maintenance of sources, and
// purging. A key is examined when its record changes, and all keys when the endpoints or recovery keys do.

/// The leader's volatile state for this work.
struct RecoveryWork: Sendable {
    var ownershipDue: [EndpointName: Instant] = [:]
    var claiming: Set<EndpointName> = []
    /// Keys to examine; the last comes first.
    var queue: [OperationID] = []
    var calling: Set<OperationID> = []
    var retries: [OperationID: (count: Int, at: Instant?)] = [:]
    /// How many attempts in a row to wrap a key for a recovery key were refused.
    var escrowRefusals: [OperationID: Int] = [:]
    /// The inputs of the last examination of all keys.
    var examined: (endpoints: [EndpointName: EndpointRecord], reachable: [EndpointName], keys: [RecoveryKey])?
    var timersDue: Instant?
    /// Keys whose acknowledgement waits for their wrapped copies.
    var unacknowledged: Set<OperationID> = []
    /// The catalog's measured time when this leader began to measure, and the instant at which it did.
    var stopwatch: (seconds: Int64, since: Instant)?
    /// The endpoints that have shown this leader that they are not zeroized.
    var intact: Set<EndpointName> = []
    /// The check values of objects that share a label with a master key; an empty one if it cannot be computed.
    var checkValues: [EndpointName: [ForeignKey: String]] = [:]
    var checkValuesExpireAt: [EndpointName: Instant] = [:]
    var examining: Set<EndpointName> = []
}

/// What a call is for.
enum RecoveryErrand: Sendable {
    case claim(EndpointName, serialNumber: String, TokenClaim)
    case key(KeyIdentity, KeyMaintenance)
    case examine(EndpointName, ForeignKey)
    case survey(EndpointName)
}

enum KeyMaintenance: Sendable {
    case escrow(fingerprint: String, source: EndpointName)
    case proveEscrowSource(fingerprint: String, source: EndpointName, WrappedKey)
    case exportForPromotion(EndpointName)
    case promote(EndpointName)
    /// The sources that remain must show that they can export, and are intact, before another is restricted.
    case confirmSource(EndpointName, then: [EndpointName], demoting: EndpointName)
    case proveSource(EndpointName, then: [EndpointName], demoting: EndpointName)
    case restrict(EndpointName)
    case inspectSeal(EndpointName)
    case exportForSealing(EndpointName)
    case seal(EndpointName)
    /// These endpoints remain to be searched for the original of an adopted key.
    case excludeOriginals([EndpointName])
}

extension KeyCustody {
    private static let concurrentMaintenance = 4
    private static let longestMaintenancePause = Duration.seconds(3_600)
    /// How often the measured time is logged, and so how much of it a leader change can lose.
    private static let measurementSeconds: Int64 = 600

    mutating func advanceRecovery() {
        guard catalog.recovery.settings != nil else { return }
        advanceOwnership()
        advanceLabelSearch()
        if recovery.timersDue.map({ moment.now >= $0 }) ?? true {
            recovery.timersDue = moment.now + settings.retryPause
            queueDueKeys()
            expireDeletedKeys()
        }
        // New keys do not wait behind the queue, because clients wait for them.
        if !catalog.recovery.recoveryKeys.isEmpty {
            for key in catalog.pendingKeys { maintain(key.operation) }
        }
        for key in recovery.unacknowledged.sorted().compactMap({ catalog.keys[$0] }) {
            maintain(key.operation)
            guard !catalog.awaitsEscrow(key) else { continue }
            recovery.unacknowledged.remove(key.operation)
            keyFinished(key)
        }
        while recovery.calling.count < Self.concurrentMaintenance, let operation = recovery.queue.popLast() {
            queueAlternativeProofs(of: operation)
            maintain(operation)
        }
    }

    mutating func noteForRecovery(_ command: CatalogCommand, _ outcome: CatalogOutcome) {
        guard catalog.recovery.settings != nil else { return }
        var changed: OperationID?
        if case .key(let key) = outcome { changed = key.operation }
        switch command {
        // The loss of a replica is often the first sign of zeroization.
        case .dropReplica(_, let name, _):
            recovery.ownershipDue[name] = recovery.ownershipDue[name].map {
                min($0, moment.now + .seconds(1))
            }
        case .recovery(.takeOver(let names), _):
            for name in names { recovery.ownershipDue[name] = nil }
        case .recovery(.refill(let names), _):
            for name in names { endpointChanged(name) }
        case .recovery(.recordVerification, _): recovery.examined = nil
        case .recovery(.recover(let key), _): changed = key.operation
        case .recovery(.recordRestored(let identity, _, _, _), _): changed = identity.operation
        default: break
        }
        guard let changed else { return }
        recovery.retries[changed]?.at = nil
        recovery.queue.append(changed)
    }

    mutating func proposeRecovery(_ name: String, _ command: RecoveryCommand) {
        proposeUpkeep(name, .recovery(command, at: moment.wallClock))
    }

    mutating func noteRecovery() {
        guard !upkeep.contains("recovery") else { return }
        proposeUpkeep(
            "recovery", .recovery(.noteRecoveryAndLostLabels, at: catalog.rollbackTime(now: moment.wallClock))
        )
    }

    private mutating func queueDueKeys() {
        // The verification time changes every minute and must not reset the backoff.
        var records = catalog.endpoints
        for name in records.keys {
            records[name]?.verification = nil
            records[name]?.resultChecks = nil
        }
        let inputs = (
            records, known.allEndpointNames.filter(known.isReachable), catalog.recovery.recoveryKeys
        )
        if recovery.examined.map({ $0 != inputs }) ?? true {
            recovery.examined = inputs
            (recovery.retries, recovery.escrowRefusals) = ([:], [:])
            recovery.queue = catalog.keysInOrder.reversed().map(\.operation)
        }
        for operation in recovery.retries.filter({ $0.value.at.map { moment.now >= $0 } ?? false }).keys
            .sorted()
        {
            recovery.retries[operation]?.at = nil
            recovery.queue.append(operation)
        }
    }

    private mutating func expireDeletedKeys() {
        let waiting = catalog.recovery.deleted.compactMap { catalog.keys[$0] }.filter(\.awaitsPurge)
        guard !waiting.isEmpty else { return }
        let logged = catalog.recovery.settings?.elapsedSeconds ?? 0
        let stopwatch = recovery.stopwatch ?? (logged, moment.now)
        recovery.stopwatch = stopwatch
        let elapsed = stopwatch.seconds + (moment.now - stopwatch.since).components.seconds
        let startsOrEnds = waiting.contains { $0.delayEnd.map { logged < $0 && $0 <= elapsed } ?? true }
        if startsOrEnds || elapsed - logged >= Self.measurementSeconds {
            proposeRecovery("elapsed", .recordElapsed(seconds: elapsed))
        }
        let expired = waiting.filter { $0.delayEnd != nil && catalog.hasExpired($0, at: moment.wallClock) }
        for operation in expired.map(\.operation).sorted().prefix(16) {
            proposeRecovery("expire \(operation)", .expire(operation))
        }
    }

    private mutating func maintain(_ operation: OperationID) {
        guard !recovery.calling.contains(operation), recovery.retries[operation]?.at == nil,
            let key = catalog.keys[operation], let identity = key.generated?.identity
        else { return }
        guard !upkeep.contains(maintenanceName(key)) else {
            recovery.retries[operation, default: (0, nil)].at = moment.now
            return
        }
        if key.isDestroyed { resumeDestruction(key, identity) }
        let round = recovery.retries[operation]?.count ?? 0
        let steps = [
            escrowStep(key, identity, for: catalog.missingEscrow(of: key), round: round),
            sourceStep(key, identity, round: round),
            sealingStep(key, identity, round: round),
        ].compactMap(\.self)
        let isConverting = steps.isEmpty && !finishSealing(of: key)
        // Alternating keeps a step that always fails from blocking the others.
        guard
            let step = steps.rotated(round / max(1, key.sources.count))
                ?? secondEscrowStep(key, identity, round: round)
        else {
            // The copy that is to become a missing source may fail without changing the key's record.
            let awaitsCopy =
                key.state == .usable && !key.sources.isEmpty
                && catalog.lastingSources(of: key).count < key.repairSources
                && catalog.presentEndpoints.contains { catalog.lacks(key, on: $0) }
            recovery.retries[operation] =
                awaitsCopy || isConverting ? (0, moment.now + settings.longestRetryPause) : nil
            return
        }
        start(step, identity)
    }

    /// An HSM that was removed before it could confirm a destruction has been enrolled again.
    private mutating func resumeDestruction(_ key: ManagedKey, _ identity: KeyIdentity) {
        guard catalog.isOrphan(identity) else { return }
        for holder in catalog.unconfirmedHolders(of: key) {
            let name = EndpointName(holder.endpoint)
            let rowKey = Orphan.rowKey(name, identity)
            guard catalog.orphans[rowKey] == nil, catalog.awaitsErasure(key, on: name) else { continue }
            proposeUpkeep(
                "orphan \(rowKey)", .reportOrphan(endpoint: name, identity: identity, label: key.label))
        }
    }

    typealias MaintenanceStep = (endpoint: EndpointName, request: EndpointRequest, purpose: KeyMaintenance)

    func maintenanceName(_ key: ManagedKey) -> String { "maintain \(key.operation)" }

    mutating func start(_ step: MaintenanceStep, _ identity: KeyIdentity) {
        recovery.calling.insert(identity.operation)
        call(step.endpoint, step.request, for: .recovery(.key(identity, step.purpose)))
    }

    mutating func recoveryAnswered(_ errand: RecoveryErrand, _ result: Result<EndpointReply, EndpointFailure>)
    {
        switch errand {
        case .claim(let name, let serialNumber, let claim): claimAnswered(name, serialNumber, claim, result)
        case .examine(let name, let object): examinationAnswered(name, object, result)
        case .survey(let name): surveyAnswered(name, result)
        case .key(let identity, let purpose):
            let operation = identity.operation
            recovery.calling.remove(operation)
            var count = recovery.retries[operation]?.count ?? 0
            if case .failure = result { count += 1 }
            // Also after a success, because the proposal that follows may be lost.
            let pause = min(settings.retryPause * (1 << min(count, 20)), Self.longestMaintenancePause)
            recovery.retries[operation] = (count, moment.now + pause)
            guard let key = catalog.keys[operation], let generated = key.generated,
                generated.identity == identity
            else { return }
            if case .failure = result, count == 1 { noteTransferFailure(of: key) }
            if case .failure(let failure) = result, failure.showsWrongKey {
                for name in key.verifiedEndpoints { suspect(name, with: operation) }
            }
            switch purpose {
            case .escrow(let fingerprint, let source):
                escrowAnswered(key, identity, fingerprint, from: source, failures: count, result)
            case .proveEscrowSource(let fingerprint, let source, let wrapped):
                escrowProofAnswered(key, generated, fingerprint, from: source, wrapped, result)
            case .exportForPromotion, .promote, .confirmSource, .proveSource, .restrict:
                sourceAnswered(key, generated, purpose, failures: count, result)
            case .inspectSeal, .exportForSealing, .seal, .excludeOriginals:
                sealingAnswered(key, generated, purpose, failures: count, result)
            }
        }
    }
}

extension Array {
    /// A different element in each round; nil if there is none.
    func rotated(_ round: Int) -> Element? { isEmpty ? nil : self[round % count] }
}
