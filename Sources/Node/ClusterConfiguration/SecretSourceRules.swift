// Rules for where a secret is found: a PIN, or the passphrase of the software key store. Never the secret itself,
// because the file is copied to every node and shown to colleagues.

import ClusterModel

/// Reads one `{ file: … }`, `{ environment: … }` or `{ credential: … }`.
struct SecretSourceRules {
    /// The key of the configuration.
    let name: String
    /// What is found there, in messages.
    let what: String
    /// What examples are called after, such as `hsm-a`.
    let stem: String

    private var variable: String {
        stem.uppercased().replacing("-", with: "_") + "_" + what.uppercased()
    }

    func source(
        _ members: inout MappingReader, _ paths: PathResolver
    ) throws(ConfigurationError) -> PINReference {
        let example = "{ file: \(stem).\(name) }"
        let value = try members.required(name, example: example)
        guard case .mapping = value.content else {
            throw members.failure(
                name, at: value.line, "a \(what) must not appear in the configuration",
                "Store it in a file that only the node can read and set '\(name): \(example)', or "
                    + "use '{ environment: NAME }' or '{ credential: NAME }' (systemd). Change the "
                    + "\(what), because it has been exposed.")
        }
        let key = members.key.isEmpty ? name : "\(members.key).\(name)"
        var source = try MappingReader(
            value, file: members.file, key: key, expected: "'\(name): \(example)'")
        let file = try source.optionalText("file", example: "\(stem).\(name)")
        let environment = try source.optionalText("environment", example: variable)
        let credential = try source.optionalText("credential", example: "\(stem)-\(name)")
        try source.finish()
        switch (file, environment, credential) {
        case (let file?, nil, nil):
            return .file(paths.absolute(file))
        case (nil, let variable?, nil):
            guard EndpointDefinition.isVariableName(variable) else {
                throw source.failure(
                    "environment", at: value.line, "invalid environment variable name",
                    "Use a name such as \(self.variable), not the \(what) itself.")
            }
            return .environment(variable)
        case (nil, nil, let credential?):
            guard credential.utf8.allSatisfy(NameAlphabet.contains), !credential.hasPrefix(".") else {
                throw source.failure(
                    "credential", at: value.line, "invalid systemd credential name",
                    "Use the credential's name, such as \(stem).\(name).")
            }
            return .credential(credential)
        default:
            throw members.failure(
                name, at: value.line, "exactly one \(what) source is required",
                "Set one of file, environment and credential.")
        }
    }

    /// `softwareStore: { passphrase: { file: software-store.passphrase } }`; nil when the node has none.
    static func softwareStore(
        _ root: inout MappingReader, _ paths: PathResolver
    ) throws(ConfigurationError) -> PINReference? {
        guard let value = root.optional("softwareStore") else { return nil }
        var members = try MappingReader(
            value, file: root.file, key: "softwareStore",
            expected: "'softwareStore: { passphrase: { file: software-store.passphrase } }'")
        let rules = SecretSourceRules(name: "passphrase", what: "passphrase", stem: "software-store")
        let source = try rules.source(&members, paths)
        try members.finish()
        return source
    }
}
