import Synchronization

// Session objects have names of the cluster's choosing on the token, which their creators must never see.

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

    /// The changes that the token gets. They leave the object's name or tag in place.
    func translating(_ changes: Template) -> Template {
        if let tag { return changes[.label] == nil ? changes : tag.applied(to: changes) }
        var rest: Template = changes
        (rest[.id], rest[.label]) = (nil, nil)
        return rest
    }
}

extension Template {
    fileprivate mutating func replaceValues(from other: Template) {
        attributes = attributes.map { own in other.attributes.first { $0.type == own.type } ?? own }
    }
}
