// The key types of a mechanism. Some tokens accept further types, so a mismatch is a reason to ask an HSM and never a
// reason to reject a call.

/// The types of key that a mechanism uses or generates.
package enum MechanismKeys: Equatable, Sendable {
    case noKey
    /// One CKK_ value.
    case only(UInt64)
    case anySecret
    /// Keys with two or three parts.
    case tripleDES
    case anyDES
    case ecOrMontgomery

    /// Also stands for the HMAC key types, such as CKK_SHA256_HMAC, which only some tokens have.
    static var genericSecret: Self { .only(CKK.GENERIC_SECRET) }

    /// False if the type alone makes a key unsuitable.
    package func allows(_ type: UInt64) -> Bool {
        switch self {
        case .noKey: false
        case .only(let only): type == only
        case .anySecret: true
        case .tripleDES: type == CKK.DES2 || type == CKK.DES3
        case .anyDES: type == CKK.DES || Self.tripleDES.allows(type)
        case .ecOrMontgomery: type == CKK.EC || type == CKK.EC_MONTGOMERY
        }
    }

    /// Whether all of them are single or triple DES keys.
    package var areDES: Bool {
        switch self {
        case .only(let type): Self.anyDES.allows(type)
        case .tripleDES, .anyDES: true
        case .noKey, .anySecret, .ecOrMontgomery: false
        }
    }
}
