import ClusterModel

// Requests about recovery keys, token ownership and the key lifecycle.

extension RestoreKey: SecretBody {}

package struct AddRecoveryKey: CheckedBody {
    package var name: String
    /// The RSA modulus in hexadecimal. The exponent is 65537.
    package var modulus: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case name, modulus }

    package init(name: String, modulus: String) {
        self.name = name
        self.modulus = modulus
    }
}

package struct RemoveRecoveryKey: CheckedBody {
    package var name: String
    package var force: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable { case name, force }

    package init(name: String, force: Bool?) {
        self.name = name
        self.force = force
    }
}

package struct EndpointSelection: CheckedBody {
    package var endpoints: [EndpointName]

    package enum CodingKeys: String, CodingKey, CaseIterable { case endpoints }

    package init(endpoints: [EndpointName]) {
        self.endpoints = endpoints
    }
}

/// Absent members keep their values.
package struct ChangeLifecyclePolicy: CheckedBody {
    package var deletionDelaySeconds: Int64?
    package var deletedKeyLimit: Int?
    package var rotationPeriodSeconds: Int64?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case deletionDelaySeconds, deletedKeyLimit, rotationPeriodSeconds
    }

    package init(deletionDelaySeconds: Int64?, deletedKeyLimit: Int?, rotationPeriodSeconds: Int64?) {
        self.deletionDelaySeconds = deletionDelaySeconds
        self.deletedKeyLimit = deletedKeyLimit
        self.rotationPeriodSeconds = rotationPeriodSeconds
    }
}

package struct RecoverKeys: CheckedBody {
    /// Also accepts keys from HSMs that the cluster with this name has managed.
    package var fromCluster: String?
    /// Only lists the quarantined keys.
    package var check: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable { case fromCluster, check }

    package init(fromCluster: String?, check: Bool?) {
        self.fromCluster = fromCluster
        self.check = check
    }
}

package struct ReserveLabels: CheckedBody {
    /// The highest label that was ever given to a master key.
    package var highestLabel: String
    package var partition: String?

    package enum CodingKeys: String, CodingKey, CaseIterable { case highestLabel, partition }

    package init(highestLabel: String, partition: String? = nil) {
        self.highestLabel = highestLabel
        self.partition = partition
    }

    package func validate() throws(ManagementError) {
        if highestLabel == Partition.noMasterKeyLabel, partition != nil { return }
        guard KeyLabel.read(highestLabel) != .other, DecoratedLabel.plain(highestLabel) == highestLabel else {
            throw .invalid(
                "'\(highestLabel.quotable)' is not a master key label", "Give a label such as 'CMS MK 4110'.")
        }
    }
}

package struct RestoreKey: CheckedBody {
    /// `BackupKey.record`.
    package var record: String
    /// The key, wrapped for the transport key of each endpoint.
    package var copies: [String: WrappedCopy]
    package var restoreUses: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable { case record, copies, restoreUses }

    package init(record: String, copies: [String: WrappedCopy]) {
        self.record = record
        self.copies = copies
    }
}

package struct ChangeKeyState: CheckedBody {
    /// A label or a key number.
    package var key: String
    package var action: KeyTransition
    package var reason: String?
    /// Allows a transition that SP 800-57 does not, to correct a mistake.
    package var force: Bool?
    package var partition: String?
    package var masterKeyOnly: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case key, action, reason, force, partition, masterKeyOnly
    }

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
