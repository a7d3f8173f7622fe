import ClusterModel

// The token host's validation. A parameter is valid if and only if its values fill its layout exactly, so every
// length, pointer and handle that a module receives is computed here and none is chosen by the client.

/// A parameter as the token host's module receives it.
package enum ParameterImage: Hashable, Sendable {
    /// A part of a structure in the LP64 layout.
    package enum Member: Hashable, Sendable {
        case number(UInt64)
        /// Bytes inside the structure, padded to a multiple of eight.
        case inline([UInt8])
        case pointer([UInt8])
        case output([UInt8])
        case key(ObjectReference)
        /// A pointer to one structure or several; null if empty.
        case structure([Member])
    }

    /// Empty for no parameter.
    case bytes([UInt8])
    case structure([Member])

    /// Nil unless the parameter fits the layout. A mechanism without a layout is passed on without a parameter only.
    package init?(_ parameter: WireMechanism.Parameter, _ layout: ParameterLayout?) {
        let layout = layout ?? .noParameter
        let values: WireMechanism.Values
        switch parameter {
        case .none:
            // NSS would follow the null pointer.
            guard layout.isOptional else { return nil }
            self = .bytes([])
            return
        case .bytes(let bytes):
            if layout.plain?.contains(bytes.count) == true {
                self = .bytes(bytes)
                return
            }
            guard layout.encoding == .packed,
                let unpacked = WireMechanism.Values(packed: bytes, layout.fields)
            else { return nil }
            values = unpacked
        case .structure(let given):
            guard given.encoding == layout.encoding || given.encoding == .general && layout.hasOutputs,
                given.layoutDigest == layout.digest
            else { return nil }
            values = given
        }
        var builder = ImageBuilder(
            numbers: values.numbers[...], strings: values.strings[...], keys: values.keys[...])
        guard !layout.fields.isEmpty, let members = builder.structure(layout.fields), builder.isExhausted
        else {
            return nil
        }
        self = .structure(members)
    }
}

/// Takes the values in the order in which the provider has collected them.
private struct ImageBuilder {
    typealias Member = ParameterImage.Member

    var numbers: ArraySlice<UInt64>
    var strings: ArraySlice<[UInt8]>
    var keys: ArraySlice<ObjectReference>

    var isExhausted: Bool { numbers.isEmpty && strings.isEmpty && keys.isEmpty }

    mutating func structure(_ fields: [ParameterLayout.Field]) -> [Member]? {
        // One member for each field, until adjacent bytes are joined.
        var members: [Member] = []
        var sizes: ArraySlice<Int> = []
        for field in fields {
            guard let (member, size) = member(field, after: members) else { return nil }
            members.append(member)
            if field.needsSize { sizes.append(size) }
        }
        for position in fields.indices where fields[position].isSize {
            guard let size = sizes.popFirst() else { return nil }
            members[position] = .number(UInt64(fields[position] == .bits ? size * 8 : size))
        }
        return Self.padded(members)
    }

    /// The member, and the number of bytes or elements that it points to.
    private mutating func member(_ field: ParameterLayout.Field, after earlier: [Member]) -> (Member, Int)? {
        switch field {
        case .number: return numbers.popFirst().map { (.number($0), 0) }
        case .byte: return numbers.popFirst().flatMap { UInt8(exactly: $0) }.map { (.inline([$0]), 0) }
        case .inline(let count):
            return strings.popFirst().flatMap { $0.count == count ? (.inline($0), 0) : nil }
        case .pointer(let limit):
            return strings.popFirst().flatMap { $0.count <= limit ? (.pointer($0), $0.count) : nil }
        case .output: return strings.popFirst().map { (.output($0), $0.count) }
        case .choice(let choices):
            guard let choice = choices.first(where: { .number($0.value) == earlier.first }),
                let bytes = strings.popFirst(),
                choice.fields.map({ $0.offsets(in: .lp64).size == bytes.count }) ?? true
            else { return nil }
            return (.pointer(bytes), bytes.count)
        case .structure(let fields): return structure(fields).map { (.structure($0), 1) }
        case .array(let fields):
            guard let count = numbers.popFirst(), count <= UInt64(OperationLimits.parameterParts) else {
                return nil
            }
            var members: [Member] = []
            for _ in 0..<count {
                guard let element = structure(fields) else { return nil }
                members += element
            }
            return (.structure(members), Int(count))
        case .selectedKey(let position, let value) where earlier[position] != .number(value):
            return (.number(0), 0)
        case .key, .selectedKey: return keys.popFirst().map { (.key($0), 0) }
        case .constant(let value): return (.number(value), 0)
        case .length, .bits, .zero: return (.number(0), 0)
        case .null: return (.structure([]), 0)
        case .impliedBits: return nil
        }
    }

    private static func padded(_ members: [Member]) -> [Member] {
        var joined: [Member] = []
        joined.reserveCapacity(members.count)
        for member in members {
            if case .inline(let bytes) = member, case .inline(let earlier)? = joined.last {
                joined[joined.count - 1] = .inline(earlier + bytes)
            } else {
                joined.append(member)
            }
        }
        return joined.map { member in
            guard case .inline(let bytes) = member else { return member }
            return .inline(bytes + [UInt8](repeating: 0, count: -bytes.count & 7))
        }
    }
}
