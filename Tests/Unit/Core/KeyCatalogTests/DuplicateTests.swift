import ClusterModel
import KeyCatalog
import Testing

// The records of surplus objects: only replicas of usable keys can be doubled, and the rows give the same catalog.

@Suite struct DuplicateTests {
    private let a = EndpointName("hsm-a"), b = EndpointName("hsm-b"), c = EndpointName("hsm-c")

    private func ledger() throws -> (Ledger, KeyIdentity) {
        var ledger = prepared()
        let identity = try generate(1, in: &ledger)
        ledger.apply(
            .recordReplica(
                identifier(1), identity: identity, endpoint: b, proof: proof, isExtractable: false, at: 1))
        ledger.apply(.activateKey(identifier(1), identity: identity, keyCheckValue: proof.keyCheckValue))
        return (ledger, identity)
    }

    @Test func theRemovalIsLoggedStepByStepAndMayHappenAgain() throws {
        var (ledger, identity) = try ledger()
        for _ in 0..<2 {
            for _ in 0..<2 {
                #expect(ledger.apply(.reportDuplicate(endpoint: b, identity: identity)) == .done)
            }
            #expect(ledger.catalog.duplicates.values.map(\.state) == [.reported])
            #expect(ledger.apply(.removeDuplicates(endpoint: b, identity: identity)) == .done)
            #expect(ledger.apply(.reportDuplicate(endpoint: b, identity: identity)) == .done)
            #expect(ledger.catalog.duplicates.values.map(\.state) == [.destroying])
            #expect(ledger.catalog.openDuplicates.count == 1)
            #expect(try Catalog(rows: ledger.catalog.allRows) == ledger.catalog)
            #expect(ledger.apply(.duplicatesRemoved(endpoint: b, identity: identity)) == .done)
            #expect(ledger.catalog.openDuplicates == [])
        }
        #expect(ledger.catalog.keysInOrder.first?.verifiedEndpoints == [a, b])
    }

    @Test func onlyVerifiedReplicasOfUsableKeysCanBeDoubled() throws {
        var (ledger, identity) = try ledger()
        let refused = CatalogOutcome.refused(.notADuplicate(identity))
        #expect(ledger.apply(.reportDuplicate(endpoint: c, identity: identity)) == refused)
        #expect(ledger.apply(.removeDuplicates(endpoint: b, identity: identity)) == refused)
        var pending = prepared()
        let unfinished = try generate(1, in: &pending)
        #expect(
            pending.apply(.reportDuplicate(endpoint: a, identity: unfinished))
                == .refused(.notADuplicate(unfinished)))
    }

    @Test func aRemovedEndpointTakesItsRecordsAlong() throws {
        var (ledger, identity) = try ledger()
        ledger.apply(.reportDuplicate(endpoint: b, identity: identity))
        #expect(ledger.apply(.removeEndpoint(b, isForced: true)) == .done)
        #expect(ledger.catalog.duplicates.isEmpty)
        #expect(try Catalog(rows: ledger.catalog.allRows) == ledger.catalog)
    }
}
