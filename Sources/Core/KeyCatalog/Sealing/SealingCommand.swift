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

    var description: CommandDescription {
        switch self {
        case .enable:
            .init(
                "sealing.enable", version: 15, .byState,
                .rule(.keyStores, "Seal all master keys, which cannot be undone"), audit: .always
            ) { _ in "" }
        case .disable:
            .init(
                "sealing.disable", version: 15, .byState, .rule(.keyStores, "Stop sealing master keys"),
                audit: .always
            ) { _ in "" }
        case .check(let names):
            .init(
                "sealing.check", version: 15, .byState, .exempt("changes no key and no access"),
                audit: .always
            ) { _ in names.map(\.rawValue).joined(separator: ", ") }
        case .recordEndpoint(let endpoint, let found):
            .init("sealing.endpoint", version: 15, .byState, .automatic, audit: .always) { _ in
                let trusted = found.trusted.isEmpty ? "no key" : found.trusted.joined(separator: ", ")
                let key = found.transportKey?.fingerprint ?? "missing"
                return "\(endpoint): " + (found.problem ?? "transport key \(key), trusts \(trusted)")
            }
        case .recordReplica(let identity, let endpoint, _):
            .init("sealing.replica", version: 15, .byState, .automatic) {
                "\($0.keyName(identity.operation)) on \(endpoint)"
            }
        case .finishKey(let key):
            .init("key.sealed", version: 15, .byState, .automatic, audit: .always) { $0.keyName(key) }
        }
    }

    package var isReservedForLeader: Bool {
        if case .automatic = description.approval { true } else { false }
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
    fileprivate func keyName(_ operation: OperationID) -> String {
        keys[operation].map(auditName(of:)) ?? "\(operation)"
    }
}
