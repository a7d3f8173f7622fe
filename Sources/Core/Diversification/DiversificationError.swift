// Why no key can be derived from a request: a mistake of the caller, found before any HSM is asked.

import ClusterModel

/// Why a request for a derived key has no plan. Holds no key material.
package enum DiversificationError: Error, Hashable, Sendable {
    /// The input has a length that the method does not know.
    case inputLength(DiversificationMethod, bytes: Int, allowed: String)
    /// The method is not defined for this kind of master key.
    case unfitMaster(DiversificationMethod, KeyAlgorithm, needed: String)
    /// The method does not give that many bits from this master key.
    case unfitSize(DiversificationMethod, bits: Int, allowed: String)
    /// The method has no purposes, or the input already names one.
    case purposeUnknown(DiversificationMethod)
    /// The derived key has no size that its cipher knows, so its parity bits mean nothing.
    case noParity
}

extension DiversificationError: CustomStringConvertible {
    /// One sentence, with what is allowed.
    package var description: String {
        switch self {
        case .inputLength(let method, let bytes, let allowed):
            "\(method.rawValue): the input has \(bytes) bytes; it must have \(allowed)"
        case .unfitMaster(let method, let algorithm, let needed):
            "\(method.rawValue): the master key is \(algorithm.displayName); it must be \(needed)"
        case .unfitSize(let method, let bits, let allowed):
            "\(method.rawValue): \(bits) bits cannot be derived; the supported sizes are \(allowed)"
        case .purposeUnknown(let method):
            "\(method.rawValue): a purpose can be named only with the card's 10 bytes of diversification data, for "
                + "visa2, emv and kdf3"
        case .noParity:
            "parity bits exist only in a triple DES key of 128 or 192 bits"
        }
    }
}
