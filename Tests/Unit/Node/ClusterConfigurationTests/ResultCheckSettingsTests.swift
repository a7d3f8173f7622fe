import ClusterConfiguration
import ClusterModel
import Testing

@Suite struct ResultCheckSettingsTests {
    private func parse(_ settings: String) throws -> ResultChecks {
        try NodeConfiguration.parse(
            "\(Samples.node)\nresultChecks: { \(settings) }", file: "/c/node-1/node.yaml"
        ).resultChecks
    }

    @Test func settingsAreRead() throws {
        let checks = try parse("masterKeys: off, otherKeys: required, sample: 1")
        #expect(checks.masterKeys == .off && checks.isSampleRequired && checks.sample == 1)
        #expect(try parse("otherKeys: preferred") == .standard)
    }

    @Test(arguments: [
        ("otherKeys: off", "expected preferred or required"),
        ("otherKeys: required, sample: 0", "'required' has no effect with 'sample: 0'"),
    ])
    func settingsWithoutEffectAreRejected(settings: String, problem: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse(settings) }
        #expect(error?.key == "resultChecks.otherKeys")
        #expect(error?.problem == problem)
    }
}
