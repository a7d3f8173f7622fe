import Synchronization

// Session objects have names of the cluster's choosing on the token, which their creators must never see.

/// What the creator of a renamed session object reads in place of the attributes on the token.
final class TemporaryAlias: Sendable {
    private enum Mark {
        /// The token may have stored the object.
        case name(TemporaryName)
        case tag(SessionTag)
    }

    private let mark: Mark
    private let shown: Mutex<Template>

    var name: TemporaryName? { if case .name(let name) = mark { name } else { nil } }
    var tag: SessionTag? { if case .tag(let tag) = mark { tag } else { nil } }

    init(_ name: TemporaryName, like original: TemporaryAlias?) {
        mark = .name(name)
        var values: Template = Template { ($0[.token], $0[.id], $0[.label]) = (false, [], "") }
        original?.apply(to: &values)
        shown = Mutex(values)
    }

    /// - Parameter original: The object of which this is a copy.
    init(_ tag: SessionTag, like original: ObjectHandle?) {
        mark = .tag(tag)
        var values: Template = Template { $0[.label] = "" }
        if let original { values.replaceValues(from: original.identity) }
        original?.record?.alias?.apply(to: &values)
        shown = Mutex(values)
    }

    func update(from template: Template) { shown.withLock { $0.replaceValues(from: template) } }

    func apply(to values: inout Template) { values.replaceValues(from: shown.withLock { $0 }) }

    /// The changes that the token gets. They leave the object's name or tag in place.
    func translating(_ changes: Template) -> Template {
        if let tag { return changes[.label] == nil ? changes : tag.applied(to: changes) }
        var rest: Template = changes
        (rest[.id], rest[.label]) = (nil, nil)
        return rest
    }
}

extension Template {
    /// The names come first, because SoftHSM rejects what follows CKA_MODIFIABLE false.
    func renamed(_ names: Template) -> Template {
        var renamed: Template = self
        renamed.attributes.removeAll { own in names.attributes.contains { $0.type == own.type } }
        renamed.attributes.insert(contentsOf: names.attributes, at: 0)
        return renamed
    }

    fileprivate mutating func replaceValues(from other: Template) {
        attributes = attributes.map { own in other.attributes.first { $0.type == own.type } ?? own }
    }
}
