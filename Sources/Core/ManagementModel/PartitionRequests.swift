import ClusterModel

// The bodies of requests about partitions and application users.

/// The body of POST /v1/partitions.
package struct CreatePartition: CheckedBody {
    package var name: String
    package var tokenLabel: String?
    package var quota: Int?
    package var allowExport: Bool?
    package var singleReplica: Bool?
    package var publicObjects: Bool?
    package var requireLogin: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case name, tokenLabel, quota, allowExport, singleReplica, publicObjects, requireLogin
    }

    package init(
        name: String, tokenLabel: String? = nil, quota: Int? = nil, allowExport: Bool? = nil,
        singleReplica: Bool? = nil, publicObjects: Bool? = nil
    ) {
        self.name = name
        self.tokenLabel = tokenLabel
        self.quota = quota
        self.allowExport = allowExport
        self.singleReplica = singleReplica
        self.publicObjects = publicObjects
    }

    package func validate() throws(ManagementError) {
        try check(name: name, "partition", upTo: PartitionLimits.labelBytes)
        try check(quota: quota)
        let label = tokenLabel ?? name
        // PKCS#11 pads labels with spaces.
        guard (1...PartitionLimits.labelBytes).contains(label.utf8.count), !label.hasSuffix(" "),
            !label.unicodeScalars.contains(where: \.isControl)
        else {
            throw .invalid(
                "the token label is not valid",
                "Use 1 to \(PartitionLimits.labelBytes) bytes, without control characters or a trailing space."
            )
        }
    }
}

/// The body of POST /v1/partitions/{name}/change.
package struct ChangePartition: CheckedBody {
    package var quota: Int?
    package var allowExport: Bool?
    package var singleReplica: Bool?
    package var publicObjects: Bool?
    package var publicDirectory: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case quota, allowExport, singleReplica, publicObjects, publicDirectory
    }

    package init(
        quota: Int? = nil, allowExport: Bool? = nil, singleReplica: Bool? = nil, publicObjects: Bool? = nil,
        publicDirectory: Bool? = nil
    ) {
        self.quota = quota
        self.allowExport = allowExport
        self.singleReplica = singleReplica
        self.publicObjects = publicObjects
        self.publicDirectory = publicDirectory
    }

    package func validate() throws(ManagementError) {
        try check(quota: quota)
        guard quota != nil || (allowExport ?? singleReplica ?? publicObjects ?? publicDirectory) != nil else {
            throw .invalid("the request changes nothing", "Give at least one setting.")
        }
    }
}

/// The body of POST /v1/users.
package struct AddApplicationUser: CheckedBody, SecretBody {
    package var name: String
    package var passwordHash: String
    /// Has no default, because the default partition holds the master keys.
    package var partition: String
    package var role: ApplicationUser.Role?
    package var certificate: String?
    package var localAccount: String?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case name, passwordHash, partition, role, certificate, localAccount
    }

    package init(
        name: String, passwordHash: String, partition: String, role: ApplicationUser.Role? = nil,
        certificate: String? = nil, localAccount: String? = nil
    ) {
        self.name = name
        self.passwordHash = passwordHash
        self.partition = partition
        self.role = role
        self.certificate = certificate
        self.localAccount = localAccount
    }

    package func validate() throws(ManagementError) {
        try check(name: name, "user")
        try check(name: partition, "partition")
        try check(hash: passwordHash)
        if let certificate { try check(name: certificate, "client") }
        if let localAccount { try check(name: localAccount, "local account") }
    }
}

/// The body of POST /v1/users/{name}/password.
package struct SetUserPassword: CheckedBody, SecretBody {
    package var passwordHash: String
    /// How long the old password stays valid.
    package var overlapSeconds: Int64?

    package enum CodingKeys: String, CodingKey, CaseIterable { case passwordHash, overlapSeconds }

    package init(passwordHash: String, overlapSeconds: Int64? = nil) {
        self.passwordHash = passwordHash
        self.overlapSeconds = overlapSeconds
    }

    package func validate() throws(ManagementError) {
        try check(hash: passwordHash)
        guard (0...PartitionLimits.overlapSeconds).contains(overlapSeconds ?? 0) else {
            throw .invalid(
                "the overlap is out of range", "Use at most \(PartitionLimits.overlapSeconds / 86_400) days.")
        }
    }
}

/// The body of POST /v1/users/{name}/change.
package struct ChangeApplicationUser: CheckedBody {
    package var role: ApplicationUser.Role?
    package var partition: String?
    /// An empty name removes the binding.
    package var certificate: String?
    /// An empty name removes the binding.
    package var localAccount: String?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case role, partition, certificate, localAccount
    }

    package init(
        role: ApplicationUser.Role? = nil, partition: String? = nil, certificate: String? = nil,
        localAccount: String? = nil
    ) {
        self.role = role
        self.partition = partition
        self.certificate = certificate
        self.localAccount = localAccount
    }

    package func validate() throws(ManagementError) {
        if let partition { try check(name: partition, "partition") }
        if let certificate, !certificate.isEmpty { try check(name: certificate, "client") }
        if let localAccount, !localAccount.isEmpty { try check(name: localAccount, "local account") }
        guard role != nil || (partition ?? certificate ?? localAccount) != nil else {
            throw .invalid(
                "the request changes nothing", "Give a role, a partition, a certificate or a local account.")
        }
    }
}

/// The body of POST /v1/keys/move.
package struct MoveKeys: CheckedBody {
    package var ids: [UInt64]
    package var to: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case ids, to }

    package init(ids: [UInt64], to: String) {
        self.ids = ids
        self.to = to
    }

    package func validate() throws(ManagementError) {
        try check(name: to, "partition")
        guard (1...PartitionLimits.movedObjects).contains(ids.count) else {
            throw .invalid(
                "the request selects \(ids.count) objects",
                "Move 1 to \(PartitionLimits.movedObjects) at a time.")
        }
    }
}

private func check(name: String, _ what: String, upTo bytes: Int = AccountName.bytes) throws(ManagementError)
{
    guard AccountName.isFit(name), name.utf8.count <= bytes, !name.hasPrefix("."), !name.hasPrefix("-") else {
        throw .invalid(
            "'\(name.quotable)' is not a valid \(what) name",
            "Use 1 to \(bytes) letters, digits, '.', '_', '-' or '@', not starting with '.' or '-'.")
    }
}

private func check(quota: Int?) throws(ManagementError) {
    guard (0...ApplicationObjectLimits.objects).contains(quota ?? 0) else {
        throw .invalid("the quota is out of range", "Use 0 to \(ApplicationObjectLimits.objects).")
    }
}

private func check(hash: String) throws(ManagementError) {
    guard ["$y$", "$6$", "$5$", "$2b$"].contains(where: hash.hasPrefix),
        hash.split(separator: "$").count >= 3,
        (48...256).contains(hash.utf8.count), hash.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
    else {
        throw .invalid(
            "passwordHash is not a yescrypt, SHA-crypt or bcrypt hash",
            "Use 'hsmcluster users hash' or 'openssl passwd -6'.")
    }
}
