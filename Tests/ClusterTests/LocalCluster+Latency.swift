import Foundation

// Continuous load on SoftHSM takes all processor time that it can get. With the latency of a network HSM, the same
// clients still have calls in progress when a fault occurs, but spend most of their time waiting.

extension LocalCluster {
    /// Puts the fault module in front of every token. To be called before the nodes start.
    func addLatency() throws {
        let softHSM = "/usr/lib/softhsm/libsofthsm2.so"
        let (module, rules) = (directory.appending(path: "faulty.so"), directory.appending(path: "latency"))
        try Data(contentsOf: Place.programs.appending(path: "libFaultyModule.so")).write(to: module)
        try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: module.path)
        try Data("latency 30\n".utf8).write(to: rules)
        let variables = "FAULTY_MODULE_TARGET: \(softHSM), FAULTY_MODULE_CONTROL: \(rules.path),"
        try editConfigurations {
            $0.replacing(softHSM, with: module.path)
                .replacing("environment: {", with: "environment: { \(variables)")
        }
    }
}
