// The provider reads a CK_MECHANISM by its layout, and the token host builds it again from the same layout. The token
// host rejects a parameter of any other form, because the module would take bytes chosen by the client for object
// handles or pointers.

/// The forms that the parameter of a mechanism can have.
package struct ParameterLayout: Hashable, Sendable {
    /// A member of a C structure. The nth `length` or `bits` of a structure gives the size of its nth `pointer`,
    /// `output`, `choice` or `array`.
    package enum Field: Hashable, Sendable {
        /// A CK_ULONG.
        case number
        /// A CK_BYTE or CK_BBOOL.
        case byte
        /// An array of this many bytes.
        case inline(Int)
        /// A pointer to at most `limit` bytes that the HSM reads.
        case pointer(limit: Int)
        /// A pointer to bytes that the HSM reads and may overwrite.
        case output
        /// A pointer whose target depends on the first field of the structure, which is a `number`.
        case choice([Choice])
        /// A pointer to one structure.
        case structure([Field])
        /// A pointer to several structures.
        case array([Field])
        /// A CK_ULONG with a number of bytes, or of array elements.
        case length
        /// A CK_ULONG with a number of bits.
        case bits
        /// A CK_OBJECT_HANDLE.
        case key
        /// A CK_OBJECT_HANDLE that is read only if the `number` at position `field` has this value.
        case selectedKey(field: Int, value: UInt64)
        /// A CK_ULONG for which the HSM receives this value, whatever the application has set.
        case constant(UInt64)
        /// A CK_ULONG that must be zero.
        case zero
        /// A pointer for which the HSM receives null.
        case null
        /// A `number` that this variant of the structure lacks: the bits of the preceding byte string.
        case impliedBits

        package static var pointer: Self { .pointer(limit: ParameterLayout.stringBytes) }

        package var isSize: Bool { self == .length || self == .bits }

        package var needsSize: Bool {
            switch self {
            case .pointer, .output, .choice, .array: true
            default: false
            }
        }
    }

    /// One target of a `choice`.
    package struct Choice: Hashable, Sendable {
        package let value: UInt64
        /// A structure of `number` and `byte` fields; nil for a byte string.
        package let fields: [Field]?

        package init(_ value: UInt64, _ fields: [Field]? = nil) {
            self.value = value
            self.fields = fields
        }
    }

    /// The tag under which the fields travel. New layouts use `general`; the others are those of released programs.
    package enum Encoding: UInt8, Hashable, Sendable {
        /// One byte string: the scalars in the order of the fields, then the target of the only pointer.
        case packed = 1
        case oaep, gcm, ccm, stringData, cbcData, ecdh, object, rsaAESKeyWrap, counterKDF
        /// Counted lists. Only this encoding returns what the HSM writes to an `output`.
        case general
    }

    /// The most bytes behind one pointer.
    package static let stringBytes = 65_536

    /// The most key handles in a parameter.
    package static let keyLimit = 4
    /// The CKF_ flags of the functions that return outputs, and of their inverses, which only read them.
    package static let functionsWithOutputs = CKF.ENCRYPT | CKF.DECRYPT | CKF.WRAP | CKF.UNWRAP

    /// The structure; empty if the parameter is never one.
    package var fields: [Field] = []
    /// An older form of the structure, which has another size and yields the same values.
    package var variant: [Field] = []
    package var encoding = Encoding.general
    /// The lengths at which the parameter is a byte string, such as an IV.
    package var plain: ClosedRange<Int>?
    package var isOptional = false
    /// The mechanism takes no parameter, so anything that does not fit is ignored. Applications leave it unset.
    package var ignoresOthers = false
    /// Identifies the definition of a vendor mechanism, so that a call made under an earlier one is noticed.
    package var digest: UInt64 = 0

    package static var noParameter: Self { Self(isOptional: true, ignoresOthers: true) }

    /// Optional, because tokens have defaults for some of these.
    package static func bytes(_ lengths: ClosedRange<Int>) -> Self { Self(plain: lengths, isOptional: true) }

    package static func structure(_ encoding: Encoding, _ fields: [Field], isOptional: Bool = false) -> Self {
        Self(fields: fields, encoding: encoding, isOptional: isOptional)
    }

    package var hasOutputs: Bool { fields.hasOutputs }
}

/// How a platform lays out the structures of PKCS#11.
package enum StructureABI: Sendable {
    /// An 8-byte CK_ULONG and natural alignment. Token hosts always use it.
    case lp64
    /// A 4-byte CK_ULONG and no padding (PKCS#11 v2.40 §2.1).
    case windows

    package var numberBytes: Int { self == .lp64 ? 8 : 4 }
}

extension [ParameterLayout.Field] {
    package var hasOutputs: Bool {
        contains { field in
            switch field {
            case .output: true
            case .structure(let fields), .array(let fields): fields.hasOutputs
            default: false
            }
        }
    }

    /// The offset of each field, and the size of the structure, which has at least one number or pointer.
    package func offsets(in abi: StructureABI) -> (offsets: [Int], size: Int) {
        func aligned(_ offset: Int) -> Int { abi == .lp64 ? (offset + 7) & ~7 : offset }
        var offsets: [Int] = []
        offsets.reserveCapacity(count)
        var end = 0
        for field in self {
            let (start, size): (Int, Int) =
                switch field {
                case .byte: (end, 1)
                case .inline(let count): (end, count)
                case .impliedBits: (end, 0)
                case .pointer, .output, .choice, .structure, .array, .null: (aligned(end), 8)
                case .number, .length, .bits, .key, .selectedKey, .constant, .zero:
                    (aligned(end), abi.numberBytes)
                }
            offsets.append(start)
            end = start + size
        }
        return (offsets, aligned(end))
    }

    /// The position of the field that gives the size of the one at `position`.
    package func sizeField(of position: Int) -> Int? {
        var skipped = self[..<position].count { $0.needsSize }
        for index in indices where self[index].isSize {
            if skipped == 0 { return index }
            skipped -= 1
        }
        return nil
    }
}
