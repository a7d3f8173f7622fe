import ClusterModel
import EtcdLog
import Gossip
import KeyCatalog
import NodeCore
import Raft

// Several whole nodes in virtual time, with endpoints that are shared between them as real HSMs are. Small on
// purpose: enough to show the generation saga under crashes and faults.

/// One modelled HSM: what stands on it, whoever put it there.
struct ModelToken {
    struct Object {
        var specification: KeySpecification
        /// What the key is; equal secrets give equal proofs.
        var secret: UInt64
    }

    var objects: [[UInt8]: Object] = [:]
    var failsKnownAnswers = false
    var wrapsWrongly = false
    /// The secrets that it fails to unwrap.
    var unreadable: Set<UInt64> = []
    var proofs = 0
    var alternatives = ModelAlternatives()
    /// Further objects of the same keys, as an import leaves them whose host is killed half way.
    var doubles: [[UInt8]: [Object]] = [:]
    var foreignLabels: [String] = []
    /// Keys of other programs, by label.
    var foreign: [String: UInt64] = [:]
    /// They may not be wrapped.
    var foreignStays = false
    var acceptsPIN = true
    /// The nodes that cannot read their PIN source.
    var nodesWithoutPIN: Set<NodeID> = []
    var loginAttempts = 0
    var destroys = 0
    var scans = 0
    var isAway = false
    /// Another than the one that follows from the name.
    var serialNumber: String?
    var label: String?
    /// What its token hosts say that it can do.
    var profile: EndpointProfile?
    /// Requests that never get an answer, by name; the effect still happens when `effectHappens`.
    var hanging: Set<String> = []
    var effectHappens = true
    /// Requests whose answers take this many milliseconds, by name.
    var slowness: [String: Int64] = [:]
    var nextSecret: UInt64 = 1
}

/// A class, because copying a node for every lookup would take most of the time of a test.
final class ModelNode {
    let id: NodeID
    var node: Node
    var disk = ModelDisk()
    var isUp = true
    var pins: [EndpointName: PINState] = [:]
    var loggedIn: Set<EndpointName> = []
    var replies: [UInt64: ClientReply] = [:]
    var notices: [Notice] = []
    var incarnation: UInt64 = 1

    init(id: NodeID, node: Node) {
        self.id = id
        self.node = node
    }
}

final class TestCluster {
    private(set) var nodes: [NodeID: ModelNode] = [:]
    private var nodesInOrder: [ModelNode] = []
    var tokens: [EndpointName: ModelToken] = [:]
    var now: Int64 = 0
    var seed: UInt64
    var nextRequest: UInt64 = 0
    var cut: Set<[NodeID]> = []
    /// The engine that a node with an empty disk starts on.
    let engine: ControlPlane.Engine
    let etcd: ModelEtcd?
    /// Nodes that get no ticks, and their other events only when they are resumed.
    var paused: Set<NodeID> = []
    private var held: [(to: NodeID, incarnation: UInt64, event: NodeEvent)] = []
    /// Called after every step.
    var observe: ((Node, NodeEffects) -> Void)?
    /// Messages for which this says true are lost.
    var loses: ((PeerEnvelope) -> Bool)?
    /// Changes what the nodes are told; takes effect with their next start.
    var adjust: (inout NodeSettings) -> Void
    private var founders: [NodeID] = []
    /// Nodes that have lost what they knew of the voters.
    var forgetful: Set<NodeID> = []
    private var queue: [Int64: [(to: NodeID, incarnation: UInt64, event: NodeEvent)]] = [:]

    static let endpointNames = ["hsm-a", "hsm-b", "hsm-c"].map { EndpointName($0) }

    init(
        nodes count: UInt64 = 3, seed: UInt64 = 1, acceptsPIN: Bool = true,
        profiles: [EndpointName: EndpointProfile] = [:],
        engine: ControlPlane.Engine = .builtin, etcd: ModelEtcd? = nil,
        adjust: @escaping (inout NodeSettings) -> Void = { _ in }
    ) {
        self.seed = seed
        self.engine = engine
        self.etcd = etcd
        self.adjust = adjust
        for name in Self.endpointNames {
            tokens[name] = ModelToken()
            tokens[name]?.acceptsPIN = acceptsPIN
            tokens[name]?.profile = profiles[name]
        }
        let ids = (1...count).map { NodeID($0) }
        founders = ids
        for id in ids { start(id, voters: ids, from: nil) }
        for id in ids { announce(id) }
    }

    private func settings(_ id: NodeID, _ voters: [NodeID]) -> NodeSettings {
        var settings = NodeSettings(id: id, voters: voters, endpoints: Self.endpointNames)
        settings.nodes = founders.map {
            NodeRecord(id: $0, peerAddress: "10.0.0.\($0):7100", apiAddress: "https://10.0.0.\($0):7200")
        }
        adjust(&settings)
        return settings
    }

    private func start(_ id: NodeID, voters: [NodeID], from old: ModelNode?) {
        var disk = old?.disk ?? ModelDisk()
        disk.finishInstallation()
        seed &+= 1
        let applied = disk.catalog.appliedIndex
        let settings = settings(id, voters)
        let state = disk.recovered(
            voters: forgetful.contains(id) || disk.hardState.rejoin != nil ? [] : voters)
        let catalog = (try? Catalog(rows: disk.catalog.rows.values)) ?? Catalog()
        let incarnation = (old?.incarnation ?? 0) + 1
        let start = LogStart(
            settings: settings, controlPlane: state.controlPlane(configured: engine), state: state,
            appliedIndex: applied, incarnation: incarnation, seed: seed)
        guard let log = start.engine() else { preconditionFailure("the settings lack the engine") }
        let node = Node(
            settings: settings, log: log, controlPlane: start.controlPlane, catalog: catalog,
            appliedIndex: applied,
            incarnation: Incarnation(incarnation), seed: seed, at: Moment(now: instant, wallClock: 0))
        let model = ModelNode(id: id, node: node)
        model.disk = disk
        model.pins = old?.pins ?? [:]
        model.incarnation = incarnation
        nodes[id] = model
        nodesInOrder = nodes.values.sorted { $0.id < $1.id }
    }

    private var instant: Instant { Instant(nanoseconds: now * 1_000_000) }

    private func announce(_ id: NodeID) {
        for peer in nodes.keys.sorted() where peer != id && nodes[peer]?.isUp == true {
            post(.linkChanged(peer, isUp: true), to: id)
            post(.linkChanged(id, isUp: true), to: peer)
        }
        for name in nodes[id]?.node.endpointNames ?? [] { announceEndpoint(name, to: id) }
    }

    func announceEndpoint(_ name: EndpointName, to id: NodeID) {
        guard let model = nodes[id], let token = tokens[name] else { return }
        if token.isAway {
            return post(.tokenHost(name, .failed(EndpointFailure(.tokenNotFound, detail: "away"))), to: id)
        }
        let description = TokenDescription(
            label: token.label ?? name.rawValue, serialNumber: token.serialNumber ?? "serial-\(name)",
            manufacturer: "model", model: "model",
            mechanisms: [], isLoggedIn: model.loggedIn.contains(name), profile: token.profile)
        post(.tokenHost(name, .serving(description, pin: model.pins[name] ?? .untried)), to: id)
    }

    func post(_ event: NodeEvent, to id: NodeID, after delay: Int64 = 1) {
        queue[now + max(delay, 1), default: []].append((id, nodes[id]?.incarnation ?? 0, event))
    }

    // MARK: Running

    func run(milliseconds: Int64) {
        let end = now + milliseconds
        while now < end {
            now += 1
            etcd?.advance(to: now)
            if paused.isEmpty, !held.isEmpty {
                queue[now, default: []].insert(contentsOf: held, at: 0)
                held = []
            }
            if now % 25 == 0 {
                for model in nodesInOrder { deliver(.tick, to: model.id) }
            }
            for model in nodesInOrder where model.disk.logJobs.count + model.disk.catalogJobs.count > 0 {
                if model.isUp, !paused.contains(model.id) { work(model.id) }
            }
            guard let due = queue.removeValue(forKey: now) else { continue }
            for item in due where nodes[item.to]?.incarnation == item.incarnation {
                deliver(item.event, to: item.to)
            }
        }
    }

    @discardableResult
    func run(until condition: () -> Bool, atMost milliseconds: Int64 = 60_000) -> Bool {
        let end = now + milliseconds
        while now < end {
            if condition() { return true }
            run(milliseconds: 5)
        }
        return condition()
    }

    private func deliver(_ event: NodeEvent, to id: NodeID) {
        guard let model = nodes[id], model.isUp else { return }
        guard !paused.contains(id) else {
            if case .tick = event { return }
            return held.append((id, model.incarnation, event))
        }
        if case .received(_, let peer) = event, cut.contains([peer, id]) { return }
        var effects = NodeEffects()
        model.node.step(event, at: Moment(now: instant, wallClock: now / 1_000), into: &effects)
        model.disk.logJobs += effects.persist.map { .write($0) }
        model.disk.catalogJobs += effects.applied.map { .apply($0) }
        if let metadata = effects.takeSnapshot { model.disk.catalogJobs.append(.makeDurable(metadata)) }
        if let snapshot = effects.installSnapshot { model.disk.catalogJobs.append(.replace(snapshot)) }
        for (request, reply) in effects.replies { model.replies[request.rawValue] = reply }
        model.notices += effects.notices
        observe?(model.node, effects)
        for case let call as EtcdCall in effects.logCalls {
            etcd?.execute(call.request, from: id) {
                [unowned self, incarnation = model.incarnation] response in
                guard nodes[id]?.incarnation == incarnation else { return }
                post(.logCallCompleted(EtcdResult(id: call.id, response: response)), to: id)
            }
        }
        for envelope in effects.send { send(envelope, from: id) }
        for call in effects.calls { carryOut(call, for: id) }
        if effects.endpointsChanged {
            for name in model.node.endpointNames { announceEndpoint(name, to: id) }
        }
    }

    /// The node's disk gets on.
    private func work(_ id: NodeID) {
        guard let done = nodes[id]?.disk.work() else { return }
        for envelope in done.send {
            send(PeerEnvelope(to: envelope.to, message: .raft(envelope.message)), from: id)
        }
        for event in done.events { deliver(event, to: id) }
    }

    private func send(_ envelope: PeerEnvelope, from id: NodeID, delay: Int64 = 1) {
        guard !cut.contains([id, envelope.to]), loses?(envelope) != true else { return }
        // Messages cross the wire as bytes, as they do for real; of the many heartbeats every sixteenth.
        crossings += 1
        guard crossings.isMultiple(of: 16) || !isRaft(envelope.message) else {
            return post(.received(envelope.message, from: id), to: envelope.to, after: delay)
        }
        guard let (kind, payload) = try? envelope.message.encoded(),
            let message = try? PeerMessage.decode(kind: kind, payload: payload)
        else { return }
        post(.received(message, from: id), to: envelope.to, after: delay)
    }

    private var crossings = 0

    /// The check value of a key with this secret.
    var checkValueOf: (UInt64) -> String = { "\($0 % 999)" }

    private func isRaft(_ message: PeerMessage) -> Bool {
        guard case .raft = message else { return false }
        return true
    }

    // MARK: Endpoints

    /// Nodes whose vault does not answer.
    var vaultless: Set<NodeID> = []

    /// A vault seals a secret by writing it down.
    private func carryOutInVault(_ call: EndpointCall, for id: NodeID) {
        var result: Result<EndpointReply, EndpointFailure> = .failure(
            EndpointFailure(.pinUnavailable, detail: "no passphrase"))
        if !vaultless.contains(id),
            case .vault(.package(_, let sealed, let destinations)) = call.request
        {
            let secret = Array(sealed.value.ciphertext.prefix(8))
            let packages = destinations.map {
                WrappedKey(encryptedWrappingKey: $0.modulus, encryptedKey: secret, usesSHA256: false)
            }
            result = .success(.combined(CombinedKey(keyCheckValue: "", packages: packages)))
        }
        post(.answered(call.id, result), to: id, after: 5)
    }

    private func carryOut(_ call: EndpointCall, for id: NodeID) {
        guard call.endpoint != .vault else { return carryOutInVault(call, for: id) }
        guard var token = tokens[call.endpoint] else { return }
        let isHanging = token.hanging.contains(call.request.name)
        var result: Result<EndpointReply, EndpointFailure>
        if token.isAway {
            result = .failure(EndpointFailure(.tokenHostLost, detail: "away"))
        } else if isHanging, !token.effectHappens {
            result = .failure(EndpointFailure(.deadlineExceeded, detail: "no answer"))
        } else {
            result = perform(call.request, on: &token, endpoint: call.endpoint, for: id)
        }
        tokens[call.endpoint] = token
        if isHanging { result = .failure(EndpointFailure(.deadlineExceeded, detail: "no answer")) }
        post(
            .answered(call.id, result), to: id,
            after: isHanging ? call.deadline.wholeMilliseconds : token.slowness[call.request.name] ?? 5)
        if case .logIn = call.request { announceEndpoint(call.endpoint, to: id) }
    }

    private func perform(
        _ request: EndpointRequest, on token: inout ModelToken, endpoint: EndpointName, for id: NodeID
    ) -> Result<EndpointReply, EndpointFailure> {
        switch request {
        case .logIn:
            guard !token.nodesWithoutPIN.contains(id) else {
                return .failure(EndpointFailure(.pinUnavailable, detail: "no PIN file"))
            }
            token.loginAttempts += 1
            nodes[id]?.pins[endpoint] = token.acceptsPIN ? .accepted : .rejected
            guard token.acceptsPIN else {
                return .failure(EndpointFailure(.credentialRejected, detail: "wrong PIN"))
            }
            nodes[id]?.loggedIn.insert(endpoint)
            return .success(.done)
        case .forgetRejectedPIN:
            nodes[id]?.pins[endpoint] = .untried
            announceEndpoint(endpoint, to: id)
            return .success(.done)
        case .scan:
            token.scans += 1
            let all = Array(token.objects.values) + token.doubles.values.flatMap(\.self)
            let own = all.map { object in
                KeyObject(
                    label: object.specification.label, identity: object.specification.identity,
                    algorithm: object.specification.algorithm, isSensitive: true,
                    isExtractable: object.specification.isExtractable)
            }
            let foreign = token.foreignLabels.map {
                KeyObject(
                    label: $0, identity: [1], algorithm: .aes256, isSensitive: true, isExtractable: false)
            }
            let adoptable = token.foreign.keys.sorted().map {
                KeyObject(
                    label: $0, identity: [9], algorithm: .aes256, isSensitive: true,
                    isExtractable: !token.foreignStays)
            }
            return .success(.objects(own + foreign + adoptable))
        case .generate(.master(let specification)):
            guard token.objects[specification.identity] == nil else { return .success(.made(adopted: true)) }
            token.nextSecret += 1
            let secret = token.nextSecret &* 1_000 &+ UInt64(endpoint.rawValue.utf8.last ?? 0)
            token.objects[specification.identity] = .init(specification: specification, secret: secret)
            return .success(.made(adopted: false))
        case .transportKey:
            return .success(
                .transportKey(TransportPublicKey(modulus: Array(endpoint.rawValue.utf8), publicExponent: [3]))
            )
        case .exportKey(.master(let identity, _), let destination):
            guard let object = token.objects[identity] else {
                return .failure(EndpointFailure(.keyNotFound, detail: "no such key"))
            }
            guard object.specification.isExtractable else {
                return .failure(EndpointFailure(.keyNotExtractable, detail: "not extractable"))
            }
            return .success(
                .wrapped(
                    WrappedKey(
                        encryptedWrappingKey: destination.modulus,
                        encryptedKey: ByteOrder.bigEndian(object.secret + (token.wrapsWrongly ? 7 : 0)),
                        usesSHA256: false)))
        case .importKey(.master(let specification), let wrapped):
            guard wrapped.encryptedWrappingKey == Array(endpoint.rawValue.utf8) else {
                return .failure(EndpointFailure(.keyMismatch, detail: "wrapped for another endpoint"))
            }
            let secret = wrapped.encryptedKey.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            guard !token.unreadable.contains(secret) else {
                return .failure(EndpointFailure(.keyMismatch, detail: "the wrapped key is damaged"))
            }
            token.objects[specification.identity] = .init(specification: specification, secret: secret)
            return .success(.made(adopted: false))
        case .hsm(.alternativeProofs(let expected, let functions)):
            return token.alternatives.compute(
                functions, secret: token.objects[expected.replica.identity]?.secret)
        case .hsm(.checkReplica(let expected, let alternativesFirst)):
            guard alternativesFirst || !token.alternatives.isEncryptionLate else {
                return .failure(EndpointFailure(.deadlineExceeded, detail: "encryption hangs"))
            }
            return perform(
                .verify(expected.replica, challenge: expected.challenge), on: &token, endpoint: endpoint,
                for: id)
        case .hsm(.testVectors):
            return .success(.hsm(.wrongFunctions(token.failsKnownAnswers ? ["C_Encrypt"] : [])))
        case .hsm(.repairReplica(let replica, let wrapped, _, let proof)):
            guard let wrapped else {
                token.objects[replica.identity] = nil
                return .success(.made(adopted: false))
            }
            guard wrapped.encryptedKey == UInt64(proof.probe).map({ ByteOrder.bigEndian($0) }) else {
                return .failure(EndpointFailure(.keyMismatch, detail: "the copy is not the same key"))
            }
            return perform(.importKey(replica, wrapped), on: &token, endpoint: endpoint, for: id)
        case .verify(.master(let identity, _), _):
            token.proofs += 1
            guard let object = token.objects[identity] else {
                return .failure(EndpointFailure(.keyNotFound, detail: "no such key"))
            }
            return .success(
                .proof(KeyProof(keyCheckValue: checkValueOf(object.secret), probe: "\(object.secret)")))
        case .removeDuplicates(let specification, _, let proof):
            let identity = specification.identity
            let all = (token.objects[identity].map { [$0] } ?? []) + (token.doubles[identity] ?? [])
            guard let kept = all.first(where: { "\($0.secret)" == proof.probe }) else {
                return .failure(EndpointFailure(.keyMismatch, detail: "none is the key"))
            }
            token.objects[identity] = kept
            token.doubles[identity] = nil
            return .success(.destroyed(all.count - 1))
        case .destroy(let identity, _):
            token.destroys += 1
            return .success(.destroyed(token.objects.removeValue(forKey: identity) == nil ? 0 : 1))
        case .adoptKey(let specification, let foreign):
            guard let secret = token.foreign[foreign.label] else {
                return .failure(EndpointFailure(.keyNotFound, detail: "no such key"))
            }
            var own = specification
            own.isExtractable = !token.foreignStays
            token.objects[specification.identity] = .init(specification: own, secret: secret)
            return .success(.made(adopted: false))
        case .examine(let foreign):
            guard let secret = token.foreign[foreign.label] else {
                return .failure(EndpointFailure(.keyNotFound, detail: "no such key"))
            }
            let report = ForeignKeyReport(
                algorithm: .aes256, keyCheckValue: checkValueOf(secret), isExtractable: !token.foreignStays)
            return .success(.examined(report))
        case .inspect, .restrict, .diversify, .combine, .computeForCard, .vault,
            .importWrapped, .signObject, .packageObject, .hsm, .packageForgotten, .claim, .asOwner, .promote:
            return .success(.done)
        case .generate(.application(let object)):
            return perform(.generate(.master(object.plain)), on: &token, endpoint: endpoint, for: id)
        case .importKey(.application(let object), let wrapped):
            return perform(
                .importKey(.master(object.plain), wrapped), on: &token, endpoint: endpoint, for: id)
        case .exportKey(.application(let object), let destination):
            return perform(
                .exportKey(.master(identity: object.identity), destination: destination), on: &token,
                endpoint: endpoint, for: id)
        case .verify(.application(let object), let challenge):
            let request = EndpointRequest.verify(
                .master(identity: object.identity, algorithm: .aes256), challenge: challenge)
            return perform(request, on: &token, endpoint: endpoint, for: id).map { reply in
                guard case .proof(let proof) = reply else { return reply }
                return .objectProof(
                    proof, publicAttributes: [ObjectAttribute(0x120, Array(proof.probe.utf8))])
            }
        }
    }

    // MARK: What tests do

    var leader: NodeID? {
        nodes.keys.sorted().filter { nodes[$0]?.isUp == true && nodes[$0]?.node.isLeader == true }
            .max { (nodes[$0]?.node.log.term ?? .zero) < (nodes[$1]?.node.log.term ?? .zero) }
    }

    func crash(_ id: NodeID, powerCut: Bool = false) {
        nodes[id]?.isUp = false
        nodes[id]?.disk.loseUnwritten(powerCut: powerCut)
        nodes[id]?.incarnation += 1
        for peer in nodes.keys where peer != id { post(.linkChanged(id, isUp: false), to: peer) }
    }

    func restart(_ id: NodeID) {
        guard let old = nodes[id] else { return }
        start(id, voters: founders.contains(id) ? founders : [], from: old)
        announce(id)
    }

    /// A new node starts, which belongs to nobody yet.
    func join(_ id: NodeID) {
        start(id, voters: [], from: nil)
        announce(id)
    }

    func take(_ name: EndpointName, away: Bool) {
        tokens[name]?.isAway = away
        for id in nodes.keys.sorted() {
            if away { nodes[id]?.loggedIn.remove(name) }
            announceEndpoint(name, to: id)
        }
    }

    func ask(_ request: ClientRequest, of id: NodeID) -> UInt64 {
        nextRequest += 1
        post(
            .request(
                request, id: ClientRequestID(nextRequest), freshIdentifier: .init(high: 77, low: nextRequest)),
            to: id)
        return nextRequest
    }

    func reply(_ number: UInt64, of id: NodeID) -> ClientReply? {
        run { self.nodes[id]?.replies[number] != nil }
        return nodes[id]?.replies[number]
    }

    func generate(_ request: UInt64, algorithm: KeyAlgorithm = .aes256, of id: NodeID) -> ClientReply? {
        let generate = ClientRequest.GenerateKey(
            requestID: .init(high: 5, low: request), keyStore: nil, algorithm: algorithm)
        return reply(ask(.generateKey(generate), of: id), of: id)
    }

    /// A cluster with a leader, all endpoints in service and a key store.
    static func ready(
        nodes: UInt64 = 3, seed: UInt64 = 1, profiles: [EndpointName: EndpointProfile] = [:],
        engine: ControlPlane.Engine = .builtin, etcd: ModelEtcd? = nil,
        adjust: @escaping (inout NodeSettings) -> Void = { _ in }
    ) -> TestCluster {
        let cluster = TestCluster(
            nodes: nodes, seed: seed, profiles: profiles, engine: engine, etcd: etcd, adjust: adjust)
        cluster.run {
            guard let leader = cluster.leader, let node = cluster.nodes[leader]?.node else { return false }
            // One login puts an endpoint in service; the other nodes follow.
            return node.catalog.endpointsInService.count == 3
                && cluster.nodes.values.allSatisfy { $0.node.endpointNames.allSatisfy($0.node.isReady) }
        }
        let request = ClientRequest.addKeyStore(
            name: "store", minimumReplicas: nil, software: nil, requestID: .init(high: 1, low: 1))
        _ = cluster.reply(cluster.ask(request, of: NodeID(1)), of: NodeID(1))
        return cluster
    }

    /// Adds something small to the catalog that nothing else depends on: a type of cards.
    func defineType(_ number: UInt64, through id: NodeID) -> Bool {
        let definition = CredentialTypeDefinition(
            name: "type-\(number)", family: .minidriver, keyKind: .tripleDES, factoryKey: .zero,
            serialForm: .hex,
            method: .sp800108CMAC)
        let request = ClientRequest.credentials(
            CredentialOrder(.defineType(definition), at: 0), requestID: .init(high: 2, low: number))
        guard case .credentials(.type)? = reply(ask(request, of: id), of: id) else { return false }
        return true
    }

    /// Equal log prefixes must give equal catalogs.
    var catalogsAgree: Bool {
        let up = nodes.values.filter(\.isUp).map(\.node)
        return up.allSatisfy { node in
            up.allSatisfy { $0.appliedIndex != node.appliedIndex || $0.catalog == node.catalog }
        }
    }
}

extension ObjectSpecification {
    /// A model token knows nothing of kinds of keys.
    fileprivate var plain: KeySpecification {
        KeySpecification(
            identity: identity, label: label, algorithm: .aes256, usage: .derive, isExtractable: isExtractable
        )
    }
}
