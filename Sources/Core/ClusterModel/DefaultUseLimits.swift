// A secret key whose template names no use gets all usual ones, but some HSMs refuse a key that wraps and decrypts.

/// The new keys whose default uses omit wrapping and unwrapping, by variant and origin.
package struct DefaultUseLimits: Hashable, Sendable {
    /// The directory carries two bits for each, so the order must not change.
    private static let algorithms: [KeyAlgorithm] = [.aes256, .aes192, .aes128, .desEDE3, .desEDE2]

    package static let all: DefaultUseLimits = DefaultUseLimits(rawValue: .max)

    package var rawValue: UInt16

    package init(rawValue: UInt16 = 0) { self.rawValue = rawValue }

    package init(where isLimited: (_ variant: KeyVariant, _ isImported: Bool) -> Bool) {
        rawValue = 0
        for position in Self.algorithms.indices {
            for isImported in [false, true] where isLimited(Self.variant(at: position), isImported) {
                rawValue |= Self.bit(position, isImported: isImported)
            }
        }
    }

    /// Whether they apply to generated AES-256 keys. Earlier providers apply that answer to all keys.
    package var includesUsualKey: Bool { rawValue & Self.bit(0, isImported: false) != 0 }

    /// A key whose length is not known yet counts as an AES-256 key.
    package func includes(_ key: ApplicationKey) -> Bool {
        guard rawValue != 0 else { return false }
        let variant: KeyVariant? = KeyVariant(key)
        let position: Int = Self.algorithms.indices.first { Self.variant(at: $0) == variant } ?? 0
        return rawValue & Self.bit(position, isImported: key.isImported == true) != 0
    }

    private static func variant(at position: Int) -> KeyVariant {
        var variant: KeyVariant = KeyVariant(master: algorithms[position])
        variant.isMasterKey = false
        return variant
    }

    private static func bit(_ position: Int, isImported: Bool) -> UInt16 {
        1 << (2 * position + (isImported ? 1 : 0))
    }
}
