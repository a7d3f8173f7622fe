// Bodies for certificate revocation, audit exports and the security review that `hsmcluster doctor` reads.

import ClusterModel

/// The body of POST /v1/revocations.
package struct RevokeCertificate: CheckedBody {
    @JSONMember<Holder> private var holder: CertificateName.Holder
    @JSONMember<Serial> private var serial: [UInt8]

    package enum CodingKeys: String, CodingKey, CaseIterable { case holder, serial }

    /// - Parameters:
    ///   - holder: `client NAME` or `node NUMBER`.
    ///   - serial: Hexadecimal, with or without colons and spaces.
    package init(holder: String, serial: String) throws(ManagementError) {
        self.holder = try Holder.parse(holder)
        self.serial = try Serial.parse(serial)
    }

    package var certificate: CertificateID { CertificateID(holder: holder, serial: serial) }

    private enum Holder: MemberFormat {
        static func parse(_ text: String) throws(ManagementError) -> CertificateName.Holder {
            let path = text.split(separator: " ").joined(separator: "/")
            guard let name = CertificateName("hsmcluster://cluster/\(path)") else {
                throw .invalid(
                    "'\(text.quotable)' is not a certificate holder", "Write 'client NAME' or 'node NUMBER'.")
            }
            return name.holder
        }
        static func json(_ holder: CertificateName.Holder) -> String? { holder.description }
    }

    private enum Serial: MemberFormat {
        static func parse(_ text: String) throws(ManagementError) -> [UInt8] {
            let digits = text.filter { $0 != ":" && $0 != " " }
            guard (1...64).contains(digits.count),
                let bytes = Hex.decode(digits.count.isMultiple(of: 2) ? digits : "0" + digits)
            else {
                throw .invalid(
                    "the serial number is not hexadecimal",
                    "Copy it from the audit log or from 'openssl x509 -serial'.")
            }
            return bytes.dropLast().drop { $0 == 0 } + bytes.suffix(1)
        }
        static func json(_ serial: [UInt8]) -> String? { Hex.encode(serial) }
    }
}

/// A revoked certificate.
package struct RevocationInfo: Hashable, Sendable, Codable {
    package var holder: String
    package var serial: String
    package var revokedBy: String
    /// RFC 3339.
    package var revokedAt: String

    package init(_ certificate: CertificateID, revokedBy: String, revokedAt: Int64) {
        (holder, serial) = (certificate.holder, certificate.serial)
        self.revokedBy = revokedBy
        self.revokedAt = Timestamp.text(secondsSince1970: revokedAt)
    }
}

/// The body of POST /v1/audit/exported: the last record that was archived.
package struct AuditMark: Hashable, Sendable, Codable {
    package var number: UInt64
    package var hash: String

    package init(number: UInt64, hash: String) {
        self.number = number
        self.hash = hash
    }
}

/// The response of GET /v1/security.
package struct SecurityReview: Hashable, Sendable, Codable {
    /// The settings of node.yaml that should be equal on all nodes.
    package var settings: [String: String] = [:]
    /// By administrator: when the last token, or certificate that this node has seen, expires (RFC 3339).
    package var administrators: [String: String] = [:]
    package var warnings: [String] = []
    package var bootstrap: [String]?

    package init() {}
}
