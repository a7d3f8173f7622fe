// Whether two HSMs have a way to exchange keys. Placement and `qualify` both ask these questions.

extension TransportPublicKey {
    /// Whether this key's HSM can wrap for the other one with RSA-OAEP.
    package func sharesHash(with target: TransportPublicKey) -> Bool {
        // The hashes of an HSM that unwraps nothing are unknown.
        hashes == [] || OAEPHash.allCases.contains { accepts($0) && target.accepts($0) }
    }

    package var opensPrivateKeys: Bool { KeyWrap.ofPrivateKeys.contains(where: opens) }

    package func sharesPrivateKeyWrap(with other: TransportPublicKey) -> Bool {
        KeyWrap.ofPrivateKeys.contains { opens($0) && other.opens($0) }
    }
}
