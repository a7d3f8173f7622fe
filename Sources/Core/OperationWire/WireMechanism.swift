import ClusterModel

// A mechanism with its parameter, without pointers. The provider collects the values of the C structure's fields, and
// the token host builds the structure again for its module. Both follow the mechanism's `ParameterLayout`.

/// A mechanism and its parameter.
package struct WireMechanism: Hashable, Sendable {
    /// The CKM_ number.
    package var type: UInt64
    package var parameter: Parameter

    package init(_ type: UInt64, _ parameter: Parameter = .none) {
        self.type = type
        self.parameter = parameter
    }

    /// The values of a structure and of those that it points to. Each list is in the order of the fields.
    package struct Values: Hashable, Sendable {
        package var encoding: ParameterLayout.Encoding
        /// Numbers, single bytes and the lengths of arrays.
        package var numbers: [UInt64]
        package var strings: [[UInt8]]
        package var keys: [ObjectReference]
        /// The `digest` of the layout by which they were read. Only the general encoding has it.
        package var layoutDigest: UInt64 = 0

        package init(
            _ encoding: ParameterLayout.Encoding, numbers: [UInt64] = [], strings: [[UInt8]] = [],
            keys: [ObjectReference] = []
        ) {
            self.encoding = encoding
            self.numbers = numbers
            self.strings = strings
            self.keys = keys
        }
    }

    /// What a mechanism's pParameter points to.
    package enum Parameter: Hashable, Sendable {
        case none
        /// A byte string, such as an IV, or a structure in the packed encoding.
        case bytes([UInt8])
        case structure(Values)
    }

    /// The values of the parameter, if it is a structure that is not packed.
    package var values: Values? {
        get { if case .structure(let values) = parameter { values } else { nil } }
        set { parameter = newValue.map { .structure($0) } ?? .none }
    }

    /// The objects that its parameter names.
    package var objects: [ObjectReference] { values?.keys ?? [] }

    /// Whether the reply may carry what the HSM has written to the parameter.
    package var returnsOutputs: Bool { values?.encoding == .general }

    func encode(into writer: inout ByteWriter) throws(WireError) {
        writer.write(type)
        switch parameter {
        case .none: writer.write(UInt8(0))
        case .bytes(let bytes):
            writer.write(ParameterLayout.Encoding.packed.rawValue)
            try writer.write(parameterString: bytes)
        case .structure(let values): try values.encode(into: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        type = try reader.uint64()
        let tag = try reader.byte()
        if tag == 0 {
            parameter = .none
            return
        }
        guard let encoding = ParameterLayout.Encoding(rawValue: tag) else { throw .unknownTag(UInt64(tag)) }
        parameter =
            encoding == .packed
            ? .bytes(try reader.parameterString()) : .structure(try Values(encoding, from: &reader))
    }
}

extension ParameterLayout.Encoding {
    /// How many numbers, strings and keys it has; nil if the message says so.
    fileprivate var counts: (numbers: Int, strings: Int, keys: Int)? {
        switch self {
        case .oaep: (2, 1, 0)
        case .gcm, .ccm: (2, 2, 0)
        case .stringData: (0, 1, 0)
        case .cbcData: (0, 2, 0)
        case .ecdh: (1, 2, 0)
        case .object: (0, 0, 1)
        case .rsaAESKeyWrap: (3, 1, 0)
        case .packed, .counterKDF, .general: nil
        }
    }
}

extension WireMechanism.Values {
    fileprivate func encode(into writer: inout ByteWriter) throws(WireError) {
        writer.write(encoding.rawValue)
        switch encoding {
        case .counterKDF:
            // The PRF and the number of parts, then the type and the value of each.
            guard strings.count <= OperationLimits.parameterParts else { throw .tooLarge }
            guard numbers.count == strings.count + 2 else { throw .wrongFormat }
            writer.write(numbers[0])
            writer.write(UInt32(strings.count))
            for (type, value) in zip(numbers.dropFirst(2), strings) {
                writer.write(type)
                try writer.write(parameterString: value)
            }
            return
        case .general:
            guard max(numbers.count, strings.count) <= OperationLimits.parameterValues,
                keys.count <= OperationLimits.parameterKeys
            else { throw .tooLarge }
            writer.write(layoutDigest)
            for count in [numbers.count, strings.count, keys.count] { writer.write(UInt32(count)) }
        default:
            guard let counts = encoding.counts, counts == (numbers.count, strings.count, keys.count) else {
                throw .wrongFormat
            }
        }
        for number in numbers { writer.write(number) }
        for string in strings { try writer.write(parameterString: string) }
        for key in keys { try key.encode(into: &writer) }
    }

    fileprivate init(_ encoding: ParameterLayout.Encoding, from reader: inout ByteReader) throws(WireError) {
        self.init(encoding)
        if encoding == .counterKDF {
            numbers = [try reader.uint64()]
            let count = try reader.count(limit: OperationLimits.parameterParts, elementBytes: 12)
            numbers.append(UInt64(count))
            for _ in 0..<count {
                numbers.append(try reader.uint64())
                strings.append(try reader.parameterString())
            }
            return
        }
        let counts: (numbers: Int, strings: Int, keys: Int)
        if let fixed = encoding.counts {
            counts = fixed
        } else {
            layoutDigest = try reader.uint64()
            counts = (
                try reader.count(limit: OperationLimits.parameterValues),
                try reader.count(limit: OperationLimits.parameterValues),
                try reader.count(limit: OperationLimits.parameterKeys)
            )
        }
        for _ in 0..<counts.numbers { numbers.append(try reader.uint64()) }
        for _ in 0..<counts.strings { strings.append(try reader.parameterString()) }
        for _ in 0..<counts.keys { keys.append(try ObjectReference(from: &reader)) }
    }
}

extension ByteWriter {
    mutating func write(parameterString string: [UInt8]) throws(WireError) {
        guard string.count <= OperationLimits.parameterBytes else { throw .tooLarge }
        write(string)
    }
}

extension ByteReader {
    mutating func parameterString() throws(WireError) -> [UInt8] {
        try bytes(limit: OperationLimits.parameterBytes)
    }
}
