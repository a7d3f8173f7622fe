import ClusterModel
import KeyCatalog

// Bringing a master key in from outside. It is the same saga as generation; only an attempt is an import of the key
// instead of its making. The wrapped key is in the memory of the node that the client asked and in that of the leader,
// and nowhere on a disk: when the leader changes, the node passes the request on again with it. When both are gone, the
// client asks again with the same request id; until then the key waits, and is given up like any other.

extension KeyCustody {
    mutating func startImport(_ request: ClientRequest.ImportKey, _ asking: Asking) {
        if let key = catalog.keyAwaitingImport(request.algorithm, checkValue: request.keyCheckValue) {
            imports[ImportID(key)] = HeldImport(request: request, arrivedAt: moment.now)
            for name in catalog.presentEndpoints where key.isUnexportable { findVendorCopies(on: name) }
            return awaitKey(key, for: asking.ticket)
        }
        guard hold(request, for: asking.ticket) else { return }
        var generate = ClientRequest.GenerateKey(
            requestID: request.requestID, keyStore: request.keyStore, algorithm: request.algorithm,
            parameters: request.parameters)
        generate.factoryLabel = request.factoryLabel
        generate.origin = request.origin
        startMasterKeyImport(generate, checkValue: request.keyCheckValue, asking)
    }

    /// A key whose value an application gave: a master key by its label, or one of the application's own.
    mutating func startObjectImport(
        _ request: ClientRequest.ImportKey, _ application: ApplicationKey, _ asking: Asking
    ) {
        guard hold(request, for: asking.ticket) else { return }
        switch masterKey(application, request.requestID, in: asking.partition) {
        case .success(var generate)?:
            generate.origin = application.origin
            startMasterKeyImport(generate, checkValue: request.keyCheckValue, asking)
        case .failure(let problem)?: answer(asking.ticket, .refused(.catalog(.objectRefused(problem))))
        case nil:
            startObject(application, request.requestID, importedCheckValue: request.keyCheckValue, asking)
        }
    }

    /// The common path of imports through the API and through PKCS#11.
    private mutating func startMasterKeyImport(
        _ request: ClientRequest.GenerateKey, checkValue: String, _ asking: Asking
    ) {
        // Front ends that import the same key under the same label must be told that the label is taken.
        let others = catalog.masterKeysInOrder.filter { $0.label != request.label }
        guard catalog.key(ofRequest: request.requestID) == nil,
            let objection = others.objection(
                toImporting: request.algorithm, checkValue: checkValue, requestID: request.requestID)
        else { return startGeneration(request, importedCheckValue: checkValue, asking) }
        imports[ImportID(request: request.requestID, checkValue: checkValue)] = nil
        answer(asking.ticket, .refused(.catalog(.outOfBounds(objection))))
    }

    /// Keeps the wrapped key until the end of the request is known; answers when there is no room.
    private mutating func hold(_ request: ClientRequest.ImportKey, for ticket: Ticket) -> Bool {
        let now = moment.now
        for (id, held) in imports where now - held.arrivedAt > settings.requestDeadline {
            guard let key = catalog.key(ofRequest: id.request), ImportID(key) == id,
                key.state == .pending || needsPackages(key) && imports.count < settings.pendingRequests / 2
            else {
                imports[id] = nil
                continue
            }
        }
        guard imports.count < settings.pendingRequests else {
            answer(ticket, .refused(.overloaded))
            return false
        }
        let key = catalog.key(ofRequest: request.requestID)
        if key.map({ $0.importedCheckValue == request.keyCheckValue && $0.state == .pending }) ?? true {
            let id: ImportID = ImportID(request: request.requestID, checkValue: request.keyCheckValue)
            imports[id] = HeldImport(request: request, arrivedAt: now)
        }
        return true
    }

    /// Whether an endpoint lacks a key that it can get only from the import.
    func needsPackages(_ key: ManagedKey) -> Bool {
        key.state == .usable && key.sources.isEmpty
            && catalog.presentEndpoints.contains { catalog.awaitsValue(of: key, on: $0) }
    }

    /// The key of an import for this endpoint; nil when there is none.
    func package(of key: ManagedKey, for endpoint: EndpointName) -> WrappedKey? {
        imports[ImportID(key)]?.request.packages.first { $0.endpoint == endpoint && !$0.key.isUndeliverable }?
            .key
    }

    /// Whether an attempt on this endpoint can be made now.
    func canMake(_ key: ManagedKey, on endpoint: EndpointName) -> Bool {
        if let adopted = key.adopted { return adopted.endpoint == endpoint }
        guard key.importedCheckValue != nil else { return catalog.canMake(key, on: endpoint) }
        return catalog.canHold(key, on: endpoint) && package(of: key, for: endpoint) != nil
    }

    /// What makes the key on an endpoint: its generation, its import, or a copy of what stands there.
    func making(_ key: ManagedKey, _ attempt: ManagedKey.Attempt) -> EndpointRequest? {
        if let adopted = key.adopted { return key.adopting(attempt.identity, adopted.object) }
        // Where no key leaves the token, nothing may be said to.
        let replica = catalog.newReplica(
            of: key, attempt.identity, on: attempt.endpoint,
            isExtractable: catalog.canBeSource(key, on: attempt.endpoint))
        guard key.importedCheckValue != nil else { return .generate(replica) }
        return package(of: key, for: attempt.endpoint).map { .importKey(replica, $0) }
    }

    /// False when the key is an import and has another check value than announced, or another probe in its absence.
    func isAsImported(_ proof: KeyProof, _ operation: OperationID) -> Bool {
        guard let key = catalog.keys[operation], let expected = key.importedCheckValue else { return true }
        guard KeyProof.isSubstitute(expected) else { return proof.keyCheckValue == expected }
        return imports[ImportID(key)]?.request.probe.map { $0 == proof.probe } ?? true
    }

    /// Why an import cannot go on, if it waits for its key.
    func missingImport(_ key: ManagedKey) -> String? {
        guard key.importedCheckValue != nil, key.adopted == nil, key.generated == nil,
            imports[ImportID(key)] == nil
        else { return nil }
        return "the leader changed, and the components were not submitted again"
    }
}

/// Different keys can arrive under one request ID. The leader keeps each of them, because only the log decides which
/// one is imported.
struct ImportID: Hashable, Sendable {
    var request: RequestID
    var checkValue: String?
}

extension ImportID {
    init(_ key: ManagedKey) {
        self.init(
            request: key.requestID, checkValue: key.importedCheckValue ?? key.generated?.proof.keyCheckValue)
    }
}

/// The wrapped key of an import, in memory only.
struct HeldImport: Sendable {
    var request: ClientRequest.ImportKey
    var arrivedAt: Instant
}
