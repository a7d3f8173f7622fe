import ClusterModel
import KeyCatalog

// Software that finds a master key by its label on an HSM may get another key than the cluster's. The leader compares
// the check value of every unknown object that has such a label, and logs the conflicts, so that all nodes report them
// until the object is gone.

extension KeyCustody {
    /// Scans do not show a replacement that has the handle, label and CKA_ID of its predecessor.
    private static let checkValueLifetime = Duration.seconds(3_600)

    /// A new object may have replaced another key of the same name.
    mutating func forgetCheckValues(of added: [KeyObject], on name: EndpointName) {
        for object in added {
            recovery.checkValues[name]?[ForeignKey(label: object.label, identity: object.identity)] = nil
        }
    }

    /// Compares the latest scan of an endpoint with the recorded conflicts.
    mutating func checkLabelConflicts(on name: EndpointName) {
        guard catalog.recovery.settings != nil, let scan = endpoints[name]?.scan else { return }
        // The check values of an HSM that miscalculates prove nothing.
        guard catalog.endpoints[name]?.fault == nil else { return recovery.checkValues[name] = nil }
        let recorded = catalog.labelConflicts(on: name)
        let unknown = scan.labelled.filter { object in
            KeyIdentity(bytes: object.identity).map { catalog.keys[$0.operation] == nil } ?? true
        }
        guard !unknown.isEmpty || !recorded.isEmpty else { return recovery.checkValues[name] = nil }
        if moment.now >= recovery.checkValuesExpireAt[name] ?? moment.now {
            recovery.checkValues[name] = nil
            recovery.checkValuesExpireAt[name] = moment.now + Self.checkValueLifetime
        }
        let owners = Dictionary(
            catalog.masterKeysInOrder.filter { $0.state == .usable || $0.isDestroyed }.map { ($0.label, $0) }
        ) { first, _ in first }
        var conflicts = Set(scan.isComplete ? [] : recorded)
        var checkValues: [ForeignKey: String] = [:]
        var unexamined: ForeignKey?
        for object in unknown {
            guard let key = owners[DecoratedLabel.plain(object.label)] else { continue }
            let foreign = ForeignKey(label: object.label, identity: object.identity)
            guard let checkValue = recovery.checkValues[name]?[foreign] else {
                unexamined = unexamined ?? foreign
                if recorded.contains(key.label) { conflicts.insert(key.label) }
                continue
            }
            checkValues[foreign] = checkValue
            let expected = key.generated?.proof.knownCheckValue ?? ""
            // Without check values, only the originals of an adopted key are presumed to be the same key.
            if checkValue.isEmpty || expected.isEmpty ? key.adopted == nil : checkValue != expected {
                conflicts.insert(key.label)
            }
        }
        recovery.checkValues[name] = checkValues
        if let unexamined, recovery.examining.insert(name).inserted {
            call(name, .examine(unexamined), for: .recovery(.examine(name, unexamined)))
        }
        guard conflicts != Set(recorded) else { return }
        for label in conflicts.subtracting(recorded).sorted() {
            notice(.alarm, "endpoint \(name) holds a second key labelled \(label)", ["endpoint": "\(name)"])
        }
        proposeRecovery("label conflicts \(name)", .recordLabelConflicts(name, conflicts.sorted()))
    }

    mutating func examinationAnswered(
        _ name: EndpointName, _ object: ForeignKey, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        recovery.examining.remove(name)
        switch result {
        case .success(.examined(let report)):
            recovery.checkValues[name, default: [:]][object] = report.keyCheckValue ?? ""
        case .failure(let failure) where failure.isPolicyRefusal || failure.kind == .keyMismatch:
            recovery.checkValues[name, default: [:]][object] = ""
        // The next scan tries again.
        default: return
        }
        checkLabelConflicts(on: name)
    }
}
