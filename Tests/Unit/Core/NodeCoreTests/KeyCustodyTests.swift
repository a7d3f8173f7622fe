// The leader's care for the keys without a node: a log in memory, endpoints that are a table, and time that is a
// number.

import ClusterModel
import Gossip
import KeyCatalog
import Raft
import TestSelection
import Testing
import WireFormat

@testable import NodeCore

/// A log in memory, where everything is agreed at once.
struct MemoryLog {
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
struct ModelLeader {
    var known = Knowledge()
    var custody: KeyCustody
    var log = MemoryLog()
    var now = Instant.origin
    var wallClock: Int64 = 0
    /// Objects that the catalog does not know, with their check values.
    var unknown: [EndpointName: [KeyObject: String]] = [:]
    /// Whether keys are wrapped wrongly, and the endpoints that have done so.
    var wrapsWrongly = false
    var wrongSources: Set<EndpointName> = []
    var exportSources: Set<EndpointName> = []
    var isNextProofWrong = false
    var hasOlderMembers = false
    var zeroized: Set<EndpointName> = []
    var replies: [Ticket: ClientReply] = [:]
    /// What stands where: a key's value by its identity.
    var tokens: [EndpointName: [[UInt8]: UInt64]] = [:]
    /// The name of the requests that an endpoint refuses.
    var failing: [EndpointName: String] = [:]
    /// The name of the requests that get no response, and the endpoints that have received one.
    var stalling: String?
    var stalled: [EndpointName] = []
    /// What the trials find on every HSM.
    var profile = EndpointProfile.full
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
            try step(
                .continued(
                    ObservedView(nodes: [NodeID(1)], observations: readings, hasOlderMembers: hasOlderMembers)
                ))
        }
    }

    mutating func ask(_ request: ClientRequest, _ number: UInt64, in partition: SlotNumber? = nil) throws
        -> Ticket
    {
        let ticket = Ticket.local(ClientRequestID(number))
        let fresh = Identifier128(high: 7, low: number)
        let owner: ObjectOwner? = partition.map { ObjectOwner(partition: $0) }
        try step(
            .asked(
                request, KeyCustody.Asking(ticket: ticket, freshIdentifier: fresh, askedAt: 0, owner: owner)))
        return ticket
    }

    /// Starts another leader, which knows only the catalog.
    mutating func restart() {
        custody = KeyCustody(
            term: log.term, settings: custody.settings, at: Moment(now: now, wallClock: wallClock))
    }

    mutating func change(_ command: RecoveryCommand) throws { try commit(.recovery(command, at: wallClock)) }

    mutating func establish() throws {
        try change(.establish(TokenOwner(cluster: "test", clusterID: 7, incarnation: 1), isNew: true))
        restart()
    }

    mutating func recoverFromQuorumLoss() {
        known.catalog.beginLineage(2, founder: NodeID(1), records: [], at: .zero)
        restart()
    }

    /// Requests a master key, as an application does if there is a label, and waits for the response.
    mutating func generate(_ number: UInt64, label: String? = nil) throws -> ClientReply? {
        let template = label.map { [ObjectAttribute(CKA.LABEL, Array($0.utf8))] }
        let request = ClientRequest.GenerateKey(
            requestID: RequestID(high: 2, low: number), keyStore: nil, algorithm: .aes256,
            parameters: MasterKeyParameters(), template: template)
        let ticket = try ask(.generateKey(request), number)
        for _ in 0..<30 where replies[ticket] == nil { try run(.seconds(1)) }
        return replies[ticket]
    }

    mutating func plant(_ label: String, identity: [UInt8], checkValue: String, on name: EndpointName) {
        let object = KeyObject(
            label: label, identity: identity, algorithm: .aes256, isSensitive: true, isExtractable: false)
        unknown[name, default: [:]][object] = checkValue
    }

    private mutating func step(_ event: KeyCustody.Event) throws {
        var effects: [KeyCustody.Effect] = []
        custody.step(event, at: Moment(now: now, wallClock: wallClock), knowing: &known, into: &effects)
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
            case .call(let endpoint, let request, _) where request.name == stalling: stalled.append(endpoint)
            case .call(let endpoint, let request, let errand):
                try step(.answered(errand, perform(request, on: endpoint)))
            case .answer(let ticket, let reply): replies[ticket] = reply
            case .notice: break
            }
        }
    }

    @discardableResult
    mutating func commit(_ command: CatalogCommand) throws -> CatalogOutcome {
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
            let own = known.catalog.keysInOrder.compactMap { key -> KeyObject? in
                guard let identity = key.generated?.identity.bytes, tokens[name]?[identity] != nil else {
                    return nil
                }
                return KeyObject(
                    label: key.label, identity: identity, algorithm: .aes256, isSensitive: true,
                    isExtractable: true)
            }
            return .success(.objects(own + unknown[name, default: [:]].keys))
        case .claim:
            let isZeroized = zeroized.contains(name)
            return .success(
                .ownership(TokenOwnership(marker: nil, isOwned: !isZeroized, isZeroized: isZeroized)))
        case .examine(let object):
            let checkValue = unknown[name]?.first { $0.key.identity == object.identity }?.value
            return .success(
                .examined(
                    ForeignKeyReport(algorithm: .aes256, keyCheckValue: checkValue, isExtractable: false)))
        case .hsm(.qualify):
            var qualification = Qualification(profile: profile, usedTokenObjects: true)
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
        case .hsm(.testVectors):
            return .success(.hsm(.wrongFunctions(wrongSources.contains(name) ? ["C_Encrypt"] : [])))
        case .importKey where wrapsWrongly:
            return .failure(EndpointFailure(.invalidRequest, function: "C_UnwrapKey", detail: "damaged"))
        case .exportKey(.master(let identity, _), _):
            exportSources.insert(name)
            if wrapsWrongly { wrongSources.insert(name) }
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
        case .verify where isNextProofWrong:
            isNextProofWrong = false
            return .success(.proof(KeyProof(keyCheckValue: "42", probe: "wrong")))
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
        var leader = try ModelLeader()
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.state == .usable && made.verifiedEndpoints == ModelLeader.names)
        #expect(leader.tokens.values.allSatisfy { $0.count == 1 })
    }

    @Test func aRestrictionThatRulesOutARequestedKeyIsTriedAgain() throws {
        var leader = try ModelLeader(hasLargeTokens: true)
        var found = Qualification(profile: .full, usedTokenObjects: true)
        found.profile.restrictions = [HSMRestriction.noImport.rawValue]
        for name in ModelLeader.names {
            try leader.commit(.hsm(.recordTrials(name, TrialResults(found, after: .full))))
        }
        leader.profile = found.profile
        // The retests of the loss are then more than ten minutes apart.
        try leader.run(.seconds(1_700))
        leader.profile = .full
        #expect(ModelLeader.names.allSatisfy { leader.known.catalog.profile(of: $0).has(.noImport) })
        #expect(key(try leader.generate(1)) == nil)
        try leader.run(.seconds(1))
        #expect(key(try leader.generate(2))?.state == .usable)
    }

    @Test func aSourceWhoseWrappedKeyIsRejectedIsTested() throws {
        var leader = try ModelLeader(hasLargeTokens: true)
        leader.wrapsWrongly = true
        _ = try leader.ask(generation, 1)
        try leader.run(.seconds(3))
        let faulty = ModelLeader.names.filter { leader.known.catalog.endpoints[$0]?.fault != nil }
        #expect(!faulty.isEmpty && Set(faulty) == leader.wrongSources)
    }

    @Test func aKeyWhoseFirstProofWasWrongIsGeneratedAgainElsewhere() throws {
        var leader = try ModelLeader(hasLargeTokens: true)
        leader.isNextProofWrong = true
        let made = try #require(key(try leader.generate(1)))
        let faulty = ModelLeader.names.filter { leader.known.catalog.endpoints[$0]?.fault != nil }
        #expect(made.state == .usable && made.generated?.proof.probe == "42")
        #expect(made.attempts.count == 2 && Set(made.attempts.map(\.endpoint)).count == 2 && faulty.isEmpty)
    }

    @Test func aKeyIsUsableOnceItsMinimumOfCopiesIsProved() throws {
        var leader = try ModelLeader()
        leader.failing[ModelLeader.copying] = "import"
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.state == .usable && made.verifiedEndpoints.count == 2)
    }

    @Test func anEndpointThatFailsIsTriedAgain() throws {
        var leader = try ModelLeader()
        leader.failing[ModelLeader.copying] = "import"
        let ticket = try leader.ask(generation, 1)
        try leader.run(.seconds(1))
        let made = try #require(key(leader.replies[ticket]))
        #expect(made.verifiedEndpoints.count == 2)
        leader.failing = [:]
        try leader.run(.seconds(2))
        #expect(leader.known.catalog.keys[made.operation]?.verifiedEndpoints == ModelLeader.names)
    }

    @Test func anUnreachableTargetIsNoReasonToUseAFaultySource() throws {
        var leader = try ModelLeader()
        leader.failing[ModelLeader.copying] = "import"
        let made = try #require(key(try leader.generate(1)))
        let fault = EndpointFault(reason: "wrong", suspectSince: nil, detectedAt: 0, keys: [], cards: [])
        try leader.commit(.hsm(.recordFault(made.sources[0], fault)))
        leader.exportSources = []
        try leader.run(.seconds(30))
        #expect(leader.exportSources == [made.sources[1]])
    }

    @Test func theOldestOfManyMasterKeysIsRepairedBeforeALargeTokenHasBeenRead() throws {
        var leader = try ModelLeader(hasLargeTokens: true)
        for number: UInt64 in 1...68 {
            let request = ClientRequest.GenerateKey(
                requestID: RequestID(high: 2, low: number), keyStore: nil, algorithm: .aes256)
            _ = try leader.ask(.generateKey(request), number)
            try leader.run(.seconds(1))
        }
        let keys = leader.known.catalog.masterKeysInOrder
        #expect(keys.count { $0.verifiedEndpoints == ModelLeader.names } == 68)
        let oldest = try #require(keys.first?.generated?.identity.bytes)
        leader.tokens[ModelLeader.copying]?[oldest] = nil
        leader.searched = [:]
        try leader.run(.seconds(90))
        #expect(leader.tokens[ModelLeader.copying]?[oldest] != nil)
    }

    private func isBlockedByLostLabels(_ reply: ClientReply?) -> Bool {
        guard case .refused(.catalog(.recovery(let refusal))) = reply else { return false }
        return refusal.advice.contains("reserve-labels")
    }

    @Test func noLabelIsAllocatedAfterARecoveryUntilEveryHSMHasBeenSearched() throws {
        var leader = try ModelLeader()
        try leader.establish()
        let lost = KeyIdentity(operation: OperationID(high: 9, low: 9), term: Term(1), attempt: 1)
        leader.plant("CMS MK 4101", identity: lost.bytes, checkValue: "7", on: ModelLeader.copying)
        leader.failing[ModelLeader.copying] = "scan"
        leader.recoverFromQuorumLoss()
        #expect(isBlockedByLostLabels(try leader.generate(1)))

        leader.failing = [:]
        try leader.run(.seconds(30))
        // The result of the search outlasts both the leader and the object.
        leader.unknown = [:]
        leader.restart()
        #expect(
            try leader.generate(2, label: "CMS MK 4100") == .refused(.catalog(.labelTaken("CMS MK 4100"))))
        #expect(key(try leader.generate(3))?.label == "CMS MK 4102")
    }

    @Test func aZeroizedHSMDoesNotCountAsSearched() throws {
        var leader = try ModelLeader()
        try leader.establish()
        leader.zeroized = [ModelLeader.copying]
        leader.recoverFromQuorumLoss()
        #expect(isBlockedByLostLabels(try leader.generate(1, label: "CMS MK 4099")))
        try leader.change(.reserveLabels(through: "CMS MK 4110"))
        #expect(
            try leader.generate(2, label: "CMS MK 4110") == .refused(.catalog(.labelTaken("CMS MK 4110"))))
        #expect(key(try leader.generate(3, label: "CMS MK 4111"))?.state == .usable)
    }

    @Test func aReplacementThatScansCannotShowIsReported() throws {
        var leader = try ModelLeader()
        try leader.establish()
        let made = try #require(key(try leader.generate(1)))
        leader.plant(made.label, identity: [1], checkValue: "42", on: ModelLeader.names[0])
        try leader.run(.seconds(11))
        #expect(leader.known.catalog.labelConflicts(on: ModelLeader.names[0]).isEmpty)
        leader.plant(made.label, identity: [1], checkValue: "43", on: ModelLeader.names[0])
        leader.now = leader.now + .seconds(3_600)
        try leader.run(.seconds(11))
        #expect(leader.known.catalog.labelConflicts(on: ModelLeader.names[0]) == [made.label])
    }

    @Test func anotherKeyUnderALabelIsReportedUntilItIsGone() throws {
        var leader = try ModelLeader()
        try leader.establish()
        let made = try #require(key(try leader.generate(1)))
        leader.plant(made.label, identity: [1], checkValue: "42", on: ModelLeader.names[0])
        leader.plant(made.label, identity: [2], checkValue: "43", on: ModelLeader.names[1])
        for _ in 1...2 {
            try leader.run(.seconds(11))
            #expect(ModelLeader.names.map(leader.known.catalog.labelConflicts) == [[], [made.label], []])
            leader.restart()
        }
        leader.unknown = [:]
        try leader.run(.seconds(11))
        #expect(ModelLeader.names.flatMap(leader.known.catalog.labelConflicts).isEmpty)
    }

    /// The clock is behind when the key is destroyed, or ahead afterwards.
    @Test(
        .enabled(if: TestSelection.longSimulations),
        arguments: [(-864_000, 1_000), (0, 864_000)] as [(Int64, Int64)])
    func aWrongClockDoesNotShortenTheDeletionDelay(atDeletion: Int64, afterwards: Int64) throws {
        var leader = try ModelLeader()
        try leader.establish()
        try leader.change(.setPolicy(deletionDelay: 700, deletedKeyLimit: nil, rotationPeriod: nil))
        let operation = try #require(key(try leader.generate(1))).operation
        _ = try leader.generate(2)
        leader.wallClock = atDeletion
        try leader.change(.transition(operation, .destroy, reason: "", isForced: false))
        leader.wallClock = afterwards
        try leader.run(.seconds(601))
        // The next leader continues from the logged measurement.
        leader.restart()
        try leader.run(.seconds(98))
        #expect(leader.known.catalog.keys[operation]?.isDeleted == true)
        try leader.run(.seconds(4))
        #expect(leader.known.catalog.keys[operation]?.isDestroyed == true)
    }

    @Test(arguments: [true, false])
    func aDrainedHSMWrapsKeysForRecoveryUnlessItIsFaulty(isFaulty: Bool) throws {
        var leader = try ModelLeader()
        try leader.establish()
        let made = try #require(key(try leader.generate(1)))
        let fault = EndpointFault(reason: "wrong", suspectSince: nil, detectedAt: 0, keys: [], cards: [])
        for name in ModelLeader.names {
            try leader.commit(isFaulty ? .hsm(.recordFault(name, fault)) : .drainEndpoint(name))
        }
        let modulus = [UInt8](repeating: 0xFF, count: 256)
        try leader.change(
            .enrolRecoveryKey(name: "vault", TransportPublicKey(modulus: modulus, publicExponent: [1, 0, 1])))
        try leader.run(.seconds(2))
        #expect(leader.known.catalog.awaitsEscrow(made) == isFaulty)
    }

    @Test func twoHSMsWrapAKeyAfterAnUpgradeAndAFaultDeletesNoCopy() throws {
        var leader = try ModelLeader()
        leader.hasOlderMembers = true
        try leader.establish()
        let recoveryKey = TransportPublicKey(
            modulus: [UInt8](repeating: 0xFF, count: 256), publicExponent: [1, 0, 1])
        try leader.change(.enrolRecoveryKey(name: "vault", recoveryKey))
        let made = try #require(key(try leader.generate(1)))
        func copies() throws -> [EscrowCopy] {
            try leader.run(.seconds(2))
            return leader.known.catalog.escrow(of: made)[recoveryKey.fingerprint]
        }
        #expect(try copies().map(\.source) == [nil])
        leader.hasOlderMembers = false
        #expect(try copies().map(\.source) == made.sources)
        let fault = EndpointFault(reason: "wrong", suspectSince: nil, detectedAt: 0, keys: [], cards: [])
        for name in made.sources { try leader.commit(.hsm(.recordFault(name, fault))) }
        #expect(try copies().map(\.isSuspect) == [true, true])
        #expect(try Catalog(rows: leader.known.catalog.allRows) == leader.known.catalog)
        for name in made.sources { try leader.commit(.enableEndpoint(name)) }
        #expect(try copies().map(\.isSuspect) == [false, false])
    }

    /// A key reached a zeroized token, which then looked like another cluster's (simulator, seed 810275).
    @Test(arguments: [true, false])
    func aRestoredClusterDoesNotChangeATokenThatHasLostItsMarker(storesMarker: Bool) throws {
        var leader = try ModelLeader()
        try leader.establish()
        let backup = CatalogBackup(
            cluster: "test", node: NodeID(1), madeAt: 0, index: .zero, term: .zero, rows: [])
        leader.recoverFromQuorumLoss()
        leader.known.catalog.beginIncarnation(cluster: "test", from: backup, on: NodeID(1), at: 0)
        let name = ModelLeader.names[0]
        let owner = try #require(leader.known.catalog.recovery.settings?.owner)
        let marker = storesMarker ? OwnerMarker(sequence: 2, owner: owner) : nil
        let ownership = TokenOwnership(marker: marker, isOwned: true, isZeroized: false)
        try leader.change(.recordOwnership(name, serialNumber: "serial-\(name)", ownership))
        let key = KeySpecification(
            identity: [1], label: "key", algorithm: .aes256, usage: .derive, isExtractable: false)
        guard case .asOwner(let claim, _) = leader.known.guarded(.generate(.master(key)), at: name) else {
            Issue.record("the request carries no claim")
            return
        }
        #expect(claim.covers(marker))
        #expect(claim.covers(nil) == !storesMarker)
        // The periodic claim still replaces a marker that was merely deleted.
        #expect(leader.known.catalog.claim(to: name)?.covers(nil) == true)
    }

    @Test func anImportWhoseKeyDiedWithItsLeaderIsGivenUp() throws {
        var leader = try ModelLeader()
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
