import ClusterModel
import KeyCatalog

// The two sides of the machine, and the names of what is under way.

extension KeyCustody {
    /// What happens to the keys' custody.
    enum Event: Sendable {
        /// Something changed or time has passed: work may go on. Due when `isDirty`, and at every tick.
        case continued(ObservedView)
        /// A client wants a key, whichever way it comes.
        case asked(ClientRequest, Asking)
        /// A client's command made this key, or found it: the answer is for when it is finished.
        case keyAwaited(ManagedKey, by: Ticket)
        /// The same for a key store on its way to be the active one.
        case keyStoreAwaited(KeyStore, by: Ticket)
        /// The catalog has taken an entry of the log in.
        case applied(CatalogCommand, CatalogOutcome)
        /// The log has brought a step of `Effect.propose`, or lost it: what the catalog says now decides what is next.
        case ended(Step)
        /// A call of `Effect.call` ended.
        case answered(Errand, Result<EndpointReply, EndpointFailure>)
        /// An endpoint became usable for this node, or ceased to be.
        case endpointChanged(EndpointName)
    }

    /// What custody wants done, in order.
    enum Effect: Sendable {
        /// Put it in the log; then comes `Event.ended`.
        case propose(CatalogCommand, for: Step)
        /// Put it in the log for a client, who is answered with what the catalog makes of it.
        case submit(CatalogCommand, for: Ticket)
        /// Ask an endpoint; then comes `Event.answered`.
        case call(EndpointName, EndpointRequest, for: Errand)
        case answer(Ticket, ClientReply)
        case notice(Notice)
    }

    /// Who asks, and what the asking brings along.
    struct Asking: Sendable {
        var ticket: Ticket
        /// Was never used before.
        var freshIdentifier: Identifier128
        /// Seconds since 1970.
        var askedAt: Int64
        var owner: ObjectOwner?

        var partition: SlotNumber { owner?.partition ?? Partition.defaultSlot }
    }

    /// What was proposed.
    enum Step: Sendable {
        /// A step of the saga of one key.
        case key(OperationID)
        /// A copy that has proved itself.
        case copy(CopyKey)
        /// Upkeep, named so that it is not proposed twice.
        case upkeep(String)
    }

    /// What an outstanding call is for.
    enum Errand: Sendable {
        case enrol(EndpointName, serialNumber: String?)
        case scan(EndpointName, askedAt: Instant, InventoryQuery?)
        case qualify(EndpointName)
        case tryKey(EndpointName)
        /// The proof of this key, or the test vectors.
        case knownAnswer(EndpointName, KeyIdentity?)
        case replicaCheck(EndpointName, OperationID)
        case bypassingCheck(EndpointName, OperationID, ManagedKey.Replica)
        case alternativeProofs(EndpointName, KeyIdentity)
        case generate(OperationID, ManagedKey.Attempt)
        case proveGenerated(OperationID, ManagedKey.Attempt)
        case compareImported(ImportComparison)
        case copy(CopyKey)
        case destroyOrphan(String)
        case recovery(RecoveryErrand)
        case removeDuplicates(String)
    }

    /// A key and an endpoint that shall hold it.
    struct CopyKey: Hashable, Comparable, Sendable {
        var operation: OperationID
        var endpoint: EndpointName
        static func < (left: CopyKey, right: CopyKey) -> Bool {
            (left.operation, left.endpoint) < (right.operation, right.endpoint)
        }
    }

    // MARK: What the sagas say

    var catalog: Catalog { _read { yield known.catalog } }

    mutating func propose(_ command: CatalogCommand, for step: Step) {
        effects.append(.propose(command, for: step))
    }

    mutating func proposeUpkeep(_ name: String, _ command: CatalogCommand) {
        guard upkeep.insert(name).inserted else { return }
        propose(command, for: .upkeep(name))
    }

    mutating func submit(_ command: CatalogCommand, for ticket: Ticket) {
        effects.append(.submit(command, for: ticket))
    }

    mutating func call(_ endpoint: EndpointName, _ request: EndpointRequest, for errand: Errand) {
        effects.append(.call(endpoint, request, for: errand))
    }

    mutating func answer(_ ticket: Ticket, _ reply: ClientReply) { effects.append(.answer(ticket, reply)) }

    mutating func notice(_ level: Notice.Level, _ text: String, _ fields: [String: String] = [:]) {
        effects.append(.notice(Notice(level: level, text: text, fields: fields)))
    }
}

/// A failed step and when it may be tried again.
struct StepFailure: Sendable {
    var count: Int
    var retryAt: Instant
    var failure: EndpointFailure
    /// How often in a row it has been this same failure.
    var repetitions = 1

    /// Whether a request that a client waits for should not be repeated on this HSM. Wrong keys are counted
    /// separately, because their source may be at fault.
    var isFinal: Bool { failure.isFinal || isRepeatedRefusal && !failure.showsWrongKey }

    var isRepeatedRefusal: Bool {
        // Without the cluster, the first error of a generation would have reached the application.
        repetitions >= (failure.isFromGeneration ? 2 : 4) && failure.mayBeRefusal
    }
}

extension KeyCustody {
    /// A failure with the time of the next try.
    func stepFailure(after previous: StepFailure?, _ failure: EndpointFailure) -> StepFailure {
        let count = (previous?.count ?? 0) + 1
        return StepFailure(
            count: count,
            retryAt: moment.now + settings.pause(after: count, isPersistent: failure.isPolicyRefusal),
            failure: failure,
            repetitions: previous.map { $0.failure == failure ? $0.repetitions + 1 : 1 } ?? 1)
    }
}
