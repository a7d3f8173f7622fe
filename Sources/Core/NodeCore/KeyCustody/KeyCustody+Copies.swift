import ClusterModel
import KeyCatalog

// Copies of a key to the endpoints that lack it: export (wrapped inside the source HSM for the target's pinned
// transport key), import (unwrapped inside the target), prove, record. Used for keys in the making and for
// the repair of usable ones alike. Every step can be repeated: an import adopts what already stands there.
// An object that fails the proof is replaced by a repair, or destroyed if the copy itself has created it.

extension KeyCustody {
    mutating func advanceCopies() {
        let targets = known.allEndpointNames.filter {
            (known.isUsable($0) || known.isFilling($0)) && !isHeldBack($0)
        }
        for key in pendingKeysInTurn {
            for target in targets where catalog.lacks(key, on: target) {
                startCopy(key, to: target)
            }
        }
        for target in targets { advanceBacklog(of: target) }
        discardUnverifiable()
        // What is verified, or belongs to a key that was given up, needs no further work.
        for copyKey in copies.keys.filter(isFinished) {
            copies[copyKey] = nil
            if let key = catalog.keys[copyKey.operation], key.state != .pending, !needsPackages(key) {
                imports[ImportID(key)] = nil
            }
        }
    }

    /// Destroys what copies have created on HSMs that have turned out to be unable to hold the key.
    private mutating func discardUnverifiable() {
        for copyKey in copies.filter({ $0.value.hasCreatedObject && !$0.value.isUnderWay }).keys.sorted() {
            let name = copyKey.endpoint
            guard let key = catalog.keys[copyKey.operation], key.state == .usable, key.replicas[name] == nil,
                let identity = key.generated?.identity, identity == copies[copyKey]?.identity,
                !catalog.canHold(key, on: name), catalog.otherPaths(of: name).isEmpty,
                catalog.undeclaredTwin(of: name) == nil, known.isReachable(name)
            else { continue }
            copies[copyKey]?.hasCreatedObject = false
            copies[copyKey]?.stage = .discarding
            call(name, .destroy(identity: identity.bytes, label: key.label), for: .copy(copyKey))
        }
    }

    private func isFinished(_ copyKey: CopyKey) -> Bool {
        guard let key = catalog.keys[copyKey.operation] else { return true }
        if case .failed = key.state { return true }
        return key.replicas[copyKey.endpoint]?.isVerified == true
    }

    mutating func startCopy(_ key: ManagedKey, to target: EndpointName) {
        guard let generated = key.generated else { return }
        // Until the HSM has been tested, it may not protect a sealed key.
        guard key.sealing == nil || catalog.sealedDestination(on: target) != nil else { return }
        let copyKey = CopyKey(operation: key.operation, endpoint: target)
        var copy = copies[copyKey] ?? Copy()
        guard !copy.isUnderWay else { return }
        // An attempt can fail once more while its discard is in the log. That says nothing about the next one.
        if copy.identity != generated.identity { copy = Copy() }
        if let failure = copy.failure, moment.now < failure.retryAt {
            // A refused export is not repeated if the target has an original, so an adoption need not pause for it.
            guard key.state == .pending, copy.failedStage == .exporting, failure.failure.isPolicyRefusal,
                standingOriginal(of: key, on: target) != nil
            else { return }
        }
        guard hasRoomForCopy(on: target), key.state != .pending || !copy.isBlockedByTarget else { return }
        copy.isExpendable = false
        func begin(_ stage: Copy.Stage, _ request: EndpointRequest, isExtractable: Bool) {
            (copy.stage, copy.identity, copy.isExtractable) = (stage, generated.identity, isExtractable)
            copies[copyKey] = copy
            call(target, request, for: .copy(copyKey))
        }
        // The vendor replicates within a shared store: a key enters through one path and is verified on the others.
        if let path = verifiedPath(of: key, besides: target),
            known.isReachable(path) || copy.failure?.count ?? 0 < CopyBacklog.toleratedFailures
        {
            return begin(
                .proving, key.proving(generated.identity),
                isExtractable: key.replicas[path]?.isExtractable == true)
        }
        guard
            !catalog.otherPaths(of: target).contains(where: {
                copies[CopyKey(operation: key.operation, endpoint: $0)]?.isUnderWay == true
            })
        else { return }
        let canBeSource = catalog.canBeSource(key, on: target)
        let vault = key.sealed == nil ? [] : [EndpointName.vault]
        let sources = vault + self.sources(of: key, for: target)
        let mayNotLeave = sources.isEmpty || copy.failure?.failure.isPolicyRefusal == true
        if mayNotLeave || copy.failedStage == .exporting || copy.wrongKeys % 2 == 1,
            let wrapped = package(of: key, for: target)
        {
            guard let isSource = canBeSource ? staysWrappable(key, on: target) : false else { return }
            return begin(
                .importing, placing(key, generated, wrapped, copyKey, isExtractable: isSource),
                isExtractable: isSource)
        }
        if mayNotLeave || !catalog.profile(of: target).allows(.import, key.variant),
            let foreign = standingOriginal(of: key, on: target)
        {
            // A copy of a replaced original would occupy the replica's CKA_ID and block every later repair.
            return begin(.comparing(foreign), key.comparing(with: foreign), isExtractable: false)
        }
        guard !sources.isEmpty else { return adoptStanding(key, copyKey, copy, generated) }
        // After a failure another source may do better.
        let others = copy.failure == nil ? [] : sources.drop { $0 != copy.source }.dropFirst()
        let next = others.first { catalog.endpoints[$0]?.fault == nil || copy.mayHaveFailedBecauseOfSource }
        guard let source = next ?? sources.first,
            let destination = catalog.destination(of: key, on: target)?.forReplicas,
            let isWrappable = canBeSource ? staysWrappable(key, on: target) : false
        else { return }
        copy.source = source
        copy.identity = generated.identity
        copy.isExtractable = isWrappable
        let request =
            source == .vault
            ? packaging(key, for: destination) : key.export(generated.identity, to: destination)
        guard let request else { return }
        call(source, request, for: .copy(copyKey))
        copy.stage = .exporting
        copies[copyKey] = copy
    }

    private func placing(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, _ wrapped: WrappedKey, _ copyKey: CopyKey,
        isExtractable: Bool
    ) -> EndpointRequest {
        let isOccupied =
            key.replicas[copyKey.endpoint]?.isDamaged == true || copies[copyKey]?.wrongKeys ?? 0 > 0
        let replica = catalog.newReplica(
            of: key, generated.identity, on: copyKey.endpoint, isExtractable: isExtractable)
        return isOccupied && !hasOlderMembers
            ? key.repairing(replica, generated, with: wrapped) : .importKey(replica, wrapped)
    }

    /// Another path to the target's store on which the key is verified; a reachable one if possible.
    func verifiedPath(of key: ManagedKey, besides target: EndpointName) -> EndpointName? {
        let paths = catalog.otherPaths(of: target).filter { key.replicas[$0]?.isVerified == true }
        return paths.first(where: known.isReachable) ?? paths.first
    }

    /// Nothing is left to copy from, because tokens that show objects late let too many replicas be taken from
    /// the catalog. One that a scan has found again need not be copied: it only has to prove itself.
    private mutating func adoptStanding(
        _ key: ManagedKey, _ copyKey: CopyKey, _ unstarted: Copy, _ generated: ManagedKey.Generated
    ) {
        guard let isExtractable = endpoints[copyKey.endpoint]?.extractability[generated.identity] else {
            return
        }
        var copy = unstarted
        copy.identity = generated.identity
        copy.isExtractable = isExtractable
        let request = key.proving(generated.identity)
        call(copyKey.endpoint, request, for: .copy(copyKey))
        copy.stage = .proving
        copies[copyKey] = copy
    }

    /// The cluster copies no key that is unexportable, and none to a token that keeps its keys, but the vendor's tools
    /// may have. Such a copy only has to prove itself.
    mutating func adoptVendorsCopy(_ identity: KeyIdentity, on name: EndpointName) {
        guard let key = catalog.keys[identity.operation], let generated = key.generated,
            generated.identity == identity, key.replicas[name]?.isVerified != true,
            !catalog.isOrphan(identity), catalog.takesReplicas(name)
        else { return }
        let copyKey = CopyKey(operation: key.operation, endpoint: name)
        let copy = copies[copyKey] ?? Copy()
        if let failure = copy.failure, moment.now < failure.retryAt { return }
        if !copy.isUnderWay { adoptStanding(key, copyKey, copy, generated) }
    }

    mutating func copyAnswered(_ copyKey: CopyKey, _ result: Result<EndpointReply, EndpointFailure>) {
        guard var copy = copies[copyKey] else { return }
        guard let key = catalog.keys[copyKey.operation], let generated = key.generated,
            generated.identity == copy.identity
        else {
            // The attempt that was being copied was given up meanwhile. The next one is copied from the start.
            copies[copyKey] = nil
            return
        }
        switch (copy.stage, result.map(\.asWrapped)) {
        case (.comparing(let original), .success(let reply)) where key.isSameKey(as: reply) != false:
            call(copyKey.endpoint, key.adopting(generated.identity, original), for: .copy(copyKey))
            copy.isExpendable = key.isSameKey(as: reply) == true
            copy.stage = .importing
        case (.comparing, .success):
            let detail = "the object with the name of its original is another key, or has other uses"
            fail(&copy, copyKey, EndpointFailure(.keyMismatch, detail: detail))
        case (.exporting, .success(.wrapped(let wrapped))):
            let request = placing(key, generated, wrapped, copyKey, isExtractable: copy.isExtractable)
            call(copyKey.endpoint, request, for: .copy(copyKey))
            copy.stage = .importing
        case (.importing, .success(.made(let wasPresent))):
            if !wasPresent { (copy.isExpendable, copy.hasCreatedObject) = (true, true) }
            let request = key.proving(generated.identity)
            call(copyKey.endpoint, request, for: .copy(copyKey))
            copy.stage = .proving
        case (.proving, .success(.proof(let proof))) where proof.matches(generated.proof),
            (.proving, .success(.objectProof(let proof, _))) where proof.matches(generated.proof):
            copy.stage = .recording
            copies[copyKey] = copy
            noteCopy(to: copyKey.endpoint, problem: nil)
            recordReplica(copyKey, generated, generated.proof, isExtractable: copy.isExtractable)
            return
        case (.proving, _) where generated.proof.isReproduced(by: result) == false:
            noteWrongKey(in: &copy, of: key, on: copyKey.endpoint)
            fail(
                &copy, copyKey,
                EndpointFailure(.keyMismatch, detail: "the copy on \(copyKey.endpoint) is not the same key"))
            guard copy.isExpendable, !hasOlderMembers else { break }
            let replica = key.specification(generated.identity, isExtractable: false)
            call(copyKey.endpoint, key.repairing(replica, generated, with: nil), for: .copy(copyKey))
            copy.stage = .discarding
        // If this has failed, the next attempt replaces the object.
        case (.discarding, _): copy.stage = .idle
        case (_, .failure(let failure)):
            if failure.showsWrongKey { noteWrongKey(in: &copy, of: key, on: copyKey.endpoint) }
            fail(&copy, copyKey, failure)
        case (_, .success):
            fail(
                &copy, copyKey,
                EndpointFailure(.invalidRequest, detail: "the token host returned an unexpected response"))
        }
        copies[copyKey] = copy
    }

    /// The cause may be the target, the source, its replica, or the proof of a new key.
    private mutating func noteWrongKey(in copy: inout Copy, of key: ManagedKey, on target: EndpointName) {
        copy.wrongKeys += 1
        // A copy that keeps failing must not keep using the intact replicas.
        guard copy.wrongKeys.nonzeroBitCount == 1 else { return }
        for name in [target] + key.verifiedEndpoints { suspect(name, with: key.operation) }
    }

    private mutating func recordReplica(
        _ copyKey: CopyKey, _ generated: ManagedKey.Generated, _ proof: KeyProof, isExtractable: Bool
    ) {
        propose(
            .recordReplica(
                copyKey.operation, identity: generated.identity, endpoint: copyKey.endpoint, proof: proof,
                isExtractable: isExtractable, at: moment.wallClock), for: .copy(copyKey))
    }

    private mutating func fail(_ copy: inout Copy, _ copyKey: CopyKey, _ failure: EndpointFailure) {
        copy.failedStage = copy.stage
        copy.stage = .idle
        copy.failure = stepFailure(after: copy.failure, failure)
        copy.refusals = failure.isPolicyRefusal ? copy.refusals + 1 : 0
        // The token may have lost its transport key.
        if copy.failedStage == .importing, failure.kind == .keyNotFound {
            endpoints[copyKey.endpoint]?.qualification.sawRefusal = true
        }
        noteRefusal(
            failure, of: copyKey.operation,
            by: copy.failedStage == .exporting ? copy.source ?? copyKey.endpoint : copyKey.endpoint)
        guard let key = catalog.keys[copyKey.operation] else { return }
        if copy.failure?.count == 1 { noteTransferFailure(of: key) }
        // The problem appears in the status, which every role reads.
        let name = catalog.qualifiedName(of: key, hidesLabel: key.partition != Partition.defaultSlot)
        if failure.kind == .keyNotFound, let path = verifiedPath(of: key, besides: copyKey.endpoint) {
            // The vendor's replication takes time.
            if key.state != .pending {
                noteCopy(
                    to: copyKey.endpoint,
                    problem: "\(name) is on \(path) but has not appeared on this path to the shared store")
            }
            return
        }
        // An object that only has the name of an unexportable key is no missing replica.
        if !key.isUnexportable || catalog.lacks(key, on: copyKey.endpoint) {
            noteCopy(to: copyKey.endpoint, problem: "\(name): \(failure.detail)")
        }
        guard copy.failure?.count == 1 else { return }
        notice(
            .warning,
            "copying \(catalog.qualifiedName(of: key)) to \(copyKey.endpoint) failed: "
                + failure.detail, ["endpoint": "\(copyKey.endpoint)", "kind": failure.kind.rawValue])
    }

    /// The record of a copy is in the catalog, was refused or got lost; in the last two cases it starts over.
    mutating func copyProposalEnded(_ copyKey: CopyKey) {
        if case .recording = copies[copyKey]?.stage { copies[copyKey]?.stage = .idle }
    }
}

/// One copy of a key to an endpoint, step by step.
struct Copy: Sendable {
    enum Stage: Equatable, Sendable {
        case idle, exporting, importing, proving, recording, discarding
        /// Takes the place of the export if the replica is copied from another application's object on the target.
        case comparing(ForeignKey)
    }

    var stage = Stage.idle
    var source: EndpointName?
    /// The attempt whose object is copied.
    var identity: KeyIdentity?
    var isExtractable = false
    var failure: StepFailure?
    var failedStage = Stage.idle
    /// How many of the last failures in a row were refusals.
    var refusals = 0
    /// How many attempts have met a damaged wrapped key or an object that fails the proof.
    var wrongKeys = 0
    /// This attempt has created the object on the target, or has found its intact original there.
    var isExpendable = false
    /// Any attempt of this leader has created it.
    var hasCreatedObject = false
    /// False if the target was only unreachable or busy.
    var mayHaveFailedBecauseOfSource: Bool {
        guard failedStage != .exporting, wrongKeys == 0, let kind = failure?.failure.kind else { return true }
        return ![.deadlineExceeded, .tokenHostLost, .tokenNotFound, .busy].contains(kind)
    }
    /// Whether the target has refused it or is full.
    var isBlockedByTarget: Bool { failure?.isFinal == true && failedStage != .exporting }
    /// Whether the target, or one source after another, has refused it.
    var isRefused: Bool {
        failure?.failure.isPolicyRefusal == true && (failedStage != .exporting || refusals > 2)
    }
    /// Whether it keeps failing in a way that may concern only this key.
    var isStuck: Bool { failure?.isRepeatedRefusal == true }
    /// Whether the endpoint has been tried at least once by this leader.
    var wasTried: Bool { failure != nil }
    /// Whether a step of it is under way.
    var isUnderWay: Bool { stage != .idle }
}
