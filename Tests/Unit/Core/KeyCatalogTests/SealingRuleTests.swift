import ClusterModel
import Testing

@testable import KeyCatalog

// The catalog's rules for when sealed replication starts, and when a key counts as sealed.

@Suite struct SealingRuleTests {
    private let names = ["hsm-a", "hsm-b", "hsm-c"].map { EndpointName($0) }

    private func transportKey(_ number: Int) -> TransportPublicKey {
        TransportPublicKey(
            modulus: [UInt8](repeating: UInt8(number + 1), count: 256), publicExponent: [1, 0, 1])
    }

    private func cluster() -> Ledger {
        var ledger = prepared()
        let owner = TokenOwner(cluster: "test", clusterID: 7, incarnation: 1)
        ledger.apply(.recovery(.establish(owner, isNew: true), at: 0))
        for (number, name) in names.enumerated() {
            ledger.apply(
                .enrolEndpoint(
                    name, serialNumber: "\(number)", tokenLabel: "\(name)",
                    transportKey: transportKey(10 + number)))
        }
        return ledger
    }

    private func record(_ number: Int, trusting trusted: [Int] = [0, 1, 2], in ledger: inout Ledger) {
        var found = EndpointSealing()
        found.transportKey = transportKey(number)
        found.trusted = trusted.map { transportKey($0).fingerprint }
        ledger.seal(.recordEndpoint(names[number], found), at: 50)
    }

    private func start(_ ledger: inout Ledger) {
        ledger.seal(.enable)
        for number in names.indices { record(number, in: &ledger) }
    }

    private func addKey(_ number: UInt64, to ledger: inout Ledger) throws -> KeyIdentity {
        let identity = try generate(number, in: &ledger)
        for name in names.dropFirst() {
            ledger.apply(
                .recordReplica(
                    identifier(number), identity: identity, endpoint: name, proof: proof, isExtractable: true,
                    at: 1))
        }
        ledger.apply(.activateKey(identifier(number), identity: identity, keyCheckValue: proof.keyCheckValue))
        return identity
    }

    @Test func nothingIsSealedUntilEveryHSMTrustsEveryOther() throws {
        var ledger = cluster()
        _ = try addKey(1, to: &ledger)
        ledger.seal(.enable)
        record(0, in: &ledger)
        record(1, trusting: [0, 1], in: &ledger)
        record(2, in: &ledger)
        #expect(ledger.catalog.missingTrust(on: names[1]).map(\.name) == ["hsm-c"])
        #expect(!ledger.catalog.sealsKeys && ledger.catalog.keys[identifier(1)]?.sealing == nil)
        record(1, trusting: [0, 1, 2, 7], in: &ledger)
        #expect(ledger.catalog.sealsKeys && ledger.catalog.keys[identifier(1)]?.sealing != nil)
        #expect(ledger.catalog.unexpectedTrust(on: names[1]) == [transportKey(7).fingerprint])
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
    }

    @Test func aKeyIsSealedOnlyWhileNoReplicaIsKnownToBeUnsealed() throws {
        var ledger = cluster()
        let identity = try addKey(1, to: &ledger)
        start(&ledger)
        for (time, name) in names.enumerated() {
            #expect(ledger.catalog.keys[identifier(1)]?.sealedSince == nil)
            ledger.seal(.recordReplica(identity, name, isSealed: true))
            ledger.seal(.finishKey(identifier(1)), at: 100 + Int64(time))
        }
        #expect(ledger.catalog.keys[identifier(1)]?.sealedSince == 102)
        ledger.seal(.recordReplica(identity, names[2], isSealed: false))
        let key = try #require(ledger.catalog.keys[identifier(1)])
        #expect(key.sealedSince == nil)
        #expect(ledger.catalog.history(of: key).suffix(2).map(\.kind) == [.sealed, .unsealed])
    }

    @Test func aSealedKeyStaysAwayFromAnHSMThatDoesNotEnforceTheSeal() throws {
        var ledger = cluster()
        start(&ledger)
        ledger.seal(.recordEndpoint(names[2], EndpointSealing(problem: "it ignores the attributes")))
        _ = try generate(1, in: &ledger)
        let key = try #require(ledger.catalog.keys[identifier(1)])
        #expect(names.filter { ledger.catalog.canHold(key, on: $0) } == Array(names.prefix(2)))
        #expect(ledger.catalog.destination(of: key, on: names[1])?.requiresTrust == true)
        record(0, trusting: [0], in: &ledger)
        record(1, trusting: [1], in: &ledger)
        #expect(
            ledger.catalog.policyObstacle(to: key.shape, minimum: 2, among: names)?.contains("officer")
                == true)
    }

    @Test func disablingAffectsOnlyLaterKeys() throws {
        var ledger = cluster()
        start(&ledger)
        _ = try addKey(1, to: &ledger)
        ledger.seal(.disable)
        _ = try addKey(2, to: &ledger)
        #expect(ledger.catalog.sealableKeys.map(\.sealedSince) == [0, nil])
        #expect(ledger.catalog.sealedDestination(on: names[0]) != nil)
    }
}

extension Ledger {
    fileprivate mutating func seal(_ command: SealingCommand, at time: Int64 = 0) {
        apply(.hsm(.sealing(command, at: time)))
    }
}
