import ClusterModel
import Testing
import WireFormat

@testable import KeyCatalog

// Endpoints that an operator adds to a running cluster.

@Suite struct RegistryTests {
    private let a = EndpointName("hsm-a"), d = EndpointName("hsm-d"), e = EndpointName("hsm-e")
    private let first = RequestID(high: 9, low: 1), second = RequestID(high: 9, low: 2)

    private func definition(_ token: String = "pkcs11:token=d") -> EndpointDefinition {
        EndpointDefinition(
            module: "/usr/lib/softhsm/libsofthsm2.so", token: token, pin: .file("/etc/hsmcluster/d.pin"),
            environment: ["SOFTHSM2_CONF": "/etc/d.conf"], sessions: 8, vendor: "softhsm")
    }

    @Test func anAddedEndpointIsOutOfServiceAndSurvivesAsARow() throws {
        var ledger = prepared()
        let epoch = ledger.catalog.counters.viewEpoch
        for _ in 0..<2 {
            #expect(ledger.apply(.addEndpoint(d, definition(), requestID: first)) == .done)
        }
        #expect(ledger.catalog.definedEndpoints == [d])
        #expect(ledger.catalog.endpoints[d]?.definition == definition())
        #expect(ledger.catalog.endpoints[d]?.isInService == false)
        #expect(ledger.catalog.counters.viewEpoch == epoch)
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
    }

    @Test func anotherRequestForTheSameNameOrTokenIsRefusedByName() {
        var ledger = prepared()
        ledger.apply(.addEndpoint(d, definition(), requestID: first))
        #expect(
            ledger.apply(.addEndpoint(d, definition(), requestID: second)) == .refused(.endpointExists(d)))
        #expect(
            ledger.apply(.addEndpoint(a, definition(), requestID: second)) == .refused(.endpointExists(a)))
        var heavier = definition()
        heavier.weight = 7
        #expect(
            ledger.apply(.addEndpoint(e, heavier, requestID: second)) == .refused(.tokenTaken(by: d)))
        #expect(
            ledger.apply(.addEndpoint(d, heavier, requestID: first)) == .refused(.requestConflict(first)))
        #expect(
            ledger.apply(.addEndpoint(e, definition("pkcs11:token=e"), requestID: first))
                == .refused(.requestConflict(first)))
        #expect(ledger.apply(.addEndpoint(e, definition("pkcs11:token=e"), requestID: second)) == .done)
    }

    @Test func aLateRepetitionDoesNotBringARemovedEndpointBackButEnablingDoes() {
        var ledger = prepared()
        let add = CatalogCommand.addEndpoint(d, definition(), requestID: first)
        ledger.apply(add)
        ledger.apply(.removeEndpoint(d, isForced: false))
        #expect(ledger.apply(add) == .done)
        #expect(ledger.catalog.definedEndpoints.isEmpty)
        #expect(ledger.apply(.enableEndpoint(d)) == .done)
        #expect(ledger.catalog.endpoints[d]?.definition == definition())
        ledger.apply(.removeEndpoint(d, isForced: false))
        // A new request may give the name to another token, and the token to another name.
        #expect(ledger.apply(.addEndpoint(e, definition(), requestID: second)) == .done)
        #expect(ledger.apply(.enableEndpoint(d)) == .refused(.tokenTaken(by: e)))
        #expect(
            ledger.apply(
                .addEndpoint(d, definition("pkcs11:token=f"), requestID: RequestID(high: 9, low: 3)))
                == .done)
        #expect(ledger.catalog.definedEndpoints == [d, e])
    }

    @Test func aDefinitionThatCannotBeIsRefused() {
        var ledger = prepared()
        var wrong = [definition("pkcs11:token=d;pin-value=1234"), definition(), definition()]
        wrong[1].module = "libsofthsm2.so"
        wrong[2].weight = 0
        for definition in wrong {
            guard
                case .refused(.outOfBounds(let reason)) =
                    ledger.apply(.addEndpoint(d, definition, requestID: first))
            else {
                Issue.record("it was accepted")
                continue
            }
            #expect(!reason.contains("1234"))
        }
        guard
            case .refused(.outOfBounds) =
                ledger.apply(.addEndpoint(EndpointName("HSM A"), definition(), requestID: first))
        else {
            Issue.record("the name was accepted")
            return
        }
        #expect(ledger.catalog.definedEndpoints.isEmpty)
    }

    @Test func noMoreEndpointsAreAddedThanTheCatalogHolds() {
        var ledger = prepared()
        var outcome = CatalogOutcome.done
        for number in 0..<UInt64(CatalogLimits.endpoints) where outcome == .done {
            outcome = ledger.apply(
                .addEndpoint(
                    EndpointName("new-\(number)"), definition("pkcs11:token=\(number)"),
                    requestID: RequestID(high: 10, low: number)))
        }
        guard case .refused(.outOfBounds) = outcome else {
            Issue.record("there is no bound")
            return
        }
        #expect(ledger.catalog.endpoints.count == CatalogLimits.endpoints)
    }
}
