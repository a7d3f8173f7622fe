// Makes a token usable without the cluster: drains it, and writes the objects of one partition under their own names.
// Keys reach it wrapped, as replicas do.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

extension ClusterMigration {
    func surveyForHandOver(_ scope: MigrationScope, _ id: RequestID?) async throws(ManagementError)
        -> TokenSurvey
    {
        try await prepareMigration()
        let name: EndpointName = scope.endpoint
        let (partition, record): (Partition, EndpointRecord?) = try await withCatalog {
            catalog throws(ManagementError) in
            (try catalog.partition(named: scope.partition), catalog.endpoints[name])
        }
        var survey: TokenSurvey = TokenSurvey(record?.withdrawal == .removed ? .removed : .unknown)
        var listing: NativeListing = NativeListing()
        if let record, record.takesPart {
            survey.stage = record.handOver.map { $0.isErasing ? .erasing : .writing } ?? .present
            if let other = record.handOver?.partition, other != partition.slot {
                throw ManagementError(
                    .handOverRefused, detail: "Another partition is being handed over to \(name).",
                    whatToDo: "Finish that, or abandon it with 'hsmcluster endpoints enable \(name)'.")
            }
            guard survey.stage != .erasing else { return survey }
            guard record.isQualified, await onLoop({ $0.snapshot.isReachable(name) }) else {
                survey.progress = "waiting for \(name) to be opened and tested"
                return survey
            }
            listing = try await self.listing(of: name, id)
            survey = TokenSurvey(survey.stage, listing)
            guard survey.progress == nil else { return survey }
        }
        let working: [EndpointName] = await workingEndpoints()
        return try await withCatalog { catalog in
            let plan: HandOverPlan = HandOverPlan(name, partition, listing.objects, catalog, working: working)
            (survey.objects, survey.leftOut, survey.warnings) = (plan.objects, plan.leftOut, plan.warnings)
            survey.problems += plan.problems(ignoring: scope.ignored, names)
            guard record?.takesPart != true else { return survey }
            // Nothing can be compared with a token that is not open, so these are reported here.
            for (position, object) in survey.objects.enumerated() {
                survey.objects[position].detail =
                    names.objects(named: object.name, in: catalog).filter {
                        $0.partition == partition.slot && $0.isVisible
                    }
                    .compactMap { $0.forHandOver?.key }.compactMap {
                        catalog.obstacle(toHandingOver: $0, to: name)
                    }.first
            }
            return survey
        }
    }

    func workingEndpoints() async -> [EndpointName] {
        await onLoop { loop in
            loop.catalog.endpointsInService.filter {
                loop.snapshot.isReachable($0) && loop.snapshot.damage(of: $0) == nil
            }
        }
    }

    func beginHandOver(_ name: EndpointName, _ request: BeginHandOver, _ requestID: RequestID)
        async throws(ManagementError)
        -> EndpointStatus
    {
        try await prepareMigration()
        guard request.endpoint?.name ?? name == name else {
            throw .invalid(
                "the endpoint has another name than the one in the path", "Use one name in both places.")
        }
        let (partition, record): (Partition, EndpointRecord?) = try await withCatalog {
            catalog throws(ManagementError) in
            (try catalog.partition(named: request.partition), catalog.endpoints[name])
        }
        let handOver: HandOver = HandOver(
            partition: partition.slot, ignored: Set(request.ignore ?? []).sorted())
        let definition: EndpointDefinition? = request.endpoint?.definition
        // A resumed hand-over needs no second approval.
        guard record?.handOver != handOver || definition ?? record?.definition != record?.definition else {
            return await endpoints.status(of: name)
        }
        if let definition { try await endpoints.checkNodes(of: definition, requestID) }
        if record?.isInService == true {
            // A token that will be refused must not leave service.
            let scope: MigrationScope = MigrationScope(
                name, partition: partition.name, .handOver, ignored: handOver.ignored)
            try Self.demandNone(try await surveyForHandOver(scope, nil).problems)
            try await testOthers(
                than: name, needsOne: handOver.ignored.contains(ObjectDifference.otherPartitions))
        }
        _ = try await ask(
            .change(.hsm(.migration(.beginHandOver(name, handOver, definition, requestID)))),
            requestID: requestID)
        return await endpoints.status(of: name)
    }

    /// A faulty HSM would go unnoticed once the one that contradicts it is drained. HSMs that merely fail must not
    /// block the way out.
    /// - Parameter needsOne: Other applications will depend on these HSMs, so one of them has to pass.
    private func testOthers(than name: EndpointName, needsOne: Bool) async throws(ManagementError) {
        let tests: [Task<RecentKnownAnswers.Verdict?, Never>] = await workingEndpoints().filter { $0 != name }
            .map {
                other in Task { await knownAnswers(of: other) }
            }
        var errors: [ManagementError] = []
        for test in tests {
            switch await test.value {
            case .wrong(let error)?: throw error
            case .unknown(let error)?: errors.append(error)
            case .passed?, nil: break
            }
        }
        if needsOne, errors.count == tests.count, let error = errors.first { throw error }
    }

    static func demandNone(_ problems: [String]) throws(ManagementError) {
        guard problems.isEmpty else {
            throw ManagementError(.handOverRefused, detail: problems.joined(separator: " "))
        }
    }

    func handOver(to name: EndpointName) async throws(ManagementError) -> (
        HandOver, MigrationScope, Partition
    ) {
        try await prepareMigration()
        return try await withCatalog { catalog throws(ManagementError) in
            guard let record = catalog.endpoints[name] else {
                throw ManagementError(CatalogRefusal.endpointUnknown(name), requestID: nil)
            }
            guard let handOver = record.handOver, let partition = catalog.partitions[handOver.partition],
                record.isQualified
            else {
                throw ManagementError(
                    .handOverRefused,
                    detail: "No hand-over of \(name) has begun, or the HSM has not been tested yet.",
                    whatToDo: "Run 'hsmcluster endpoints hand-over \(name)'.")
            }
            return (
                handOver,
                MigrationScope(name, partition: partition.name, .handOver, ignored: handOver.ignored),
                partition
            )
        }
    }

    // MARK: Writing

    private static let renamingRemedy: String =
        "Copy it under its own label and CKA_ID with the vendor's tools, and repeat the command."

    /// Why the object cannot be written. Throws if it could not be left out either.
    func obstacle(toWriting object: PartitionObject, to name: EndpointName) async throws(ManagementError)
        -> String?
    {
        guard let key = object.key, let identity = key.generated?.identity else { return nil }
        guard key.replicas[name]?.isVerified == true, key.sources.isEmpty else {
            return try await withCatalog { $0.obstacle(toHandingOver: key, to: name) }
        }
        let replica: ForeignObject = key.foreignObject(
            named: ForeignKey(label: key.label, identity: identity.bytes))
        guard try await refusesCopy(of: replica, on: name) else { return nil }
        let reason: String = "no HSM can export it, and \(name) does not copy its replica under another name"
        guard await workingEndpoints().contains(where: { $0 != name && key.verifiedEndpoints.contains($0) })
        else {
            throw ManagementError(
                .hsmPolicy, detail: "The key would be lost: \(reason).", whatToDo: Self.renamingRemedy)
        }
        return reason
    }

    func handOver(_ object: TokenObject, to name: EndpointName) async throws(ManagementError) -> TokenObject {
        let (_, scope, partition): (HandOver, MigrationScope, Partition) = try await handOver(to: name)
        guard object.type != .other else {
            throw .invalid("the partition has no objects of this type", "Send one of the survey's objects.")
        }
        let matching: ObjectMatching = try await match(object.name, scope, partition)
        let partners: [Int?] = matching.partners(in: partition.slot, acceptsUnknown: true)
        try Self.demandNone(
            partners.contains(nil) ? ["\(name) has another object under this label and CKA_ID."] : [])
        var (result, existing): (TokenObject, Int) = (object, matching.natives.count)
        (result.adopted, result.action) = (true, TokenObject.Action.none)
        for (position, wanted) in matching.candidates.enumerated()
        where wanted.name == object.name && !partners.contains(position) {
            try await write(wanted, to: name, existing: existing)
            (result.action, existing) = (.create, existing + 1)
        }
        return result
    }

    func write(_ object: PartitionObject, to name: EndpointName, existing: Int)
        async throws(ManagementError)
    {
        let native: NativeObject = object.native
        guard let key = object.key, let identity = key.generated?.identity, let proof = object.expectedProof
        else {
            return try await create(native, from: nil, on: name, existing: existing)
        }
        let (destination, obstacle): (TransportPublicKey?, String?) = try await withCatalog {
            ($0.destination(of: key, on: name)?.forReplicas, $0.obstacle(toHandingOver: key, to: name))
        }
        var first: ManagementError?
        // Nil stands for a copy of the token's own replica, which needs no export.
        let ways: [EndpointName?] =
            await callable(key.sources) + (key.replicas[name]?.isVerified == true ? [nil] : [])
        for way in ways {
            do throws(ManagementError) {
                var source: NativeKeySource = NativeKeySource(
                    replica: key.specification(identity), wrapped: nil, proof: proof)
                if let way {
                    guard let destination else { continue }
                    let result = await callPatiently(
                        way, key.export(identity, to: destination))
                    guard case .success(.wrapped(let wrapped)) = result else { throw failure(result, way) }
                    source.wrapped = wrapped
                }
                return try await create(native, from: source, on: name, existing: existing)
            } catch {
                first = first ?? error
            }
        }
        if key.sealing != nil, key.replicas[name]?.isVerified != true, obstacle == nil,
            try await withCatalog({ catalog in !key.sources.contains { catalog.trusts($0, name) } })
        {
            throw ManagementError(
                .hsmPolicy, detail: "The key is sealed, and the HSMs that have it do not trust \(name).",
                whatToDo:
                    "Have their security officers run 'hsmcluster sealing trust', and repeat the command.")
        }
        throw first
            ?? ManagementError(
                obstacle == nil && destination != nil ? .notEnoughEndpoints : .hsmPolicy,
                detail: "The key cannot reach \(name): "
                    + (obstacle
                        ?? (destination == nil
                            ? "that HSM is not ready to receive such keys"
                            : "no HSM that can export it is available"))
                    + ".")
    }

    private func create(
        _ native: NativeObject, from source: NativeKeySource?, on name: EndpointName, existing: Int
    )
        async throws(ManagementError)
    {
        do throws(ManagementError) {
            _ = try await self.native(.create(native, from: source, existing: existing), on: name)
        } catch {
            guard error.code == .hsmPolicy else { throw error }
            let ignored: [String] = await onLoop { $0.catalog.endpoints[name]?.handOver?.ignored ?? [] }
            let rare: [(type: UInt64, name: String)] = native.rareAttributes
            let dispensable: [UInt64] = rare.filter { ignored.contains($0.name) }.map(\.type)
            guard dispensable.isEmpty else {
                return try await create(
                    native.without(dispensable), from: source, on: name, existing: existing)
            }
            guard source == nil || source?.wrapped != nil else {
                throw ManagementError(
                    .hsmPolicy,
                    detail: "The key's replica cannot be copied under another name. \(error.detail)",
                    whatToDo: Self.renamingRemedy)
            }
            let names: [String] = rare.map(\.name)
            throw ManagementError(
                .hsmPolicy,
                detail: error.detail + " The token may not support such objects"
                    + (names.isEmpty ? "." : ", or their \(names.joined(separator: ", "))."),
                whatToDo: "Hand over to another token, "
                    + (names.isEmpty ? "" : "do without that attribute by naming it with --ignore, ")
                    + "or leave the object out with --ignore partition-only.")
        }
    }
}

extension NativeObject {
    /// The attributes that have values which some tokens reject, and without which the object is no less secret.
    fileprivate var rareAttributes: [(type: UInt64, name: String)] {
        let restrictions: [UInt64] = [CKA.ALLOWED_MECHANISMS, CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE]
        return attributes.filter {
            $0.type == CKA.PRIVATE
                ? !attributes.flag(CKA.PRIVATE) : restrictions.contains($0.type) && !$0.isDefault
        }.map { ($0.type, CKA.name(of: $0.type) ?? "") }
    }

    fileprivate func without(_ rare: [UInt64]) -> NativeObject {
        var object: NativeObject = self
        object.attributes.removeAll { rare.contains($0.type) }
        if rare.contains(CKA.PRIVATE) { object.attributes.append(ObjectAttribute(CKA.PRIVATE, true)) }
        return object
    }
}

extension EndpointRecord {
    /// The trials of a new endpoint also show whether its token is another endpoint's.
    fileprivate var isQualified: Bool {
        isEnrolled && (wasInService || profile?.restrictions != nil || profile?.level == .keeps)
    }
}

extension PartitionObject {
    /// The template of its native object. It states every flag, because the defaults of tokens differ.
    fileprivate var native: NativeObject {
        let objectClass: UInt64 = attributes.number(CKA.CLASS) ?? CKO.DATA
        let fixedByValue: [UInt64] =
            [CKA.VALUE_LEN]
            + (key == nil ? [CKA.CHECK_VALUE] : [CKA.PUBLIC_KEY_INFO] + ApplicationKey.Kind.publicComponents)
        var source: [ObjectAttribute] = attributes
        // On a token, nobody else could ever manage a master key.
        if isMasterKey {
            for type in CKA.MODIFIABLE...CKA.DESTROYABLE {
                source.set(ObjectAttribute(type, key?.template?.value(type) ?? [1]))
            }
        }
        let types: [UInt64] = ObjectAttribute.portableTypes(
            ofClass: objectClass, keyType: attributes.number(CKA.KEY_TYPE))
        var native: NativeObject = NativeObject(
            types.compactMap { type in
                let attribute: ObjectAttribute = ObjectAttribute(type, source.value(type) ?? [])
                guard !fixedByValue.contains(type), !attribute.isHistory else { return nil }
                // Older tokens do not know the other flags.
                let isStated: Bool =
                    attribute.isPermission || type == CKA.PRIVATE
                    || type == CKA.SUBJECT && objectClass == CKO.CERTIFICATE
                return isStated || attribute.canonical != nil ? attribute : nil
            })
        native.unwrapTemplate =
            attributes.value(CKA.UNWRAP_TEMPLATE).flatMap { try? [ObjectAttribute](packed: $0) } ?? []
        return native
    }
}
