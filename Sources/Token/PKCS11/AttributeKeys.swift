// The attributes that the cluster uses, with the types of their values (PKCS#11 v2.40 §4), and how each type is laid
// out in memory. For others, make an `AttributeKey` from the number.

internal import ClusterModel

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension AttributeKey where Value == Bool {
    package static var token: Self { Self(UInt(CKA.TOKEN)) }
    package static var `private`: Self { Self(UInt(CKA.PRIVATE)) }
    package static var trusted: Self { Self(UInt(CKA.TRUSTED)) }
    package static var sensitive: Self { Self(UInt(CKA.SENSITIVE)) }
    package static var encrypt: Self { Self(UInt(CKA.ENCRYPT)) }
    package static var decrypt: Self { Self(UInt(CKA.DECRYPT)) }
    package static var wrap: Self { Self(UInt(CKA.WRAP)) }
    package static var unwrap: Self { Self(UInt(CKA.UNWRAP)) }
    package static var sign: Self { Self(UInt(CKA.SIGN)) }
    package static var verify: Self { Self(UInt(CKA.VERIFY)) }
    package static var derive: Self { Self(UInt(CKA.DERIVE)) }
    package static var extractable: Self { Self(UInt(CKA.EXTRACTABLE)) }
    package static var local: Self { Self(UInt(CKA.LOCAL)) }
    package static var neverExtractable: Self { Self(UInt(CKA.NEVER_EXTRACTABLE)) }
    package static var alwaysSensitive: Self { Self(UInt(CKA.ALWAYS_SENSITIVE)) }
    package static var modifiable: Self { Self(UInt(CKA.MODIFIABLE)) }
    package static var copyable: Self { Self(UInt(CKA.COPYABLE)) }
    package static var destroyable: Self { Self(UInt(CKA.DESTROYABLE)) }
    package static var wrapWithTrusted: Self { Self(UInt(CKA.WRAP_WITH_TRUSTED)) }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension AttributeKey where Value == String {
    package static var label: Self { Self(UInt(CKA.LABEL)) }
    package static var application: Self { Self(UInt(CKA.APPLICATION)) }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension AttributeKey where Value == [UInt8] {
    package static var value: Self { Self(UInt(CKA.VALUE)) }
    package static var checkValue: Self { Self(UInt(CKA.CHECK_VALUE)) }
    package static var id: Self { Self(UInt(CKA.ID)) }
    package static var modulus: Self { Self(UInt(CKA.MODULUS)) }
    package static var publicExponent: Self { Self(UInt(CKA.PUBLIC_EXPONENT)) }
    package static var ecParameters: Self { Self(UInt(CKA.EC_PARAMS)) }
    package static var ecPoint: Self { Self(UInt(CKA.EC_POINT)) }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension AttributeKey where Value == UInt {
    package static var modulusBits: Self { Self(UInt(CKA.MODULUS_BITS)) }
    package static var valueLength: Self { Self(UInt(CKA.VALUE_LEN)) }
}

extension AttributeKey where Value == MechanismSet {
    /// CKA_ALLOWED_MECHANISMS.
    package static var allowedMechanisms: Self { Self(UInt(CKA.ALLOWED_MECHANISMS)) }
}

/// An array of CK_MECHANISM_TYPE, whose order has no meaning.
package struct MechanismSet: AttributeValue, Hashable {
    package var numbers: Set<UInt64>

    package init(_ numbers: Set<UInt64>) { self.numbers = numbers }

    /// Sorted, because tokens compare the bytes with those of an unwrap template.
    package var attributeBytes: [UInt8] { numbers.sorted().flatMap { UInt($0).attributeBytes } }

    package init?(attributeBytes: [UInt8]) {
        let size = MemoryLayout<UInt>.size
        guard attributeBytes.count.isMultiple(of: size) else { return nil }
        numbers = attributeBytes.withUnsafeBytes { raw in
            Set(
                stride(from: 0, to: raw.count, by: size).map {
                    UInt64(raw.loadUnaligned(fromByteOffset: $0, as: UInt.self))
                })
        }
    }
}

extension AttributeKey where Value == ObjectClass {
    /// CKA_CLASS.
    package static var objectClass: Self { Self(UInt(CKA.CLASS)) }
}

extension AttributeKey where Value == KeyType {
    /// CKA_KEY_TYPE.
    package static var keyType: Self { Self(UInt(CKA.KEY_TYPE)) }
}

extension Bool: AttributeValue {
    /// CK_BBOOL.
    package var attributeBytes: [UInt8] { [self ? 1 : 0] }
    /// Reads a CK_BBOOL; any value but zero is true.
    package init?(attributeBytes: [UInt8]) {
        guard attributeBytes.count == 1 else { return nil }
        self = attributeBytes[0] != 0
    }
}

extension String: AttributeValue {
    /// UTF-8 without a terminator (RFC 2279 strings).
    package var attributeBytes: [UInt8] { Array(utf8) }
    /// Reads UTF-8; invalid sequences become replacement characters, which match no label of ours.
    package init?(attributeBytes: [UInt8]) { self = String(decoding: attributeBytes, as: UTF8.self) }
}

extension [UInt8]: AttributeValue {
    /// The bytes themselves.
    package var attributeBytes: [UInt8] { self }
    /// The bytes themselves.
    package init?(attributeBytes: [UInt8]) { self = attributeBytes }
}

extension UInt: AttributeValue {
    /// CK_ULONG in the machine's byte order.
    package var attributeBytes: [UInt8] { withUnsafeBytes(of: self) { Array($0) } }
    /// Reads a CK_ULONG.
    package init?(attributeBytes: [UInt8]) {
        guard attributeBytes.count == MemoryLayout<UInt>.size else { return nil }
        self = attributeBytes.withUnsafeBytes { $0.loadUnaligned(as: UInt.self) }
    }
}

extension ObjectClass: AttributeValue {
    /// CK_OBJECT_CLASS.
    package var attributeBytes: [UInt8] { rawValue.attributeBytes }
    /// Reads a CK_OBJECT_CLASS.
    package init?(attributeBytes: [UInt8]) {
        guard let number = UInt(attributeBytes: attributeBytes) else { return nil }
        self.init(rawValue: number)
    }
}

extension KeyType: AttributeValue {
    /// CK_KEY_TYPE.
    package var attributeBytes: [UInt8] { rawValue.attributeBytes }
    /// Reads a CK_KEY_TYPE.
    package init?(attributeBytes: [UInt8]) {
        guard let number = UInt(attributeBytes: attributeBytes) else { return nil }
        self.init(rawValue: number)
    }
}
