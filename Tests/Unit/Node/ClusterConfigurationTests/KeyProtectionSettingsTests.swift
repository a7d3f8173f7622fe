import ClusterConfiguration
import Testing

@Suite struct KeyProtectionSettingsTests {
    private func parse(_ settings: String) throws -> KeyProtection {
        try NodeConfiguration.parse(
            "\(Samples.node)\nkeyProtection: { \(settings) }", file: "/c/node-1/node.yaml"
        ).keyProtection
    }

    @Test func settingsAreRead() throws {
        #expect(
            try parse("allowDerivations: [0x393, 0x80000A02]").allowedDerivations == [0x393, 0x8000_0A02])
        #expect(try parse("allowDerivations: [0x393]").sessionKeyFailover)
        #expect(try !parse("sessionKeyFailover: false").sessionKeyFailover)
    }

    @Test(arguments: ["allowDerivations: [0x360]", "allowDerivations: [393]", "sessionKeyFailover: never"])
    func unsafeAndMalformedSettingsAreRejected(settings: String) {
        #expect(throws: ConfigurationError.self) { try parse(settings) }
    }
}
