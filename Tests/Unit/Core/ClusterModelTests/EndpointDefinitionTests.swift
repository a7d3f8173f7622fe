import ClusterModel
import Testing

// What an endpoint's definition may say.

@Suite struct EndpointDefinitionTests {
    private func definition(
        module: String = "/usr/lib/m.so", token: String = "pkcs11:token=a", pin: PINReference = .file("/p"),
        environment: [String: String] = [:]
    ) -> EndpointDefinition {
        EndpointDefinition(module: module, token: token, pin: pin, environment: environment)
    }

    @Test func whatIsWellFormedIsAccepted() {
        let good = [
            definition(), definition(token: "pkcs11:serial=12;token=a%20b"),
            definition(pin: .environment("HSM_A_PIN")), definition(pin: .credential("hsm-a.pin")),
            definition(environment: ["SOFTHSM2_CONF": "", "ChrystokiConfigurationPath": "/etc/luna"]),
        ]
        for definition in good { #expect(definition.complaint == nil) }
        for name in ["hsm-a", "1", String(repeating: "x", count: 32)] {
            #expect(EndpointName(name).isAcceptable)
        }
    }

    @Test func aPINNeverPassesAndIsNeverRepeated() throws {
        let secrets = [
            definition(token: "pkcs11:token=a?pin-value=s3cret"),
            definition(token: "pkcs11:token=a;pin-source=s3cret"),
            definition(pin: .environment("s3cret!")), definition(pin: .file("s3cret")),
            definition(pin: .credential("../s3cret")), definition(pin: .credential("")),
        ]
        for definition in secrets {
            let complaint = try #require(definition.complaint)
            #expect(!(complaint.problem + complaint.whatToDo).contains("s3cret"))
        }
    }

    @Test func whatIsOutOfBoundsIsRefused() {
        var bad = [
            definition(module: "m.so"), definition(module: "/a\nb"), definition(token: "token=a"),
            definition(token: "pkcs11:"), definition(token: "pkcs11:module-path=/lib/x.so"),
            definition(module: "/" + String(repeating: "m", count: 1_024)),
            definition(environment: ["LD_PRELOAD": "/x.so"]), definition(environment: ["1A": "x"]),
            definition(environment: ["A": "x\0y"]),
        ]
        var numbers = [definition(), definition(), definition(), definition()]
        numbers[0].weight = 1_001
        numbers[1].priority = -1
        numbers[2].sessions = 65
        numbers[3].vendor = ""
        bad += numbers
        bad.append(
            definition(environment: Dictionary(uniqueKeysWithValues: (0...16).map { ("V\($0)", "x") })))
        for definition in bad { #expect(definition.complaint != nil) }
        for name in ["", "HSM", "a b", String(repeating: "x", count: 33)] {
            #expect(!EndpointName(name).isAcceptable)
        }
    }
}
