// An HSM that neither encrypts with a master key nor reveals derived keys may be unable to tell its check value. The
// catalog then has a substitute in that place, which no real check value can equal. The probe verifies the replicas.

extension KeyProof {
    /// The command version from which nodes know that an HSM's check value cannot be compared with a substitute.
    package static let substituteVersion: UInt64 = 22
    private static let substituteMark: String = "?"

    /// Has the length of a check value, which the catalog demands.
    package static func substituteCheckValue(probe: String) -> String {
        substituteMark + probe.prefix(5).uppercased()
    }

    package static func isSubstitute(_ checkValue: String) -> Bool { checkValue.hasPrefix(substituteMark) }

    /// A check value for the audit log, approvals and reports.
    package static func text(ofCheckValue value: String) -> String {
        isSubstitute(value) ? "KCV unknown (fingerprint \(value.dropFirst()))" : "KCV \(value)"
    }

    package var knownCheckValue: String? {
        keyCheckValue.isEmpty || Self.isSubstitute(keyCheckValue) ? nil : keyCheckValue
    }

    /// Whether this is the proof of the same key. If the check value is missing, the 128-bit probe alone decides.
    package func matches(_ expected: KeyProof) -> Bool {
        probe == expected.probe
            && (keyCheckValue.isEmpty || Self.isSubstitute(expected.keyCheckValue)
                || keyCheckValue == expected.keyCheckValue)
    }
}
