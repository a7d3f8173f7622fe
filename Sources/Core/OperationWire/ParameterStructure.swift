// The provider and the token host convert a parameter by its fields, so a new structure needs no code in either.

/// A mechanism parameter that consists of scalars and at most one byte string behind a pointer.
///
/// It travels as `WireMechanism.Parameter.bytes`: the scalars in the order of the fields, then the byte string.
package struct ParameterStructure: Hashable, Sendable {
    package enum Field: Hashable, Sendable {
        /// A CK_BBOOL that a word-sized field follows. It travels as one byte.
        case flag
        /// A CK_ULONG. It travels as eight bytes.
        case number
        /// An array of this many bytes, a multiple of eight.
        case inline(Int)
        /// A pointer to at most `limit` bytes.
        case pointer(limit: Int)
        /// The CK_ULONG that gives the number of bytes behind the pointer.
        case length

        package var scalarBytes: Int {
            switch self {
            case .flag: 1
            case .number: 8
            case .inline(let count): count
            case .pointer, .length: 0
            }
        }
    }

    package let fields: [Field]
    /// Whether an application may omit the parameter, because some tokens have a default for it.
    let isOptional: Bool

    /// The number of bytes that precede the byte string.
    package var scalarBytes: Int { fields.reduce(0) { $0 + $1.scalarBytes } }

    /// The valid lengths of the transmitted form.
    var lengths: ClosedRange<Int> {
        let scalars = scalarBytes
        for case .pointer(let limit) in fields { return scalars...scalars + limit }
        return scalars...scalars
    }
}
