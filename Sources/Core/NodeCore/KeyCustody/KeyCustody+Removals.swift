import ClusterModel
import KeyCatalog

// Tidying up what stands on tokens and is of no use. An orphan is an object of an attempt that was given up: reported,
// then destroyed by its own logged step.
//
// Two objects of one key on one token (`Catalog+Duplicates` says how they come about) become one again: seen by two
// scans at least a second apart (an import that gives way to another one does so within milliseconds), reported,
// removed by a logged step. The token host keeps one that repeats the proof and destroys the others.
//
// Only one leader removes at a time, and the next one waits as long as a call may take. Should a frozen host destroy
// late what another one has kept, the replica is missed by the next scans and copied again: only imports are ever
// doubled, so the key still stands where it was generated.

extension KeyCustody {
    // MARK: Orphans

    mutating func advanceOrphans() {
        let open: [String] = catalog.openOrphans
        // Many destroyed keys must not fill a token host's queue, where the calls for new keys would expire.
        var calls: [EndpointName: Int] = [:]
        for rowKey in open where orphans[rowKey]?.isCalling == true {
            if let name = catalog.orphans[rowKey]?.endpoint { calls[name, default: 0] += 1 }
        }
        for rowKey in open {
            guard let orphan = catalog.orphans[rowKey], known.isReachable(orphan.endpoint),
                catalog.isWritable(orphan.endpoint)
            else { continue }
            switch orphan.state {
            case .reported:
                proposeUpkeep(
                    "orphan \(rowKey)",
                    .destroyOrphan(endpoint: orphan.endpoint, identity: orphan.identity))
            case .destroying:
                // What was destroyed may not have reached the catalog yet.
                guard calls[orphan.endpoint, default: 0] < settings.copiesPerEndpoint,
                    orphans[rowKey]?.isDue(at: moment.now) != false, !upkeep.contains("orphan \(rowKey)"),
                    let key = catalog.keys[orphan.identity.operation]
                else { continue }
                orphans[rowKey, default: Removal()].isCalling = true
                calls[orphan.endpoint, default: 0] += 1
                call(
                    orphan.endpoint, .destroy(identity: orphan.identity.bytes, label: key.label),
                    for: .destroyOrphan(rowKey))
            case .destroyed:
                break
            }
        }
    }

    mutating func orphanAnswered(_ rowKey: String, _ result: Result<EndpointReply, EndpointFailure>) {
        orphans[rowKey]?.isCalling = false
        guard let orphan = catalog.orphans[rowKey] else { return }
        switch result {
        case .success:
            orphans[rowKey]?.retryAt = moment.now
            if let key = catalog.keys[orphan.identity.operation], key.generated?.identity == orphan.identity,
                catalog.awaitsErasure(key, on: orphan.endpoint)
            {
                return proposeRecovery(
                    "orphan \(rowKey)", .confirmDestruction(orphan.identity, orphan.endpoint))
            }
            proposeUpkeep(
                "orphan \(rowKey)", .orphanDestroyed(endpoint: orphan.endpoint, identity: orphan.identity))
        case .failure(let failure):
            orphans[rowKey]?.postpone(after: failure, at: moment.now, settings)
        }
    }

    // MARK: Duplicates

    /// A scan is in: `objects` of the endpoint, asked for at `askedAt`.
    mutating func noticeDuplicates(_ name: EndpointName, _ askedAt: Instant, _ objects: [KeyObject]) {
        var seen: Set<KeyIdentity> = []
        var surplus: Set<KeyIdentity> = []
        for object in objects {
            guard let identity = KeyIdentity(bytes: object.identity) else { continue }
            if !seen.insert(identity).inserted { surplus.insert(identity) }
        }
        let earlier = endpoints[name]?.doubled ?? [:]
        endpoints[name]?.doubled = [:]
        for identity in surplus.sorted() where catalog.isReplica(identity, on: name) {
            // All objects of an application's key prove themselves together, and a second one does no harm.
            guard catalog.keys[identity.operation]?.application == nil else { continue }
            let rowKey = Orphan.rowKey(name, identity)
            let since = earlier[identity] ?? askedAt
            endpoints[name]?.doubled[identity] = since
            if duplicates[rowKey]?.isLater(than: askedAt) == true { continue }
            guard askedAt - since >= .seconds(1) else {
                repeatScanSoon(name)
                continue
            }
            guard catalog.duplicates[rowKey].map({ $0.state == .destroyed }) ?? true else { continue }
            proposeUpkeep("duplicate \(rowKey)", .reportDuplicate(endpoint: name, identity: identity))
        }
    }

    mutating func advanceDuplicates() {
        for rowKey in catalog.openDuplicates {
            guard let duplicate = catalog.duplicates[rowKey], known.isReachable(duplicate.endpoint),
                catalog.isWritable(duplicate.endpoint)
            else {
                continue
            }
            let (name, identity) = (duplicate.endpoint, duplicate.identity)
            switch duplicate.state {
            case .reported:
                proposeUpkeep(
                    "duplicate \(rowKey)", .removeDuplicates(endpoint: name, identity: identity))
            case .destroying:
                remove(duplicate, rowKey)
            case .destroyed:
                break
            }
        }
    }

    private mutating func remove(_ duplicate: Duplicate, _ rowKey: String) {
        // What was removed may not have reached the catalog yet.
        guard duplicates[rowKey]?.isDue(at: moment.now) != false, !upkeep.contains("duplicate \(rowKey)")
        else {
            return
        }
        // The call of an earlier leader may still take effect.
        guard moment.now - since > settings.callDeadline else { return }
        guard let key = catalog.keys[duplicate.identity.operation]?.master, let generated = key.generated,
            catalog.isReplica(duplicate.identity, on: duplicate.endpoint)
        else {
            // The replica was found missing meanwhile and is copied anew.
            return proposeUpkeep(
                "duplicate \(rowKey)",
                .duplicatesRemoved(endpoint: duplicate.endpoint, identity: duplicate.identity))
        }
        duplicates[rowKey, default: Removal()].isCalling = true
        let request = EndpointRequest.removeDuplicates(
            KeySpecification(
                identity: duplicate.identity.bytes, label: key.label, algorithm: key.algorithm,
                usage: key.usage, isExtractable: key.replicas[duplicate.endpoint]?.isExtractable == true),
            challenge: key.challenge, proof: generated.proof)
        call(duplicate.endpoint, request, for: .removeDuplicates(rowKey))
    }

    mutating func duplicatesAnswered(_ rowKey: String, _ result: Result<EndpointReply, EndpointFailure>) {
        duplicates[rowKey]?.isCalling = false
        guard let duplicate = catalog.duplicates[rowKey] else { return }
        switch result {
        case .success:
            duplicates[rowKey]?.retryAt = moment.now
            endpoints[duplicate.endpoint]?.doubled[duplicate.identity] = nil
            proposeUpkeep(
                "duplicate \(rowKey)",
                .duplicatesRemoved(endpoint: duplicate.endpoint, identity: duplicate.identity))
        case .failure(let failure):
            duplicates[rowKey]?.postpone(after: failure, at: moment.now, settings)
            notice(
                .warning,
                "cannot remove the duplicates of \(duplicate.label) on \(duplicate.endpoint): \(failure.detail)",
                ["endpoint": "\(duplicate.endpoint)"])
        }
    }
}

/// The destruction of objects that nobody needs.
struct Removal: Sendable {
    var isCalling = false
    /// After a failure when to try again, else when it was done.
    var retryAt: Instant?

    private var refusals = 0

    /// An HSM that forbids destruction is asked less and less often, finally about twice a day.
    mutating func postpone(after failure: EndpointFailure, at now: Instant, _ settings: NodeSettings) {
        refusals = failure.isPolicyRefusal ? min(refusals + 1, 12) : 0
        retryAt = now + settings.longestRetryPause * (1 << refusals)
    }

    /// Whether it may be asked for.
    func isDue(at now: Instant) -> Bool { !isCalling && retryAt.map { now >= $0 } ?? true }

    /// Whether a scan that was asked for at that time shows the past.
    func isLater(than scan: Instant) -> Bool { retryAt.map { scan <= $0 } ?? false }
}
