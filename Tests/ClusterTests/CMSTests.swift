import Foundation
import Synchronization
import Testing

// A CMS that knows PKCS#11 only (Tests/Support/cms), as two front ends at once: it copies master keys in, generates new
// ones under the labels that it chooses itself, and computes cards' keys, while leaders, nodes and HSMs die.

extension ClusterScenarios {
    @Suite struct CMSTests {
        /// How many keys each front end makes; more by hand, in the environment.
        private static let rounds =
            ProcessInfo.processInfo.environment["HSMCLUSTER_CMS_ROUNDS"].flatMap(Int.init) ?? 12

        @Test func twoFrontEndsNeverGetOneLabelTwiceWhateverDies() async throws {
            try await withCluster(firstKey: false) { cluster in
                // Until its first enrolment an HSM serves nobody, and a fault can prolong that beyond a login's wait.
                try await cluster.endpointsInService()
                let isDone = Flag()
                async let faults: Void = {
                    // What was taken away is always brought back.
                    while !isDone.isSet { try await cluster.loseSomething() }
                }()
                async let first = cluster.cms("first", "--rounds", "\(Self.rounds)")
                async let second = cluster.cms("second", "--rounds", "\(Self.rounds)")
                let outcomes = try await [first, second]
                isDone.set()
                try await faults
                try await cluster.endpointsInService()
                for outcome in outcomes { #expect(outcome.exitCode == 0, "\(outcome.everything)") }

                let check = try await cluster.cms(
                    "check", "--check", cluster.cmsLog("first"), cluster.cmsLog("second"))
                #expect(check.output == "\(2 * Self.rounds) keys, all right\n", "\(check.everything)")
                // In a partition they are application keys.
                guard Place.partition == nil else { return }
                let keys = try await cluster.masterKeys().filter { $0.state == "active" }
                #expect(Set(keys.map(\.label)).count == keys.count)
                #expect(keys.map(\.label).starts(with: ["CMS MK 00", "CMS MK 01", "CMS MK 4099"]))
                #expect(keys.max { $0.keyID < $1.keyID }?.active == true)
                for name in cluster.endpoints {
                    let labels = try await cluster.keys(on: name).map(\.label).filter {
                        $0.hasPrefix("CMS MK")
                    }
                    #expect(Set(labels).isSuperset(of: keys.map(\.label)))
                }
            }
        }
    }
}

private final class Flag: Sendable {
    private let value = Atomic(false)
    var isSet: Bool { value.load(ordering: .relaxed) }
    func set() { value.store(true, ordering: .relaxed) }
}

extension LocalCluster {
    fileprivate func cmsLog(_ name: String) -> String { directory.appending(path: "cms-\(name).log").path }

    /// Runs the CMS to its end.
    fileprivate func cms(_ name: String, _ arguments: String...) async throws -> Outcome {
        try await Command.run(
            "/usr/bin/python3",
            [
                Place.repository.appending(path: "Tests/Support/cms").path, "--module",
                Place.programs.appending(path: "libhsmcluster-pkcs11.so").path, "--pin-file",
                applicationPINFile.path,
                "--log", cmsLog(name),
            ] + arguments, environment: try providerEnvironment(), limit: .seconds(3_000))
    }

    /// Takes a node or an HSM away for a moment. Two of three of each stay.
    fileprivate func loseSomething() async throws {
        let what =
            switch Int.random(in: 0..<3) {
            case 0: ["node", "\(try await status().leader ?? 1)"]
            case 1: ["node", "\(Int.random(in: 1...nodes))"]
            default: ["endpoint", endpoints.randomElement() ?? "hsm-a"]
            }
        try await script("kill", what)
        try await Task.sleep(for: .seconds(2))
        try await script("start", what)
        if what[0] == "endpoint" { try await endpointsInService() } else { try await allNodesLinked() }
        try await Task.sleep(for: .seconds(2))
    }
}
