import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Master keys that come from elsewhere: wrapped ones, which an HSM with the wrapping key opens and wraps anew for every
// endpoint, and those that another program left on a token. The node that is asked looks at the tokens through its own
// token hosts.

/// Bounds of looking at tokens.
enum DiscoveryLimits {
    /// How long one endpoint may take for one call.
    static let call = Duration.seconds(5)
    /// How long all of it may take.
    static let whole = Duration.seconds(20)
    /// The most keys that are examined.
    static let keys = 500
}

extension ServicePart {
    /// Repeats a request that lists a whole token for as long as the token host is still reading it.
    func list(
        _ name: EndpointName, _ request: EndpointRequest, within patience: Duration = DiscoveryLimits.whole
    ) async -> Result<EndpointReply, EndpointFailure> {
        let end = ContinuousClock.now + patience
        while true {
            let result = await call(name, request, within: DiscoveryLimits.call)
            guard case .failure(let failure) = result, failure.kind == .busy, ContinuousClock.now < end,
                (try? await Task.sleep(for: .milliseconds(200))) != nil
            else { return result }
        }
    }
}

extension ClusterKeys {
    /// Unwraps a key inside an HSM and imports it.
    package func importWrappedKey(
        _ request: ImportWrappedKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        guard try await vault(for: nil) == nil else {
            throw ManagementError(
                .keyStoreUnfit,
                detail: "The active key store is a software key store, which cannot unwrap keys.",
                whatToDo: "Create an HSM key store first ('hsmcluster key-stores add NAME').",
                requestID: requestID)
        }
        await awaitEnrolment()
        let node = try await currentNode()
        let targets = try importTargets(node, requestID)
        let checkValue = Hex.encode(request.checkValue.prefix(3)).uppercased()
        // A repeated request gets its key even if the wrapping key may no longer be used.
        if node.catalog.key(ofRequest: requestID)?.state == .usable,
            node.catalog.keyAwaitingImport(request.algorithm, checkValue: checkValue) == nil
        {
            return try await bringIn(
                CombinedKey(keyCheckValue: checkValue, packages: []), targets, request.algorithm,
                request.parameters, requestID, supplier: request.supplier)
        }
        let wrapped = WrappedMasterKey(
            algorithm: request.algorithm, wrapped: request.wrapped, wrapping: request.wrapping,
            wrappingKey: request.wrappingKey, checkValue: request.checkValue,
            destinations: targets.compactMap(\.transportKey))
        if let name = request.endpoint { try demand(name, node, requestID) }
        let origin = try await authorizeUnwrapping(request, node.catalog, requestID)
        let names = request.endpoint.map { [$0] } ?? reachable(node)
        let combined = try await packages(
            by: .importWrapped(wrapped), count: targets.count, from: names, requestID)
        return try await bringIn(
            combined, targets, request.algorithm, request.parameters, requestID,
            supplier: request.supplier, origin: origin)
    }

    /// Checks the wrapping key, and has the request approved and audited before an HSM uses that key.
    private func authorizeUnwrapping(_ request: ImportWrappedKey, _ catalog: Catalog, _ requestID: RequestID)
        async throws(ManagementError) -> KeyOrigin?
    {
        let name = try checkWrappingKey(request.wrappingKey, request.wrapping, in: catalog, requestID)
        guard catalog.hasKeySafeguards else {
            guard ApprovalAction.import.isRequired(by: catalog.access.rules.approvals) else { return nil }
            throw ManagementError(Catalog.notEstablished, requestID: requestID)
        }
        let details: [String?] = [
            "\(request.algorithm)", "KCV \(Hex.encode(request.checkValue).uppercased())",
            request.wrapping.rawValue,
            request.endpoint.map { "on \($0)" },
        ]
        let text = Catalog.unwrapRequest(
            with: name, supplier: request.supplier, details.compactMap(\.self), request.parameters)
        let command = CatalogCommand.recovery(.authorizeUnwrap(request: text), at: Clock.wallClockSeconds)
        _ = try await ask(.change(command), requestID: requestID)
        return .unwrapped(wrappingKey: name, request: text)
    }

    /// Looks at the tokens for master keys that the cluster did not make.
    package func discoverMasterKeys() async throws(ManagementError) -> Discovery {
        let node = await onLoop { $0.snapshot }
        let end = ContinuousClock.now + DiscoveryLimits.whole
        let numbering = node.catalog.counters.numbering
        // A token that takes long to read must leave time to examine the keys on the others.
        let (tokens, unseen) = await scanTokens(of: node, within: DiscoveryLimits.whole / 2)
        var discovery = Discovery(keys: [], numbering: numbering?.rawValue, unseen: unseen)
        for (name, objects) in tokens {
            for object in objects.filter({ Self.isForeign($0, node.catalog) })
                .sorted(by: { ($0.label, Hex.encode($0.identity)) < ($1.label, Hex.encode($1.identity)) })
            {
                guard discovery.keys.count < DiscoveryLimits.keys, ContinuousClock.now < end else {
                    discovery.unseen.append(
                        .init(endpoint: name, reason: "too many keys; the list ends before \(object.label)"))
                    break
                }
                discovery.keys.append(await discovered(object, on: name, node.catalog, numbering))
            }
        }
        // Examining a key computes with it.
        for key in node.catalog.mislabelledKeys where key.keyState == .active {
            guard let (name, object) = Self.standing(key) else { continue }
            var found = await discovered(object, on: name, node.catalog, numbering)
            found.label = key.applicationLabel
            found.reading = "application"
            // Some tokens do not tell how long a key is that was unwrapped.
            found.algorithm = found.algorithm ?? key.application?.masterAlgorithm?.displayName
            discovery.keys.append(found)
        }
        return discovery
    }

    /// Where a key that an application has in the cluster can be copied from, and how it is called there.
    private static func standing(_ key: ManagedKey) -> (EndpointName, KeyObject)? {
        guard let name = key.sources.first ?? key.verifiedEndpoints.first, let generated = key.generated
        else {
            return nil
        }
        return (
            name,
            KeyObject(
                label: key.label, identity: generated.identity.bytes, algorithm: nil, isSensitive: true,
                isExtractable: key.sources.contains(name))
        )
    }

    static func isForeign(_ object: KeyObject, _ catalog: Catalog) -> Bool {
        guard
            KeyLabel.read(object.label, catalog.counters.numbering) != .other
                || KeyLabel.read(object.label) != .other
        else { return false }
        return KeyIdentity(bytes: object.identity).map { catalog.keys[$0.operation] == nil } ?? true
    }

    private func discovered(
        _ object: KeyObject, on name: EndpointName, _ catalog: Catalog, _ numbering: KeyLabel.Numbering?
    ) async -> DiscoveredKey {
        let foreign = ForeignKey(label: object.label, identity: object.identity)
        var key = DiscoveredKey(
            endpoint: name, label: object.label, id: Hex.encode(object.identity),
            algorithm: object.algorithm?.displayName, kcv: nil, extractable: object.isExtractable,
            reading: Self.reading(object.label, numbering))
        switch await call(name, .examine(foreign), within: DiscoveryLimits.call) {
        case .success(.examined(let report)):
            key.kcv = report.identifyingValue
            key.algorithm = report.algorithm?.displayName
        case .success: key.error = "unexpected response"
        case .failure(let failure): key.error = failure.detail
        }
        let label = DecoratedLabel.plain(object.label)
        let isAdopted = catalog.masterKeysInOrder.contains {
            $0.label == label && $0.state == .usable && key.kcv.map($0.has(checkValue:)) == true
        }
        if isAdopted { key.reading = "adopted" }
        return key
    }

    private static func reading(_ label: String, _ numbering: KeyLabel.Numbering?) -> String {
        switch KeyLabel.read(label, numbering) {
        case .copied: "copied"
        case .generated: "generated"
        case .ambiguous: "ambiguous"
        case .other: "ignored"
        }
    }

    /// Takes a discovered key over.
    package func adoptMasterKey(
        _ request: AdoptMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        // A request that comes again may find the object changed or gone; what it made counts.
        if let known = try await catalogView().keys.first(where: { $0.requestID == requestID }),
            let known = known.master, let adopted = known.adopted, adopted.endpoint == request.endpoint
        {
            var again = ClientRequest.AdoptKey(
                requestID: requestID, algorithm: known.algorithm,
                parameters: request.parameters.defaulting(to: known.usage), source: adopted,
                keyCheckValue: request.checkValue)
            again.template = known.template
            return try await finished(.adoptKey(again), requestID)
        }
        let adopted = try await catalogView().keys.compactMap(\.master).first {
            $0.adopted != nil && $0.state == .usable && $0.label == DecoratedLabel.plain(request.label)
                && $0.importedCheckValue == request.checkValue
        }
        if let adopted { return try await repairAdoption(of: adopted, request, requestID) }
        try await prepareMigration()
        let object = try await foreignObject(request, requestID)
        let foreign = ForeignKey(label: object.label, identity: object.identity)
        let answer = await call(request.endpoint, .examine(foreign), within: DiscoveryLimits.call)
        guard case .success(.examined(let report)) = answer else {
            let reason =
                if case .failure(let failure) = answer { failure.detail } else { "unexpected response" }
            throw ManagementError(
                .foreignKeyUnknown, detail: "\(request.endpoint): \(reason).", requestID: requestID)
        }
        let checkValue: String = report.identifyingValue ?? "(none)"
        if KeyProof.isSubstitute(checkValue) {
            let isSupported: Bool = await onLoop { $0.snapshot.commonVersion >= KeyProof.substituteVersion }
            guard isSupported, checkValue == request.checkValue else {
                throw ManagementError(
                    .componentRefused,
                    detail: "\(request.endpoint) can neither compute nor report the check value of this key.",
                    whatToDo: "Nothing was adopted. "
                        + (isSupported
                            ? "If you are sure that it is the right key, give its fingerprint '\(checkValue)' instead."
                            : "Upgrade all nodes first."),
                    requestID: requestID)
            }
        }
        guard checkValue == request.checkValue else {
            throw ManagementError(
                .componentRefused,
                detail:
                    "The key on \(request.endpoint) has the check value \(checkValue), not "
                    + "\(request.checkValue).",
                whatToDo: "Nothing was adopted. Compare the check value with the key owner's records.",
                requestID: requestID)
        }
        let owner = try await catalogView().keys.compactMap(\.master).first {
            $0.state == .usable && $0.label == DecoratedLabel.plain(object.label)
        }
        if let owner = owner?.record, owner.isSameKey(as: .examined(report)) == false {
            throw labelConflict(with: owner, on: request.endpoint, checkValue: request.checkValue, requestID)
        }
        guard let algorithm = report.algorithm ?? request.algorithm,
            algorithm == request.algorithm ?? algorithm
        else {
            throw ManagementError(
                .unknownAlgorithm,
                detail:
                    "The token reports \(report.algorithm?.displayName ?? "nothing") as the key's algorithm.",
                whatToDo: "Specify the key's algorithm.", requestID: requestID)
        }
        let name = ForeignObject(objectClass: CKO.SECRET_KEY, name: foreign)
        guard let original = try await read(name, on: request.endpoint).first else {
            throw ManagementError(
                .foreignKeyUnknown, detail: "The key on \(request.endpoint) has just been removed.",
                requestID: requestID)
        }
        let adoption = KeyAdoption(
            endpoint: request.endpoint, name: name, original: original,
            partition: Partition(slot: Partition.defaultSlot, name: Partition.defaultName),
            allowsSingleReplica: request.source.allowSingleReplica == true,
            master: .init(algorithm: algorithm, checkValue: checkValue, parameters: request.parameters))
        guard let key = try await adoptKey(adoption, requestID: requestID).key?.master else {
            throw unexpected(requestID)
        }
        return await status(of: key)
    }

    /// Throws when there is no such endpoint; one that this node just can't reach is another matter.
    private func demand(
        _ name: EndpointName, _ node: Node, _ requestID: RequestID
    ) throws(ManagementError) {
        guard !node.endpointNames.contains(name), node.catalog.endpoints[name] == nil else { return }
        throw ManagementError(CatalogRefusal.endpointUnknown(name), requestID: requestID)
    }

    private func foreignObject(
        _ request: AdoptMasterKey, _ requestID: RequestID
    ) async throws(ManagementError) -> KeyObject {
        let node = await onLoop { $0.snapshot }
        try demand(request.endpoint, node, requestID)
        let catalog = node.catalog
        let labelled = catalog.mislabelledKeys.filter { $0.applicationLabel == request.label }
        // The master key would be active.
        if let key = labelled.first, !labelled.contains(where: { $0.keyState == .active }) {
            throw deny(
                "adopt", of: key.operation, .keyState(request.label, key.keyState, requestID: requestID))
        }
        let ofApplications = labelled.filter { $0.keyState == .active }
            .compactMap(Self.standing).filter { $0.0 == request.endpoint }.map(\.1)
        func isWanted(_ object: KeyObject) -> Bool {
            Self.isForeign(object, catalog) && object.label == request.label
        }
        // The scan below reports an HSM that does not respond.
        var foreign = (try? await search(request.endpoint, for: request.label))?.filter(isWanted) ?? []
        if foreign.isEmpty {
            // A module may list a label with a suffix by which it cannot be found.
            let result = await list(request.endpoint, .scan(labelPrefix: KeyLabel.prefix))
            guard case .success(.objects(let objects)) = result else {
                let reason =
                    if case .failure(let failure) = result { failure.detail } else { "unexpected response" }
                throw ManagementError(
                    .notEnoughEndpoints,
                    detail: "Node \(configuration.node) cannot scan \(request.endpoint): \(reason).",
                    requestID: requestID)
            }
            foreign = objects.filter(isWanted)
        }
        let found = (foreign + ofApplications).filter { object in
            (request.id.map { $0.lowercased() == Hex.encode(object.identity) } ?? true)
        }
        guard let object = found.first else {
            throw ManagementError(
                .foreignKeyUnknown,
                detail: "\(request.endpoint) holds no such key labelled '\(request.label.quotable)'.",
                requestID: requestID)
        }
        guard found.count == 1 else {
            throw ManagementError(
                .foreignKeyUnknown,
                detail: "\(request.endpoint) holds \(found.count) keys labelled '\(request.label.quotable)'.",
                whatToDo: "Also specify the CKA_ID (--id).", requestID: requestID)
        }
        return object
    }

    /// Decides how labels are to be read.
    package func decideNumbering(
        _ request: DecideNumbering, requestID: RequestID
    ) async throws(ManagementError) -> Discovery {
        _ = try await ask(
            .decideNumbering(request.isHexadecimal ? .hexadecimal : .decimal), requestID: requestID)
        var discovery = try await discoverMasterKeys()
        discovery.numbering = request.isHexadecimal ? "hexadecimal" : "decimal"
        return discovery
    }
}
