import ClusterModel
import Testing
import WireFormat

@testable import KeyCatalog

// Accounts, tokens, two people and the audit: what the catalog makes of commands, and that its rows tell all of it.

/// A catalog with a clock.
private struct Desk {
    var catalog = Catalog()
    var now: Int64 = 1_795_572_669
    var index: UInt64 = 0

    mutating func apply(_ command: CatalogCommand) -> CatalogOutcome {
        index += 1
        var changes: [RowChange] = []
        let outcome = catalog.apply(command, term: Term(1), index: LogIndex(index), changes: &changes)
        return outcome
    }

    /// As a leader does it for somebody.
    mutating func ask(
        _ command: CatalogCommand, by actor: String?, _ roles: [AccessRole] = AccessRole.allCases,
        request: UInt64 = 0
    ) -> CatalogOutcome {
        let origin = actor.map {
            RequestOrigin(actor: $0, roles: roles, requestID: RequestID(high: 9, low: request))
        }
        return apply(catalog.entry(for: command, origin: origin, at: now))
    }

    mutating func access(
        _ command: AccessCommand, by actor: String? = "admin", _ roles: [AccessRole] = AccessRole.allCases,
        request: UInt64 = 0
    ) -> CatalogOutcome {
        let origin = actor.map {
            RequestOrigin(actor: $0, roles: roles, requestID: RequestID(high: 9, low: request))
        }
        return ask(
            .access(AccessOrder(command, origin: origin, at: now)), by: actor, roles, request: request)
    }
}

private func token(_ number: UInt8, until end: Int64 = 2_000_000_000) -> AccountToken {
    AccountToken(
        id: "t\(number)", hash: [UInt8](repeating: number, count: 32), comment: "", createdAt: 0,
        expiresAt: end)
}

@Suite struct AccessTests {
    @Test func anApprovalThatAnEarlierReleaseFiledUnderTheParentRuleIsValid() {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "otto", roles: [.administrator]))
        _ = desk.access(.setPolicy([.endpointRemoval]))
        let id = RequestID(high: 9, low: 1)
        let definition = EndpointDefinition(module: "/m.so", token: "pkcs11:token=own", pin: .file("/pin"))
        let add = CatalogCommand.addEndpoint(EndpointName("own"), definition, requestID: id)
        let origin = RequestOrigin(actor: "anna", roles: [.administrator], requestID: id)
        guard case .controlled(_, var note) = desk.catalog.entry(for: add, origin: origin, at: desk.now)
        else {
            Issue.record("the entry is not under dual control")
            return
        }
        note.approval = note.approval.map { .init(action: .endpointRemoval, digest: $0.digest) }
        note.checksAdmission = nil
        let entry = CatalogCommand.audited(add, note)
        #expect(entry.version == 6)
        #expect(desk.apply(entry) == .refused(.access(.approvalNeeded(id, .endpointRemoval))))
        _ = desk.access(.approve(id), by: "otto")
        #expect(desk.ask(add, by: "anna", request: 1) == .done)
        #expect(
            CatalogCommand.access(AccessOrder(.suspendAccount(name: "otto"), origin: nil, at: 0)).version
                == 11)
    }

    @Test func theApprovalOfAnAdoptionCoversOnlyThatKey() {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "otto", roles: [.custodian]))
        _ = desk.access(.setPolicy([.import]))
        let id = RequestID(high: 9, low: 1)
        func adoption(of identity: UInt8, replicas: Int) -> CatalogCommand {
            let key = ApplicationKey(
                mechanism: 0x1080, template: [ObjectAttribute(CKA.ID, [identity])],
                publicTemplate: nil)
            let order = ObjectOrder(
                requestID: id, operation: id, minimumReplicas: replicas, repairSources: 2, createdAt: 0)
            let source = ManagedKey.AdoptedFrom(
                endpoint: EndpointName("hsm-a"), object: ForeignKey(label: "", identity: [identity]))
            return .hsm(.adoptObject(key, order, source, keyCheckValue: "000000"))
        }
        let first = desk.ask(adoption(of: 1, replicas: 2), by: "anna", request: 1)
        #expect(first == .refused(.access(.approvalNeeded(id, .import))))
        #expect(desk.access(.approve(id), by: "otto") == .done)
        for other in [adoption(of: 2, replicas: 2), adoption(of: 1, replicas: 1)] {
            #expect(desk.ask(other, by: "anna", request: 1) == .refused(.requestConflict(id)))
        }
    }

    @Test func aRepeatedBatchOfEventsIsRecordedOnce() throws {
        var desk = Desk()
        let events = [
            AuditEvent(.action, actor: "anna", action: "cluster.backup", subject: "a, from b", source: "::1")
        ]
        for _ in 1...2 {
            _ = desk.access(.noteEvents(node: NodeID(1), batch: RequestID(high: 1, low: 1), events), by: nil)
        }
        #expect(desk.catalog.audit.count == 1)
        #expect(desk.catalog.audit.line(1)?.record.object == "a, from b")
        #expect(try Catalog(rows: desk.catalog.allRows) == desk.catalog)
    }

    @Test func tokensOpenTheirAccountUntilTheyAreTakenBack() {
        var desk = Desk()
        #expect(desk.access(.addToken(name: "anna", token(1))) == .refused(.access(.accountUnknown("anna"))))
        #expect(desk.access(.createAccount(name: "anna", roles: [.custodian])) == .done)
        #expect(desk.access(.addToken(name: "anna", token(1))) == .done)
        #expect(desk.access(.addToken(name: "anna", token(2))) == .done)
        #expect(desk.catalog.access.owner(ofToken: token(1).hash)?.account.name == "anna")
        #expect(desk.access(.revokeToken(name: "anna", id: "t1")) == .done)
        #expect(desk.catalog.access.owner(ofToken: token(1).hash) == nil)
        #expect(desk.access(.removeAccount(name: "anna")) == .done)
        #expect(desk.catalog.access.owner(ofToken: token(2).hash) == nil)
    }

    @Test(arguments: [true, nil])
    func aClockThatIsAheadDiscardsATokenOnlyToMakeRoom(keepsExpiredTokens: Bool?) {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "anna", roles: [.custodian]))
        func add(_ number: UInt8) -> [String]? {
            let command = AccessCommand.addToken(name: "anna", token(number, until: 1_000 - Int64(number)))
            var order = AccessOrder(command, origin: nil, at: desk.now)
            order.keepsExpiredTokens = keepsExpiredTokens
            #expect(desk.apply(.access(order)) == .done)
            return desk.catalog.access.accounts["anna"]?.tokens.map(\.id)
        }
        let kept = (1...17).map(add).suffix(2)
        let all = (1...15).map { "t\($0)" }
        let expected = keepsExpiredTokens == true ? [all + ["t16"], all + ["t17"]] : [["t16"], ["t17"]]
        #expect(Array(kept) == expected)
    }

    @Test func somebodyStaysAnAdministrator() {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "anna", roles: [.administrator]))
        let refusal = CatalogOutcome.refused(.access(.lastAdministrator("anna")))
        #expect(desk.access(.removeAccount(name: "anna")) == refusal)
        #expect(desk.access(.changeAccount(name: "anna", roles: [.auditor])) == refusal)
        _ = desk.access(.createAccount(name: "bert", roles: [.administrator]))
        #expect(desk.access(.removeAccount(name: "anna")) == .done)
    }

    @Test func theEnrolmentTokenMakesOneAdministratorOnce() {
        var desk = Desk()
        let (hash, end) = ([UInt8](repeating: 9, count: 32), desk.now + 60)
        let open = AccessCommand.openEnrolment(hash: hash, node: NodeID(1), expiresAt: end)
        #expect(desk.access(open, by: nil) == .done)
        #expect(desk.catalog.access.rules.isClosed)
        func enrol(_ hash: [UInt8], _ name: String, _ request: UInt64) -> AccessCommand {
            .enrol(hash: hash, name: name, token(UInt8(request)), requestID: RequestID(high: 1, low: request))
        }
        let refusal = CatalogOutcome.refused(.access(.enrolmentRefused))
        #expect(desk.access(enrol([1], "eve", 1), by: "unknown", []) == refusal)
        #expect(desk.access(enrol(hash, "anna", 2), by: "unknown", []) == .done)
        // The answer was lost: the same request gives another token.
        #expect(desk.access(enrol(hash, "anna", 2), by: "unknown", []) == .done)
        #expect(desk.access(enrol(hash, "eve", 3), by: "unknown", []) == refusal)
        #expect(desk.access(open, by: nil) == refusal)
        #expect(desk.catalog.access.accounts["anna"]?.roles == [.administrator])
    }

    // MARK: Two people

    private func twoPeople() -> Desk {
        var desk = Desk()
        for name in ["anna", "bert"] {
            _ = desk.access(.createAccount(name: name, roles: [.administrator, .custodian]))
        }
        _ = desk.apply(.registerEndpoint(EndpointName("hsm-a")))
        _ = desk.apply(.registerEndpoint(EndpointName("hsm-b")))
        #expect(desk.access(.setPolicy([.endpointRemoval]), by: "anna") == .done)
        return desk
    }

    private func removal(_ name: String) -> CatalogCommand {
        .removeEndpoint(EndpointName(name), isForced: false)
    }

    @Test func aSecondPersonHasToAgreeToThisVeryRequest() {
        var desk = twoPeople()
        let id = RequestID(high: 9, low: 5)
        let needed = CatalogOutcome.refused(.access(.approvalNeeded(id, .endpointRemoval)))
        #expect(desk.ask(removal("hsm-a"), by: "anna", request: 5) == needed)
        #expect(desk.ask(removal("hsm-a"), by: "anna", request: 5) == needed)
        #expect(desk.catalog.endpoints[EndpointName("hsm-a")]?.withdrawal == nil)
        // Not by who asked, not without the role.
        #expect(desk.access(.approve(id), by: "anna") == .refused(.access(.approvalOwn(id))))
        #expect(
            desk.access(.approve(id), by: "carl", [.auditor])
                == .refused(.access(.roleNeeded(.administrator))))
        #expect(desk.access(.approve(id), by: "bert") == .done)
        // Nothing else under the same id, and nobody else.
        #expect(
            desk.ask(removal("hsm-b"), by: "anna", request: 5) == .refused(.requestConflict(id)))
        #expect(desk.ask(removal("hsm-a"), by: "carl", request: 5) == .refused(.requestConflict(id)))
        #expect(desk.ask(removal("hsm-a"), by: "anna", request: 5) == .done)
        #expect(desk.catalog.endpoints[EndpointName("hsm-a")]?.withdrawal == .removed)
        // Repeated after a lost answer, yes; later, no.
        #expect(desk.ask(removal("hsm-a"), by: "anna", request: 5) == .done)
        desk.now += CatalogLimits.approvalRepeatSeconds
        #expect(desk.ask(removal("hsm-a"), by: "anna", request: 5) == needed)
    }

    @Test func refusedAndExpiredRequestsAreNotCarriedOut() {
        var desk = twoPeople()
        let id = RequestID(high: 9, low: 5)
        _ = desk.ask(removal("hsm-a"), by: "anna", request: 5)
        #expect(desk.access(.refuse(id), by: "bert") == .done)
        #expect(
            desk.ask(removal("hsm-a"), by: "anna", request: 5) == .refused(.access(.approvalRefused(id))))
        _ = desk.ask(removal("hsm-b"), by: "anna", request: 6)
        #expect(desk.access(.approve(RequestID(high: 9, low: 6)), by: "bert") == .done)
        desk.now += CatalogLimits.approvalSeconds
        let outcome = desk.ask(removal("hsm-b"), by: "anna", request: 6)
        #expect(
            outcome == .refused(.access(.approvalNeeded(RequestID(high: 9, low: 6), .endpointRemoval))))
    }

    @Test func aPolicyNeedsSomebodyWhoCouldAgree() {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "anna", roles: [.administrator]))
        #expect(
            desk.access(.setPolicy([.generate]), by: "anna")
                == .refused(.access(.nobodyToApprove(.generate))))
        _ = desk.access(.createAccount(name: "bert", roles: [.administrator]))
        #expect(desk.access(.setPolicy([.accounts]), by: "anna", request: 1) == .done)
        // From now on the policy itself needs two, and so does a made-up third person.
        for (number, command) in [
            (2, AccessCommand.setPolicy([])), (3, .createAccount(name: "eve", roles: [.administrator])),
        ] {
            let id = RequestID(high: 9, low: UInt64(number))
            #expect(
                desk.access(command, by: "anna", request: UInt64(number))
                    == .refused(.access(.approvalNeeded(id, .accounts))))
        }
    }
}

@Suite struct AuditTests {
    private func written() -> Desk {
        var desk = Desk()
        _ = desk.access(.createAccount(name: "anna", roles: [.administrator]))
        _ = desk.apply(.registerEndpoint(EndpointName("hsm-a")))
        _ = desk.ask(.drainEndpoint(EndpointName("hsm-a")), by: "anna")
        _ = desk.ask(.drainEndpoint(EndpointName("hsm-z")), by: "anna")
        let attempt = RefusedAttempt(actor: "eve", action: "POST /v1/nodes", reason: "not-allowed", count: 3)
        _ = desk.access(.noteAttempts([attempt]), by: nil)
        return desk
    }

    @Test func everyChangeAndEveryRefusalIsWritten() {
        let trail = written().catalog.audit
        let lines = (trail.first..<trail.next).compactMap { trail.line($0)?.record }
        #expect(lines.map(\.number) == [1, 2, 3, 4])
        #expect(
            lines.map(\.action) == ["account.create", "endpoint.drain", "endpoint.drain", "POST /v1/nodes"])
        #expect(lines.map(\.actor) == ["admin", "anna", "anna", "eve"])
        #expect(
            lines.map(\.outcome) == [
                "done", "done", "refused: endpoint-unknown", "not-allowed (3 times)",
            ])
    }

    @Test func theChainGoesOnFromRowsAndAfterPruning() throws {
        var desk = written()
        let again = try Catalog(rows: desk.catalog.allRows)
        #expect(again == desk.catalog)
        for number in 0..<600 {
            _ = desk.catalog.audit.append(
                at: 0, actor: "a", action: "b", subject: "\(number)", outcome: "done", limit: 300)
        }
        let trail = desk.catalog.audit
        #expect(trail.count == 300 && trail.first == 305)
        #expect(try Catalog(rows: desk.catalog.allRows) == desk.catalog)
        var previous = try #require(trail.line(trail.first)).previous
        for number in trail.first..<trail.next {
            let line = try #require(trail.line(number))
            #expect(line.previous == previous)
            #expect(line.record.hash(after: previous) == line.hash)
            previous = line.hash
        }
        #expect(previous == trail.last)
    }

    @Test func aMissingRecordIsNoCatalog() throws {
        let rows = written().catalog.allRows
        let position = try #require(rows.firstIndex { $0.table == "audit" && $0.key == "2" })
        var damaged = rows
        damaged.remove(at: position)
        #expect(throws: CatalogRowError.self) { try Catalog(rows: damaged) }
    }

    @Test func namesOfHoldersStayOut() {
        var desk = Desk()
        let change = CredentialCommand.change(
            CredentialName(type: "eid", serial: "0001"), adding: [], removing: [], holder: "Erika Mustermann")
        _ = desk.ask(.credentials(CredentialOrder(change, at: 0)), by: "cms")
        let record = desk.catalog.audit.line(1)?.record
        #expect(record?.subject == "eid/0001")
        #expect(!"\(desk.catalog.audit)".contains("Erika"))
    }
}
