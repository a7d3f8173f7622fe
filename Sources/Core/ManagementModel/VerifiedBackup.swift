import ClusterModel

// What `hsmcluster backups verify` has found with a recovery key. The cluster cannot open its own backups.

package struct VerifiedBackup: CheckedBody {
    package var cluster: String
    package var createdAt: String
    package var verifiedAt: String
    package var fingerprint: String
    package var failedKeys: Int = 0
    package var damagedCopies: [String] = []

    package static let damagedCopiesLimit: Int = 256

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case cluster, createdAt, verifiedAt, fingerprint, failedKeys, damagedCopies
    }

    package init(cluster: String, createdAt: String, verifiedAt: String, fingerprint: String) {
        self.cluster = cluster
        self.createdAt = createdAt
        self.verifiedAt = verifiedAt
        self.fingerprint = fingerprint
    }

    package func validate() throws(ManagementError) {
        guard [createdAt, verifiedAt].allSatisfy({ Timestamp.seconds(of: $0) ?? -1 >= 0 }),
            Hex.decode(fingerprint)?.count == 16, (0...1_000_000).contains(failedKeys),
            damagedCopies.count <= Self.damagedCopiesLimit,
            damagedCopies.allSatisfy({ Hex.decode($0)?.count == 8 })
        else {
            throw .invalid(
                "the verification is malformed",
                "Send the member 'verification' from 'hsmcluster backups verify --output json'.")
        }
    }
}

extension VerifiedBackup: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("createdAt", "When the backup was taken.", .dateTime),
        .member("verifiedAt", "When it was opened. A later verification stays on record.", .dateTime),
        .member("fingerprint", "Of the recovery key that opened it."),
        .member("failedKeys", "The number of keys without a right copy."),
        .member("damagedCopies", "The digests of up to 256 wrong copies, which the cluster replaces."),
    ]
}

/// The latest verification with one recovery key.
package struct BackupVerificationInfo: Hashable, Sendable, Codable {
    package var at: String
    package var backupCreatedAt: String
    package var failedKeys: Int

    package init(at: String, backupCreatedAt: String, failedKeys: Int) {
        self.at = at
        self.backupCreatedAt = backupCreatedAt
        self.failedKeys = failedKeys
    }
}
