import ClusterModel
import KeyCatalog
import Testing

// Keys that applications made under a master key's label before the cluster looked at their labels.

@Suite struct MislabelledKeyTests {
    private let label = "CMS MK 4100"
    private let place = EndpointName("hsm-a")

    /// An application's AES key of that label, usable on two endpoints.
    private func make(_ number: UInt64, in ledger: inout Ledger) throws -> ManagedKey {
        let application = ApplicationKey(
            mechanism: 0x1080,
            template: [
                ObjectAttribute(CKA.LABEL, Array(label.utf8)),
                ObjectAttribute(CKA.VALUE_LEN, number: 32),
                ObjectAttribute(CKA.ENCRYPT, true),
            ], publicTemplate: nil)
        ledger.apply(
            .object(
                .generate(application),
                ObjectOrder(
                    requestID: identifier(number + 100), operation: identifier(number), minimumReplicas: 1,
                    repairSources: 1, createdAt: 0)))
        return try finish(number, in: &ledger)
    }

    private func finish(_ number: UInt64, in ledger: inout Ledger) throws -> ManagedKey {
        guard case .attempt(let attempt, _) = ledger.apply(.beginAttempt(identifier(number), endpoint: place))
        else {
            throw CatalogRefusal.operationUnknown(identifier(number))
        }
        ledger.apply(
            .recordGenerated(
                identifier(number), identity: attempt.identity, endpoint: place, proof: proof, at: 0))
        ledger.apply(
            .recordReplica(
                identifier(number), identity: attempt.identity, endpoint: EndpointName("hsm-b"), proof: proof,
                isExtractable: true, at: 0))
        ledger.apply(
            .activateKey(identifier(number), identity: attempt.identity, keyCheckValue: proof.keyCheckValue))
        return try #require(ledger.catalog.keys[identifier(number)])
    }

    @Test func oneOfTwoWithOneLabelBecomesTheMasterKeyAndTheOtherIsRenamed() throws {
        var ledger = prepared()
        let (taken, other) = (try make(1, in: &ledger), try make(2, in: &ledger))
        #expect(ledger.catalog.mislabelledKeys.map(\.number) == [taken.number, other.number])
        #expect(ledger.catalog.masterKeysInOrder.isEmpty)

        let identity = try #require(taken.generated?.identity)
        var intent = KeyIntent(
            operation: identifier(3), requestID: identifier(103), keyStore: nil, algorithm: .aes256,
            parameters: ResolvedKeyParameters(.init(), defaultUsage: [.derive, .encrypt]), createdAt: 0,
            highestLabelSeen: 0, ambiguousLabel: nil)
        intent.label = label
        intent.template = taken.application?.template
        ledger.apply(
            .beginAdoption(
                intent,
                .init(endpoint: place, object: ForeignKey(label: taken.label, identity: identity.bytes)),
                keyCheckValue: proof.keyCheckValue))
        // Until it stands, nothing has changed.
        #expect(ledger.catalog.mislabelledKeys.count == 2)
        let master = try finish(3, in: &ledger)
        #expect(master.label == label && master.state == .usable)
        #expect(ledger.catalog.mislabelledKeys.isEmpty)
        #expect(ledger.catalog.keys[taken.operation]?.isShown == false)
        let renamed = try #require(ledger.catalog.keys[other.operation])
        #expect(renamed.isShown && renamed.applicationLabel == "CMS MK 4100 (object \(other.number))")
        #expect(try Catalog(rows: ledger.catalog.allRows) == ledger.catalog)
    }

    @Test func aRefusedClaimChangesNoNumber() throws {
        var ledger = prepared()
        ledger.apply(intent(1))
        guard case .beginKey(var second) = intent(2) else { return }
        second.label = "CMS MK 4099"
        let before = ledger.catalog
        #expect(ledger.apply(.beginKey(second)) == .refused(.labelTaken("CMS MK 4099")))
        second.label = "CMS MK 9999999999999999"
        #expect(ledger.apply(.beginKey(second)) == .refused(.outOfBounds("the label's number is too large")))
        #expect(ledger.catalog == before)
        // Nobody was ever given the key that failed.
        ledger.apply(.failKey(identifier(1), reason: "no endpoint"))
        second.label = "CMS MK 4099"
        guard case .key(let key) = ledger.apply(.beginKey(second)) else { Issue.record("refused"); return }
        #expect(key.number == 4_099)
    }
}
