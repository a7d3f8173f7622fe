// A session key without a package cannot fail over, so an application prefers the HSMs that have returned packages.

internal import ClusterModel
internal import OperationWire

/// Which HSMs return packages for one mechanism.
struct PackagingHistory {
    /// How long an HSM is avoided if its make returns packages. It probably has a passing fault then.
    private static let faultDuration: Duration = .seconds(10)

    /// When each HSM has last returned a key without a package. A key with a package clears its entry.
    private var failures: [String: (make: UInt64, time: Instant)] = [:]
    private var packagingMakes: Set<UInt64> = []
    private var hasPackagedSinceWait: Bool = false

    mutating func note(_ hsm: Directory.Endpoint, isPackaged: Bool, at now: Instant) {
        failures[hsm.name] = isPackaged ? nil : (hsm.make, now)
        guard isPackaged else { return }
        packagingMakes.insert(hsm.make)
        hasPackagedSinceWait = true
    }

    /// Returns whether a key has had a package since the last wait for one began.
    mutating func beginWait() -> Bool { exchange(&hasPackagedSinceWait, with: false) }

    /// - Parameter isCostly: A key takes so long to generate that one HSM has to speak for its make.
    func mayPackage(_ hsm: Directory.Endpoint, isCostly: Bool, at now: Instant) -> Bool {
        let hasPackaged: Bool = packagingMakes.contains(hsm.make)
        if let failure = failures[hsm.name] { return hasPackaged && now - failure.time > Self.faultDuration }
        return hasPackaged || !isCostly || !failures.values.contains { $0.make == hsm.make }
    }
}
