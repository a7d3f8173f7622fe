import ClusterModel

// The log commands and records of sealed replication. It is unrelated to the keys that a software key store seals with
// its passphrase (`ManagedKey.sealed`).

package enum SealingCommand: Hashable, Sendable, Codable {
    /// Start as soon as every HSM is ready.
    case enable
    /// Stop sealing further keys. The HSMs do not allow a sealed key to be unsealed.
    case disable
    /// Have the leader ask these HSMs again. Only the leader records the result, because that pins a key.
    case check([EndpointName])
    case recordEndpoint(EndpointName, EndpointSealing)
    case recordReplica(KeyIdentity, EndpointName, isSealed: Bool)
    /// No unsealed object of the key is left on any HSM.
    case finishKey(OperationID)

    var dualControl: DualControl {
        switch self {
        case .enable: .approval(.keyStores, "Seal all master keys, which cannot be undone")
        case .disable: .approval(.keyStores, "Stop sealing master keys")
        case .check: .exempt("changes no key and no access")
        case .recordEndpoint, .recordReplica, .finishKey: .automatic
        }
    }

    package var isReservedForLeader: Bool { dualControl == .automatic }

    /// Whether it is audited even if nobody has requested it.
    var isNotable: Bool {
        if case .recordReplica = self { false } else { true }
    }
}

/// Exists from `enable` on, and after `disable` for as long as a key is sealed.
package struct SealingSettings: Hashable, Sendable, Codable {
    package var isEnabled = true
    /// When every HSM was first ready. Master keys are sealed from then on.
    package var activeSince: Int64?
}

/// Marks a key whose replicas must be sealed.
package struct KeySealing: Hashable, Sendable, Codable {
    /// Since when all of them are; nil during the conversion.
    package var since: Int64?
}

extension Catalog {
    func description(of command: SealingCommand) -> (action: String, subject: String) {
        func name(_ operation: OperationID) -> String {
            keys[operation].map(auditName(of:)) ?? "\(operation)"
        }
        switch command {
        case .enable: return ("sealing.enable", "")
        case .disable: return ("sealing.disable", "")
        case .check(let names): return ("sealing.check", names.map(\.rawValue).joined(separator: ", "))
        case .recordEndpoint(let endpoint, let found):
            let trusted = found.trusted.isEmpty ? "no key" : found.trusted.joined(separator: ", ")
            let state =
                found.problem
                ?? "transport key \(found.transportKey?.fingerprint ?? "missing"), trusts \(trusted)"
            return ("sealing.endpoint", "\(endpoint): \(state)")
        case .recordReplica(let identity, let endpoint, _):
            return ("sealing.replica", "\(name(identity.operation)) on \(endpoint)")
        case .finishKey(let operation): return ("key.sealed", name(operation))
        }
    }
}
