// The bodies of two requests that key material passes through: components of a key ceremony on their way in, and, for
// those who may see it, a derived key on its way out. Components become `SecretValue`s as soon as they are read.

import ClusterModel

/// The body of POST /v1/master-keys/import.
package struct ImportMasterKey: Hashable, Sendable {
    /// The algorithm; in JSON `aes128`, `aes192`, `aes256`, `des-ede2` or `des-ede3`, in either case.
    package var algorithm: KeyAlgorithm
    /// What the operator wants to remember; no control characters, at most 256 bytes.
    package var comment: String
    /// The components; the key is their exclusive or.
    package var components: [KeyComponent]
    /// The check value that the whole key must have; nil where nobody knows it.
    package var checkValue: [UInt8]?
    /// What the key may do; nil for what the key store says.
    package var use: KeyUsage?
    /// What a supplier's factory key is called, which never becomes the key in use; nil for a master key.
    package var supplier: String?

    /// Puts a request together. `validate` tells whether it is acceptable. Triple DES with components of 16 bytes is
    /// its two-key form, whatever number of keys its name says.
    package init(
        algorithm: KeyAlgorithm, comment: String = "", components: [KeyComponent],
        checkValue: [UInt8]? = nil, use: KeyUsage? = nil, supplier: String? = nil
    ) {
        self.use = use
        self.supplier = supplier
        self.checkValue = checkValue
        let isTwoKey = algorithm == .desEDE3 && components.allSatisfy { $0.value.count == 16 }
        self.algorithm = isTwoKey && !components.isEmpty ? .desEDE2 : algorithm
        self.comment = comment
        self.components = components
    }

    /// Throws `invalid-request` or `component-refused` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        try GenerateMasterKey(algorithm: algorithm, comment: comment).validate()
        try SupplierKeyName.check(supplier)
        guard (1...CeremonyLimits.components).contains(components.count) else {
            throw .invalid(
                "there are \(components.count) components",
                "Provide 1 to \(CeremonyLimits.components) components, each in a separate file.")
        }
        for (index, component) in components.enumerated() {
            guard component.value.count == algorithm.keyBytes else {
                throw ManagementError(
                    .componentRefused,
                    detail: "Component \(index + 1) has \(component.value.count) bytes; "
                        + "\(algorithm.displayName) has \(algorithm.keyBytes).")
            }
            try Self.check(component.checkValue, "component \(index + 1)")
        }
        if let checkValue { try Self.check(checkValue, "the whole key") }
    }

    private static func check(_ checkValue: [UInt8], _ what: String) throws(ManagementError) {
        let allowed = CeremonyLimits.checkValueBytes
        guard allowed.contains(checkValue.count) else {
            throw ManagementError(
                .componentRefused,
                detail: "The check value of \(what) has \(checkValue.count) bytes, "
                    + "not \(allowed.lowerBound) to \(allowed.upperBound).")
        }
    }

    /// The algorithm that people call `name`, among them usual names of triple DES; throws `unknown-algorithm`.
    package static func algorithm(named name: String) throws(ManagementError) -> KeyAlgorithm {
        let plain = name.lowercased()
        if name.utf8.count <= ManagementLimits.quotedBytes {
            if let algorithm = KeyAlgorithm(rawValue: plain) { return algorithm }
            switch plain {
            case "aes-128": return .aes128
            case "aes-192": return .aes192
            case "aes-256": return .aes256
            case "2tdea", "des2", "2des": return .desEDE2
            case "3tdea", "des3", "3des": return .desEDE3
            default: break
            }
        }
        throw ManagementError(
            .unknownAlgorithm, detail: "'\(name.quotable)' is not a known algorithm.",
            whatToDo: "Use \(KeyAlgorithm.allCases.map(\.rawValue).joined(separator: ", ")).")
    }
}

extension ImportMasterKey: Codable {
    private enum Keys: String, CodingKey, CaseIterable {
        case algorithm, comment, components, checkValue, use, supplier
    }
    private enum ComponentKeys: String, CodingKey, CaseIterable { case value, checkValue }

    /// Reads and validates the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: Keys.self)
        let algorithm = try Self.algorithm(named: members.decode(String.self, forKey: .algorithm))
        var list = try members.nestedUnkeyedContainer(forKey: .components)
        var components: [KeyComponent] = []
        while !list.isAtEnd, components.count <= CeremonyLimits.components {
            let item = try list.superDecoder()
            try AnyKey.refuseUnknown(in: item, known: ComponentKeys.allCases.map(\.rawValue))
            let fields = try item.container(keyedBy: ComponentKeys.self)
            guard var value = Hex.decode(try fields.decode(String.self, forKey: .value)),
                let checkValue = Hex.decode(try fields.decode(String.self, forKey: .checkValue))
            else {
                throw ManagementError(
                    .componentRefused,
                    detail: "Component \(components.count + 1) or its check value is not hexadecimal.")
            }
            components.append(KeyComponent(value: SecretValue(moving: &value), checkValue: checkValue))
        }
        let checkValue = try members.decodeIfPresent(String.self, forKey: .checkValue).map { text in
            guard let bytes = Hex.decode(text) else {
                throw ManagementError(
                    .componentRefused, detail: "The check value of the whole key is not hexadecimal.")
            }
            return bytes
        }
        self.init(
            algorithm: algorithm, comment: try members.decodeIfPresent(String.self, forKey: .comment) ?? "",
            components: components, checkValue: checkValue, use: try members.use(.use),
            supplier: try members.decodeIfPresent(String.self, forKey: .supplier))
        try validate()
    }

    /// Writes the body, components included.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(algorithm.rawValue, forKey: .algorithm)
        if !comment.isEmpty { try members.encode(comment, forKey: .comment) }
        try members.encodeIfPresent(checkValue.map { Hex.encode($0) }, forKey: .checkValue)
        try members.encode(use: use, forKey: .use)
        try members.encodeIfPresent(supplier, forKey: .supplier)
        var list = members.nestedUnkeyedContainer(forKey: .components)
        for component in components {
            var fields = list.nestedContainer(keyedBy: ComponentKeys.self)
            var bytes = component.value.bytes()
            defer { bytes.zero() }
            try fields.encode(Hex.encode(bytes), forKey: .value)
            try fields.encode(Hex.encode(component.checkValue), forKey: .checkValue)
        }
    }
}

/// The body of POST /v1/diversifications.
package struct DiversifyKey: Hashable, Sendable {
    /// The label of the master key.
    package var master: String
    /// What is to be derived.
    package var request: DiversificationRequest
    /// Whether the answer shall hold the key.
    package var reveals: Bool

    package init(master: String, request: DiversificationRequest, reveals: Bool) {
        self.master = master
        self.request = request
        self.reveals = reveals
    }

    /// The most bytes of input that a body may hold.
    package static let inputBytes = 1_024
}

extension DiversifyKey: Codable {
    private enum Keys: String, CodingKey, CaseIterable {
        case master, method, input, bits, purpose, keyType, parity, keyVersion, reveal
    }

    /// Reads and validates the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: Keys.self)
        let input = try members.decode(String.self, forKey: .input)
        guard input.utf8.count <= 2 * Self.inputBytes, let bytes = Hex.decode(input) else {
            throw ManagementError.invalid(
                "the input is not hexadecimal, or longer than \(Self.inputBytes) bytes", "Correct the input.")
        }
        let parity: DESParity
        switch (
            try members.decodeIfPresent(String.self, forKey: .parity),
            try members.decodeIfPresent(Int.self, forKey: .keyVersion)
        ) {
        case (nil, nil): parity = .asDerived
        case ("odd", nil): parity = .odd
        case (nil, let version?) where (0...255).contains(version): parity = .version(UInt8(version))
        default:
            throw ManagementError.invalid(
                "parity and key version conflict or are out of range",
                "Specify parity 'odd', a keyVersion from 0 to 255, or neither.")
        }
        self.init(
            master: try members.decode(String.self, forKey: .master),
            request: DiversificationRequest(
                method: try Self.named(members.decode(String.self, forKey: .method), "method"),
                input: bytes, bits: try members.decodeIfPresent(Int.self, forKey: .bits),
                purpose: try members.decodeIfPresent(String.self, forKey: .purpose)
                    .map { try Self.named($0, "purpose") },
                kind: try members.decodeIfPresent(String.self, forKey: .keyType)
                    .map { try Self.named($0, "key type") },
                parity: parity),
            reveals: try members.decodeIfPresent(Bool.self, forKey: .reveal) ?? false)
        guard master.utf8.count <= ManagementLimits.quotedBytes else {
            throw ManagementError(.masterKeyUnknown, detail: "No master key has a label of that length.")
        }
        guard (request.bits ?? 1) > 0 else {
            throw ManagementError.invalid(
                "bits is \(request.bits ?? 0)", "Omit it to use the method's key size.")
        }
    }

    private static func named<Value: RawRepresentable & CaseIterable>(
        _ name: String, _ what: String
    ) throws(ManagementError) -> Value where Value.RawValue == String {
        guard name.utf8.count <= ManagementLimits.quotedBytes, let value = Value(rawValue: name.lowercased())
        else {
            throw .invalid(
                "'\(name.quotable)' is not a valid \(what)",
                "Use \(Value.allCases.map(\.rawValue).joined(separator: ", ")).")
        }
        return value
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(master, forKey: .master)
        try members.encode(request.method.rawValue, forKey: .method)
        try members.encode(Hex.encode(request.input), forKey: .input)
        try members.encodeIfPresent(request.bits, forKey: .bits)
        try members.encodeIfPresent(request.purpose?.rawValue, forKey: .purpose)
        try members.encodeIfPresent(request.kind?.rawValue, forKey: .keyType)
        switch request.parity {
        case .asDerived: break
        case .odd: try members.encode("odd", forKey: .parity)
        case .version(let version): try members.encode(Int(version), forKey: .keyVersion)
        }
        if reveals { try members.encode(true, forKey: .reveal) }
    }
}

/// The answer to POST /v1/diversifications.
package struct DiversifiedKey: Hashable, Sendable, Codable {
    /// The label of the master key.
    package var master: String
    /// How the key was derived.
    package var method: String
    /// The size of the key in bits.
    package var bits: Int
    /// The key, upper-case hexadecimal; absent unless it was asked for.
    package var key: String?
    /// The check value (ECB of a zero block, 3 bytes, upper-case hexadecimal); absent for a size that no cipher has.
    package var kcv: String?
    /// For AES keys: GlobalPlatform's check value (ECB of sixteen bytes 01), which is another one.
    package var kcvGlobalPlatform: String?

    package init(
        master: String, method: String, bits: Int, key: String? = nil, kcv: String?,
        kcvGlobalPlatform: String? = nil
    ) {
        self.master = master
        self.method = method
        self.bits = bits
        self.key = key
        self.kcv = kcv
        self.kcvGlobalPlatform = kcvGlobalPlatform
    }
}

extension DiversifiedKey: CustomStringConvertible, CustomReflectable {
    /// What was derived, without the key.
    package var description: String { "\(method) from \(master), \(bits) bits, KCV \(kcv ?? "-")" }
    package var customMirror: Mirror { Mirror(self, children: ["description": description]) }
}
