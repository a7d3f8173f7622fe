import ClusterModel
import KeyCatalog

// Fills and repairs an endpoint in linear time: the missing keys are listed once, master keys first, then taken from
// a queue. An endpoint on which every copy fails is paused as a whole, instead of being tried once for each key.

/// The usable keys that one endpoint lacks.
struct CopyBacklog: Sendable {
    /// After this many failures in a row, the endpoint is paused.
    static let toleratedFailures = 8

    var queue: ArraySlice<OperationID> = []
    /// The unexportable keys that the endpoint may have under their original names.
    var vendorCopies: ArraySlice<OperationID> = []
    /// When the missing keys may be listed again. The delay grows with the cost of listing them.
    var listAt: Instant?
    var failuresInARow = 0
    var pausedUntil: Instant?
    /// The last failure, until no key is missing.
    var problem: String?
}

extension KeyCustody {
    mutating func advanceBacklog(of target: EndpointName) {
        var backlog = endpoints[target]?.backlog ?? CopyBacklog()
        defer { endpoints[target, default: EndpointCare()].backlog = backlog }
        if let until = backlog.pausedUntil, moment.now < until { return }
        if backlog.queue.isEmpty, backlog.listAt.map({ moment.now >= $0 }) != false {
            backlog.queue = catalog.keysLacking(on: target).map(\.operation)[...]
            backlog.listAt = moment.now + .milliseconds(catalog.unfinishedKeyCount / 32 * 32)
            if backlog.queue.isEmpty { backlog.problem = nil }
        }
        while hasRoomForCopy(on: target), let operation = backlog.queue.popFirst() {
            guard let key = catalog.keys[operation], key.state == .usable, catalog.lacks(key, on: target)
            else { continue }
            startCopy(key, to: target)
        }
        while hasRoomForCopy(on: target), let operation = backlog.vendorCopies.popFirst() {
            guard let key = catalog.keys[operation], key.state == .usable,
                catalog.awaitsValue(of: key, on: target)
            else { continue }
            startCopy(key, to: target)
        }
    }

    func hasRoomForCopy(on target: EndpointName) -> Bool {
        copies.count { $0.value.isUnderWay && $0.key.endpoint == target } < settings.copiesPerEndpoint
    }

    /// Counts the outcome of a copy. `problem` is nil if it succeeded.
    mutating func noteCopy(to target: EndpointName, problem: String?) {
        var backlog = endpoints[target]?.backlog ?? CopyBacklog()
        backlog.failuresInARow = problem == nil ? 0 : backlog.failuresInARow + 1
        backlog.problem = problem ?? backlog.problem
        let excess = backlog.failuresInARow - CopyBacklog.toleratedFailures
        backlog.pausedUntil = excess > 0 ? moment.now + settings.pause(after: excess) : nil
        endpoints[target, default: EndpointCare()].backlog = backlog
    }
}
