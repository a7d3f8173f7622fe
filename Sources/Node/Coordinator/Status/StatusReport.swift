import ClusterConfiguration
import ClusterModel
import Gossip
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore
import OperationWire

// A node's view as a report for people: what is agreed (from the catalog), what is believed (from gossip), and
// what is wrong (as conditions).

struct StatusReport {
    var configuration: NodeConfiguration
    var node: Node
    var health: NodeHealth
    var haltReason: String?
    var expiries: [CredentialExpiry]
    var unreachableEtcdEndpoints: [String]
    var outage: ServiceOutage?
    var peers: [NodeID: NodeObservation]
    var outcomes: CallOutcomes
    var showsInventory = false
    var audit = AuditMeasures()

    var naming: KeyNaming { KeyNaming(catalog: node.catalog, showsInventory: showsInventory) }

    var status: ClusterStatus {
        let leader = haltReason == nil ? node.log.leader : nil
        var status = ClusterStatus(
            cluster: configuration.cluster, node: node.settings.id, quorum: leader != nil, leader: leader,
            term: node.log.term, commitIndex: node.log.commitIndex, appliedIndex: node.appliedIndex,
            nodes: listedNodes.map(nodeStatus),
            endpoints: endpointNames.map { endpoint($0, record: node.catalog.endpoints[$0]) },
            keyStores: KeyStoreStatus.list(
                Array(node.catalog.keyStores.values), keys: node.catalog.masterKeysInOrder,
                gaps: KeyStoreGap.list(node.catalog), node.passphraseHolders),
            masterKeys: masterKeys, orphans: node.catalog.openOrphans.count,
            ageMilliseconds: node.leaderAge(at: Clock.moment.now).map {
                UInt64(max(0, $0.wholeMilliseconds))
            },
            machine: machine)
        let (sites, objects) = (sites, publicDataObjects)
        status.expiries = dueExpiries
        status.controlPlane = controlPlane
        status.sites = sites.isEmpty ? nil : sites
        let recovery = RecoveryReport(node)
        status.recovery = recovery.summary
        status.lastBackupAt = lastBackup.map { Timestamp.text(secondsSince1970: $0) }
        var list = ConditionList()
        addNodeConditions(status.nodes, to: &list)
        addEndpointConditions(status.endpoints, to: &list)
        status.availability = availability(of: status, adding: &list)
        addSiteConditions(to: &list)
        addReplicaConditions(to: &list)
        recovery.addConditions(to: &list, naming, at: Clock.wallClockSeconds)
        SealingReport(catalog: node.catalog).addConditions(to: &list, naming)
        addMaintenanceConditions(status.nodes, to: &list)
        (status.conditions, status.warnings) = (list.grouped, list.warnings)
        status.publicDataObjects = objects.isEmpty ? nil : objects
        return status
    }

    var machine: MachineStatus {
        MachineStatus(
            clockMilliseconds: Clock.wallClockMilliseconds,
            freeBytes: StateDirectory.freeBytes(configuration.stateDirectory),
            backupAt: StateDirectory.lastBackup(configuration.stateDirectory))
    }

    var dueExpiries: [CredentialExpiry] {
        Array(expiries.prefix(CredentialExpiry.statusLimit).prefix { $0.isDue(at: Clock.wallClockSeconds) })
    }

    private var publicDataObjects: [PublicDataObject] {
        let sealedValue = CKA.sealedValue
        let objects: [PublicDataObject] = node.catalog.objectsInOrder.filter {
            $0.partition == Partition.defaultSlot
        }.map(\.attributes)
            .filter {
                $0.number(CKA.CLASS) == CKO.DATA
                    && $0.value(sealedValue) == nil
            }
            .map { attributes in
                PublicDataObject(
                    label: String(decoding: attributes.value(CKA.LABEL) ?? [], as: UTF8.self),
                    explicit: attributes.value(CKA.PRIVATE) != nil)
            }
        // Objects that are public on purpose must not push the others out of the list.
        return Array(
            (objects.filter { !$0.explicit } + objects.filter(\.explicit)).prefix(PublicDataObject.limit))
    }

    private var masterKeys: [MasterKeyStatus] {
        node.catalog.masterKeys.map { key in
            var status: MasterKeyStatus = MasterKeyStatus(
                key, in: Array(node.catalog.keyStores.values),
                credentials: node.catalog.credentials.count(on: key.operation)
            ).completed(key, node.catalog.endpoints.values)
            if node.catalog.keys[key.operation].flatMap(node.catalog.recipient) != nil {
                status.minimumReplicas = 0
            }
            return status
        }
    }

    private var endpointNames: [EndpointName] {
        Set(node.settings.endpoints).union(node.catalog.endpoints.keys).filter { name in
            node.catalog.endpoints[name].map(isListed) ?? true
        }.sorted()
    }

    /// One that was removed is of interest only as long as this node's file still names it.
    func isListed(_ record: EndpointRecord) -> Bool {
        record.takesPart || node.settings.endpoints.contains(record.name)
    }

    /// The members and this node. Before anything was changed, the members are those of the configuration file.
    private var listedNodes: [NodeRecord] {
        var records = node.peerRecords
        if let own = node.ownRecord { records.append(own) }
        return records.filter { $0.id == node.settings.id || isListed($0.id) }.sorted { $0.id < $1.id }
    }

    private func isListed(_ id: NodeID) -> Bool {
        node.voters.isEmpty || node.log.configuration.isMember(id)
    }

    private func membership(_ id: NodeID) -> NodeMembership {
        if id == node.settings.id, node.isRemoved { return .removed }
        if node.log.configuration.isVoter(id) { return .voter }
        return node.log.configuration.isMember(id) ? .learner : .none
    }

    private func nodeStatus(_ voter: NodeRecord) -> NodeStatus {
        let isLocal = voter.id == node.settings.id
        let member = node.gossip.members.first { $0.node == voter.id }
        var role = NodeRole.unknown
        if isLocal {
            role =
                switch node.log.role {
                case .leader: .leader
                case .follower: .follower
                case .candidate, .preCandidate: .candidate
                }
        } else if node.log.leader == voter.id {
            role = .leader
        } else if member?.state == .alive, node.log.leader != nil {
            role = .follower
        }
        var status = NodeStatus(
            id: voter.id, role: role, state: isLocal ? .alive : memberState(member),
            address: voter.peerAddress, api: voter.apiAddress, membership: membership(voter.id),
            isLocal: isLocal, term: isLocal ? node.log.term : nil,
            matchIndex: isLocal
                ? node.log.lastIndex : node.log.peers.first { $0.id == voter.id }?.matchIndex)
        status.site = node.site(of: voter.id)
        if !isLocal, status.state == .alive, !isRunning(voter.id) {
            (status.state, status.role) = (
                haltReason == nil ? .suspect : .unknown, role == .leader ? role : .unknown
            )
        }
        status.links = links(of: voter.id)
        status.witness = node.isWitness(voter.id) ? true : nil
        status.health = health(of: voter.id)?.rawValue
        status.unconfirmed = unconfirmedNodes.contains(voter.id) ? true : nil
        return status
    }

    private func memberState(_ member: Member?) -> ManagementModel.MemberState {
        switch member?.state {
        case .alive: .alive
        case .suspect: .suspect
        case .dead: .dead
        default: .unknown
        }
    }

    // MARK: Endpoints

    /// The state of each route. What a silent node last saw says nothing about its route now.
    private func observations(of name: EndpointName) -> [Gossip.EndpointObservation] {
        let serving = node.nodes(serving: name)
        return node.gossip.observations.filter { $0.endpoint == name && serving.contains($0.node) }
            .sorted { $0.node < $1.node }.map { observation in
                guard !isRunning(observation.node) else { return observation }
                var lost = observation
                (lost.health, lost.latencyMicroseconds) = (.unknown, 0)
                lost.lastError = nil
                return lost
            }
    }

    /// The running nodes whose token host can use the endpoint.
    func workingNodes(of name: EndpointName) -> [NodeID] {
        let observers = observations(of: name).filter { Self.state($0.health) == .inService }.map(\.node)
        guard observers.isEmpty else { return observers }
        // Route reports can arrive before gossip.
        let serving = node.nodes(serving: name)
        return node.routes(to: name).filter { isRunning($0) && serving.contains($0) }
    }

    func endpoint(_ name: EndpointName, record: EndpointRecord?) -> EndpointStatus {
        let observations = observations(of: name)
        let missing = record?.withdrawal == .removed ? 0 : node.catalog.keysLacking(on: name).count
        let state = state(of: name, record: record)
        var status = EndpointStatus(
            name: name, state: state,
            inService: record?.isInService == true
                && (state.receivesCalls || haltReason == nil && node.log.leader != nil),
            tokenLabel: record?.tokenLabel ?? node.localEndpoints[name]?.token?.label,
            serialNumber: record?.serialNumber ?? node.localEndpoints[name]?.token?.serialNumber,
            error: error(record, state, observations, missing: missing),
            observedBy: observations.map {
                ManagementModel.EndpointObservation(
                    node: $0.node, state: Self.state($0.health),
                    latencyMicroseconds: $0.latencyMicroseconds == 0 ? nil : UInt64($0.latencyMicroseconds),
                    error: $0.lastError, callError: outcomes(on: $0.node)?.failing[name])
            }, missingKeys: missing == 0 ? nil : missing,
            addedAtRunTime: record?.definition != nil && !node.settings.endpoints.contains(name) ? true : nil)
        status.nodes = node.nodes(serving: name)
        status.routes = node.routes(to: name)
        status.site = node.site(ofEndpoint: name)
        status.sharedStore = record?.sharedStore
        func time(_ seconds: Int64?) -> String? {
            seconds.flatMap { $0 > 0 ? Timestamp.text(secondsSince1970: $0) : nil }
        }
        status.masterKeysVerifiedAt = time(record?.verification?.masterKeysAt)
        status.allKeysVerifiedAt = time(record?.verification?.allKeysAt)
        if let record { status.describeResults(of: record) }
        if record?.isEnrolled == true {
            let profile = node.catalog.profile(of: name)
            status.profile = profile.level.rawValue
            status.abilities = "\(profile)"
            status.restrictions = profile.restrictions
        }
        status.removalWarning = removalWarning(for: name)
        return status
    }

    func removalWarning(for name: EndpointName) -> String? {
        let calls: String
        switch node.catalog.paddingChange(removing: name, mechanisms: { node.mechanisms(of: $0) }) {
        case nil: return nil
        case .cluster(let names): calls = "moves to \(names.listed()), which may pad keys differently"
        case .keys(let keys): calls = "may pad keys differently under \(naming.summary(keys))"
        }
        return
            "Without \(name), CKM_AES_KEY_WRAP_PAD \(calls). Keys that were wrapped with that mechanism may then "
            + "be impossible to unwrap. Wrap them again with CKM_AES_KEY_WRAP_KWP while \(name) is in service; "
            + "'hsmcluster endpoints enable \(name)' undoes a removal."
    }

    /// The state that every display shows for an endpoint.
    func state(of name: EndpointName, record: EndpointRecord?) -> EndpointState {
        switch record?.withdrawal {
        case .removed, .trial, .tried: return .removed
        case .drained: return record?.fault == nil ? .drained : .faulty
        case nil: break
        }
        if let damage = record.flatMap({ node.damage(of: $0.name) }) { return damage }
        if record?.isInService == true, !workingNodes(of: name).isEmpty {
            return failingEndpoints[name] == nil ? .inService : .failing
        }
        let states = observations(of: name).map { Self.state($0.health) }
        if let serving = record.map({ node.nodes(serving: $0.name) }), !serving.isEmpty,
            !serving.contains(where: isRunning)
        {
            return .unknown
        }
        if let record, node.catalog.undeclaredTwin(of: record.name) != nil { return .outOfService }
        if record?.rejectedBy != nil || states.contains(.credentialError) { return .credentialError }
        if states.contains(.inService), record?.transportKey != nil, record?.wasInService == false,
            !node.catalog.keysLacking(on: name).isEmpty
        {
            return .receivingKeys
        }
        if states.contains(.unreachable) { return .unreachable }
        return record?.wasInService == true ? .outOfService : .starting
    }

    private func error(
        _ record: EndpointRecord?, _ state: EndpointState, _ observations: [Gossip.EndpointObservation],
        missing: Int
    ) -> String? {
        guard let record else { return observations.compactMap(\.lastError).first }
        let name = record.name
        if state == .failing { return failingEndpoints[name].map { "all recent calls have failed (\($0))" } }
        if record.handOver != nil || record.reason == HandOver.finishedReason { return record.reason }
        if record.withdrawal == .removed {
            guard configuration.endpoints.contains(where: { $0.name == name }) else {
                return "removed by an operator"
            }
            return
                "removed by an operator, but still listed in this node's configuration file: delete "
                + "it there, or run 'hsmcluster endpoints enable \(name)'"
        }
        if let fault = record.fault {
            return "\(fault.reason); out of service until 'hsmcluster endpoints enable \(name)'"
        }
        if record.withdrawal == .drained {
            return "drained by an operator, until 'hsmcluster endpoints enable \(name)'"
        }
        if let rejectedBy = record.rejectedBy {
            return
                "the token rejected the PIN of node \(rejectedBy); it will not be retried. Correct "
                + "the PIN, then run 'hsmcluster endpoints retry-login \(name)'"
        }
        if let problem = node.ownershipProblem(of: name) { return "\(problem.cause); \(problem.remedy)" }
        if state == .inService { return nil }
        if state == .receivingKeys {
            let copied = node.catalog.keys.values.count {
                $0.state == .usable && $0.replicas[name]?.isVerified == true
            }
            return "\(copied) of \(copied + missing) keys copied"
        }
        let untested = "its token was faulty, and has not completed a known-answer test since"
        let unenrolled =
            state == .starting && record.transportKey == nil
            ? node.enrolmentProblem(of: name).map { "it cannot be enrolled: \($0)" }
                ?? "it is not enrolled yet; if that lasts, the leader's status has the cause" : nil
        return observations.compactMap(\.lastError).first ?? unenrolled
            ?? (node.catalog.needsEntryTest(record) ? untested : record.reason)
    }

    private static func state(_ health: EndpointHealth) -> EndpointState {
        switch health {
        case .ready, .busy: .inService
        case .starting, .notLoggedIn: .starting
        case .unknown: .unknown
        case .credentialError: .credentialError
        case .tokenMissing, .moduleUnavailable, .unreachable: .unreachable
        }
    }
}
