import ClusterModel
import KeyCatalog

// Records when an endpoint's replicas were last found, so that every node can report it. One log entry a minute covers
// all replicas on the endpoint.

extension KeyCustody {
    private static let recordingSeconds: Int64 = 60
    /// How many master keys, newest first, are searched for at once while a large token has not been read completely.
    /// Each regular scan searches for one of the others.
    private static let searchedMasterKeys = 64

    /// - Parameter unseen: The keys whose replica the latest scan has not shown.
    mutating func recordVerification(of name: EndpointName, unseen: [ManagedKey]) {
        guard servesHSMRequests(name) else { return }
        let recorded = catalog.endpoints[name]?.verification ?? ReplicaVerification()
        var current = recorded
        let masters = unseen.filter { $0.application == nil }
        if masters.isEmpty { current.masterKeysAt = moment.wallClock }
        if unseen.isEmpty { current.allKeysAt = moment.wallClock }
        current.copyProblem = endpoints[name]?.backlog.problem
        if abs(current.masterKeysAt - recorded.masterKeysAt) >= Self.recordingSeconds
            || (current.copyProblem == nil) != (recorded.copyProblem == nil)
        {
            proposeUpkeep("verification \(name)", .hsm(.recordVerification(name, current)))
        }
        guard !masters.isEmpty else { return }
        let newest = catalog.masterKeysInOrder.filter { $0.state == .usable }.map(\.order)
            .sorted().suffix(Self.searchedMasterKeys)
        for key in masters where newest.contains(key.order) {
            if let identity = key.generated?.identity { search(for: identity, on: name, isUrgent: true) }
        }
        let older = masters.filter { !newest.contains($0.order) }.max { $0.order < $1.order }
        if let identity = older?.generated?.identity, endpoints[name]?.searches[identity] == nil {
            endpoints[name]?.searches[identity] = 0
        }
    }

    /// Has one of the next scans search for an object, and brings that scan forward.
    mutating func search(for identity: KeyIdentity, on name: EndpointName, isUrgent: Bool) {
        let order = isUrgent ? 0 : 1
        endpoints[name]?.searches[identity] = order
        repeatScanSoon(name)
    }
}
