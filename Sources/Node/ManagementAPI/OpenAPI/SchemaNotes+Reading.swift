// Queries on a list of schema notes.

import ManagementModel

extension [SchemaNote] {
    /// The notes with groups replaced by their contents. The other queries expect this form.
    var flattened: [SchemaNote] {
        flatMap { if case .group(let notes) = $0 { notes.flattened } else { [$0] } }
    }

    /// The last value that `value` finds, because later notes replace earlier ones.
    func last<Value>(_ value: (SchemaNote) -> Value?) -> Value? { compactMap(value).last }

    func ofMember(_ name: String) -> [SchemaNote] {
        flatMap { if case .memberNotes(name, let notes) = $0 { notes.flattened } else { [SchemaNote]() } }
    }

    var ofItems: [SchemaNote] {
        flatMap { if case .itemNotes(let notes) = $0 { notes.flattened } else { [SchemaNote]() } }
    }

    var hasExactlyOneMember: Bool { contains { if case .exactlyOneMember = $0 { true } else { false } } }

    /// Nil if the notes leave it to the decoder.
    var isRequired: Bool? {
        last {
            switch $0 {
            case .required: true
            case .optional: false
            default: nil
            }
        }
    }
}
