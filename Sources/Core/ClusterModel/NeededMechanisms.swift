// What a token must list before master keys can live on it (see docs/reference/hsm-compatibility.md).
// `EndpointProfile` says what it does with them.

/// A mechanism that the cluster uses on every endpoint with master keys.
package struct NeededMechanism: Hashable, Sendable {
    /// The CKM_ number.
    package var type: UInt64
    /// The CKM_ name.
    package var name: String { CKM.name(of: type) ?? "\(type)" }
    /// What it is for, to follow "for".
    package var purpose: String
    /// True where only DES-EDE3 master keys need it.
    package var isForDESOnly: Bool

    private init(_ type: UInt64, _ purpose: String, isForDESOnly: Bool = false) {
        self.type = type
        self.purpose = purpose
        self.isForDESOnly = isForDESOnly
    }

    /// All of them.
    package static let all: [NeededMechanism] = [
        NeededMechanism(CKM.AES_KEY_GEN, "master keys and one-time wrapping keys"),
        NeededMechanism(CKM.RSA_PKCS_KEY_PAIR_GEN, "the transport key"),
        NeededMechanism(CKM.RSA_PKCS_OAEP, "the transport key"),
        NeededMechanism(CKM.AES_ECB, "key check value and probe"),
        NeededMechanism(CKM.DES3_KEY_GEN, "DES-EDE3 master keys", isForDESOnly: true),
        NeededMechanism(
            CKM.DES3_ECB, "key check value and probe of DES-EDE3 keys", isForDESOnly: true),
    ]

    /// Those that a token with these mechanisms lacks.
    package static func lacking(in mechanisms: [UInt64]) -> [NeededMechanism] {
        all.filter { !mechanisms.contains($0.type) }
    }
}
