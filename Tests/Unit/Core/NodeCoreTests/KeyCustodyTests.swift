// The leader's care for the keys without a node: a log in memory, endpoints that are a table, and time that is a
// number.

import ClusterModel
import Gossip
import KeyCatalog
import Raft
import Testing
import WireFormat

@testable import NodeCore

/// A log in memory, where everything is agreed at once.
private struct MemoryLog {
    let term = Term(1)
    private var lastIndex = LogIndex.zero

    mutating func take(_ request: LogRequest) -> [LogEvent] {
        switch request {
        case .propose(let command, let token):
            return append(.command(command), token)
        case .proposeMembers(let configuration, let token):
            return append(.configuration(configuration), token)
        case .confirmRead(let token):
            return [.confirmed(.ready(lastIndex), token: token)]
        default: return []
        }
    }

    private mutating func append(_ payload: Payload, _ token: UInt64) -> [LogEvent] {
        lastIndex = lastIndex.next
        return [
            .proposed(.appended(index: lastIndex, term: term), token: token),
            .committed(LogEntry(term: term, index: lastIndex, payload: payload)),
        ]
    }
}

/// A leader that has nothing but the custody of the keys.
private struct Leader {
    var known = Knowledge()
    var custody: KeyCustody
    var log = MemoryLog()
    var now = Instant.origin
    var replies: [Ticket: ClientReply] = [:]
    /// What stands where: a key's value by its identity.
    var tokens: [EndpointName: [[UInt8]: UInt64]] = [:]
    /// The name of the requests that an endpoint refuses.
    var failing: [EndpointName: String] = [:]
    /// The keys that the token host of a large token has read. It reads only what it is asked to search for.
    var searched: [EndpointName: Set<[UInt8]>] = [:]

    static let names = ["hsm-a", "hsm-b", "hsm-c"].map { EndpointName($0) }
    /// One that gets the first key as a copy: its number has it made on the second.
    static let copying = names[2]

    /// Three endpoints are enrolled and in service.
    init(hasLargeTokens: Bool = false) throws {
        let settings = NodeSettings(id: NodeID(1), voters: [NodeID(1)], endpoints: Self.names)
        custody = KeyCustody(term: log.term, settings: settings, at: Moment(now: now, wallClock: 0))
        known.endpointNames = Self.names
        for name in Self.names {
            var token = TokenDescription(
                label: name.rawValue, serialNumber: "serial-\(name)", manufacturer: "model", model: "model",
                mechanisms: [], isLoggedIn: true)
            token.servesHSMRequests = hasLargeTokens
            known.localEndpoints[name] = LocalEndpoint(life: 1, definition: nil)
            known.localEndpoints[name]?.state = .serving(token, pin: .accepted)
            tokens[name] = [:]
        }
        let store = KeyStoreOrder(
            name: "production", minimumReplicas: 2, repairSources: 2, createdAt: 0,
            requestID: RequestID(high: 1, low: 1), software: nil)
        try commit(.addKeyStore(store))
        try run(.seconds(1))
    }

    /// Lets time pass, a tick after the other.
    mutating func run(_ span: Duration) throws {
        let end = now + span
        while now < end {
            now = now + custody.settings.tick
            let readings = Self.names.enumerated().map { position, name in
                EndpointObservation(
                    EndpointReading(endpoint: name, health: .ready), node: NodeID(1),
                    incarnation: Incarnation(1), sequence: UInt64(position))
            }
            try step(.continued(ObservedView(nodes: [NodeID(1)], observations: readings)))
        }
    }

    mutating func ask(_ request: ClientRequest, _ number: UInt64) throws -> Ticket {
        let ticket = Ticket.local(ClientRequestID(number))
        let fresh = Identifier128(high: 7, low: number)
        try step(
            .asked(request, KeyCustody.Asking(ticket: ticket, freshIdentifier: fresh, askedAt: 0)))
        return ticket
    }

    private mutating func step(_ event: KeyCustody.Event) throws {
        var effects: [KeyCustody.Effect] = []
        custody.step(event, at: Moment(now: now, wallClock: 0), knowing: &known, into: &effects)
        for effect in effects {
            switch effect {
            case .propose(let command, let purpose):
                try commit(command)
                try step(.ended(purpose))
            case .submit(let command, let ticket):
                switch try commit(command) {
                case .key(let key): try step(.keyAwaited(key, by: ticket))
                case .refused(let refusal): replies[ticket] = .refused(.catalog(refusal))
                default: replies[ticket] = .done
                }
            case .call(let endpoint, let request, let errand):
                try step(.answered(errand, perform(request, on: endpoint)))
            case .answer(let ticket, let reply): replies[ticket] = reply
            case .notice: break
            }
        }
    }

    @discardableResult
    private mutating func commit(_ command: CatalogCommand) throws -> CatalogOutcome {
        var outcome = CatalogOutcome.done
        for case .committed(let entry) in log.take(.propose(try CBOREncoder.encode(command), token: 0)) {
            guard case .command(let bytes) = entry.payload else { continue }
            let command = try CBORDecoder.decode(CatalogCommand.self, from: bytes)
            var rows: [RowChange] = []
            outcome = known.catalog.apply(command, term: entry.term, index: entry.index, changes: &rows)
            try step(.applied(command, outcome))
        }
        return outcome
    }

    private mutating func perform(
        _ request: EndpointRequest, on name: EndpointName
    ) -> Result<EndpointReply, EndpointFailure> {
        guard failing[name] != request.name else {
            return .failure(EndpointFailure(.tokenHostLost, detail: "away"))
        }
        switch request {
        case .transportKey:
            return .success(.transportKey(TransportPublicKey(modulus: [1], publicExponent: [3])))
        case .scan:
            return .success(.objects([]))
        case .hsm(.qualify):
            var qualification = Qualification(profile: .full, usedTokenObjects: true)
            qualification.hashes = [.sha1]
            return .success(.hsm(.qualified(qualification)))
        case .hsm(.inventory(let query)):
            searched[name, default: []].formUnion(query.identities)
            let objects = searched[name, default: []].filter { tokens[name]?[$0] != nil }.map {
                KeyObject(
                    label: "CMS MK 4099", identity: $0, algorithm: .aes256, isSensitive: true,
                    isExtractable: true)
            }
            return .success(
                .hsm(.inventory(InventoryUpdate(revision: 0, removed: nil, added: objects, unread: 10_000))))
        case .generate(.master(let key)):
            tokens[name]?[key.identity] = 42
            return .success(.made(adopted: false))
        case .exportKey(.master(let identity, _), _):
            let value = tokens[name]?[identity] ?? 0
            return .success(
                .wrapped(
                    WrappedKey(
                        encryptedWrappingKey: [], encryptedKey: ByteOrder.bigEndian(value), usesSHA256: false)
                )
            )
        case .importKey(.master(let key), let wrapped):
            tokens[name]?[key.identity] = wrapped.encryptedKey.reduce(0) { $0 << 8 | UInt64($1) }
            return .success(.made(adopted: false))
        case .verify(.master(let identity, _), _):
            let value = tokens[name]?[identity].map { "\($0)" } ?? "none"
            return .success(.proof(KeyProof(keyCheckValue: value, probe: value)))
        default:
            return .failure(EndpointFailure(.invalidRequest, detail: "unexpected: \(request.name)"))
        }
    }
}

@Suite struct KeyCustodyTests {
    private let generation = ClientRequest.generateKey(
        ClientRequest.GenerateKey(
            requestID: RequestID(high: 2, low: 1), keyStore: nil, algorithm: .aes256))

    private func key(_ reply: ClientReply?) -> ManagedKey? {
        guard case .key(let key) = reply else { return nil }
        return key
    }

    @Test func aKeyIsMadeOnOneEndpointAndCopiedToTheOthers() throws {
        var leader = try Leader()
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.state == .usable && made.verifiedEndpoints == Leader.names)
        #expect(leader.tokens.values.allSatisfy { $0.count == 1 })
    }

    @Test func aKeyIsUsableOnceItsMinimumOfCopiesIsProved() throws {
        var leader = try Leader()
        leader.failing[Leader.copying] = "import"
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.state == .usable && made.verifiedEndpoints.count == 2)
    }

    @Test func anEndpointThatFailsIsTriedAgain() throws {
        var leader = try Leader()
        leader.failing[Leader.copying] = "import"
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.verifiedEndpoints.count == 2)
        leader.failing = [:]
        try leader.run(.seconds(2))
        #expect(leader.known.catalog.keys[made.operation]?.verifiedEndpoints == Leader.names)
    }

    @Test func theOldestOfManyMasterKeysIsRepairedBeforeALargeTokenHasBeenRead() throws {
        var leader = try Leader(hasLargeTokens: true)
        for number: UInt64 in 1...68 {
            let request = ClientRequest.GenerateKey(
                requestID: RequestID(high: 2, low: number), keyStore: nil, algorithm: .aes256)
            _ = try leader.ask(.generateKey(request), number)
            try leader.run(.seconds(1))
        }
        let keys = leader.known.catalog.masterKeysInOrder
        #expect(keys.count { $0.verifiedEndpoints == Leader.names } == 68)
        let oldest = try #require(keys.first?.generated?.identity.bytes)
        leader.tokens[Leader.copying]?[oldest] = nil
        leader.searched = [:]
        try leader.run(.seconds(90))
        #expect(leader.tokens[Leader.copying]?[oldest] != nil)
    }

    @Test func anImportWhoseKeyDiedWithItsLeaderIsGivenUp() throws {
        var leader = try Leader()
        let imported = ClientRequest.ImportKey(
            requestID: RequestID(high: 2, low: 2), keyStore: nil, algorithm: .aes256,
            keyCheckValue: "123579", packages: [])
        let ticket = try leader.ask(.importKey(imported), 1)
        try leader.run(.milliseconds(100))
        // The next leader finds the intent in the catalog and nothing else.
        let moment = Moment(now: leader.now, wallClock: 0)
        leader.custody = KeyCustody(term: leader.log.term, settings: leader.custody.settings, at: moment)
        #expect(leader.known.catalog.pendingKeys.count == 1 && leader.replies[ticket] == nil)
        try leader.run(leader.custody.settings.generationDeadline + .seconds(1))
        let key = leader.known.catalog.key(ofRequest: imported.requestID)
        guard case .failed(let reason)? = key?.state else {
            Issue.record("the import is \(String(describing: key?.state))")
            return
        }
        #expect(reason.contains("the leader changed, and the components were not submitted again"))
    }
}
