import ClusterModel
import Testing

@testable import KeyCatalog

// Approvals are used once, only bound accounts approve, and a serial number yields the key of one card.

/// A catalog that gets requests as a leader passes them on.
private struct Requests {
    var cards: CardLedger
    var now: Int64 = 1_000_000
    private var count: UInt64 = 0

    var catalog: Catalog { cards.ledger.catalog }

    init() throws {
        cards = try CardLedger(family: .piv)
        for name in ["anna", "bert"] {
            access(.createAccount(name: name, roles: [.administrator, .custodian]), by: "boot")
        }
    }

    mutating func newID() -> RequestID {
        count += 1
        return RequestID(high: 7, low: count)
    }

    @discardableResult
    mutating func send(
        _ command: CatalogCommand, by actor: String, id: RequestID? = nil, key: String? = nil
    ) -> CatalogOutcome {
        var origin = RequestOrigin(
            actor: actor, roles: actor == "cms" ? [.frontEnd] : AccessRole.fullAccess,
            requestID: id ?? newID())
        origin.credential = .certificate(key: key ?? actor)
        var command = command
        if case .access(let order) = command {
            command = .access(AccessOrder(order.command, origin: origin, at: now))
        }
        return cards.ledger.apply(catalog.entry(for: command, origin: origin, at: now))
    }

    @discardableResult
    mutating func access(
        _ command: AccessCommand, by actor: String, id: RequestID? = nil, key: String? = nil
    ) -> CatalogOutcome {
        send(.access(AccessOrder(command, origin: nil, at: now)), by: actor, id: id, key: key)
    }

    /// Files a request as anna, has bert approve it, and executes it.
    mutating func approved(_ command: CatalogCommand, id: RequestID) -> CatalogOutcome {
        #expect(send(command, by: "anna", id: id).code == "approval-needed")
        #expect(access(.approve(id), by: "bert") == .done)
        return send(command, by: "anna", id: id)
    }

    @discardableResult
    mutating func card(_ command: CredentialCommand, by actor: String = "cms") -> CatalogOutcome {
        send(.credentials(CredentialOrder(command, at: now)), by: actor)
    }

    mutating func define(
        _ name: String, _ form: SerialForm = .hex, _ method: DiversificationMethod = .sp800108CMAC,
        family: CardFamily = .minidriver, by actor: String = "cms"
    ) {
        var definition = CardLedger.definition(name, family)
        (definition.serialForm, definition.method) = (form, method)
        #expect(card(.defineType(definition), by: actor).code == nil)
    }

    mutating func register(_ type: String, _ serial: String, _ key: RegisteredKey = .factory) -> String? {
        card(.register(batch(type, serial, key))).code
    }

    /// Reports an authentication, asks for the new key and reports that it works. Returns the first error.
    mutating func changeKey(_ name: CredentialName, start: CredentialCommand? = nil) -> String? {
        if let code = card(start ?? .beginUpdate(name)).code { return code }
        for step in 0...1 {
            let outcome = card(.beginTrial(name, challenge: [], triesLeft: 3))
            guard case .credentials(.trial(let trial)) = outcome else { return outcome.code }
            card(.reportTrial(name, number: trial.number, isAccepted: true))
            guard step == 0 else { break }
            if let code = card(.handOut(name, number: trial.number)).code { return code }
            card(.noteKey(name, number: trial.number, isTaken: true))
        }
        return nil
    }
}

private func batch(_ type: String, _ serial: String, _ key: RegisteredKey) -> CredentialBatch {
    CredentialBatch(type: type, status: [], key: key, items: [.init(serial: serial, holder: "")])
}

extension CatalogOutcome {
    fileprivate var code: String? { if case .refused(let refusal) = self { refusal.code } else { nil } }
}

@Suite struct AdmissionTests {
    @Test(arguments: ["key", "account"])
    func aSuspensionRejectsTheApprovalsThatWouldUndoIt(subject: String) throws {
        var cluster = try Requests()
        let owner = TokenOwner(cluster: "test", clusterID: 7, incarnation: 1)
        cluster.cards.ledger.apply(.recovery(.establish(owner, isNew: true), at: 0))
        cluster.access(.createAccount(name: "carl", roles: [.auditor]), by: "anna")
        cluster.access(.setPolicy([.accounts]), by: "anna")
        let key = try #require(cluster.catalog.activeMasterKey).operation
        func change(grants: Bool) -> CatalogCommand {
            subject == "key"
                ? .recovery(
                    .transition(key, grants ? .activate : .suspend, reason: "", isForced: false), at: 0)
                : .access(
                    AccessOrder(
                        grants ? .resumeAccount(name: "carl") : .suspendAccount(name: "carl"), origin: nil,
                        at: 0))
        }
        let (early, later) = (cluster.newID(), cluster.newID())
        #expect(cluster.send(change(grants: true), by: "anna", id: early).code == "approval-needed")
        #expect(cluster.access(.approve(early), by: "bert") == .done)
        #expect(cluster.send(change(grants: false), by: "bert").code == nil)
        #expect(cluster.send(change(grants: true), by: "anna", id: early).code == "approval-refused")
        #expect(cluster.approved(change(grants: true), id: later).code == nil)
    }

    @Test func revokingAnApproversCertificateWithdrawsTheirVotes() throws {
        var cluster = try Requests()
        cluster.access(.setPolicy([.accounts]), by: "anna")
        let (id, request) = (cluster.newID(), AccessCommand.createAccount(name: "carl", roles: [.auditor]))
        cluster.access(request, by: "anna", id: id)
        #expect(cluster.access(.approve(id), by: "bert") == .done)
        let certificate = CertificateID(holder: .client("bert"), serial: [1])
        #expect(cluster.access(.revokeCertificate(certificate), by: "anna") == .done)
        #expect(cluster.access(request, by: "anna", id: id).code == "approval-needed")
    }

    @Test func aRepeatedRequestGetsItsResultAndUndoesNothing() throws {
        var cluster = try Requests()
        cluster.access(.createAccount(name: "carl", roles: [.auditor]), by: "anna")
        cluster.access(.setPolicy([.accounts, .generate, .endpointRemoval]), by: "anna")
        let resume = CatalogCommand.access(AccessOrder(.resumeAccount(name: "carl"), origin: nil, at: 0))
        var id = cluster.newID()
        #expect(cluster.approved(resume, id: id) == .done)
        cluster.access(.suspendAccount(name: "carl"), by: "bert")
        #expect(cluster.send(resume, by: "anna", id: id) == .done)
        #expect(cluster.catalog.access.accounts["carl"]?.suspendedBy == "bert")

        id = cluster.newID()
        let first = cluster.approved(intent(2), id: id)
        #expect(first.code == nil && cluster.send(intent(2), by: "anna", id: id) == first)
        // The same parameters for another key.
        #expect(cluster.send(intent(3), by: "anna", id: id).code == "invalid-request")
        #expect(cluster.catalog.keys.count == 2)

        let removal = AccessCommand.noteRequest(action: ExternalAction.removeNode.rawValue, subject: "node 3")
        id = cluster.newID()
        #expect(cluster.approved(.access(AccessOrder(removal, origin: nil, at: 0)), id: id) == .done)
        #expect(cluster.access(removal, by: "anna", id: id).code == "invalid-request")
        try cluster.cards.expectSameFromRows()
    }

    @Test func aBootstrapIdentityCannotApprove() throws {
        var cluster = try Requests()
        cluster.access(.setPolicy([.generate]), by: "anna")
        let id = cluster.newID()
        cluster.send(intent(2), by: "anna", id: id)
        #expect(cluster.access(.approve(id), by: "boot").code == "not-allowed")
        #expect(cluster.catalog.access.approvals[id]?.approvers == [])
    }

    @Test func anotherKeyWithAnApproversNameIsRejected() throws {
        var cluster = try Requests()
        // Without dual control, an account can use several keys.
        for key in ["bert", "laptop"] {
            cluster.send(.drainEndpoint(EndpointName("hsm-c")), by: "bert", key: key)
        }
        cluster.access(.setPolicy([.accounts]), by: "anna")
        #expect(cluster.catalog.access.accounts["bert"]?.binding?.keys == ["bert", "laptop"])
        let (id, rebind) = (cluster.newID(), AccessCommand.bindAccount(name: "bert", keys: ["new"]))
        #expect(cluster.access(rebind, by: "bert", key: "new").code == "invalid-request")
        #expect(cluster.access(rebind, by: "anna", id: id).code == "approval-needed")
        #expect(cluster.access(.approve(id), by: "bert", key: "new").code == "invalid-request")
        #expect(cluster.access(.approve(id), by: "bert", key: "laptop") == .done)
        #expect(cluster.access(rebind, by: "anna", id: id) == .done)
        let accepted = ["bert", "laptop", "new"].map {
            cluster.catalog.access.accepts(.certificate(key: $0), for: "bert")
        }
        #expect(accepted == [false, false, true])
        try cluster.cards.expectSameFromRows()
    }

    @Test func anAccountThatUsesTokensAcceptsNoNewCertificateUnlessItPredatesBindings() throws {
        var cluster = try Requests()
        // As an earlier version has logged it, without admission checks.
        cluster.cards.ledger.apply(
            .access(
                AccessOrder(.createAccount(name: "old", roles: [.custodian]), origin: nil, at: cluster.now)))
        cluster.access(.setPolicy([.accounts]), by: "anna")
        let accepted = ["bert", "old"].map { name in
            cluster.access(.noteCredential(name: name, .token), by: name)
            return cluster.catalog.access.accepts(.certificate(key: "any"), for: name)
        }
        #expect(accepted == [false, true])
    }

    @Test func aShortageOfApproversIsRepairedOnlyByABootstrapIdentityAndAfterADelay() throws {
        var cluster = try Requests()
        cluster.access(.setApprovalPolicy([.accounts], required: 2), by: "boot")
        let add = AccessCommand.createAccount(name: "carl", roles: [.administrator])
        let (early, own, recovery) = (cluster.newID(), cluster.newID(), cluster.newID())
        cluster.access(add, by: "boot", id: early)
        cluster.access(.suspendAccount(name: "bert"), by: "anna")
        cluster.access(add, by: "anna", id: own)
        cluster.access(add, by: "boot", id: recovery)
        #expect([early, own, recovery].map { cluster.catalog.access.approvals[$0]?.required } == [2, 2, 1])
        #expect(cluster.access(.approve(recovery), by: "anna") == .done)
        cluster.now += CatalogLimits.approverRecoverySeconds - 1
        #expect(cluster.access(add, by: "boot", id: recovery).code == "approval-needed")
        cluster.now += 1
        #expect(cluster.access(add, by: "boot", id: recovery) == .done)
    }

    // MARK: Cards

    @Test func aSerialNumberCannotBeRegisteredAgainInAnySpelling() throws {
        var cluster = try Requests()
        #expect(cluster.register("staff", "3132", .active) == nil)
        for (form, serial) in [(SerialForm.hex, "3132"), (.text, "12"), (.decimal, "0012")] {
            cluster.define(form.rawValue, form)
            for key in [RegisteredKey.factory, .active] {
                #expect(cluster.register(form.rawValue, serial, key) == "serial-bound")
            }
        }
        #expect(cluster.register("hex", "12") == nil)
        let name = CredentialName(type: "staff", serial: "3132")
        cluster.card(.change(name, adding: .retired, removing: [], holder: nil))
        #expect(cluster.register("hex", "3132") == "serial-bound")
        #expect(cluster.changeKey(name, start: .beginReset(name)) == nil)
        #expect(try cluster.catalog.credentialView(name).masterKey == nil)
        #expect(cluster.register("hex", "3132") == "serial-bound")
    }

    @Test func existingDuplicatesLoadAndOnlyOneGetsTheKey() throws {
        var cluster = try Requests()
        cluster.define("other")
        // As an earlier version has logged them.
        for type in ["staff", "other"] { cluster.cards.run(.register(batch(type, "0A", .factory))) }
        try cluster.cards.expectSameFromRows()
        let (first, second) = (
            CredentialName(type: "staff", serial: "0A"), CredentialName(type: "other", serial: "0A")
        )
        #expect(cluster.card(.beginUpdate(second)).code == nil)
        #expect(cluster.changeKey(first) == nil)
        #expect(cluster.changeKey(second) == "serial-bound")
        #expect(cluster.card(.handOut(second, number: 1)).code == "serial-bound")
        #expect(cluster.card(.revise(batch("other", "0A", .active), .key)).code == "serial-bound")
        #expect(cluster.register("other", "0A") == nil)
    }

    @Test func otherSerialNumbersWithTheSameDerivationAreRejected() throws {
        var cluster = try Requests()
        cluster.define("visa", .hex, .visa2)
        cluster.define("emv", .hex, .emv)
        #expect(cluster.register("visa", "01020000030405060000", .active) == nil)
        #expect(cluster.register("visa", "0102FFFF03040506FFFF") == "serial-bound")
        #expect(cluster.register("emv", "FFFFFFFF010203040506") == "serial-bound")
        #expect(cluster.register("emv", "FFFFFFFF010203040507") == nil)
        cluster.define("nxp", .hex, .an10922)
        #expect(
            cluster.register("nxp", Hex.encode(CredentialType.derivationLabel) + "0A0080") == "out-of-bounds")
    }

    @Test func aFrontEndAloneCannotHaveChosenBlocksEncrypted() throws {
        var cluster = try Requests()
        let block = String(repeating: "00", count: 16)
        cluster.define("ecb", .hex, .ecbEncryptData)
        #expect(cluster.register("ecb", "0A") == nil)
        #expect(cluster.register("ecb", block) == "out-of-bounds")
        cluster.define("later")
        #expect(cluster.register("later", block) == nil)
        let (name, method) = (
            CredentialName(type: "later", serial: block),
            CredentialCommand.setMethod(type: "later", method: .ecbEncryptData, masterKey: nil)
        )
        cluster.card(method)
        cluster.card(method)
        #expect(cluster.changeKey(name) == "out-of-bounds")
        cluster.card(method, by: "anna")
        #expect(cluster.changeKey(name) == nil)
        try cluster.cards.expectSameFromRows()
    }

    @Test func noOtherRuleIncludesCards() {
        #expect(!ApprovalAction.cards.isRequired(by: ApprovalAction.allCases.filter { $0 != .cards }))
    }
}
