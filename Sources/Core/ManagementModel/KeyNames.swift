// What people call their master keys: the comment on any of them, and the name of a supplier's factory key.

import ClusterModel

/// The body of POST /v1/master-keys/comment.
package struct CommentMasterKey: CheckedBody {
    /// The key's label.
    package var label: String
    /// What the operator wants to remember from now on; nothing for an empty text.
    package var comment: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case label, comment }

    package init(label: String, comment: String) {
        self.label = label
        self.comment = comment
    }

    /// Throws `invalid-request` when the comment is out of bounds.
    package func validate() throws(ManagementError) {
        try MasterKeyMembers(MasterKeyParameters(comment: comment)).validate()
    }
}

enum SupplierKeyName {
    /// Words that stand for other keys wherever a card's key is named.
    private static let taken =
        FactoryKey.allCases.map(\.rawValue) + [RegisterCredentials.activeKey, RegisterCredentials.factoryKey]

    /// Throws `invalid-request` when a supplier's key cannot be called so.
    static func check(_ name: String?) throws(ManagementError) {
        guard let name else { return }
        try ImportWrappedKey.check(label: name, "the factory key's name")
        guard !taken.contains(name.lowercased()), KeyLabel.read(name) == .other else {
            throw .invalid(
                "'\(name.quotable)' is reserved for other keys", "Use another name, such as the supplier's.")
        }
    }
}
