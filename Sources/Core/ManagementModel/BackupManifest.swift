import ClusterModel

// The second line of a backup file: its keys as JSON, so that they can be opened without this software. The format is
// specified in docs/reference/backup-format.md. Binary values are hexadecimal.

package struct BackupManifest: Hashable, Sendable, Codable {
    package var cluster: String
    package var createdAt: String
    package var appliedIndex: UInt64
    package var recoveryKeys: [RecoveryKeyInfo]
    package var keys: [BackupKey]
    package var excluded: [ExcludedKey]
    /// Whether a quorum confirmed that no acknowledged change is missing. Absent in backups from earlier versions.
    package var confirmed: Bool?

    package init(
        cluster: String, createdAt: String, appliedIndex: UInt64, recoveryKeys: [RecoveryKeyInfo],
        keys: [BackupKey], excluded: [ExcludedKey]
    ) {
        self.cluster = cluster
        self.createdAt = createdAt
        self.appliedIndex = appliedIndex
        self.recoveryKeys = recoveryKeys
        self.keys = keys
        self.excluded = excluded
    }
}

/// A key with its wrapped copies.
package struct BackupKey: Hashable, Sendable, Codable {
    package var id: OperationID
    package var number: UInt64
    package var label: String
    /// Absent in backups from earlier versions.
    package var partition: String?
    /// A master key algorithm such as `aes256`, or the type of an application key such as `RSA`.
    package var type: String
    package var state: String
    /// The length of a secret key.
    package var bytes: Int?
    /// The check value of a master key.
    package var kcv: String?
    package var modulus: String?
    /// True for a master key of a partition that sealed replication would seal.
    package var sealable: Bool?
    /// By the fingerprint of the recovery key.
    package var copies: [String: WrappedCopy]
    /// The copies of other HSMs, in the same way.
    package var otherCopies: [String: [WrappedCopy]]?
    /// The key's catalog record in CBOR.
    package var record: String

    package var name: String { keyName(label, in: partition) }

    package init(
        id: OperationID, number: UInt64, label: String, type: String, state: String,
        copies: [String: WrappedCopy], record: String
    ) {
        self.id = id
        self.number = number
        self.label = label
        self.type = type
        self.state = state
        self.copies = copies
        self.record = record
    }
}

/// A key that a backup does not contain.
package struct ExcludedKey: Hashable, Sendable, Codable {
    package var number: UInt64
    package var label: String
    package var reason: String
    /// Absent in responses and backups of earlier versions.
    package var partition: String?

    package var name: String { keyName(label, in: partition) }

    package init(number: UInt64, label: String, reason: String) {
        self.number = number
        self.label = label
        self.reason = reason
    }
}

/// `WrappedKey` in JSON.
package struct WrappedCopy: Hashable, Sendable, Codable {
    package var wrap: KeyWrap
    package var oaepHash: String
    package var encryptedWrappingKey: String
    package var encryptedKey: String
    package var wrappedBy: EndpointName?
    package var suspect: Bool?

    package init(_ key: WrappedKey) {
        wrap = key.way
        oaepHash = key.usesSHA256 ? "sha256" : "sha1"
        encryptedWrappingKey = Hex.encode(key.encryptedWrappingKey)
        encryptedKey = Hex.encode(key.encryptedKey)
    }

    /// Nil if a member is malformed.
    package var key: WrappedKey? {
        guard let outer = Hex.decode(encryptedWrappingKey), let inner = Hex.decode(encryptedKey),
            ["sha1", "sha256"].contains(oaepHash)
        else { return nil }
        return WrappedKey(
            encryptedWrappingKey: outer, encryptedKey: inner, usesSHA256: oaepHash == "sha256", wrap: wrap)
    }
}

private func keyName(_ label: String, in partition: String?) -> String {
    label + (partition.map { $0 == Partition.defaultName ? "" : " in partition \($0)" } ?? "")
}
