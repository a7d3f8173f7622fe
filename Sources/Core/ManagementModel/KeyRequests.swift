// The bodies of two requests that key material passes through: components of a key ceremony on their way in, and, for
// those who may see it, a derived key on its way out. Components become `SecretValue`s as soon as they are read.

import ClusterModel

/// The body of POST /v1/master-keys/import.
package struct ImportMasterKey: MasterKeyBody {
    package struct Source: CheckedBody {
        /// The algorithm; in JSON `aes128`, `aes192`, `aes256`, `des-ede2` or `des-ede3`, in either case.
        @JSONMember<KeyAlgorithm> fileprivate var namedAlgorithm: KeyAlgorithm
        /// The components; the key is their exclusive or.
        @JSONMember<Components> package var components: [KeyComponent]
        /// The check value that the whole key must have; nil where nobody knows it.
        @JSONMember<CheckValue?> package var checkValue: [UInt8]?
        /// What a supplier's factory key is called, which never becomes the key in use; nil for a master key.
        package var supplier: String?

        package enum CodingKeys: String, CodingKey, CaseIterable {
            case namedAlgorithm = "algorithm"
            case components, checkValue, supplier
        }

        /// Triple DES with components of 16 bytes is the two-key form, whichever form the request names.
        package var algorithm: KeyAlgorithm {
            let isTwoKey = namedAlgorithm == .desEDE3 && components.allSatisfy { $0.value.count == 16 }
            return isTwoKey && !components.isEmpty ? .desEDE2 : namedAlgorithm
        }

        /// Throws `invalid-request` or `component-refused` when a value is out of bounds.
        package func validate() throws(ManagementError) {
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
    }

    package var source: Source
    package var common: MasterKeyMembers

    package init(source: Source, common: MasterKeyMembers) { (self.source, self.common) = (source, common) }

    package init(
        algorithm: KeyAlgorithm, parameters: MasterKeyParameters = .init(), components: [KeyComponent],
        checkValue: [UInt8]? = nil, supplier: String? = nil
    ) {
        source = Source(
            namedAlgorithm: algorithm, components: components, checkValue: checkValue, supplier: supplier)
        common = MasterKeyMembers(parameters)
        source.namedAlgorithm = source.algorithm
    }

    package enum CheckValue: HexFormat {
        package static let malformed = ManagementError(
            .componentRefused, detail: "The check value of the whole key is not hexadecimal.")
    }

    package enum Components: MemberFormat {
        package struct Component: CheckedBody {
            var value: String
            var checkValue: String

            package enum CodingKeys: String, CodingKey, CaseIterable { case value, checkValue }
        }

        package static func parse(_ json: [Strict<Component>]) throws(ManagementError) -> [KeyComponent] {
            var components: [KeyComponent] = []
            // One more than the limit is enough for `validate` to reject the request.
            for item in json.prefix(CeremonyLimits.components + 1) {
                guard var value = Hex.decode(item.body.value),
                    let checkValue = Hex.decode(item.body.checkValue)
                else {
                    throw ManagementError(
                        .componentRefused,
                        detail: "Component \(components.count + 1) or its check value is not hexadecimal.")
                }
                components.append(KeyComponent(value: SecretValue(moving: &value), checkValue: checkValue))
            }
            return components
        }

        package static func json(_ components: [KeyComponent]) -> [Strict<Component>]? {
            components.map {
                Strict(Component(value: $0.value.hexadecimal, checkValue: Hex.encode($0.checkValue)))
            }
        }
    }
}

/// The body of POST /v1/diversifications.
package struct DiversifyKey: CheckedBody {
    /// The label of the master key.
    package var master: String
    @JSONMember<DiversificationMethod> private var method: DiversificationMethod
    @JSONMember<Input> private var input: [UInt8]
    private var bits: Int?
    @JSONMember<KeyPurpose?> private var purpose: KeyPurpose?
    @JSONMember<DerivedKeyKind?> private var keyType: DerivedKeyKind?
    private var parity: String?
    private var keyVersion: Int?
    /// Whether the answer shall hold the key.
    @JSONMember<Format.Flag> package var reveals: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case master, method, input, bits, purpose, keyType, parity, keyVersion
        case reveals = "reveal"
    }

    package init(master: String, request: DiversificationRequest, reveals: Bool) {
        self.master = master
        self.reveals = reveals
        method = request.method
        input = request.input
        bits = request.bits
        purpose = request.purpose
        keyType = request.kind
        switch request.parity {
        case .asDerived: break
        case .odd: parity = "odd"
        case .version(let version): keyVersion = Int(version)
        }
    }

    /// What is to be derived.
    package var request: DiversificationRequest {
        DiversificationRequest(
            method: method, input: input, bits: bits, purpose: purpose, kind: keyType,
            parity: desParity ?? .asDerived)
    }

    /// Nil for a combination that `validate` rejects.
    private var desParity: DESParity? {
        switch (parity, keyVersion) {
        case (nil, nil): .asDerived
        case ("odd", nil): .odd
        case (nil, let version?): UInt8(exactly: version).map { .version($0) }
        default: nil
        }
    }

    /// The most bytes of input that a body may hold.
    package static let inputBytes = 1_024

    package func validate() throws(ManagementError) {
        guard desParity != nil else {
            throw .invalid(
                "parity and key version conflict or are out of range",
                "Specify parity 'odd', a keyVersion from 0 to 255, or neither.")
        }
        guard master.utf8.count <= ManagementLimits.quotedBytes else {
            throw ManagementError(.masterKeyUnknown, detail: "No master key has a label of that length.")
        }
        if let bits, bits <= 0 { throw .invalid("bits is \(bits)", "Omit it to use the method's key size.") }
    }

    private enum Input: HexFormat {
        static let byteCounts = 0...inputBytes
        static let malformed = ManagementError.invalid(
            "the input is not hexadecimal, or longer than \(inputBytes) bytes", "Correct the input.")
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

extension SecretValue {
    var hexadecimal: String {
        var bytes = bytes()
        defer { bytes.zero() }
        return Hex.encode(bytes)
    }
}
