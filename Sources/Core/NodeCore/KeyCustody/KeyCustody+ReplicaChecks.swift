import ClusterModel
import KeyCatalog

// Finds damage in replicas that nobody uses. Time is divided into slots, each of which belongs to at most one key. The
// schedule follows from the wall clock and the catalog, so a new leader neither repeats checks nor starts again.

extension KeyCustody {
    mutating func advanceReplicaChecks() {
        let budget: ReplicaCheckBudget = settings.replicaChecks
        guard budget.perHour > 0 else { return }
        let slotSeconds: Int64 = (3_600 + budget.perHour - 1) / budget.perHour
        let slot: Int64 = max(0, moment.wallClock) / slotSeconds
        // The previous leader has served the slot in which this one began.
        guard let previous = exchange(&results.checkSlot, with: slot), slot > previous else { return }
        // Master keys have every second slot, so that they do not wait behind thousands of other keys.
        let keys: KeyList = catalog.keysInOrder.filter {
            $0.state == .usable && $0.countsAsMasterKey == slot.isMultiple(of: 2)
        }
        let turnsPerInterval: Int64 = (max(1, budget.intervalSeconds) - 1) / (2 * slotSeconds) + 1
        // Whole intervals keep the turns in place when a few keys are added.
        let cycle: Int64 = (Int64(max(0, keys.count - 1)) / turnsPerInterval + 1) * turnsPerInterval
        let position = Int(slot / 2 % cycle)
        guard position < keys.count else { return }
        let key: ManagedKey = keys[position]
        for name in key.verifiedEndpoints
        where catalog.endpoints[name]?.isInService == true && known.isReachable(name) {
            // A time from a clock that was ahead must not suspend the checks.
            guard let replica = key.replicas[name],
                (moment.wallClock &- replica.verifiedAt).magnitude >= budget.intervalSeconds
            else { continue }
            checkReplica(of: key.operation, on: name)
        }
    }

    mutating func checkReplica(of operation: OperationID?, on name: EndpointName) {
        guard let key = operation.flatMap({ catalog.keys[$0] }), key.state == .usable,
            let identity = key.generated?.identity
        else { return }
        call(name, key.checking(identity), for: .replicaCheck(name, key.operation))
    }

    mutating func replicaCheckAnswered(
        _ name: EndpointName, _ operation: OperationID, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        if catalog.keys[operation]?.generated?.proof.isReproduced(by: result) == false {
            suspect(name, with: operation)
        }
    }
}
