import ClusterConfiguration
import ClusterModel
import Testing

// `routing`: how operations of applications find their endpoint, and what drivers mean by their return
// values.

@Suite struct RoutingTests {
    private static let routing = """
        routing:
          deadline: 1s
          hedge: 100ms
          endpoints:
            - name: hsm-b
              standby: true
              concurrency: 8
              failures: { vendor: primus, classes: { CKR_FUNCTION_FAILED: capacity, "0x80000099": gone } }

        """

    private func parse(_ text: String) throws(ConfigurationError) -> NodeConfiguration {
        try NodeConfiguration.parse(Samples.node + text, file: "/c/node-1/node.yaml")
    }

    @Test func itIsReadAndAppliesByTheEndpointsName() throws {
        let routing = try parse(Self.routing).routing
        #expect(routing.deadline == .seconds(1) && routing.hedge == .milliseconds(100))
        let special = routing.endpoint(EndpointName("hsm-b"))
        #expect(special.isStandby && special.concurrency == 8 && special.vendor == "primus")
        #expect(special.overrides == "0x80000099 = gone\nCKR_FUNCTION_FAILED = capacity\n")
        let other = routing.endpoint(EndpointName("hsm-a"))
        #expect(!other.isStandby && other.concurrency == nil && other.overrides.isEmpty)
        #expect(other.vendor(ofModule: "/usr/lib/primus/libprimusP11.so") == "primus")
        #expect(other.vendor(ofModule: "/usr/lib/softhsm/libsofthsm2.so") == "standard")
    }

    @Test func withoutItTheDefaultsHold() throws {
        #expect(try parse("").routing == NodeConfiguration.Routing())
    }

    @Test(arguments: [
        ("hedge: 100ms", "hedge: 2s", "routing.hedge"), ("standby: true", "standby: maybe", "standby"),
        ("concurrency: 8", "concurrency: 0", "concurrency"), ("primus", "acme", "vendor"),
        ("CKR_FUNCTION_FAILED: capacity", "CKR_FUNCTION_FAILED: odd", "CKR_FUNCTION_FAILED"),
        ("CKR_FUNCTION_FAILED: capacity", "CKR_PIN_INCORRECT: capacity", "CKR_PIN_INCORRECT"),
        ("CKR_FUNCTION_FAILED: capacity", "CKR_NOTHING: capacity", "CKR_NOTHING"),
        ("name: hsm-b", "name: \"hsm b\"", "name"), ("deadline: 1s", "deadline: 1s\n  colour: red", "colour"),
    ])
    func whatIsWrongIsNamed(old: String, new: String, key: String) {
        do throws(ConfigurationError) {
            _ = try parse(Self.routing.replacing(old, with: new))
            Issue.record("it was taken")
        } catch {
            #expect(error.key.contains(key))
            #expect(error.line != nil)
            #expect(!error.whatToDo.isEmpty)
        }
    }
}
