import ClusterModel

// Requests about recovery keys, token ownership and the key lifecycle.

/// A request body with a synthesized decoder. `Strict` rejects the members that it does not list.
package protocol StrictBody: Hashable, Sendable, Codable {
    static var members: [String] { get }
}

package struct Strict<Body: StrictBody>: Decodable, Sendable {
    package let body: Body

    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Body.members)
        body = try Body(from: decoder)
        try (body as? any CheckedBody)?.validate()
    }
}

extension Strict: SecretBody where Body: SecretBody {}
extension RestoreKey: SecretBody {}

package struct AddRecoveryKey: StrictBody {
    package var name: String
    /// The RSA modulus in hexadecimal. The exponent is 65537.
    package var modulus: String

    package static let members = ["name", "modulus"]

    package init(name: String, modulus: String) {
        self.name = name
        self.modulus = modulus
    }
}

package struct RemoveRecoveryKey: StrictBody {
    package var name: String
    package var force: Bool?

    package static let members = ["name", "force"]

    package init(name: String, force: Bool?) {
        self.name = name
        self.force = force
    }
}

package struct EndpointSelection: StrictBody {
    package var endpoints: [EndpointName]

    package static let members = ["endpoints"]

    package init(endpoints: [EndpointName]) {
        self.endpoints = endpoints
    }
}

/// Absent members keep their values.
package struct ChangeLifecyclePolicy: StrictBody {
    package var deletionDelaySeconds: Int64?
    package var deletedKeyLimit: Int?
    package var rotationPeriodSeconds: Int64?

    package static let members = ["deletionDelaySeconds", "deletedKeyLimit", "rotationPeriodSeconds"]

    package init(deletionDelaySeconds: Int64?, deletedKeyLimit: Int?, rotationPeriodSeconds: Int64?) {
        self.deletionDelaySeconds = deletionDelaySeconds
        self.deletedKeyLimit = deletedKeyLimit
        self.rotationPeriodSeconds = rotationPeriodSeconds
    }
}

package struct RecoverKeys: StrictBody {
    /// Also accepts keys from HSMs that the cluster with this name has managed.
    package var fromCluster: String?
    /// Only lists the quarantined keys.
    package var check: Bool?

    package static let members = ["fromCluster", "check"]

    package init(fromCluster: String?, check: Bool?) {
        self.fromCluster = fromCluster
        self.check = check
    }
}

package struct RestoreKey: StrictBody {
    /// `BackupKey.record`.
    package var record: String
    /// The key, wrapped for the transport key of each endpoint.
    package var copies: [String: WrappedCopy]

    package static let members = ["record", "copies"]

    package init(record: String, copies: [String: WrappedCopy]) {
        self.record = record
        self.copies = copies
    }
}

package struct ChangeKeyState: StrictBody {
    /// A label or a key number.
    package var key: String
    package var action: KeyTransition
    package var reason: String?
    /// Allows a transition that SP 800-57 does not, to correct a mistake.
    package var force: Bool?

    package static let members = ["key", "action", "reason", "force"]

    package init(key: String, action: KeyTransition, reason: String?, force: Bool?) {
        self.key = key
        self.action = action
        self.reason = reason
        self.force = force
    }

    package static let unknownCardsWarning =
        "A CMS that uses PKCS#11 may have issued cards that are not registered here. "
        + "It cannot manage them without this master key."
}

extension EndpointState {
    /// The enrolled token has lost its contents.
    package static let zeroized = EndpointState(rawValue: "zeroized")
    /// A token with another serial number answers.
    package static let swapped = EndpointState(rawValue: "swapped")
}
