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

    /// Older nodes would ignore `publicObjects`.
    fileprivate var version: UInt64 { publicObjects == nil ? 11 : 14 }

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
    /// A subject states every parameter except hashes and times.
    func description(_ id: RequestID) -> CommandDescription {
        let once = CommandDescription.Idempotency.byPartitions(id)
        // The names of objects can change, so an approval is not bound to them.
        func ofObjects(
            _ action: String, version: UInt64, _ numbers: [UInt64], _ rule: ApprovalAction, _ words: String,
            text: @escaping () -> String
        ) -> CommandDescription {
            .init(
                action, version: version, once,
                .computed { .approval(rule, words + text(), context: $0.objectNames(Set(numbers))) }
            ) {
                let names = $0.objectNames(Set(numbers))
                return names.isEmpty ? text() : "\(text()), \(names)"
            }
        }
        return switch self {
        case .create(let name, let label, let settings):
            .init(
                "partition.create", version: settings.version, once,
                settings.allowsExport == true || settings.publicObjects == true
                    ? .rule(.keyAccess, "Create partition ") : .exempt("has no keys and no users")
            ) { _ in "\(name), token label \(label.quoted), \(settings.summary)" }
        case .change(let name, let settings):
            .init(
                "partition.change", version: settings.version, once,
                settings.grantsAccess ? .rule(.keyAccess, "Change partition ") : .exempt("grants no access")
            ) { _ in "\(name): \(settings.summary)" }
        case .delete(let name):
            .init("partition.delete", version: 11, once, .rule(.destruction, "Delete partition ")) { _ in name
            }
        case .addUser(let user, let partition, _):
            .init(
                "user.add", version: user.localAccount != nil ? 16 : revokes ? 12 : 11, once,
                .rule(.applicationUsers, "Add application user ")
            ) { _ in
                "\(user.name): "
                    + Self.summary(user.role, partition, user.certificate ?? "", user.localAccount)
            }
        case .importUsers(let users):
            .init(
                "user.import", version: 11, once,
                .rule(.applicationUsers, "Import application users from node.yaml: ")
            ) { _ in users.map { "\($0.name) (\($0.role.rawValue))" }.joined(separator: ", ") }
        case .setPassword(let name, _, let overlap, _):
            .init(
                "user.password", version: 11, once,
                .rule(.applicationUsers, "Set the password of application user ")
            ) { _ in "\(name), old password valid for \(overlap) s" }
        case .changeUser(let name, let role, let partition, let certificate, let localAccount):
            .init(
                "user.change", version: localAccount == nil ? 11 : 16, once,
                .rule(.applicationUsers, "Change application user ")
            ) { _ in "\(name): " + Self.summary(role, partition, certificate, localAccount) }
        case .disableUser(let name, _):
            .init("user.disable", version: 11, once, .exempt("only removes access")) { _ in name }
        case .enableUser(let name, _):
            .init(
                "user.enable", version: revokes ? 12 : 11, once,
                .rule(.applicationUsers, "Enable application user ")
            ) { _ in name }
        case .removeUser(let name, _):
            .init("user.remove", version: 11, once, .exempt("only removes access")) { _ in name }
        case .move(let numbers, let target):
            ofObjects("object.move", version: 11, numbers, .keyAccess, "Move objects ") {
                "to partition \(target): " + numbers.map { "\($0)" }.joined(separator: ", ")
            }
        case .destroy(let number, _):
            ofObjects("object.destroy", version: 11, [number], .destruction, "Destroy object ") {
                "\(number)"
            }
        case .recordUse:
            .init("key.use", version: 11, once, .automatic) { _ in "" }
        case .noteOlderProvider:
            .init("partition.older-provider", version: 11, once, .automatic) { _ in Partition.defaultName }
        }
    }

    /// Identifies a repeated request. Its digest is stored, so it must not depend on the catalog or the release.
    func requestText(_ id: RequestID) -> String {
        let description = description(id)
        return description.action + description.subject(Catalog()) + passwordHash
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
    fileprivate func objectNames(_ numbers: Set<UInt64>) -> String {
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
