import ClusterModel
import Testing

@testable import KeyCatalog

// A request that its caller has named happens once, and its name stands for nothing else.

@Suite struct RequestTests {
    private func ask(
        _ ledger: inout Ledger, _ command: AccessCommand, request: UInt64, digest: UInt64
    ) -> CatalogOutcome {
        ask(&ledger, .access(AccessOrder(command, origin: nil, at: 0)), request: request, digest: digest)
    }

    private func ask(
        _ ledger: inout Ledger, _ command: CatalogCommand, request: UInt64, digest: UInt64
    ) -> CatalogOutcome {
        let origin = RequestOrigin(
            actor: "admin", roles: AccessRole.allCases, requestID: identifier(request))
        let note = AuditNote(origin: origin, at: 0, action: "", subject: "")
        return ledger.apply(.audited(.named(command, digest: digest), note))
    }

    private func token(_ number: UInt8) -> AccountToken {
        AccountToken(
            id: "t", hash: [UInt8](repeating: number, count: 32), comment: "", createdAt: 0,
            expiresAt: 9_999_999_999)
    }

    @Test func theSameAgainChangesNothingAndSomethingElseIsRefused() throws {
        var ledger = prepared()
        let create = AccessCommand.createAccount(name: "anna", roles: [.custodian])
        #expect(ask(&ledger, create, request: 1, digest: 1) == .done)
        #expect(
            ask(&ledger, .changeAccount(name: "anna", roles: [.auditor]), request: 2, digest: 2) == .done)
        #expect(ask(&ledger, create, request: 1, digest: 1) == .done)
        #expect(ledger.catalog.access.accounts["anna"]?.roles == [.auditor])
        let other = AccessCommand.createAccount(name: "ben", roles: [.custodian])
        #expect(
            ask(&ledger, other, request: 1, digest: 3) == .refused(.requestConflict(identifier(1))))
        #expect(ledger.catalog.access.accounts["ben"] == nil)
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
    }

    @Test func aSecretIsNotMadeTwice() {
        var ledger = prepared()
        _ = ask(&ledger, .createAccount(name: "anna", roles: [.custodian]), request: 1, digest: 1)
        #expect(ask(&ledger, .addToken(name: "anna", token(1)), request: 2, digest: 2) == .done)
        #expect(
            ask(&ledger, .addToken(name: "anna", token(2)), request: 2, digest: 2)
                == .refused(.access(.secretShown(identifier(2)))))
        #expect(ledger.catalog.access.owner(ofToken: token(1).hash) != nil)
    }

    @Test func whatWasRefusedMayBeAskedAgainOtherwise() {
        var ledger = prepared()
        let unknown = AccessCommand.removeAccount(name: "nobody")
        #expect(ask(&ledger, unknown, request: 1, digest: 1) == .refused(.access(.accountUnknown("nobody"))))
        let create = AccessCommand.createAccount(name: "anna", roles: [.custodian])
        #expect(ask(&ledger, create, request: 1, digest: 2) == .done)
    }

    @Test func thousandsOfCardsDoNotPushAnAccountOut() throws {
        var ledger = prepared()
        let create = AccessCommand.createAccount(name: "anna", roles: [.custodian])
        _ = ask(&ledger, create, request: 1, digest: 1)
        let command = CredentialCommand.defineType(
            CredentialTypeDefinition(
                name: "staff", family: .minidriver, keyKind: .tripleDES, factoryKey: .zero, serialForm: .hex,
                method: .sp800108CMAC))
        for number in 2...10_000 as ClosedRange<UInt64> {
            _ = ask(&ledger, .credentials(CredentialOrder(command, at: 0)), request: number, digest: 1)
        }
        let other = AccessCommand.createAccount(name: "ben", roles: [.custodian])
        #expect(ask(&ledger, other, request: 1, digest: 2) == .refused(.requestConflict(identifier(1))))
        #expect(ledger.catalog.requests.all.count == 256 * 32 + 1)
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
    }
}
