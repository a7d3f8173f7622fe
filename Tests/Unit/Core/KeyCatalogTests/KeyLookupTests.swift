// Which key a name selects, in a catalog whose partitions use the same labels.

import ClusterModel
import Testing

@testable import KeyCatalog

@Suite struct KeyLookupTests {
    private static let first = ApplicationObjectLimits.firstNumber

    private enum Outcome: Equatable {
        case found(UInt64)
        case unknown(excluded: [UInt64])
        case ambiguous([UInt64])
    }

    /// Starts with the master key "CMS MK 4099".
    private struct Fixture {
        var catalog: Catalog
        private let master: ManagedKey

        init() throws {
            var ledger = prepared()
            ledger.apply(intent(1, seen: 4_098))
            catalog = ledger.catalog
            catalog.keys[identifier(1)]?.state = .usable
            catalog.counters.nextObjectNumber = first
            master = try #require(catalog.keys[identifier(1)])
        }

        private mutating func nextNumber() -> UInt64 {
            let number = catalog.counters.nextObjectNumber ?? first
            catalog.counters.nextObjectNumber = number + 2
            return number
        }

        mutating func addKey(_ label: String, in slot: SlotNumber) -> UInt64 {
            var key = master
            key.number = nextNumber()
            (key.operation, key.owner) = (identifier(key.number), ObjectOwner(partition: slot))
            key.kind = .application(
                ApplicationKey(
                    mechanism: 0x1080, template: [ObjectAttribute(CKA.LABEL, Array(label.utf8))],
                    publicTemplate: nil))
            catalog.keys[key.operation] = key
            return key.number
        }

        mutating func addCertificate(_ label: String, in slot: SlotNumber) -> UInt64 {
            var object = ApplicationObject(
                number: nextNumber(), requestID: identifier(2),
                attributes: [ObjectAttribute(CKA.LABEL, Array(label.utf8))], createdAt: 0)
            object.owner = ObjectOwner(partition: slot)
            catalog.objects[object.number] = object
            return object.number
        }

        mutating func destroy(_ number: UInt64, purging: Bool = false) {
            let operation = identifier(number < first ? 1 : number)
            catalog.keys[operation]?.updateLifecycle { $0.destroyedAt = 1 }
            if purging { catalog.keys[operation]?.state = .failed(reason: ManagedKey.destroyed) }
        }

        func resolve(_ name: String, in slot: SlotNumber? = nil, among scope: KeyScope = .keys) -> Outcome {
            do {
                return .found(try catalog.resolve(name, in: slot, among: scope).number)
            } catch {
                switch error {
                case .unknown(let excluded): return .unknown(excluded: excluded.map(\.number))
                case .ambiguous(let matches): return .ambiguous(matches.map(\.number))
                }
            }
        }
    }

    @Test(arguments: [KeyScope.masterKeys, .keys, .deletedKeys])
    func masterKeyLabelStaysInTheDefaultPartition(scope: KeyScope) throws {
        var fixture = try Fixture()
        _ = fixture.addKey("CMS MK 4099", in: 2)
        let other = fixture.addKey("CMS MK 5000", in: 2)
        #expect(fixture.resolve("CMS MK 4099", among: scope) == .found(4_099))
        #expect(fixture.resolve("CMS MK 5000", among: scope) == .unknown(excluded: [other]))
        for purging in [false, true] {
            fixture.destroy(4_099, purging: purging)
            #expect(fixture.resolve("CMS MK 4099", among: scope) == .found(4_099))
        }
    }

    @Test func masterKeyScopeExcludesApplicationKeys() throws {
        var fixture = try Fixture()
        let (web, second) = (fixture.addKey("web", in: 1), fixture.addKey("CMS MK 4099", in: 2))
        #expect(fixture.resolve("web", among: .masterKeys) == .unknown(excluded: [web]))
        #expect(fixture.resolve("\(web)", among: .masterKeys) == .unknown(excluded: [web]))
        #expect(
            fixture.resolve("CMS MK 4099", in: 2, among: .masterKeys) == .unknown(excluded: [4_099, second]))
        #expect(fixture.resolve("CMS MK 4099", in: 2) == .found(second))
    }

    @Test(arguments: [KeyScope.keys, .deletedKeys, .inventory])
    func labelOfSeveralPartitionsNeedsAPartition(scope: KeyScope) throws {
        var fixture = try Fixture()
        let web = fixture.addKey("tls", in: 2)
        #expect(fixture.resolve("tls", among: scope) == .found(web))
        #expect(fixture.resolve("tls", in: 3, among: scope) == .unknown(excluded: [web]))
        fixture.destroy(web, purging: true)
        let mail = fixture.addKey("tls", in: 3)
        #expect(fixture.resolve("tls", among: scope) == .ambiguous([web, mail]))
        #expect(fixture.resolve("tls", in: 3, among: scope) == .found(mail))
    }

    @Test func numbersTakePrecedenceOverLabels() throws {
        var fixture = try Fixture()
        let web = fixture.addKey("web", in: 2)
        let namesake = fixture.addKey("4099", in: 2)
        for label in ["4099", "\(web)", "\(identifier(web))"] { _ = fixture.addKey(label, in: 1) }
        let padded = fixture.addKey("04099", in: 1)
        #expect(fixture.resolve("4099") == .found(4_099))
        #expect(fixture.resolve("4099", in: 2) == .found(namesake))
        #expect(fixture.resolve("04099") == .found(padded))
        #expect(fixture.resolve("\(web)") == .found(web))
        #expect(fixture.resolve("\(identifier(web))") == .found(web))
        #expect(fixture.resolve("\(web)", in: 1) == .unknown(excluded: [web]))
    }

    @Test func numberOfADestroyedObjectIsNotReadAsALabel() throws {
        var fixture = try Fixture()
        let certificate = fixture.addCertificate("tls", in: 1)
        _ = fixture.addKey("\(certificate)", in: 1)
        #expect(fixture.resolve("\(certificate)", among: .inventory) == .found(certificate))
        fixture.catalog.objects[certificate] = nil
        #expect(fixture.resolve("\(certificate)", among: .inventory) == .unknown(excluded: []))
    }

    @Test func stateSelectsAmongTheKeysOfOnePartition() throws {
        var fixture = try Fixture()
        let (old, new) = (fixture.addKey("tls", in: 2), fixture.addKey("tls", in: 2))
        #expect(fixture.resolve("tls") == .ambiguous([old, new]))
        fixture.destroy(old)
        #expect(fixture.resolve("tls") == .found(new))
        #expect(fixture.resolve("tls", among: .deletedKeys) == .found(old))
        fixture.destroy(old, purging: true)
        #expect(fixture.resolve("tls", among: .deletedKeys) == .ambiguous([old, new]))
    }

    @Test func labelOfADestroyedKeyDoesNotSelectItsCertificate() throws {
        var fixture = try Fixture()
        let certificate = fixture.addCertificate("tls", in: 2)
        #expect(fixture.resolve("tls", among: .inventory) == .found(certificate))
        let key = fixture.addKey("tls", in: 2)
        #expect(fixture.resolve("tls", among: .inventory) == .found(key))
        fixture.destroy(key)
        #expect(fixture.resolve("tls", among: .inventory) == .ambiguous([certificate, key]))
        #expect(fixture.resolve("\(key)", among: .inventory) == .unknown(excluded: [key]))
    }
}
