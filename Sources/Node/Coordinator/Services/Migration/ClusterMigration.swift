// Moves an application's objects from a token into a partition and out again. The client calls these operations for
// one object at a time, so that a migration shows progress and can be interrupted and repeated on any node.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

final class ClusterMigration: ServicePart {
    let handle: NodeHandle
    let endpoints: ClusterEndpoints
    let names: ObjectNameIndex = ObjectNameIndex()

    init(_ endpoints: ClusterEndpoints) {
        handle = endpoints.handle
        self.endpoints = endpoints
    }

    func register(in service: inout ClusterService) {
        service.handle(API.listTokenObjects) { [self] in try await tokenObjects($0.parameters) }
        service.handle(API.surveyToken) { [self] in
            try await survey($0.parameters.scope, $0.parameters.listing)
        }
        service.handle(API.compareObject) { [self] in
            try await compare($0.parameters.object, $0.parameters.scope)
        }
        service.handle(API.beginAdoption) { [self] in try await beginAdoption($0.parameters, $0.body, $0.id) }
        service.handle(API.adoptObject) { [self] in try await adopt($0.body, on: $0.parameters, $0.id) }
        service.handle(API.beginHandOver) { [self] in try await beginHandOver($0.parameters, $0.body, $0.id) }
        service.handle(API.handOverObject) { [self] in try await handOver($0.body.object, to: $0.parameters) }
        service.handle(API.finishHandOver) { [self] in try await finishHandOver($0.parameters, $0.body, $0.id)
        }
    }

    /// Throws unless the endpoint takes part and the partition exists.
    func partition(of scope: MigrationScope) async throws(ManagementError) -> Partition {
        try await prepareMigration()
        return try await withCatalog { catalog throws(ManagementError) in
            guard catalog.endpoints[scope.endpoint]?.takesPart == true else {
                throw ManagementError(CatalogRefusal.endpointUnknown(scope.endpoint), requestID: nil)
            }
            return try catalog.partition(named: scope.partition)
        }
    }

    /// Reads the token for a while. The result is complete if it has no unread objects.
    func listing(
        of name: EndpointName, _ id: RequestID?, within patience: Duration = MigrationLimits.slice / 2
    )
        async throws(ManagementError) -> NativeListing
    {
        let end: ContinuousClock.Instant = .now + patience
        while true {
            guard
                case .listing(let listing) = try await native(
                    .list(listing: id ?? RequestID(high: 0, low: 0)), on: name)
            else { throw unexpected(nil) }
            if listing.unread == 0 || .now >= end { return listing }
        }
    }

    private func tokenObjects(_ name: EndpointName) async throws(ManagementError) -> [TokenObject] {
        // Comparing all keys on a large, distant token would exceed the request's deadline.
        let end: ContinuousClock.Instant = .now + DiscoveryLimits.whole / 2
        let partition: Partition = try await partition(
            of: MigrationScope(name, partition: Partition.defaultName, .adoption))
        let listing: NativeListing = try await listing(of: name, nil, within: DiscoveryLimits.whole)
        guard listing.unread == 0 else {
            throw ManagementError(
                .notEnoughEndpoints,
                detail:
                    "\(name): \(listing.unread) objects on the token have not been read yet; repeat the request to continue."
            )
        }
        var listed: [TokenObject] = try await withCatalog { catalog in
            Self.sorted(listing.objects.filter { !catalog.isOwn($0) && $0.masterLabel == nil })
                .filter { $0.type != .data && $0.type != .other }
        }
        for (position, object) in listed.enumerated() {
            guard try await !candidates(for: object.name, in: partition.slot).isEmpty else { continue }
            listed[position].compared = false
            guard .now < end, let compared = try? await adoptionState(of: object, on: name, partition) else {
                continue
            }
            listed[position] = compared
        }
        return listed
    }

    /// One entry for each name.
    static func sorted(_ objects: [ForeignObject]) -> [TokenObject] {
        Set(objects.map { TokenObject($0) }).sorted {
            ($0.label, $0.id, $1.type.objectClass) < ($1.label, $1.id, $0.type.objectClass)
        }
    }

    /// The same with the number of objects that have each name, on the side that has more of them.
    static func counted(_ sides: [ForeignObject]...) -> [TokenObject] {
        let counts: [TokenObject: Int] = sides.reduce(into: [:]) { counts, side in
            counts.merge(
                Dictionary(side.map { (TokenObject($0), 1) }, uniquingKeysWith: +), uniquingKeysWith: max)
        }
        return sorted(Array(sides.joined())).map { listed in
            var object: TokenObject = listed
            object.count = counts[listed].flatMap { $0 > 1 ? $0 : nil }
            return object
        }
    }

    private func survey(_ scope: MigrationScope, _ id: RequestID?) async throws(ManagementError)
        -> TokenSurvey
    {
        guard scope.purpose != .handOver else { return try await surveyForHandOver(scope, id) }
        let partition: Partition = try await partition(of: scope)
        let listing: NativeListing = try await listing(of: scope.endpoint, id)
        var survey: TokenSurvey = TokenSurvey(.present, listing)
        guard survey.progress == nil else { return survey }
        if scope.purpose == .adoption,
            try await withCatalog({ catalog in
                listing.objects.contains { $0.objectClass == CKO.SECRET_KEY && !catalog.isOwn($0) }
            })
        {
            switch await knownAnswers(of: scope.endpoint) {
            case nil:
                survey.progress = "waiting for the known-answer test of \(scope.endpoint)"
                return survey
            case .wrong(let error)?: survey.problems.append("\(error.detail) \(error.whatToDo)")
            case .passed?, .unknown?: break
            }
        }
        return try await withCatalog { catalog in
            let natives: [ForeignObject] = listing.objects.filter { !catalog.isOwn($0) }
            let present: [ForeignObject] = catalog.partitionObjects(in: partition.slot).map(\.name)
            survey.objects = Self.counted(natives, scope.purpose == .comparison ? present : [])
            if scope.purpose == .adoption {
                survey.problems += obstacles(
                    toAdopting: Set(natives).subtracting(present), scope.endpoint, partition, catalog)
            }
            return survey
        }
    }

    private func obstacles(
        toAdopting new: Set<ForeignObject>, _ name: EndpointName, _ partition: Partition, _ catalog: Catalog
    )
        -> [String]
    {
        var problems: [String] = []
        if !new.isEmpty, catalog.endpoints[name]?.isInService != true {
            problems.append("\(name) is not in service; see 'hsmcluster endpoints list'.")
        }
        if let refusal = catalog.readOnlyRefusal(needing: 1, of: [name]) {
            problems.append(ManagementError(refusal, requestID: nil).detail)
        }
        let (used, keys): ((keys: Int, objects: Int), Int) = (
            catalog.occupancy(of: partition.slot), new.count(where: \.hasSecret)
        )
        let needed: Int = max(used.keys + keys, (used.objects + new.count - keys + 1) / 2)
        if let quota = partition.quota,
            used.keys + keys > quota || used.objects + new.count - keys > partition.objectQuota ?? .max
        {
            problems.append(
                "The objects exceed the quota of partition \(partition.name). Raise it with "
                    + "'hsmcluster partitions change \(partition.name) --quota \(needed)'.")
        }
        return problems
    }

    private func compare(_ object: TokenObject, _ scope: MigrationScope) async throws(ManagementError)
        -> TokenObject
    {
        let partition: Partition = try await partition(of: scope)
        var result: TokenObject = object
        guard object.type != .other else {
            result.differences = [
                ObjectDifference(
                    ObjectDifference.tokenOnly, reason: "the cluster stores no objects of its class")
            ]
            return result.accepting(scope.ignored)
        }
        guard scope.purpose != .adoption else {
            return try await adoptionState(of: object, on: scope.endpoint, partition)
        }
        let matching: ObjectMatching = try await match(object.name, scope, partition)
        let partners: [Int?] = matching.partners(in: partition.slot, acceptsUnknown: true)
        var (differences, missing): ([ObjectDifference], [PartitionObject]) = (
            [], matching.candidates.indices.filter { !partners.contains($0) }.map { matching.candidates[$0] }
        )
        // A master key under another CKA_ID has its own entry in the survey.
        if matching.natives.isEmpty { missing.removeAll { $0.name != object.name } }
        for (position, native) in matching.natives.enumerated() {
            guard let partner = partners[position] else {
                let other: PartitionObject? = missing.popLast()
                result.differsFrom = other?.number
                if let key = other?.key { await noticeReplacement(of: key, on: scope.endpoint) }
                differences.append(
                    other.map {
                        ObjectDifference(
                            ObjectDifference.value,
                            reason: "object \($0.number) has this name and another value")
                    }
                        ?? ObjectDifference(ObjectDifference.tokenOnly))
                continue
            }
            if matching.isSame[position][partner] == nil {
                differences.append(
                    ObjectDifference(
                        ObjectDifference.proof,
                        reason:
                            "the HSM refuses every computation that would identify the key; see --ignore proof"
                    ))
            }
            let candidate: PartitionObject = matching.candidates[partner]
            if scope.purpose == .comparison, let key = candidate.key,
                try await hasLostOriginal(key, on: scope.endpoint) || key.hasLostAllReplicas
            {
                differences.append(
                    ObjectDifference(ObjectDifference.replicas, reason: "adopt the token again to create one")
                )
            }
            let found: [ObjectDifference] = self.differences(native, candidate, partition, scope.purpose)
            differences +=
                candidate.isOwnReplica ? try await explaining(found, ofOwnReplica: candidate, scope) : found
        }
        for absent in missing {
            let obstacle: String? =
                scope.purpose == .handOver ? try await obstacle(toWriting: absent, to: scope.endpoint) : nil
            differences.append(
                ObjectDifference(
                    obstacle == nil ? ObjectDifference.partitionOnly : ObjectDifference.unexportable,
                    reason: obstacle))
        }
        result.adopted = !partners.isEmpty && !partners.contains(nil)
        result.differences = differences
        return result.accepting(scope.ignored)
    }

    /// Accounts for the attributes that the cluster itself gives the replica of a master key.
    private func explaining(
        _ differences: [ObjectDifference], ofOwnReplica object: PartitionObject, _ scope: MigrationScope
    )
        async throws(ManagementError) -> [ObjectDifference]
    {
        let name: EndpointName = scope.endpoint
        let profile: EndpointProfile = try await withCatalog { $0.profile(of: name) }
        let hasOtherSource: Bool = await workingEndpoints().contains {
            $0 != name && object.key?.sources.contains($0) == true
        }
        return differences.compactMap { found in
            var difference: ObjectDifference = found
            guard found.token == "true" else { return found }
            if found.kind == "CKA_ENCRYPT", profile.level == .encrypts {
                (difference.reason, difference.accepted) = (
                    "the cluster adds this use on an HSM that cannot derive", true
                )
            } else if found.kind == "CKA_EXTRACTABLE", scope.purpose == .handOver {
                // The hand-over changes this after the comparison, because that cannot be undone.
                guard profile.has(.noCopy), !hasOtherSource else { return nil }
                difference.reason = "the HSM modifies no key, and no other HSM can supply this one again"
            }
            return difference
        }
    }

    /// Matches the token's objects with those that the partition's applications find under this name.
    func match(_ name: ForeignObject, _ scope: MigrationScope, _ partition: Partition)
        async throws(ManagementError)
        -> ObjectMatching
    {
        let candidates: [PartitionObject] = try await withCatalog { catalog in
            let shown: [PartitionObject] = names.objects(named: name, in: catalog).filter {
                $0.partition == partition.slot && $0.answers(to: name)
            }
            return scope.purpose == .handOver ? shown.compactMap(\.forHandOver) : shown
        }
        return try await match(name, on: scope.endpoint, with: candidates)
    }

    func differences(
        _ native: NativeObject, _ object: PartitionObject, _ partition: Partition,
        _ purpose: MigrationScope.Purpose
    )
        -> [ObjectDifference]
    {
        var differences: [ObjectDifference] = []
        if purpose != .handOver, let state = object.key?.keyState, state != .active {
            differences.append(
                ObjectDifference(
                    ObjectDifference.state, token: KeyState.active.rawValue, partition: state.rawValue))
        }
        return differences
            + AttributeComparison(native, object.attributes).differences(
                of: object.key, isMasterKey: object.isMasterKey, isCopy: object.isMadeByCluster,
                isUnexportable: object.key?.isUnexportable == true,
                in: partition, for: purpose)
    }
}

extension TokenSurvey {
    init(_ stage: Stage, _ listing: NativeListing) {
        self.init(stage)
        if listing.unread > 0 {
            (progress, unread) = (
                "\(listing.unread) objects on the token are still to be read", listing.unread
            )
        }
        guard listing.unnamed > 0 else { return }
        problems.append(
            "\(listing.unnamed) objects on the token are unreadable, or have a label or CKA_ID of more than "
                + "\(EndpointLimits.attributeBytes) bytes.")
    }
}

extension TokenObject {
    fileprivate func accepting(_ ignored: [String]) -> TokenObject {
        var object: TokenObject = self
        object.differences = differences?.map { difference in
            var difference: ObjectDifference = difference
            let kind: String =
                difference.kind == ObjectDifference.unexportable
                ? ObjectDifference.partitionOnly : difference.kind
            if ignored.contains(kind) { difference.accepted = true }
            return difference
        }
        return object
    }
}
