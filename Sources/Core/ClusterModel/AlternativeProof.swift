// A key's proof needs ECB encryption. An HSM can forbid that, or fail at it, and still serve the application. A master
// key therefore also has a proof for each other function that it permits.

/// The digest of what a master key computes with one function, for an input that is fixed for the key.
package struct AlternativeProof: Hashable, Sendable, Codable {
    /// In the order in which a token host tries them.
    package enum Function: String, Sendable, Codable, CaseIterable {
        case cmac, decryption
        /// CMAC with a key that is derived from the master key.
        case derivation
        case cbcEncryption

        /// The attribute that permits it.
        package var use: UInt64 {
            switch self {
            case .cmac: CKA.SIGN
            case .decryption: CKA.DECRYPT
            case .derivation: CKA.DERIVE
            case .cbcEncryption: CKA.ENCRYPT
            }
        }
    }

    /// The first command version that can store one.
    package static let version: UInt64 = 18
    package static let digestBytes: Int = 16

    package var function: Function
    /// In hexadecimal.
    package var digest: String

    package init(function: Function, digest: String) {
        self.function = function
        self.digest = digest
    }
}

/// What one HSM has computed. A function that has failed with a device error is in neither list.
package struct AlternativeProofReport: Hashable, Sendable, Codable {
    package var proofs: [AlternativeProof] = []
    package var forbidden: [AlternativeProof.Function] = []
    /// The replica has then reproduced the key's proof. False if the HSM forbids that.
    package var isProved: Bool = false

    package init() {}
}
