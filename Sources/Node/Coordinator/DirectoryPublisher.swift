import ClusterConfiguration
import ClusterModel
import Dispatch
import Failover
import Glibc
import JournalFile
import KeyCatalog
import Logging
import NodeCore
import OperationWire
import TokenHostLink

// What this node tells the applications of its machine: a journal with the endpoints, the keys and the
// mechanisms, and a mapped page whose counter says that it has changed. Both stay when the node stops,
// so that applications go on with the last view. The node's queue only compares; a queue of its own writes.

/// Publishes the directory of one node. `consider` is called on the node's queue.
final class DirectoryPublisher: @unchecked Sendable {
    // Safe: `inputs`, `tracker`, `published`, `previous` and `lineage` are touched only on the node's queue; `pulse`,
    // `epoch`, `lists`, `journal`, `wholeFile` and `isWritten` only on `writing`, which is serial.

    /// What a directory is made of, as far as it changes. Cards are in none. Tables that nobody has changed are
    /// compared by their place in memory.
    private struct Inputs: Equatable {
        var keys: FNV1a
        var objects: FNV1a
        var endpoints: [EndpointName: EndpointRecord]
        var served: [ServedEndpoint]
        var mechanisms: [[MechanismDescription]?]
        var declaredMechanisms: [VendorMechanism]
        /// The vendors of other endpoints follow from `endpoints`.
        var configuredVendors: [[String]]
        var topology: RouteTopology
        var partitions: PartitionRegistry
        var hasOlderNodes: Bool

        init(_ node: Node) {
            (keys, objects, endpoints) = (
                node.catalog.keyIndex.journal.cursor, node.catalog.objectIndex.journal.cursor,
                node.catalog.endpoints
            )
            served = node.servedEndpoints
            mechanisms = node.allEndpointNames.map { node.mechanisms(of: $0) }
            declaredMechanisms = node.catalog.declaredMechanisms
            configuredVendors = node.allEndpointNames.map { node.configuredVendors(of: $0) }
            topology = RouteTopology(node)
            partitions = node.catalog.partitions
            hasOlderNodes = !node.members(olderThan: CatalogCommand.listDigestVersion).isEmpty
        }
    }

    private let configuration: NodeConfiguration
    private let logger: Logger
    let policy: KeyPolicyPublisher
    private let writing = DispatchQueue(label: "hsmcluster.directory")
    private let runDirectory: String
    /// Where the node itself looks.
    let board = KeyBoard()
    private var inputs: Inputs?
    private var tracker = DirectoryTracker()
    /// Without its keys.
    private var published: Directory?
    /// The directory of the previous run, until the catalog has caught up with it.
    private var previous: Directory?
    /// The lineage of `published`. It outlasts the time in which a rejoining node has none.
    private(set) var lineage: UInt64?
    private var pulse: PulseFile?
    private var epoch: UInt64 = 0
    private var isWritten = false
    private var lists: ObjectListFiles
    private var journal: JournalWriter<Directory>
    private let wholeFile: WholeDirectoryFile
    private var isConfirmed = false
    private let onWritten: @Sendable () -> Void

    init(configuration: NodeConfiguration, logger: Logger, onWritten: @escaping @Sendable () -> Void)
        throws(CoordinatorError)
    {
        self.configuration = configuration
        self.logger = logger
        policy = KeyPolicyPublisher(configuration: configuration, queue: writing, logger: logger)
        self.onWritten = onWritten
        runDirectory = configuration.stateDirectory + "/run"
        var reader: JournalReader<Directory> = JournalReader()
        reader.update(runDirectory: runDirectory)
        previous = reader.value
        journal = JournalWriter(
            path: runDirectory + "/" + PulsePage.journalFileName, mode: StateDirectory.sharedFile)
        let wholePath: String = runDirectory + "/" + PulsePage.directoryFileName
        wholeFile = WholeDirectoryFile(path: wholePath, queue: writing) {
            Self.log($0, wholePath, to: logger)
        }
        lists = ObjectListFiles(runDirectory: runDirectory)
        previous = previous.map(lists.joined)
        published = previous
        // An earlier version wrote no lineage; assuming the first one at worst restarts the epochs once.
        lineage = previous.map { $0.topology?.lineage ?? 0 }
        let pulse = try PulseFile(path: runDirectory + "/" + PulsePage.fileName)
        epoch = pulse.epoch
        self.pulse = pulse
    }

    /// Publishes a new directory if something in it has changed.
    func consider(_ node: Node) {
        policy.consider(node, mayBeBehind: !isConfirmed)
        let isNewLineage = lineage != nil && node.lineage != nil && lineage != node.lineage
        lineage = node.lineage ?? lineage
        if isNewLineage {
            // Log indexes of the former lineage would make this node look newer than it is.
            writing.async { self.epoch = 0 }
            for position in (published?.endpoints ?? []).indices {
                published?.endpoints[position].returnIndex = 0
            }
        }
        if let previous, isNewLineage || node.appliedIndex.rawValue >= Directory.applied(in: previous.epoch) {
            endCatchingUp()
        }
        let now = Inputs(node)
        guard now != inputs else { return }
        let hasNewDigests: Bool = now.hasOlderNodes != inputs?.hasOlderNodes
        inputs = now
        // Applications hear nothing of an endpoint that is only tried out.
        let names = node.allEndpointNames.filter { node.catalog.endpoints[$0]?.takesPart != false }
        let padding = node.catalog.keyWrapPaddingSplit(of: names) { node.mechanisms(of: $0) }
        var directory = Self.directory(configuration, node, endpoints: names, padding: padding)
        directory.topology = now.topology
        directory.topology?.lineage = lineage
        directory.slots = now.partitions.slots(cluster: configuration.cluster)
        var changes = tracker.changes(
            in: node.catalog, endpoints: directory.endpoints.map(\.name), padding: padding)
        if let previous {
            directory.restoreCatalogState(from: previous)
            changes.entries = Dictionary(directory.keys.map { ($0.number, $0) }) { first, _ in first }
            directory.keys = []
            tracker = DirectoryTracker()
        }
        noteReturns(in: &directory, at: node.appliedIndex)
        // While no HSM is in service, calls must fail as unavailable and not for an unknown mechanism.
        if directory.mechanisms.isEmpty, directory.offers.isEmpty {
            directory.mechanisms = published?.mechanisms ?? []
        }
        // Key states are not part of the directory.
        let isNew = directory != published || changes.isComplete
        guard
            isNew || hasNewDigests || !changes.entries.isEmpty
                || changes.keys.contains(where: { $0.state != .pending })
        else { return }
        board.publish(directory, changes)
        published = directory
        let applied = node.appliedIndex
        writing.async { [directory, changes] in
            // A partition may have stopped listing its objects. A new writer begins with a snapshot, which lacks them.
            if changes.isComplete {
                self.journal = JournalWriter(path: self.journal.path, mode: StateDirectory.sharedFile)
            }
            if self.lists.apply(changes, to: directory, hasOlderNodes: now.hasOlderNodes) || isNew
                || !self.isWritten
            {
                self.write(directory, applied: applied)
            }
        }
    }

    private func noteReturns(in directory: inout Directory, at index: LogIndex) {
        for (position, endpoint) in directory.endpoints.enumerated() {
            guard let former = published?.endpoints.first(where: { $0.name == endpoint.name }) else {
                continue
            }
            let hasReturned = former.service == .out && endpoint.service != .out
            directory.endpoints[position].returnIndex = hasReturned ? index.rawValue : former.returnIndex
        }
    }

    /// The catalog on disk trails the log, so after a crash a node knows less than it has published.
    var isCatchingUp: Bool { previous != nil || policy.isCatchingUp }

    private func endCatchingUp() {
        if previous.take() != nil { inputs = nil }
    }

    /// Publishes the state of a node that a quorum has confirmed as current; `completion` says whether it is on file.
    func publish(current node: Node, completion: @escaping @Sendable (Bool) -> Void) {
        isConfirmed = true
        endCatchingUp()
        consider(node)
        writing.async { completion(self.isWritten && self.wholeFile.writeIfOpened()) }
    }

    /// Waits until all is written.
    func flush() { writing.sync { _ = wholeFile.flush() } }

    private func write(_ directory: Directory, applied: LogIndex) {
        isWritten = false
        var directory = directory
        directory.epoch = Directory.epoch(after: epoch, applied: applied.rawValue)
        // Readers notice only an epoch that differs from the last one.
        if directory.epoch == pulse?.epoch { directory.epoch += 1 }
        do {
            try lists.write(&directory)
            try journal.write(directory)
        } catch { return Self.log(error, journal.path, to: logger) }
        epoch = directory.epoch
        isWritten = wholeFile.publish(directory)
        pulse?.announce(epoch)
        onWritten()
    }

    private static func log(_ error: any Error, _ path: String, to logger: Logger) {
        logger.error(
            "the directory for applications cannot be written to \(path): \(error). Check stateDirectory and its permissions."
        )
    }

    fileprivate static func problem(_ path: String) -> CoordinatorError {
        CoordinatorError(
            "\(path): \(String(cString: strerror(errno))). Check stateDirectory and its permissions.")
    }
}

/// The page that tells readers to read again.
private final class PulseFile {
    private let page: UnsafeMutableRawPointer

    init(path: String) throws(CoordinatorError) {
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard descriptor >= 0 else { throw DirectoryPublisher.problem(path) }
        defer { close(descriptor) }
        // Never made shorter: readers have it mapped.
        guard fchmod(descriptor, StateDirectory.sharedFile) == 0, ftruncate(descriptor, PulsePage.bytes) == 0,
            let mapped = mmap(nil, PulsePage.bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0),
            mapped != MAP_FAILED
        else { throw DirectoryPublisher.problem(path) }
        page = mapped
        UnsafeMutableRawBufferPointer(start: page, count: PulsePage.magic.count).copyBytes(
            from: PulsePage.magic)
    }

    deinit { munmap(page, PulsePage.bytes) }

    /// The counter. An aligned word of eight bytes is written in one piece.
    var epoch: UInt64 { page.load(fromByteOffset: PulsePage.epochOffset, as: UInt64.self) }
    func announce(_ epoch: UInt64) {
        page.storeBytes(of: epoch, toByteOffset: PulsePage.epochOffset, as: UInt64.self)
    }
}

// MARK: - The content

extension DirectoryPublisher {
    private static let labelBytes = 32

    /// The directory as it follows from the catalog and this node's tokens; without keys, and with the epoch 0.
    static func directory(
        _ configuration: NodeConfiguration, _ node: Node, endpoints names: [EndpointName],
        padding: KeyWrapPaddingSplit
    ) -> Directory {
        // An endpoint that only other nodes' files describe has the default weight and priority here.
        let known =
            ServedConfiguration(configuration, node.servedEndpoints).endpoints + configuration.endpoints
        let endpoints: [(name: EndpointName, settings: NodeConfiguration.Endpoint?)] = names.map { name in
            let defined = node.catalog.endpoints[name]?.definition.map {
                NodeConfiguration.Endpoint(name, $0)
            }
            return (name, known.first { $0.name == name } ?? defined)
        }

        let inService = Set(node.catalog.endpointsInService)
        let offered = MechanismOffers(
            endpoints: names.map {
                MechanismOffers.Endpoint(
                    vendor: node.vendor(of: $0), mechanisms: node.knownMechanisms(of: $0))
            }, declared: node.catalog.declaredMechanisms)
        func listed(by name: EndpointName) -> [MechanismDescription]? {
            guard var listed = names.firstIndex(of: name).flatMap({ offered.mechanisms[$0] }) else {
                return nil
            }
            if padding.others.contains(name) { listed.removeAll { $0.type == CKM.AES_KEY_WRAP_PAD } }
            return listed
        }
        var directory = Directory(
            epoch: 0, clusterName: configuration.cluster, tokenLabel: label(configuration.cluster),
            tokenSerialNumber: serialNumber(configuration.cluster),
            deadlineMilliseconds: UInt32(clamping: configuration.routing.deadline.wholeMilliseconds),
            hedgeMilliseconds: UInt32(clamping: configuration.routing.hedge.wholeMilliseconds),
            loginRequired: !configuration.users.isEmpty || node.catalog.partitions.requiresLogin,
            endpoints: endpoints.map { endpoint in
                let routing = configuration.routing.endpoint(endpoint.name)
                let service: Directory.Endpoint.Service = routing.isStandby ? .standby : .inService
                let failures = FailureTable.forProviders(
                    vendor: routing.vendor(
                        ofModule: endpoint.settings?.module ?? "", stated: node.vendor(of: endpoint.name)),
                    overrides: routing.overrides)
                return Directory.Endpoint(
                    name: endpoint.name.rawValue,
                    service: inService.contains(endpoint.name) ? service : .out,
                    weight: UInt32(clamping: max(1, endpoint.settings?.weight ?? 1)),
                    priority: UInt32(clamping: endpoint.settings?.priority ?? 0),
                    concurrencyLimit: UInt32(clamping: routing.concurrency ?? 0),
                    socketPath: node.endpointNames.contains(endpoint.name)
                        ? StateDirectory.dataSocket(endpoint.name, in: configuration.stateDirectory) : "",
                    failureVendor: failures.vendor,
                    failureOverrides: failures.overrides)
            },
            mechanisms: mechanisms(
                endpoints.filter { inService.contains($0.name) }
                    .compactMap { listed(by: $0.name) }),
            // An HSM that is out of service keeps its mechanisms, so that calls for them fail as unavailable.
            offers: offers(
                endpoints.map { listed(by: $0.name) ?? (inService.contains($0.name) ? nil : []) }),
            keys: [])
        let limits: DefaultUseLimits = node.catalog.defaultUseLimits(minimum: configuration.replicas.minimum)
        for (position, name) in names.enumerated() {
            if node.catalog.profile(of: name).has(.noWrapWithDecrypt) {
                directory.endpoints[position].defaultUseLimits = limits
            }
            directory.endpoints[position].setCapabilities(
                node.catalog.profile(of: name), rank: node.catalog.endpoints[name]?.templateDefaults?.rank,
                sharesWraps: node.catalog.sharesWrapsWithExporters(name))
            directory.endpoints[position].paddingGroup = padding.groups[name] ?? 0
            directory.endpoints[position].combinesKeys =
                listed(by: name)?.contains { $0.flags & (CKF.WRAP | CKF.UNWRAP | CKF.DERIVE) != 0 } ?? true
        }
        directory.endpoints.presumeCapabilities(
            from: names.map { (node.catalog.profile(of: $0), node.revision(of: $0)) })
        directory.resultChecks = configuration.resultChecks
        directory.templateDefaults = node.catalog.commonTemplateDefaults
        directory.vendorMechanisms = offered.definitions
        return directory
    }

    /// As many whole characters as fit into CK_TOKEN_INFO.
    static func label(_ cluster: String) -> String {
        var label = ""
        for character in cluster {
            guard label.utf8.count + character.utf8.count <= labelBytes else { break }
            label.append(character)
        }
        return label
    }

    /// Sixteen digits that depend on the cluster's name only (FNV-1a).
    static func serialNumber(_ cluster: String) -> String {
        let digits = String(FNV1a.hash(cluster.utf8), radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// What all tokens have, with the narrowest key sizes and the flags that all give.
    static func mechanisms(_ tokens: [[MechanismDescription]]) -> [MechanismDescription] {
        guard let first = tokens.first else { return [] }
        var common: [UInt64: MechanismDescription] = [:]
        for mechanism in first { common[mechanism.type] = mechanism }
        for token in tokens.dropFirst() {
            var next: [UInt64: MechanismDescription] = [:]
            for other in token {
                guard var mechanism = common[other.type] else { continue }
                mechanism.minimumKeySize = max(mechanism.minimumKeySize, other.minimumKeySize)
                mechanism.maximumKeySize = min(mechanism.maximumKeySize, other.maximumKeySize)
                mechanism.flags &= other.flags
                next[other.type] = mechanism
            }
            common = next
        }
        return common.values.sorted { $0.type < $1.type }
    }

    /// Who has which mechanism; empty where all have the same.
    /// - Parameter tokens: By the endpoints' positions: nil for a token that this node does not see, which may have
    ///   any standard mechanism.
    static func offers(_ tokens: [[MechanismDescription]?]) -> [Directory.Offer] {
        var offers: [UInt64: Directory.Offer] = [:]
        for case let token? in tokens {
            for mechanism in token {
                guard var known = offers[mechanism.type]?.mechanism else {
                    let having = tokens.indices.filter { index in
                        tokens[index].map { $0.contains { $0.type == mechanism.type } }
                            ?? !VendorMechanism.numbers.contains(mechanism.type)
                    }
                    offers[mechanism.type] = .init(mechanism: mechanism, endpoints: having.map { UInt32($0) })
                    continue
                }
                known.minimumKeySize = min(known.minimumKeySize, mechanism.minimumKeySize)
                known.maximumKeySize = max(known.maximumKeySize, mechanism.maximumKeySize)
                known.flags |= mechanism.flags
                offers[mechanism.type]?.mechanism = known
            }
        }
        let able = tokens.count { $0?.isEmpty != true }
        guard offers.values.contains(where: { $0.endpoints.count < able }) else { return [] }
        return offers.values.sorted { $0.mechanism.type < $1.mechanism.type }
    }

    /// A usable key with its verified replicas; nil for others.
    static func key(_ key: MasterKey, _ positions: [EndpointName: UInt32]) -> Directory.Key? {
        guard case .usable = key.state, !key.isDeleted, let generated = key.generated,
            (1...DirectoryLimits.keyNumber).contains(key.handle)
        else { return nil }
        let identifier = generated.identity.bytes
        // An application that made the key reads back what it asked for, and is held to it.
        let asked = key.requestedAttributes
        var attributes = further(asked, beyond: managed) + [.init(type: CKA.COPYABLE, value: [0])]
        if let checkValue = Hex.decode(generated.proof.keyCheckValue) {
            attributes.append(.init(type: CKA.CHECK_VALUE, value: checkValue))
        }
        if key.historyFlags.contains(.local) { attributes.append(generatedBy(key.algorithm.kind.generation)) }
        return Directory.Key(
            number: key.handle, objectClass: CKO.SECRET_KEY, keyType: key.algorithm.kind.keyType,
            label: key.label,
            identifier: key.template.map { $0.value(CKA.ID) ?? [] } ?? identifier,
            length: UInt64(key.algorithm.keyBytes),
            flags: uses(asked).union([.isPrivate, .sensitive]).union(key.historyFlags),
            attributes: attributes,
            replicas: key.verifiedEndpoints.compactMap { name in
                positions[name].map { Directory.Key.Replica(endpoint: $0, identifier: identifier) }
            })
    }
}

extension Node {
    /// What an HSM lists, and the derivation of card keys if it has passed that trial without listing it, as NSS does.
    func knownMechanisms(of name: EndpointName) -> [MechanismDescription]? {
        guard let listed: [MechanismDescription] = mechanisms(of: name) else { return nil }
        let derivation: UInt64 = CKM.AES_ECB_ENCRYPT_DATA
        let isOmitted: Bool =
            catalog.endpoints[name]?.profile?.level == .derives && !listed.contains { $0.type == derivation }
        return isOmitted ? listed + [MechanismDescription(unlistedDerivation: derivation)] : listed
    }
}
