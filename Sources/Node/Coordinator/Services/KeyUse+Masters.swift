import ClusterModel
import Failover
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

// Computing with a master key for a client: inside the HSMs that hold it, whichever of them the router chooses, and in
// this node's vault where the software key store has the key. No quorum is needed as long as this node knows the key.

/// Bounds of such calls.
private enum KeyUseLimits {
    /// How long the HSMs together may take, and after them the vault.
    static let deadline = Duration.seconds(5)
}

/// A usable master key, and how the software key store seals.
struct UsableKey {
    var key: MasterKey
    var software: VaultParameters?

    /// What the vault is asked, when it has the key.
    func vault(_ request: (VaultParameters, SealedKey) -> VaultRequest) -> VaultRequest? {
        guard let software, let sealed = key.sealed else { return nil }
        return request(software, sealed)
    }
}

extension KeyUse {
    /// The key with this label.
    func usableKey(
        labelled label: String, _ catalog: Catalog
    ) async throws(ManagementError) -> UsableKey {
        guard let key = try await usableKey(in: catalog, where: { $0.label == label }) else {
            throw ManagementError(
                .masterKeyUnknown, detail: "No usable master key is labelled '\(label.quotable)'.")
        }
        return key
    }

    /// The key that `matches`: as this node knows it, or else as the cluster does.
    func usableKey(
        in catalog: Catalog, where matches: (MasterKey) -> Bool
    ) async throws(ManagementError) -> UsableKey? {
        func find(_ keys: some Sequence<ManagedKey>) -> MasterKey? {
            keys.lazy.compactMap(\.master).first { $0.state == .usable && matches($0) }
        }
        if let key = find(catalog.keys.values) {
            return UsableKey(key: key, software: catalog.softwareKeyStore?.software)
        }
        let view = try await catalogView()
        return find(view.keys).map {
            UsableKey(key: $0, software: view.keyStores.first(where: \.isSoftware)?.software)
        }
    }

    /// Asks the holders one after the other, and then the vault, until one has the answer.
    /// - Parameters:
    ///   - key: Nil for a factory key, which is no secret.
    ///   - patience: How long the HSMs together may take, and after them the vault.
    ///   - payload: The result in a reply to the request.
    private func use<Value>(
        _ key: MasterKey?, for card: CredentialName?, _ request: EndpointRequest, vault: VaultRequest?,
        _ node: Node, within patience: Duration = KeyUseLimits.deadline,
        for payload: @escaping (EndpointReply) -> Value?
    ) async throws(ManagementError) -> Value {
        let holders = Set(key?.verifiedEndpoints ?? reachable(node))
        let mode: ResultChecks.Mode = key == nil ? .off : configuration.resultChecks.masterKeys
        var reasons: [String] = []
        if let key, key.record.isDamaged {
            reasons.append("Every replica of \(key.label) is damaged; see 'hsmcluster status'")
        }
        var checkFailure: ManagementError?
        if !holders.isEmpty, let view = handle.keyBoard.view {
            let routes: EndpointSet = view.table.routes(toHSMs: holders.map(\.rawValue))
            let routed: NodeCall = NodeCall(
                table: view.table, requirements: RouteRequirements(keyHolders: routes), timeLimit: patience,
                rounds: 1,
                keys: key == nil ? .factory : .master, resultChecks: configuration.resultChecks,
                key: key?.generated?.identity, cards: [card])
            let transport: SocketTransport = SocketTransport(accepts: { payload($0) != nil }) { route, time in
                await call(
                    EndpointName(route.endpoint), request, by: KeyCaller(updating: card),
                    via: route.node.map { NodeID($0) }, within: time)
            }
            var isOverloaded: Bool = false
            switch await handle.calls.perform(routed, over: transport) {
            case .success(let reply): if let value = payload(reply) { return value }
            case .failure(let error):
                (reasons, checkFailure) = (
                    error.reasons, ManagementError(.derivationFailed, ofCheck: error.failure)
                )
                let router: Router = view.table.router
                switch error.failure {
                case .crashedHosts: throw .crashedHosts
                case .busy, .deadlineExceeded:
                    isOverloaded = router.hasProgressed(
                        routes, after: Clock.moment.now - router.settings.deadline)
                default: break
                }
            }
            // Applications are not sent to an endpoint that is out of service; a card in somebody's hand is better
            // served.
            let serving = Set(node.catalog.endpointsInService)
            let isRequired: Bool =
                mode == .required || mode == .off && key != nil && configuration.resultChecks.isSampleRequired
            let mayBeUnchecked = checkFailure == nil && !isRequired && !(isOverloaded && mode == .preferred)
            let fallbacks: [EndpointName] = reachable(node).filter {
                mayBeUnchecked && holders.contains($0) && !serving.contains($0)
                    && node.catalog.endpoints[$0]?.fault == nil
            }
            let outcome = await handle.calls.perform(
                onFirstOf: fallbacks, eachWithin: patience + KeyUseLimits.deadline,
                accepts: { payload($0) != nil }
            ) {
                await callUnchecked(
                    $0, request, proving: mode == .preferred ? key : nil, for: card, within: patience)
            }
            switch outcome {
            case .success(let reply): if let value = payload(reply) { return value }
            case .failure(let error): reasons += error.reasons
            }
        }
        // Last, so that a key that has replicas is used inside the HSMs.
        if let vault {
            switch await call(.vault, .vault(vault), by: KeyCaller(updating: card), within: patience).map(
                payload)
            {
            case .success(let value?): return value
            case .success: reasons.append("the vault returned an unexpected response")
            case .failure(let failure): reasons.append(failure.detail)
            }
        }
        throw checkFailure
            ?? ManagementError(
                .derivationFailed,
                detail: reasons.isEmpty
                    ? "This node cannot reach an endpoint that can use \(key?.label ?? "the factory key")."
                    : reasons.joined(separator: "; ") + ".")
    }

    /// Uses one HSM without comparison. Its replica of `key` must then pass its check.
    private func callUnchecked(
        _ name: EndpointName, _ request: EndpointRequest, proving key: MasterKey?, for card: CredentialName?,
        within time: Duration
    ) async -> SocketTransport.Outcome {
        let outcome: SocketTransport.Outcome = await call(
            name, request, by: KeyCaller(updating: card), within: time)
        guard case .success = outcome, let key else { return outcome }
        guard await loop.isIntact(key.operation, on: name) == true else {
            handle.activity.results.record([ResultReport(.suspect, on: name, key: key.operation)])
            return .failure(EndpointFailure(.keyMismatch, detail: "its replica has not passed its check"))
        }
        handle.activity.results.record([
            ResultReport(.unchecked(count: 1), on: name, key: key.operation, card: card?.description)
        ])
        return outcome
    }

    /// Derives a key of a card, with its value only when `reveals`.
    /// - Parameter card: The registered card that the cluster updates; nil if a client has chosen the key and input.
    func derive(
        _ derivation: DiversificationRequest, from usable: UsableKey, reveals: Bool,
        for card: CredentialName? = nil, _ node: Node,
        within patience: Duration = KeyUseLimits.deadline
    ) async throws(ManagementError) -> DerivedKey {
        let key = usable.key
        try checkDerivation(derivation, from: key, by: KeyCaller(updating: card))
        let derived = try await use(
            key, for: card,
            .diversify(
                identity: try identity(of: key), algorithm: key.algorithm, derivation, reveals: reveals),
            vault: usable.vault { .diversify($0, $1, derivation, reveals: reveals) }, node, within: patience,
            for: \.derived)
        handle.activity.recordAPIUse(of: key.operation)
        return derived
    }

    /// Computes with a card's key, which no node sees.
    func compute(
        _ computation: CardComputation, with source: CardKeySource, _ kind: CardKeyKind,
        for card: CredentialName
    ) async throws(ManagementError) -> [UInt8] {
        let node = await onLoop { $0.snapshot }
        switch source {
        case .factory(let factory):
            return try await use(
                nil, for: card,
                .computeForCard(.factory(factory, kind), computation),
                vault: .computeForCard(.factory(factory, kind), computation), node, for: \.computed)
        case .kept(let operation):
            let usable = try await masterKey(operation, node)
            let key = usable.key
            return try await use(
                key, for: card,
                .computeForCard(.kept(identity: try identity(of: key), kind), computation),
                vault: usable.vault { .computeForCard(.kept($0, $1, kind), computation) }, node,
                for: \.computed)
        case .derived(let operation, let derivation):
            let usable = try await masterKey(operation, node)
            let key = usable.key
            try checkDerivation(derivation, from: key, by: .cluster)
            handle.activity.recordAPIUse(of: key.operation)
            let cardKey = CardKey.derived(
                identity: try identity(of: key), algorithm: key.algorithm, derivation, kind)
            return try await use(
                key, for: card, .computeForCard(cardKey, computation),
                vault: usable.vault { .computeForCard(.derived($0, $1, derivation, kind), computation) },
                node, for: \.computed)
        }
    }

    /// The master key that a card's key comes from.
    func masterKey(
        _ operation: OperationID, _ node: Node
    ) async throws(ManagementError) -> UsableKey {
        // By its operation, without a look at every key.
        if let key = node.catalog.keys[operation]?.master, key.state == .usable {
            return UsableKey(key: key, software: node.catalog.softwareKeyStore?.software)
        }
        let key = try await usableKey(in: node.catalog) { $0.operation == operation }
        guard let key else {
            throw ManagementError(.masterKeyUnknown, detail: "The card's master key cannot be used.")
        }
        return key
    }

    private func identity(of key: MasterKey) throws(ManagementError) -> [UInt8] {
        guard let identity = key.generated?.identity.bytes else {
            throw ManagementError(.masterKeyUnknown, detail: "\(key.label) was never created.")
        }
        return identity
    }
}
