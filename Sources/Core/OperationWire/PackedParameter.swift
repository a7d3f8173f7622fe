import ClusterModel

// The packed encoding: numbers in eight bytes with the lowest first, bytes and arrays as they are, and last the target
// of the structure's only pointer.

extension WireMechanism.Parameter {
    /// The parameter with these values, which a reader has collected for `layout`.
    package init(_ values: WireMechanism.Values, for layout: ParameterLayout) {
        guard values.encoding == .packed else {
            self = .structure(values)
            return
        }
        var (numbers, strings) = (values.numbers[...], values.strings[...])
        var scalars = ByteWriter(capacity: 64)
        var target: [UInt8] = []
        for field in layout.fields {
            switch field {
            case .number: scalars.write(numbers.removeFirst())
            case .byte: scalars.write(UInt8(truncatingIfNeeded: numbers.removeFirst()))
            case .inline: scalars.append(strings.removeFirst())
            case .pointer: target = strings.removeFirst()
            default: break
            }
        }
        self = .bytes(scalars.bytes + target)
    }
}

extension WireMechanism.Values {
    /// Nil if the bytes are too few, or too many for a structure without a pointer.
    init?(packed bytes: [UInt8], _ fields: [ParameterLayout.Field]) {
        self.init(.packed)
        var rest = bytes[...]
        var target: Int?
        for field in fields {
            let count: Int
            switch field {
            case .number: count = 8
            case .byte: count = 1
            case .inline(let bytes): count = bytes
            case .pointer:
                target = strings.count
                strings.append([])
                continue
            default: continue
            }
            guard rest.count >= count else { return nil }
            let scalar = rest.prefix(count)
            rest = rest.dropFirst(count)
            if case .inline = field {
                strings.append(Array(scalar))
            } else {
                numbers.append(scalar.reversed().reduce(0) { $0 << 8 | UInt64($1) })
            }
        }
        guard target != nil || rest.isEmpty else { return nil }
        if let target { strings[target] = Array(rest) }
    }
}
