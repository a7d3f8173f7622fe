// Rules for `applications: { users: […] }`: who may use keys through applications. A password in the file is
// refused unless it is a hash, because the file is copied to every node and shown to colleagues.

enum UserRules {
    /// The fields of a crypt(5) hash: an empty one, the scheme, the parameters, the salt, the hash.
    private static let fewestHashFields = 4

    static func users(_ root: inout MappingReader) throws(ConfigurationError) -> [NodeConfiguration.User] {
        guard let value = root.optional("applications") else { return [] }
        var applications = try MappingReader(
            value, file: root.file, key: "applications", expected: "'applications: { users: [] }'")
        let elements = try applications.list(
            "users", upTo: ConfigurationLimits.users,
            example: "[{ name: payments, role: user, passwordHash: '$y$…' }]")
        try applications.finish()
        var users: [NodeConfiguration.User] = []
        for (position, element) in elements.enumerated() {
            var members = try MappingReader(
                element, file: root.file, key: "applications.users[\(position)]",
                expected: "'- name: payments' and the user's other keys")
            let user = try user(&members, line: element.line)
            guard !users.contains(where: { $0.name == user.name }) else {
                throw members.failure(
                    "name", at: element.line, "two users have this name",
                    "Give each user a unique name.")
            }
            users.append(user)
        }
        return users
    }

    /// `revealDerivedKeys: [admin]` and the like: the clients of the management API that may do something; nil when
    /// nothing is written.
    static func clients(_ root: inout MappingReader, _ key: String) throws(ConfigurationError) -> [String]? {
        guard root.optional(key) != nil else { return nil }
        let example = "[admin]"
        let elements = try root.list(key, upTo: ConfigurationLimits.users, example: example)
        var names: [String] = []
        for element in elements {
            names.append(try root.text(of: element, key, example: example))
        }
        return names
    }

    /// `access: { bootstrap: [admin] }`: the clients whose certificates have every role; nil when nothing is written.
    static func bootstrap(_ root: inout MappingReader) throws(ConfigurationError) -> [String]? {
        guard let value = root.optional("access") else { return nil }
        var access = try MappingReader(
            value, file: root.file, key: "access", expected: "'access: { bootstrap: [admin] }'")
        let names = try clients(&access, "bootstrap") ?? []
        try access.finish()
        return names
    }

    /// `limits: { requestsPerSecond: 500 }`: what clients may use of a node; nil for what is not written.
    static func limits(
        _ root: inout MappingReader
    ) throws(ConfigurationError) -> (requests: Int?, connections: Int?, connectionsPerClient: Int?) {
        guard let value = root.optional("limits") else { return (nil, nil, nil) }
        let example = "500"
        var limits = try MappingReader(
            value, file: root.file, key: "limits", expected: "'limits: { requestsPerSecond: \(example) }'")
        // A token host accepts twice as many from its node, which leaves room for relayed clients.
        let connections = 1...4_096
        let numbers = (
            try limits.optionalNumber("requestsPerSecond", in: 1...1_000_000, example: example),
            try limits.optionalNumber("applicationConnections", in: connections, example: "2048"),
            try limits.optionalNumber("connectionsPerClient", in: connections, example: "1024")
        )
        try limits.finish()
        return numbers
    }

    private static func user(
        _ members: inout MappingReader, line: Int
    ) throws(ConfigurationError) -> NodeConfiguration.User {
        let name = try members.text("name", example: "payments")
        guard !name.isEmpty, name.utf8.count <= ConfigurationLimits.userNameBytes, !name.utf8.contains(0x3A)
        else {
            throw members.failure(
                "name", at: line, "invalid user name",
                "Use 1 to \(ConfigurationLimits.userNameBytes) bytes without a colon.")
        }
        let text = try members.optionalText("role", example: "user") ?? "user"
        guard let role = NodeConfiguration.User.Role(rawValue: text) else {
            throw members.failure(
                "role", at: line, "unknown role",
                "Use one of \(NodeConfiguration.User.Role.allCases.map(\.rawValue).joined(separator: ", "))."
            )
        }
        let hash = try members.text("passwordHash", example: "'$y$j9T$…'")
        let fields = hash.split(separator: "$", omittingEmptySubsequences: false)
        guard hash.utf8.first == 0x24, fields.count >= fewestHashFields,
            hash.utf8.count <= ConfigurationLimits.passwordHashBytes
        else {
            throw members.failure(
                "passwordHash", at: line, "invalid password hash",
                "Create one with 'hsmcluster users hash'. Never enter the password itself."
            )
        }
        try members.finish()
        return NodeConfiguration.User(name: name, role: role, passwordHash: hash)
    }
}
