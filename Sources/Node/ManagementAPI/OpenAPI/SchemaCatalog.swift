// Writes derived schemas and their notes as JSON Schema, and collects the named ones for `components.schemas`.

import ManagementModel

typealias JSONObject = [String: Any]

struct SchemaCatalog {
    /// The named schemas of all types used so far.
    private(set) var components: [String: JSONObject] = [:]
    /// Types that could not be derived, and notes that do not fit their type.
    private(set) var problems: [String] = []
    private var owners: [String: ObjectIdentifier] = [:]

    /// The schema of `type`, or a reference to it.
    mutating func schema(of type: any Decodable.Type, notes: [SchemaNote] = []) -> JSONObject {
        use(DerivedSchema(of: type, notes: notes), at: "\(type)")
    }

    private mutating func use(_ derived: DerivedSchema, at path: String) -> JSONObject {
        for case .sameAs(let type) in derived.typeNotes {
            let other = DerivedSchema(of: type, notes: derived.useNotes)
            if other.members.mapValues(\.kind) != derived.members.mapValues(\.kind) {
                problems.append("\(path) does not have the members of \(type)")
            }
            return use(other, at: path)
        }
        guard let name = Self.name(of: derived) else { return define(derived, derived.notes, at: path) }
        let owner = ObjectIdentifier(derived.objectType ?? String.self)
        if let known = owners.updateValue(owner, forKey: name) {
            if known != owner { problems.append("\(path): another type has the schema name \(name)") }
        } else {
            components[name] = define(derived, derived.typeNotes, at: name)
        }
        var reference: JSONObject = ["$ref": "#/components/schemas/\(name)"]
        for note in derived.useNotes {
            switch note {
            case .description(let text): reference["description"] = text
            case .required, .optional: break
            default: problems.append("\(path): the note \(note) belongs to the type of \(name)")
            }
        }
        return reference
    }

    private static func name(of derived: DerivedSchema) -> String? {
        for note in derived.typeNotes.reversed() {
            if case .name(let name) = note { return name }
            if case .inline = note { return nil }
        }
        // The parts are the module, any enclosing types, and the type with its generic arguments.
        let parts = derived.objectType.map { String(reflecting: $0).split(separator: ".") }
        return parts?.count == 2 ? parts?.last.map(String.init) : nil
    }

    private mutating func define(_ derived: DerivedSchema, _ notes: [SchemaNote], at path: String)
        -> JSONObject
    {
        if let error = derived.error {
            problems.append("\(path) cannot be derived; note a sample that its decoder accepts: \(error)")
        }
        guard let kind = derived.kind else {
            problems.append("\(path) cannot be derived: its decoder reads nothing")
            return [:]
        }
        var schema = derived.integerType?.limits ?? [:]
        schema["type"] = kind.rawValue
        schema["enum"] = derived.cases
        if let items = derived.items {
            schema[kind == .array ? "items" : "additionalProperties"] = use(items, at: path + "[]")
        } else if kind == .object {
            addMembers(of: derived, notes, to: &schema, at: path)
        }
        for note in notes where !apply(note, to: &schema, of: derived) {
            problems.append("\(path): the note \(note) does not apply to this \(kind)")
        }
        return schema
    }

    private mutating func addMembers(
        of derived: DerivedSchema, _ notes: [SchemaNote], to schema: inout JSONObject, at path: String
    ) {
        var members = derived.members
        for case .memberNotes(let name, _) in notes where members[name] == nil {
            let notes = notes.ofMember(name)
            if let type = notes.last({ if case .encodedOnly(let type) = $0 { type } else { nil } }) {
                members[name] = DerivedSchema(of: type, notes: notes)
            } else {
                problems.append("\(path) has no member \(name)")
            }
        }
        var properties: JSONObject = [:]
        var required: [String] = []
        for (name, member) in members.sorted(by: { $0.key < $1.key }) {
            properties[name] = use(member, at: "\(path).\(name)")
            if member.useNotes.isRequired ?? member.isRequired { required.append(name) }
        }
        if notes.hasExactlyOneMember {
            schema["type"] = nil
            schema["oneOf"] = properties.sorted { $0.key < $1.key }.map { name, member -> JSONObject in
                [
                    "type": "object", "properties": [name: member], "required": [name],
                    "additionalProperties": false,
                ]
            }
            return
        }
        schema["properties"] = properties
        if !required.isEmpty { schema["required"] = required }
        if derived.isClosed { schema["additionalProperties"] = false }
    }

    /// Returns false if the note makes no sense for a value of this kind.
    private mutating func apply(_ note: SchemaNote, to schema: inout JSONObject, of derived: DerivedSchema)
        -> Bool
    {
        let kind = derived.kind
        func set(_ keyword: String, _ value: Any, for kinds: DerivedSchema.Kind...) -> Bool {
            schema[keyword] = value
            return kinds.isEmpty || kinds.contains { $0 == kind }
        }
        let unit = kind == .string ? "Length" : kind == .array ? "Items" : "Properties"
        switch note {
        case .description(let text): return set("description", text)
        case .minimum(let bound): return set("minimum", bound, for: .integer, .number)
        case .maximum(let bound): return set("maximum", bound, for: .integer, .number)
        case .minimumCount(let bound): return set("min" + unit, bound, for: .string, .array, .object)
        case .maximumCount(let bound): return set("max" + unit, bound, for: .string, .array, .object)
        case .pattern(let pattern): return set("pattern", pattern, for: .string)
        case .format(let format): return set("format", format, for: .string, .integer)
        case .examples(let texts): return set("examples", texts, for: .string)
        case .values(let texts): return set("enum", texts, for: .string)
        case .extensible: return schema.removeValue(forKey: "enum").map { set("examples", $0) } ?? false
        case .containsJSON(let type):
            return set("contentMediaType", "application/json", for: .string)
                && set("contentSchema", self.schema(of: type))
        case .uniqueItems: return set("uniqueItems", true, for: .array)
        case .nullable: return set("type", [kind?.rawValue, "null"].compactMap { $0 })
        case .memberNotes, .exactlyOneMember: return kind == .object && derived.items == nil
        case .itemNotes: return derived.items != nil
        case .name, .inline, .sameAs, .required, .optional, .encodedOnly, .sample, .group: return true
        }
    }
}

extension FixedWidthInteger {
    /// The keywords that follow from the type alone.
    fileprivate static var limits: JSONObject {
        if bitWidth < 64 { return ["minimum": Int(min), "maximum": Int(max)] }
        return isSigned ? ["format": "int64"] : ["minimum": 0]
    }
}
