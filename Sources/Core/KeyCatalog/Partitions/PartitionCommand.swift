import ClusterModel

// Commands for partitions, application users and the key inventory, and how approvers and auditors see them.

package enum PartitionCommand: Hashable, Sendable, Codable {
    case create(name: String, tokenLabel: String, PartitionSettings)
    case change(name: String, PartitionSettings)
    case delete(name: String)
    /// With `revokes`, logins and session keys of an earlier user with this name stay invalid.
    case addUser(ApplicationUser, partition: String, revokes: Bool? = nil)
    /// Adds users from node.yaml to the default partition, except those that the catalog has or has removed.
    case importUsers([ApplicationUser])
    case setPassword(user: String, hash: String, overlapSeconds: Int64, at: Int64)
    /// Nil leaves a property unchanged. An empty certificate or local account removes that binding.
    case changeUser(
        String, role: ApplicationUser.Role?, partition: String?, certificate: String?,
        localAccount: String? = nil)
    /// `configured` is the user's entry in node.yaml, which is imported if the catalog has none.
    case disableUser(String, configured: ApplicationUser?)
    /// With `revokes`, logins and session keys from before the user was disabled stay invalid.
    case enableUser(String, revokes: Bool? = nil)
    case removeUser(String, isConfigured: Bool)
    /// Moves keys, with both halves of a pair, and other objects.
    case move(numbers: [UInt64], to: String)
    /// Destroys an object, or both halves of a pair.
    case destroy(number: UInt64, at: Int64)
    case recordUse([KeyUseCount])
    case noteOlderProvider

    package static let version: UInt64 = 11
    /// Older nodes would ignore `revokes`, and store another catalog.
    package static let revocationVersion: UInt64 = 12
    /// Older nodes would ignore `PartitionSettings.publicObjects`.
    private static let publicObjectsVersion: UInt64 = 14

    var requiredVersion: UInt64 {
        switch self {
        case .create(_, _, let settings), .change(_, let settings):
            settings.publicObjects == nil ? Self.version : Self.publicObjectsVersion
        case .addUser(let user, _, _) where user.localAccount != nil: CatalogCommand.mechanismVersion
        case .changeUser(_, _, _, _, .some): CatalogCommand.mechanismVersion
        default: revokes ? Self.revocationVersion : Self.version
        }
    }

    var revokes: Bool {
        switch self {
        case .addUser(_, _, let revokes), .enableUser(_, let revokes): revokes == true
        default: false
        }
    }
}

/// Changes to a partition. Nil leaves a setting unchanged.
package struct PartitionSettings: Hashable, Sendable, Codable {
    package var quota: Int?
    package var allowsExport: Bool?
    package var allowsSingleReplica: Bool?
    /// For the default partition only.
    package var publicDirectory: Bool?
    /// Always true in the default partition.
    package var publicObjects: Bool?

    package init(
        quota: Int? = nil, allowsExport: Bool? = nil, allowsSingleReplica: Bool? = nil,
        publicDirectory: Bool? = nil, publicObjects: Bool? = nil
    ) {
        self.quota = quota
        self.allowsExport = allowsExport
        self.allowsSingleReplica = allowsSingleReplica
        self.publicDirectory = publicDirectory
        self.publicObjects = publicObjects
    }

    fileprivate var grantsAccess: Bool { [allowsExport, publicDirectory, publicObjects].contains(true) }

    fileprivate var summary: String {
        let parts: [String?] = [
            quota.map { "quota \($0)" }, allowsExport.map { "export \($0 ? "on" : "off")" },
            allowsSingleReplica.map { "single-replica keys \($0 ? "on" : "off")" },
            publicDirectory.map { "public directory \($0 ? "on" : "off")" },
            publicObjects.map { "public objects \($0 ? "on" : "off")" },
        ]
        return parts.compactMap { $0 }.joined(separator: ", ")
    }
}

package enum PartitionRefusal: Hashable, Sendable, Codable {
    case unknown(String)
    case exists(String)
    case notEmpty(String, objects: Int, users: Int)
    case quotaExceeded(String, limit: Int, isForKeys: Bool)
    case userUnknown(String)
    case userExists(String)
    /// A use cannot be added to an existing key.
    case permissionAdded

    var code: String {
        switch self {
        case .unknown: "partition-unknown"
        case .exists: "partition-exists"
        case .notEmpty: "partition-not-empty"
        case .quotaExceeded: "quota-exceeded"
        case .userUnknown: "user-unknown"
        case .userExists: "user-exists"
        case .permissionAdded: "object-refused"
        }
    }
}

extension PartitionCommand {
    /// The audit action, and every parameter except hashes and times.
    var entry: (action: String, subject: String) {
        switch self {
        case .create(let name, let label, let settings):
            return ("partition.create", "\(name), token label \(label.quoted), \(settings.summary)")
        case .change(let name, let settings): return ("partition.change", "\(name): \(settings.summary)")
        case .delete(let name): return ("partition.delete", name)
        case .addUser(let user, let partition, _):
            return (
                "user.add",
                "\(user.name): "
                    + Self.summary(user.role, partition, user.certificate ?? "", user.localAccount)
            )
        case .importUsers(let users):
            return ("user.import", users.map { "\($0.name) (\($0.role.rawValue))" }.joined(separator: ", "))
        case .setPassword(let name, _, let overlap, _):
            return ("user.password", "\(name), old password valid for \(overlap) s")
        case .changeUser(let name, let role, let partition, let certificate, let localAccount):
            return ("user.change", "\(name): " + Self.summary(role, partition, certificate, localAccount))
        case .disableUser(let name, _): return ("user.disable", name)
        case .enableUser(let name, _): return ("user.enable", name)
        case .removeUser(let name, _): return ("user.remove", name)
        case .move(let numbers, let target):
            return (
                "object.move", "to partition \(target): " + numbers.map { "\($0)" }.joined(separator: ", ")
            )
        case .destroy(let number, _): return ("object.destroy", "\(number)")
        case .recordUse: return ("key.use", "")
        case .noteOlderProvider: return ("partition.older-provider", Partition.defaultName)
        }
    }

    /// Empty unless the command sets a password. A repetition with another password must not appear to succeed.
    var passwordHash: String {
        switch self {
        case .addUser(let user, _, _): user.passwordHash
        case .setPassword(_, let hash, _, _): hash
        default: ""
        }
    }

    private static func summary(
        _ role: ApplicationUser.Role?, _ partition: String?, _ certificate: String?, _ localAccount: String?
    ) -> String {
        let withoutCertificate = (localAccount ?? "").isEmpty ? "any client" : "no certificate"
        let parts: [String?] = [
            role.map { "role \($0.rawValue)" }, partition.map { "partition \($0)" },
            certificate.map { $0.isEmpty ? withoutCertificate : "certificate \($0)" },
            localAccount.map { $0.isEmpty ? "no local account" : "local account \($0)" },
        ]
        return parts.compactMap { $0 }.joined(separator: ", ")
    }
}

extension Catalog {
    func description(of command: PartitionCommand) -> (action: String, subject: String) {
        let (entry, names) = (command.entry, objectNames(in: command))
        return (entry.action, names.isEmpty ? entry.subject : "\(entry.subject), \(names)")
    }

    func dualControl(of command: PartitionCommand) -> DualControl {
        let (subject, names) = (command.entry.subject, objectNames(in: command))
        switch command {
        case .recordUse, .noteOlderProvider: return .automatic
        case .disableUser, .removeUser: return .exempt("only removes access")
        case .create(_, _, let settings):
            return settings.allowsExport == true || settings.publicObjects == true
                ? .approval(.keyAccess, "Create partition \(subject)") : .exempt("has no keys and no users")
        case .change(_, let settings):
            return settings.grantsAccess
                ? .approval(.keyAccess, "Change partition \(subject)") : .exempt("grants no access")
        case .delete: return .approval(.destruction, "Delete partition \(subject)")
        case .addUser: return .approval(.applicationUsers, "Add application user \(subject)")
        case .importUsers:
            return .approval(.applicationUsers, "Import application users from node.yaml: \(subject)")
        case .setPassword:
            return .approval(.applicationUsers, "Set the password of application user \(subject)")
        case .changeUser: return .approval(.applicationUsers, "Change application user \(subject)")
        case .enableUser: return .approval(.applicationUsers, "Enable application user \(subject)")
        case .move: return .approval(.keyAccess, "Move objects \(subject)", context: names)
        case .destroy: return .approval(.destruction, "Destroy object \(subject)", context: names)
        }
    }

    private func objectNames(in command: PartitionCommand) -> String {
        let numbers: Set<UInt64>
        switch command {
        case .move(let moved, _): numbers = Set(moved)
        case .destroy(let number, _): numbers = [number]
        default: return ""
        }
        var names: [(number: UInt64, text: String, slot: SlotNumber)] = numbers.compactMap { number in
            objects[number].map { (number, objectName(number), $0.partition) }
        }
        for key in keys.values
        where !key.isInternal && (numbers.contains(key.number) || numbers.contains(key.publicNumber)) {
            if let application = key.application {
                names.append((key.number, application.summary, key.partition))
            }
        }
        return names.sorted { $0.number < $1.number }.map { "\($0.text) in \(partitions.name(of: $0.slot))" }
            .joined(separator: "; ")
    }
}
