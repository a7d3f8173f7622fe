// Selects the tests that are too slow for a plain `swift test`.

import Glibc

package enum TestSelection {
    /// Whether tests may start clusters of real processes.
    package static let clusters: Bool = isSet("HSMCLUSTER_CLUSTER_TESTS")

    /// Whether simulations run all their seeds. This needs an optimized build to finish in minutes.
    package static let longSimulations: Bool = isSet("HSMCLUSTER_LONG_SIMULATIONS")

    /// All cases of a simulation if long simulations are selected, and otherwise only the first ones.
    package static func cases<Case>(_ all: some Sequence<Case>, first count: Int) -> [Case] {
        longSimulations ? Array(all) : Array(all.prefix(count))
    }

    /// Like `cases`, but evenly spaced. For the moments of a fault, because little has happened at the first ones.
    package static func sample<Case>(_ all: some Sequence<Case>, count: Int = 1) -> [Case] {
        let all: [Case] = Array(all)
        guard !longSimulations, count < all.count else { return all }
        return (1...count).map { all[$0 * all.count / (count + 1)] }
    }

    private static func isSet(_ name: String) -> Bool { getenv(name).map { String(cString: $0) } == "1" }
}
