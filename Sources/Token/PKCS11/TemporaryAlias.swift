import Synchronization

/// What the creator of a renamed session object reads in place of the attributes on the token.
final class TemporaryAlias: Sendable {
    /// Set if the token may have stored the object.
    let name: TemporaryName?
    /// Set for all other objects.
    let tag: SessionTag?
    private let shown: Mutex<Template>

    init(_ name: TemporaryName, like original: TemporaryAlias?) {
        (self.name, tag) = (name, nil)
        var values: Template = Template { ($0[.token], $0[.id], $0[.label]) = (false, [], "") }
        original?.apply(to: &values)
        shown = Mutex(values)
    }

    /// - Parameter original: The object of which this is a copy.
    init(_ tag: SessionTag, like original: ObjectHandle?) {
        (name, self.tag) = (nil, tag)
        var values: Template = Template { $0[.label] = "" }
        if let original { values.replaceValues(from: original.identity) }
        original?.record?.alias?.apply(to: &values)
        shown = Mutex(values)
    }

    func update(from template: Template) { shown.withLock { $0.replaceValues(from: template) } }

    func apply(to values: inout Template) { values.replaceValues(from: shown.withLock { $0 }) }

    /// The changes that the token may get.
    func withoutNames(_ changes: Template) -> Template {
        var rest: Template = changes
        rest[.label] = nil
        if name != nil { rest[.id] = nil }
        return rest
    }
}

extension Template {
    fileprivate mutating func replaceValues(from other: Template) {
        attributes = attributes.map { own in other.attributes.first { $0.type == own.type } ?? own }
    }
}
