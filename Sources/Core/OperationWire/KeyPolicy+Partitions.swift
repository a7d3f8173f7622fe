import ClusterModel

// An older token host reads the same policy file, but knows neither partitions nor the catalog's users. Keys whose
// rules it would ignore are stored under an identifier that no HSM object has, so it cannot use them at all.

extension CKA {
    /// In a key's rules: its partition, unless that is the default one.
    package static let partitionRule: UInt64 = 0x8000_F001
    /// In a key's rules: it is a master key.
    package static let masterKeyRule: UInt64 = 0x8000_F002
    /// In a key's rules: the name of its state, unless that is active.
    package static let stateRule: UInt64 = 0x8000_F003
    /// In a key's rules: it is destroyed, and listed only because session keys that were made from it stay restricted.
    package static let destroyedRule: UInt64 = 0x8000_F004
    /// In the rules of an application key: its results are checked as those of a master key.
    package static let checkedRule: UInt64 = 0x8000_F005
    /// In a private key's rules: the part of its public key that the HSM does not store, or `modulusDigest`.
    package static let publicValueRule: UInt64 = 0x8000_F006
    /// In a master key's rules: its `ExpectedProof` in CBOR.
    package static let proofRule: UInt64 = 0x8000_F007
    /// The range for all rules that are not attributes of the key.
    package static let internalRules: ClosedRange<UInt64> = 0x8000_F000...0x8000_F0FF
}

extension [ObjectAttribute] {
    /// The partition in a key's rules.
    package var partition: SlotNumber {
        number(CKA.partitionRule).map { SlotNumber(clamping: $0) } ?? Partition.defaultSlot
    }

    /// The state in a key's rules. One that this version does not know permits nothing.
    package var keyState: KeyState {
        guard let name = value(CKA.stateRule) else { return .active }
        return KeyState(rawValue: String(decoding: name, as: UTF8.self)) ?? .suspended
    }
}

extension KeyPolicy {
    /// Identifies an RSA key. The modulus itself would multiply the size of the file.
    package static func modulusDigest(_ modulus: [UInt8]) -> [UInt8] {
        Array(SHA256.hash(Array(modulus.drop { $0 == 0 })).prefix(16))
    }

    private static let guardedPrefix = Array("key rules, version 2:".utf8)
    private static let packagesIdentifier = Array("session key packages".utf8)
    private static let checksIdentifier = Array("result checks".utf8)
    private static let faultIdentifier = Array("faulty endpoint".utf8)
    private static let mechanismIdentifier = Array("declared vendor mechanism".utf8)
    private static let defaultsIdentifier = Array("template defaults".utf8)
    private static let makesIdentifier: [UInt8] = Array("other makes".utf8)
    private static func accessIdentifier(_ part: Int) -> [UInt8] { Array("access \(part)".utf8) }

    private func storedIdentifier(_ identifier: [UInt8], _ rules: [ObjectAttribute]) -> [UInt8] {
        let isGuarded =
            !access.isEmpty
            || rules.contains {
                $0.type == CKA.UNWRAP_TEMPLATE || $0.type == CKA.partitionRule
            }
        return isGuarded ? Self.guardedPrefix + identifier : identifier
    }

    /// `keys`, and the members that the file stores in the same form so that older token hosts skip them.
    var storedEntries: [([UInt8], [ObjectAttribute])] {
        var entries: [([UInt8], [ObjectAttribute])] = keys.all.map { (storedIdentifier($0, $1), $1) }
        if packagesValidSince > 0 {
            entries.append(
                (
                    Self.packagesIdentifier,
                    [ObjectAttribute(CKA.stateRule, number: packagesValidSince)]
                ))
        }
        if let resultChecks { entries.append((Self.checksIdentifier, resultChecks.attributes)) }
        if hadOtherMakes { entries.append((Self.makesIdentifier, [])) }
        for name in faultyEndpoints {
            entries.append(
                (Self.faultIdentifier, [ObjectAttribute(CKA.stateRule, Array(name.rawValue.utf8))]))
        }
        for mechanism in declaredMechanisms {
            entries.append((Self.mechanismIdentifier, [ObjectAttribute(CKA.stateRule, mechanism.encoded)]))
        }
        for (name, defaults) in templateDefaults {
            let parts: [ObjectAttribute] = [
                ObjectAttribute(CKA.LABEL, Array(name.utf8)), ObjectAttribute(CKA.stateRule, defaults.bytes),
            ]
            entries.append((Self.defaultsIdentifier, parts))
        }
        let size = ApplicationObjectLimits.objectBytes
        for start in stride(from: 0, to: access.count, by: size) {
            entries.append(
                (
                    Self.accessIdentifier(start / size),
                    [ObjectAttribute(CKA.VALUE, Array(access[start...].prefix(size)))]
                ))
        }
        return entries
    }

    /// Reads one of `storedEntries`, in their order.
    mutating func readEntry(from reader: inout ByteReader) throws(WireError) {
        let identifier: [UInt8] = try reader.bytes(limit: OperationLimits.identifierBytes)
        let rules: [ObjectAttribute] = try [ObjectAttribute](from: &reader)
        if let part = rules.value(CKA.VALUE) {
            access += part
        } else if identifier == Self.checksIdentifier {
            resultChecks = ResultChecks(rules)
        } else if identifier == Self.faultIdentifier {
            faultyEndpoints.append(
                EndpointName(String(decoding: rules.value(CKA.stateRule) ?? [], as: UTF8.self)))
        } else if identifier == Self.mechanismIdentifier {
            declaredMechanisms += try VendorMechanism.list(decoding: rules.value(CKA.stateRule) ?? [])
        } else if identifier == Self.defaultsIdentifier {
            let name: String = String(decoding: rules.value(CKA.LABEL) ?? [], as: UTF8.self)
            templateDefaults[name] = TemplateDefaults(bytes: rules.value(CKA.stateRule) ?? [])
        } else if identifier == Self.makesIdentifier {
            hadOtherMakes = true
        } else if identifier == Self.packagesIdentifier {
            packagesValidSince = rules.number(CKA.stateRule) ?? .max
        } else {
            let isGuarded: Bool =
                identifier.count > KeyIdentity.byteCount && identifier.starts(with: Self.guardedPrefix)
            keys[isGuarded ? Array(identifier.dropFirst(Self.guardedPrefix.count)) : identifier] = rules
        }
    }
}
