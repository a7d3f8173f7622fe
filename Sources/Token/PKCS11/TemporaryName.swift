internal import ClusterModel

// A session object that the token stores needs a name that no other object has. It goes into both CKA_ID and CKA_LABEL,
// because NetHSM keeps only the first and a data object has only the second.

/// 96 random bits as text.
struct TemporaryName: Hashable, Sendable {
    private static let bytes: Int = 12

    let text: String

    init() { text = Hex.encode((0..<Self.bytes).map { _ in UInt8.random(in: 0 ... .max) }) }

    init?(_ text: String) {
        guard Hex.decode(text)?.count == Self.bytes else { return nil }
        self.text = text
    }

    var identifier: [UInt8] { Array(text.utf8) }
    var label: String { "HSMCluster temp \(text)" }

    func matches(_ attributes: Template) -> Bool {
        attributes[.id] == identifier || attributes[.label] == label
    }

    func applied(to template: Template, _ shape: ObjectShape) -> Template {
        var unnamed: Template = template
        unnamed[.id] = nil
        return unnamed.renamed(
            Template {
                $0[.label] = label
                if shape.mayHave(AttributeKey<[UInt8]>.id.type) { $0[.id] = identifier }
            })
    }
}
