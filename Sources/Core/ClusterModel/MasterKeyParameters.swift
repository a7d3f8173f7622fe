// What an operator chooses for a new master key, whether it is generated, imported, adopted or sealed in software.

/// Passed as a whole from the command line to the catalog. Peer messages, commands and ceremonies encode its fields
/// inline, so a new field must be optional and must not have the name of one of theirs.
///
/// A new field also needs a member in `MasterKeyMembers`, an option in `MasterKeyOptions` and a place in `ManagedKey`.
package struct MasterKeyParameters: Hashable, Sendable, Codable {
    package var comment: String
    /// What the key may do; nil for the default of its key store.
    package var usage: KeyUsage?

    package init(comment: String = "", usage: KeyUsage? = nil) {
        self.comment = comment
        self.usage = usage
    }

    /// These parameters with `usage` if they name none.
    package func defaulting(to usage: KeyUsage?) -> Self {
        var parameters = self
        parameters.usage = self.usage ?? usage
        return parameters
    }
}
