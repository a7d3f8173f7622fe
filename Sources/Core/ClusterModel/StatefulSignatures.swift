// The private key of a stateful hash-based signature scheme (NIST SP 800-208) changes with every signature. A replica,
// a retry or a hedged call would use a one-time key twice, after which signatures can be forged.

/// HSS, XMSS and XMSS^MT, which the cluster neither lists nor performs.
package enum StatefulSignatures {
    /// CKM_HSS_KEY_PAIR_GEN to CKM_XMSSMT in PKCS#11 v3.2.
    package static let mechanisms: ClosedRange<UInt64> = 0x4032...0x4037
    /// CKK_HSS, CKK_XMSS and CKK_XMSSMT.
    package static let keyTypes: ClosedRange<UInt64> = 0x46...0x48
}
