// What the bodies that create a master key have in common.

import ClusterModel

/// `MasterKeyParameters` in JSON.
package struct MasterKeyMembers: CheckedBody {
    package var comment: String?
    @JSONMember<KeyUsage?> private var use: KeyUsage?

    package enum CodingKeys: String, CodingKey, CaseIterable { case comment, use }

    package init(_ parameters: MasterKeyParameters) {
        comment = parameters.comment.isEmpty ? nil : parameters.comment
        use = parameters.usage
    }

    var parameters: MasterKeyParameters { MasterKeyParameters(comment: comment ?? "", usage: use) }

    package func validate() throws(ManagementError) {
        guard let comment else { return }
        guard comment.utf8.count <= ManagementLimits.commentBytes else {
            throw .invalid(
                "comment has \(comment.utf8.count) bytes",
                "Shorten it to \(ManagementLimits.commentBytes) bytes.")
        }
        guard comment.unicodeScalars.allSatisfy({ !$0.isControl }) else {
            throw .invalid("comment contains a control character", "Use a single line without tabs.")
        }
    }
}

/// One JSON object with the common members and those that say where the key comes from. The members of `source` can
/// be read as members of the body.
@dynamicMemberLookup
package protocol MasterKeyBody: CheckedBody {
    associatedtype Source: CheckedBody
    associatedtype CodingKeys = Source.CodingKeys
    var source: Source { get }
    var common: MasterKeyMembers { get }
    init(source: Source, common: MasterKeyMembers)
}

extension MasterKeyBody {
    package static var includedMembers: [String] { MasterKeyMembers.members }

    package var parameters: MasterKeyParameters { common.parameters }

    package subscript<Value>(dynamicMember member: KeyPath<Source, Value>) -> Value {
        source[keyPath: member]
    }

    package init(from decoder: any Decoder) throws {
        self.init(source: try Source(from: decoder), common: try MasterKeyMembers(from: decoder))
    }

    package func encode(to encoder: any Encoder) throws {
        try source.encode(to: encoder)
        try common.encode(to: encoder)
    }

    package func validate() throws(ManagementError) {
        try common.validate()
        try source.validate()
    }
}
