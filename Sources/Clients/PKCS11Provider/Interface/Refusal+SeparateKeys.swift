// A call with two keys, or one that creates a key from another, needs an HSM that can have both. Without one, it fails
// with a value that an HSM or the router has given for another reason, so the log has to name the cause.

internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

extension Refusal {
    /// Whether the cause may be that the HSMs with one key lack or refuse the other. A failed comparison, an overload,
    /// a rule of the cluster and a mechanism that a key does not allow are never among these.
    var mayShowSeparateKeys: Bool {
        switch failure {
        case .missingKey?, .missingMechanism?, .deviceError?, .unsuitable?, .rejected?:
            origin == nil || origin == .module && code != CKR_MECHANISM_INVALID
        default: false
        }
    }

    init(_ error: CallError, of call: ProviderCall, createsKey: Bool = false) {
        self.init(error, in: call.view)
        guard call.keys.count > 1 || createsKey, mayShowSeparateKeys, call.view.directory.endpoints.count > 1
        else { return }
        var causes: [String] = call.keys.compactMap { key in
            guard case .session(let object) = key, !object.canBeRemade else { return nil }
            return call.view.names(of: call.view.routes(having: key)).map {
                "A session key of this call cannot leave \($0); a token key would have replicas on other HSMs"
            }
        }
        let areSeparate: Bool = call.view.areSeparate(call.keys, after: self)
        if areSeparate {
            let places: [String] = call.keys.compactMap { call.view.names(of: call.view.routes(having: $0)) }
            causes.insert(
                "no available HSM has accepted all keys of this call: they are on "
                    + places.joined(separator: "; "), at: 0)
        }
        guard !causes.isEmpty else { return }
        self = Refusal(code, ((areSeparate ? [] : [explanation]) + causes).joined(separator: ". "))
        cause = error
    }
}

extension DirectoryView {
    /// The routes on which a key exists now.
    func routes(having key: KeySource) -> EndpointSet {
        key.isSessionKey ? placed([key]) : holders(of: [key])
    }

    /// Whether each of the keys is on some HSM, and the failed call has not brought them together.
    func areSeparate(_ keys: [KeySource], after error: Refusal) -> Bool {
        let places: [EndpointSet] = keys.map { routes(having: $0) }
        // Without the mechanism, the call has not tried.
        return error.failure != .missingMechanism && !places.contains { $0.isEmpty }
            && places.reduce(EndpointSet.all) { $0.intersection($1) }.isEmpty
    }

    fileprivate func names(of routes: EndpointSet) -> String? {
        routes.isEmpty
            ? nil : Set(routes.map { table.endpoint(of: $0).name }).sorted().joined(separator: ", ")
    }
}
