import ClusterModel
import Testing

@testable import KeyCatalog

// Declarations of vendor mechanisms are stored, bounded and under dual control.

@Suite struct DeclaredMechanismTests {
    private func mechanism(_ offset: Int, layout: String = "key, pointer, length") -> VendorMechanism {
        VendorMechanism(
            type: 0x8000_0B00 + UInt64(offset), name: "CKM_ACME", vendors: ["acme"], layout: layout)
    }

    private func declare(_ mechanism: VendorMechanism) -> CatalogCommand {
        .hsm(.mechanism(.declare(mechanism)))
    }
    private func remove(_ type: UInt64) -> CatalogCommand { .hsm(.mechanism(.remove(type: type))) }

    private func isRefused(_ outcome: CatalogOutcome) -> Bool {
        if case .refused(.outOfBounds) = outcome { true } else { false }
    }

    @Test func changedRowsAndSnapshotsGiveTheSameDeclarations() throws {
        var ledger = Ledger()
        for offset in [3, 1, 2] { #expect(ledger.apply(declare(mechanism(offset))) == .done) }
        ledger.apply(declare(mechanism(1, layout: "none")))
        ledger.apply(remove(mechanism(2).type))
        let expected = [mechanism(1, layout: "none"), mechanism(3)]
        #expect(ledger.catalog.declaredMechanisms == expected)
        #expect(try Catalog(rows: ledger.rows.values).declaredMechanisms == expected)
        #expect(try Catalog(rows: ledger.catalog.allRows.reversed()).declaredMechanisms == expected)
    }

    @Test func invalidAndSurplusDeclarationsAreRefused() {
        var ledger = Ledger()
        #expect(isRefused(ledger.apply(declare(mechanism(0, layout: "pointer")))))
        #expect(isRefused(ledger.apply(remove(0x8000_0A02))))
        for offset in 0..<VendorMechanism.limit { ledger.apply(declare(mechanism(offset))) }
        #expect(isRefused(ledger.apply(declare(mechanism(VendorMechanism.limit)))))
        #expect(ledger.apply(declare(mechanism(0, layout: "none"))) == .done)
        #expect(ledger.catalog.declaredMechanisms.count == VendorMechanism.limit)
    }

    @Test func everyPolicyRequiresApproval() {
        for command in [declare(mechanism(0)), remove(0x8000_0B00)] {
            guard case .approval(let rule, _, _) = command.description.dualControl(in: Catalog()) else {
                Issue.record("\(command) needs no approval")
                continue
            }
            #expect(ApprovalAction.allCases.allSatisfy { rule.isRequired(by: [$0]) })
            #expect(!rule.isRequired(by: []))
        }
    }

    @Test func aLateRepetitionDoesNotUndoARemoval() {
        var ledger = Ledger()
        var origin = RequestOrigin(actor: "anna", roles: [.administrator], requestID: identifier(1))
        origin.digest = 7
        ledger.apply(ledger.catalog.entry(for: declare(mechanism(0)), origin: origin, at: 1))
        #expect(ledger.apply(remove(mechanism(0).type)) == .done)
        #expect(
            ledger.apply(ledger.catalog.entry(for: declare(mechanism(0)), origin: origin, at: 2)) == .done)
        #expect(ledger.catalog.declaredMechanisms.isEmpty)
    }

    @Test func olderNodesGetNoDeclarationAndNoNewRule() {
        #expect(declare(mechanism(0)).version == 16)
        #expect(AccessCommand.setApprovalPolicy([.cards, .mechanisms], required: nil).version == 16)
    }
}
