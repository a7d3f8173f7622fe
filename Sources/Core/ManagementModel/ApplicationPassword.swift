// The password of an application user, for clients that cannot compute its hash.

package struct ApplicationPassword: CheckedBody, SecretBody {
    /// For a password that a person enters.
    package static let minimumLength = 12
    private static let maximumBytes = 256

    package var password: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case password }

    package func validate() throws(ManagementError) {
        guard password.unicodeScalars.count >= Self.minimumLength else {
            throw .invalid("the password is too short", "Use at least \(Self.minimumLength) characters.")
        }
        guard password.utf8.count <= Self.maximumBytes, password.utf8.allSatisfy({ $0 >= 0x20 }) else {
            throw .invalid(
                "the password is too long or has a control character",
                "Use at most \(Self.maximumBytes) bytes of text.")
        }
    }
}

package struct HashedPassword: Hashable, Sendable, Codable {
    package var passwordHash: String

    package init(passwordHash: String) { self.passwordHash = passwordHash }
}

extension ApplicationPassword: DocumentedType {
    package static let schema: [SchemaNote] = ["A password of 12 characters to 256 bytes. It is not stored."]
}

extension HashedPassword: DocumentedType {
    package static let schema: [SchemaNote] = ["A salted hash, as the operations on users take it."]
}
