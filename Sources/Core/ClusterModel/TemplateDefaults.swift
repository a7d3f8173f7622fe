// PKCS#11 lets each token choose most of the attributes that a template omits. In a cluster of several makes, a session
// key would then depend on its route. Trials measure each HSM's choices, and all follow those of the oldest HSM.

/// What an HSM gives session keys whose templates say nothing.
package struct TemplateDefaults: Hashable, Sendable, Codable {
    package struct Origin: RawRepresentable, Hashable, Sendable, Codable {
        package static let generated: Origin = Origin(rawValue: 0)
        package static let created: Origin = Origin(rawValue: 1)
        package static let unwrapped: Origin = Origin(rawValue: 2)
        package static let derived: Origin = Origin(rawValue: 3)
        /// Some tokens pass the protection of the base key on.
        package static let derivedFromReadable: Origin = Origin(rawValue: 4)
        /// Marks the row of `separatesUses`, which earlier token hosts ignore.
        fileprivate static let separation: Origin = Origin(rawValue: 5)

        package var rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }
    }

    /// The defaults of one kind of key.
    package struct Row: Hashable, Sendable, Codable {
        package var origin: Origin
        package var objectClass: UInt8
        /// AES stands for all secret keys, and EC for all pairs but RSA.
        package var isRSA: Bool
        /// One bit for each of `TemplateDefaults.types`: whether it has a default, and whether that is true.
        var known: UInt16 = 0
        var values: UInt16 = 0

        package init(
            _ origin: Origin, _ objectClass: UInt64, isRSA: Bool, _ attributes: [ObjectAttribute] = []
        ) {
            self.origin = origin
            self.objectClass = UInt8(clamping: objectClass)
            self.isRSA = isRSA
            for (bit, type) in TemplateDefaults.types.enumerated() where attributes.value(type) != nil {
                known |= 1 << bit
                if attributes.flag(type) { values |= 1 << bit }
            }
        }

        fileprivate func isLike(_ other: Row) -> Bool {
            origin == other.origin && objectClass == other.objectClass && isRSA == other.isRSA
        }
    }

    package static let protection: [UInt64] = [CKA.SENSITIVE, CKA.EXTRACTABLE]
    /// The order is part of the stored format.
    package static let types: [UInt64] = protection + Array(CKA.ENCRYPT...CKA.DERIVE)
    private static let rowBytes: Int = 7
    private static let wrapAndDecrypt: UInt16 =
        Row(
            .generated, CKO.SECRET_KEY, isRSA: false,
            [CKA.WRAP, CKA.DECRYPT].map { ObjectAttribute($0, true) }
        ).values

    package var rows: [Row] = []

    package init() {}

    package func attributes(_ origin: Origin, _ objectClass: UInt64, isRSA: Bool) -> [ObjectAttribute] {
        let wanted: Row = Row(origin, objectClass, isRSA: isRSA)
        guard let row = rows.first(where: { $0.isLike(wanted) }) else { return [] }
        return Self.types.indices.filter { row.known >> $0 & 1 == 1 }.map {
            ObjectAttribute(Self.types[$0], row.values >> $0 & 1 == 1)
        }
    }

    /// Whether a secret key whose template names CKA_WRAP or CKA_DECRYPT does not get the other by default.
    package var separatesUses: Bool { rows.contains { $0.origin == .separation } }

    package mutating func separateUses() { rows.append(Row(.separation, CKO.SECRET_KEY, isRSA: false)) }

    /// Adds the kinds of key that only `other` has.
    package mutating func complete(with other: TemplateDefaults) {
        for row in other.rows where !rows.contains(where: { $0.isLike(row) }) { rows.append(row) }
    }

    /// The defaults that an HSM with `own` has to be told.
    package func differences(from own: TemplateDefaults) -> TemplateDefaults {
        var result: TemplateDefaults = TemplateDefaults()
        for var row in rows {
            // An attribute that the HSM does not report would be rejected.
            if let same = own.rows.first(where: { $0.isLike(row) }) {
                var different: UInt16 = row.values ^ same.values
                // Some HSMs give a key only one of these, and silently omit the other if the template names one.
                let both: UInt16 = Self.wrapAndDecrypt
                if row.objectClass == CKO.SECRET_KEY, row.values & both == both, different & both != 0 {
                    different |= both
                }
                row.known &= same.known & different
            }
            if row.known != 0 { result.rows.append(row) }
        }
        return result
    }

    /// The form in the key policy.
    package var bytes: [UInt8] {
        rows.flatMap { row -> [UInt8] in
            let masks: [UInt16] = [row.known >> 8, row.known, row.values >> 8, row.values]
            return [row.origin.rawValue, row.objectClass, row.isRSA ? 1 : 0]
                + masks.map { UInt8(truncatingIfNeeded: $0) }
        }
    }

    package init(bytes: [UInt8]) {
        for start in stride(from: 0, through: bytes.count - Self.rowBytes, by: Self.rowBytes) {
            func mask(_ offset: Int) -> UInt16 {
                UInt16(bytes[start + offset]) << 8 | UInt16(bytes[start + offset + 1])
            }
            var row: Row = Row(
                Origin(rawValue: bytes[start]), UInt64(bytes[start + 1]), isRSA: bytes[start + 2] != 0)
            (row.known, row.values) = (mask(3), mask(5))
            rows.append(row)
        }
    }
}
