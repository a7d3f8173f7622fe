internal import ClusterModel
internal import OperationWire

// Structures are packed on Windows, so every field is loaded as unaligned.

/// Collects the values of a parameter structure in the application's memory, and of everything that it points to.
struct ParameterReader {
    typealias Field = ParameterLayout.Field

    private let abi: StructureABI
    private(set) var values: WireMechanism.Values
    /// The application's handles of the keys, which have another name on each endpoint.
    private(set) var handles: [UInt64] = []
    /// The address and size of each output field.
    private(set) var outputs: [(address: UInt, count: Int)] = []
    private var remainingBytes = 4 * OperationLimits.parameterBytes

    /// Nil if the memory has the size of no form of the structure.
    init?(_ memory: UnsafeRawBufferPointer, _ layout: ParameterLayout, abi: StructureABI) throws(Refusal) {
        guard let start = memory.baseAddress, !memory.isEmpty,
            let fields = [layout.fields, layout.variant].first(where: {
                $0.offsets(in: abi).size == memory.count
            })
        else { return nil }
        self.abi = abi
        values = WireMechanism.Values(layout.encoding)
        values.layoutDigest = layout.digest
        try read(fields, at: start)
        guard max(values.numbers.count, values.strings.count) <= OperationLimits.parameterValues,
            handles.count <= OperationLimits.parameterKeys
        else { throw .parameter }
    }

    private func number(at address: UnsafeRawPointer) -> UInt64 {
        guard abi == .windows else { return address.loadUnaligned(as: UInt64.self) }
        // All bits set means "unavailable" in every width.
        let narrow = address.loadUnaligned(as: UInt32.self)
        return narrow == .max ? .max : UInt64(narrow)
    }

    private mutating func read(_ fields: [Field], at start: UnsafeRawPointer) throws(Refusal) {
        let offsets = fields.offsets(in: abi).offsets
        // Nested arrays would otherwise multiply.
        guard values.numbers.count <= OperationLimits.parameterValues else { throw .parameter }
        for (position, field) in fields.enumerated() {
            let address = start + offsets[position]
            var size = 0
            if field.needsSize, let sizeField = fields.sizeField(of: position) {
                size = Int(clamping: number(at: start + offsets[sizeField]))
                if fields[sizeField] == .bits {
                    guard size % 8 == 0 else { throw .parameter }
                    size /= 8
                }
            }
            switch field {
            case .number: values.numbers.append(number(at: address))
            case .byte: values.numbers.append(UInt64(address.load(as: UInt8.self)))
            case .inline(let count):
                values.strings.append(Array(UnsafeRawBufferPointer(start: address, count: count)))
            case .pointer(let limit): values.strings.append(try bytes(behind: address, size, limit: limit))
            case .output:
                values.strings.append(try bytes(behind: address, size))
                outputs.append((address.loadUnaligned(as: UInt.self), size))
            case .choice(let choices):
                let selector = number(at: start)
                guard let choice = choices.first(where: { $0.value == selector }) else { throw .parameter }
                let bytes = try bytes(behind: address, size)
                values.strings.append(
                    try choice.fields.map { inner throws(Refusal) in try widened(bytes, inner) } ?? bytes)
            case .structure(let inner): try read(inner, at: try target(of: address))
            case .array(let inner):
                guard size <= OperationLimits.parameterParts else { throw .parameter }
                values.numbers.append(UInt64(size))
                let stride = inner.offsets(in: abi).size
                for index in 0..<size { try read(inner, at: try target(of: address) + index * stride) }
            case .selectedKey(let selector, let value):
                if number(at: start + offsets[selector]) == value { handles.append(number(at: address)) }
            case .key: handles.append(number(at: address))
            case .zero: guard number(at: address) == 0 else { throw .parameter }
            case .impliedBits: values.numbers.append(UInt64((values.strings.last?.count ?? 0) * 8))
            case .length, .bits, .constant, .null: break
            }
        }
    }

    private func target(of field: UnsafeRawPointer) throws(Refusal) -> UnsafeRawPointer {
        guard let target = UnsafeRawPointer(bitPattern: field.loadUnaligned(as: UInt.self)) else {
            throw .parameter
        }
        return target
    }

    private mutating func bytes(
        behind field: UnsafeRawPointer, _ count: Int, limit: Int = OperationLimits.parameterBytes
    ) throws(Refusal) -> [UInt8] {
        guard count <= min(limit, remainingBytes) else { throw .parameter }
        remainingBytes -= count
        return count == 0 ? [] : Array(UnsafeRawBufferPointer(start: try target(of: field), count: count))
    }

    /// A structure of numbers and bytes in the token host's layout, with zeros as padding.
    private func widened(_ bytes: [UInt8], _ fields: [Field]) throws(Refusal) -> [UInt8] {
        let (own, wide) = (fields.offsets(in: abi), fields.offsets(in: .lp64))
        guard bytes.count == own.size else { throw .parameter }
        var result = [UInt8](repeating: 0, count: wide.size)
        bytes.withUnsafeBytes { source in
            guard let start = source.baseAddress else { return }
            for position in fields.indices {
                let (from, to) = (own.offsets[position], wide.offsets[position])
                guard fields[position] == .number else {
                    result[to] = source[from]
                    continue
                }
                result.replaceSubrange(to..<to + 8, with: ulongBytes(number(at: start + from)))
            }
        }
        return result
    }
}
