// The users that applications log in as. They are defined in the catalog or in node.yaml. Only token hosts see their
// passwords, and no password reaches an HSM.

package struct ApplicationUser: Hashable, Sendable, Codable {
    package enum Role: String, Hashable, Sendable, Codable, CaseIterable {
        /// Manages and uses keys.
        case user
        /// Uses keys, but cannot create, change, export or destroy token objects.
        case useOnly = "use-only"
        /// Reads attributes and verifies signatures.
        case observer
    }

    /// Unique in the cluster.
    package var name: String
    package var role: Role
    /// In the format of crypt(5).
    package var passwordHash: String
    /// Nil for the default partition.
    package var slot: SlotNumber?
    /// The client name in the certificate that the user must connect with.
    package var certificate: String?
    /// The name or user ID of the account that the application must run as on a node's machine. With `certificate`,
    /// either suffices.
    package var localAccount: String?
    package var isDisabled: Bool?
    /// The previous password is accepted until `previousExpiresAt`, in seconds since 1970.
    package var previousHash: String?
    package var previousExpiresAt: Int64?
    /// The registry revision at which a disabled or removed user was last admitted again. Logins and session keys from
    /// earlier revisions stay invalid.
    package var validSince: UInt64?

    package init(name: String, role: Role, passwordHash: String) {
        self.name = name
        self.role = role
        self.passwordHash = passwordHash
    }

    package var partition: SlotNumber { slot ?? Partition.defaultSlot }

    /// Whether this user makes the peer a member of the partition, which may read public objects without a login.
    package func isBound(to peer: ApplicationPeer, in slot: SlotNumber) -> Bool {
        guard isDisabled != true, slot == partition else { return false }
        switch peer {
        case .certificate(let name): return certificate == name
        case .localAccount(let id, let name):
            guard let localAccount else { return false }
            return UInt32(localAccount).map { $0 == id } ?? (localAccount == name)
        case .unknown: return false
        }
    }

    /// The password hashes that admit this user to a slot; empty if none does.
    package func acceptedHashes(slot: SlotNumber, from peer: ApplicationPeer, at now: Int64) -> [String] {
        let isUnbound = certificate == nil && localAccount == nil
        guard isDisabled != true, slot == partition, isUnbound || isBound(to: peer, in: slot) else {
            return []
        }
        guard let previousHash, now < previousExpiresAt ?? 0 else { return [passwordHash] }
        return [passwordHash, previousHash]
    }
}

/// What a connection proves about an application before it logs in.
package enum ApplicationPeer: Hashable, Sendable {
    /// The client name in its TLS certificate.
    case certificate(String)
    /// A process on a node's machine. The name is nil if that machine's /etc/passwd has none for the user ID.
    case localAccount(id: UInt32, name: String?)
    case unknown
}

/// The part of the key policy that concerns users and partitions.
package struct ApplicationAccess: Hashable, Sendable, Codable {
    /// They take precedence over users of the same name in node.yaml.
    package var users: [ApplicationUser] = []
    /// These names are rejected even if node.yaml defines them.
    package var removedUsers: [String] = []
    /// A login is required even if node.yaml defines no user.
    package var requiresLogin = false
    /// The shared directory omits the default partition's private objects, so older providers cannot find them.
    package var hidesDefaultPartition = false
    /// An administrator has decided that, so an older provider's login does not change it.
    package var rejectsOlderProviders = false
    /// The users who may compute with master keys; nil for all users of the default partition.
    package var masterKeyUsers: [String]?
    /// The owners of private data objects that were moved, by `name(ofSealed:)`.
    package var movedData: [String: ObjectOwner] = [:]
    /// The revision of the catalog's user registry; nil while that has no users.
    package var revision: UInt64?

    package init() {}

    /// Identifies an encrypted value by its version and random salt.
    package static func name(ofSealed value: [UInt8]) -> String { Hex.encode(Array(value.prefix(33))) }
}

/// The application on whose behalf a token host makes a request.
package struct ApplicationCaller: Hashable, Sendable, Codable {
    /// Nil if no login is required.
    package var user: String?
    package var partition: SlotNumber
    /// The client's certificate and address, or its local user ID.
    package var source: String?
    /// Why its login failed. Only the audit log may show this.
    package var loginFailure: String?

    package init(user: String?, partition: SlotNumber = Partition.defaultSlot, source: String? = nil) {
        self.user = user
        self.partition = partition
        self.source = source
    }

    /// The name in the audit log.
    package var actor: String { user.map { "application " + $0 } ?? "application" }
}

/// What applications have done on a token host since its last report.
package struct ApplicationActivity: Hashable, Sendable, Codable {
    package struct Use: Hashable, Sendable, Codable {
        package var key: OperationID
        /// Nil for a node that acts for the API.
        package var caller: ApplicationCaller?
        /// True if the caller said that the operation repeats one on another HSM.
        package var isCheck: Bool?

        package init(key: OperationID, caller: ApplicationCaller?, isCheck: Bool = false) {
            self.isCheck = isCheck ? true : nil
            self.key = key
            self.caller = caller
        }
    }

    /// An export of a key, or a use that was denied.
    package struct Event: Hashable, Sendable, Codable {
        package var key: OperationID
        package var caller: ApplicationCaller
        /// What was attempted, such as `sign`; nil for an export that succeeded.
        package var deniedUse: String?

        package init(key: OperationID, caller: ApplicationCaller, deniedUse: String?) {
            self.key = key
            self.caller = caller
            self.deniedUse = deniedUse
        }
    }

    package var uses: [Use: Int] = [:]
    package var events: [Event: Int]?
    /// The user is nil if no user has the given name, which may be a mistyped password.
    package var failedLogins: [ApplicationCaller: Int] = [:]
    /// A provider without support for partitions is logged in.
    package var hasOlderProvider = false
    package var results: [ResultReport]?

    package init() {}
}
