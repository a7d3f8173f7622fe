import ClusterModel
import KeyCatalog

// What a leader owes the keys, as a machine of its own: what the catalog says, what endpoints answer and the time go
// in; proposals, calls, replies and notices come out, in order. A key is made as a saga (docs/design/keys.md):
//
//     request ──► intent ──► attempt ──► generate ──► copies ──► activate
//
// Each arrow is a log entry, so any leader can go on from where another stopped. PKCS#11 cannot fence a late writer;
// what makes this safe is that only the exact CKA_ID that an activation names is ever used. Everything that must
// survive a change of leader is in the catalog; what is here (who waits, which call is out, when to try again) the next
// leader works out anew.

/// The custody of the keys during one term of one leader.
struct KeyCustody: Sendable {
    /// The term that this node leads.
    let term: Term
    /// When it began to.
    let since: Instant
    let settings: NodeSettings

    /// Lent by the node for the time of a step; otherwise empty.
    var known = Knowledge()
    var moment: Moment
    /// The effects being collected; outside of a step, empty.
    var effects: [Effect] = []

    /// True when something changed that may let work go on.
    var isDirty = true
    /// When each intent was proposed that the catalog has not seen yet, by operation.
    var unappliedIntents: [OperationID: Instant] = [:]
    /// The same for applications' keys, by request. An entry whose proposal is lost expires like a call.
    var unappliedObjects: [RequestID: (partition: SlotNumber, at: Instant)] = [:]
    /// Upkeep proposals under way, by name.
    var upkeep: Set<String> = []
    /// The work on each pending key.
    var works: [OperationID: KeyWork] = [:]
    /// Copies under way or waiting to be tried again.
    var copies: [CopyKey: Copy] = [:]
    /// What is known and under way of each endpoint.
    var endpoints: [EndpointName: EndpointCare] = [:]
    /// When each endpoint that is tried out was first seen, or its trial last renewed.
    var trials: [EndpointName: Instant] = [:]
    /// Generate requests that wait for scans before a number is given out.
    var waiting: [WaitingGeneration] = []
    /// Requests for applications' keys that wait for an HSM to return or to leave service.
    var waitingObjects: [WaitingObject] = []
    /// Those that could be submitted, but whose partition has no room; see `KeyShares`. No queue is empty.
    var objectQueues: [SlotNumber: ObjectQueue] = [:]
    /// The wrapped keys of imports that are not finished, by request.
    var imports: [ImportID: HeldImport] = [:]
    /// The imports into the software key store that have been proposed and not applied.
    var sealedImports: [RequestID: (checkValue: String, at: Instant)] = [:]
    /// Who waits for the end of a key.
    var waiters: [OperationID: [Ticket]] = [:]
    /// The filling of key stores, by name.
    var fillings: [String: Filling] = [:]
    /// Replicas that one scan did not find; a second one must agree before anything is done.
    var missing: [CopyKey: Instant] = [:]
    /// The destruction of orphans and of surplus objects, by `Orphan.rowKey`.
    var orphans: [String: Removal] = [:]
    var duplicates: [String: Removal] = [:]
    var recovery = RecoveryWork()
    var results = ResultWork()
    var alternativeProofs = AlternativeProofWork()
    /// The variants that keys have had under this leader; nil until they are needed. Each activation adds its own.
    var keyVariants: Set<KeyVariant>?
    /// As in the latest `ObservedView`.
    var hasOlderMembers = true
    var commonVersion: UInt64 = 0

    var supportsCapabilities: Bool { commonVersion >= KeyCapabilities.version }
    var supportsChosenProofs: Bool { commonVersion >= ApplicationKey.proofVersion }

    init(term: Term, settings: NodeSettings, at moment: Moment) {
        self.term = term
        self.settings = settings
        self.moment = moment
        since = moment.now
    }

    /// Takes one event and appends what has to be done to `effects`.
    mutating func step(
        _ event: Event, at moment: Moment, knowing known: inout Knowledge, into effects: inout [Effect]
    ) {
        self.moment = moment
        swap(&self.known, &known)
        swap(&self.effects, &effects)
        switch event {
        case .continued(let view): advance(view)
        case .asked(let request, let asking): take(request, asking)
        case .keyAwaited(let key, let ticket): awaitKey(key, for: ticket)
        case .keyStoreAwaited(let keyStore, let ticket): awaitKeyStore(keyStore, for: ticket)
        case .applied(let command, let outcome): applied(command, outcome)
        case .ended(let step): ended(step)
        case .answered(let errand, let result): answered(errand, result)
        case .endpointChanged(let name): endpointChanged(name)
        }
        swap(&self.effects, &effects)
        swap(&self.known, &known)
    }

    private mutating func advance(_ view: ObservedView) {
        isDirty = false
        if hasOlderMembers != view.hasOlderMembers { recovery.examined = nil }
        (hasOlderMembers, commonVersion) = (view.hasOlderMembers, view.commonVersion)
        advanceView(view)
        advanceResults()
        advanceReplicaChecks()
        guard !catalog.hasUnnotedRecovery else { return noteRecovery() }
        advanceEnrolment()
        advanceQualification()
        advanceKeyTrials()
        advanceSealing()
        advanceScans()
        advanceWaitingGenerations()
        advanceWaitingObjects()
        advanceKeys()
        advanceCopies()
        advanceRecovery()
        advanceAlternativeProofs()
        advanceKeyStores()
        advanceOrphans()
        advanceDuplicates()
    }

    private mutating func take(_ request: ClientRequest, _ asking: Asking) {
        if let refusal = ownershipRefusal(of: request) {
            return answer(asking.ticket, .refused(.catalog(refusal)))
        }
        switch request {
        case .generateKey(let generate): startGeneration(generate, asking)
        case .importKey(let imported), .importFactoryKey(let imported): startImport(imported, asking)
        case .importObject(let imported, let application): startObjectImport(imported, application, asking)
        case .objects(let objects, let requestID): startObjects(objects, requestID, asking)
        case .sealKey(let sealed), .sealFactoryKey(let sealed): startSealed(sealed, asking)
        case .adoptKey(let adoption): startAdoption(adoption, asking)
        case .reportResults(let reports): take(reports, asking.ticket)
        // The rest is no affair of the keys.
        default: break
        }
    }

    private mutating func applied(_ command: CatalogCommand, _ outcome: CatalogOutcome) {
        isDirty = true
        noteForRecovery(command, outcome)
        noteForResults(command)
        switch (command, outcome) {
        case (.activateKey, .key(let key)), (.failKey, .key(let key)): keyFinished(key)
        case (.beginKey(let intent), _), (.beginImport(let intent, _), _):
            unappliedIntents[intent.operation] = nil
        case (.object(.generate, let order), _), (.keepObject(_, let order, _), _):
            unappliedObjects[order.requestID] = nil
        case (.beginSealed(let intent, _, _, _), _): sealedImports[intent.requestID] = nil
        case (.hsm(.recordTrials(let name, let results)), _):
            if trials[name] != nil { trials[name] = moment.now }
            // An operator's check may have recorded them.
            if results.isDoubtful == true, endpoints[name]?.qualification.retestAt == nil {
                endpoints[name, default: EndpointCare()].qualification.retestAt =
                    moment.now + Qualification.pause(afterDoubts: 0)
            }
            // The entries have been discarded, so they may be tried again at once.
            if catalog.profile(of: name).keys == nil { endpoints[name]?.keyTrials.history = [:] }
            noteRecord(of: name)
            retryCopies(involving: name)
        case (.hsm(.recordCapabilities(let name, _)), _):
            noteRecord(of: name)
            retryCopies(involving: name)
        case (.hsm(.sealing(let command, _)), _): noteForSealing(command)
        case (.switchKeyStore, .keyStore(let keyStore)): endFilling(keyStore.name)
        default: break
        }
    }

    private mutating func ended(_ step: Step) {
        switch step {
        case .key(let operation): works[operation]?.isProposing = false
        case .copy(let key): copyProposalEnded(key)
        case .upkeep(let name): upkeep.remove(name)
        }
    }

    private mutating func answered(_ errand: Errand, _ result: Result<EndpointReply, EndpointFailure>) {
        isDirty = true
        if case .failure(let failure) = result, failure.kind == .notOwner { recovery.ownershipDue = [:] }
        switch errand {
        case .enrol(let name, let serialNumber): enrolAnswered(name, serialNumber, result)
        case .scan(let name, let askedAt, let query): scanAnswered(name, askedAt, query, result)
        case .qualify(let name): qualificationAnswered(name, result)
        case .tryKey(let name): keyTrialAnswered(name, result)
        case .knownAnswer(let name, let key): testAnswered(name, key, result)
        case .replicaCheck(let name, let key): replicaCheckAnswered(name, key, result)
        case .bypassingCheck(let name, let operation, let replica):
            bypassingCheckAnswered(name, operation, replica, result)
        case .alternativeProofs(let name, let identity): alternativeProofsAnswered(name, identity, result)
        case .generate(let operation, let attempt): generateAnswered(operation, attempt, result)
        case .proveGenerated(let operation, let attempt): proofAnswered(operation, attempt, result)
        case .compareImported(let comparison): comparisonAnswered(comparison, result)
        case .copy(let key): copyAnswered(key, result)
        case .recovery(let errand): recoveryAnswered(errand, result)
        case .destroyOrphan(let rowKey): orphanAnswered(rowKey, result)
        case .removeDuplicates(let rowKey): duplicatesAnswered(rowKey, result)
        }
    }

    /// An endpoint became usable, or ceased to be: failures of before say nothing about now.
    mutating func endpointChanged(_ name: EndpointName) {
        recovery.ownershipDue[name] = nil
        isDirty = true
        endpoints[name]?.forgetFailures()
        guard known.isReachable(name) else { return }
        retryCopies(involving: name)
        for operation in works.keys { works[operation]?.failures[name]?.retryAt = moment.now }
    }

    mutating func retryCopies(involving name: EndpointName) {
        for (key, copy) in copies where key.endpoint == name || copy.source == name {
            copies[key]?.failure?.retryAt = moment.now
            endpoints[key.endpoint]?.backlog.pausedUntil = nil
        }
    }

    /// Who waits for an answer, in the order in which they are told when this node leads no more.
    var tickets: [Ticket] {
        waiting.map(\.asking.ticket) + waitingObjects.map(\.asking.ticket)
            + objectQueues.sorted { $0.key < $1.key }.flatMap(\.value.tickets)
            + waiters.sorted { $0.key < $1.key }.flatMap(\.value)
            + fillings.sorted { $0.key < $1.key }.flatMap(\.value.waiters)
    }
}
