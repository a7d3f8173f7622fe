// Certificates are revoked by holder and serial number. A fingerprint would not do: anyone can turn an ECDSA signature
// into a second valid one, which changes the fingerprint.

/// Identifies one certificate of the cluster.
package struct CertificateID: Hashable, Sendable, Codable, CustomStringConvertible {
    /// `client NAME` or `node NUMBER`.
    package var holder: String
    /// Lower-case hexadecimal, without leading zero bytes.
    package var serial: String

    package init(holder: CertificateName.Holder, serial: [UInt8]) {
        self.holder = holder.description
        let significant = Array(serial.drop { $0 == 0 })
        self.serial = Hex.encode(significant.isEmpty ? [0] : significant)
    }

    package var description: String { "\(holder), serial \(serial)" }
}
