// A key that the HSMs refuse fails with their own return value. The catalog stores only a text for a failed key, so the
// value is part of that text.

extension EndpointFailure {
    /// Part of the reason for abandoning a key that might be created with another proof.
    package static let proofReason: String = "an HSM refuses the computation that verifies its replicas"
    private static let refusedPrefix: String = "the HSMs have refused the key (0x"

    /// Whether the HSM may lack a capability. Modules also report that with errors that have other causes.
    package var mayBeRefusal: Bool {
        if isPolicyRefusal || showsWrongKey { return true }
        guard kind == .returnValue, let returnValue else { return false }
        return [CKR.GENERAL_ERROR, CKR.FUNCTION_FAILED, CKR.ARGUMENTS_BAD, CKR.HOST_MEMORY].contains(
            returnValue)
    }

    /// Whether the HSM may have refused a function with which the proofs of secret keys are computed.
    package var refusesProof: Bool {
        let functions: [String] = ["C_Encrypt", "C_Decrypt", "C_Sign", "C_DeriveKey"]
        return mayBeRefusal && functions.contains { function?.hasPrefix($0) == true }
    }

    /// Whether C_GenerateKey or C_GenerateKeyPair has failed.
    package var isFromGeneration: Bool { function?.hasPrefix("C_GenerateKey") == true }

    /// Begins the reason for abandoning a key after these failures.
    package static func refusedReason(_ failures: [EndpointFailure]) -> String {
        // The other calls are the cluster's own, and their errors would mislead the application.
        let values: [UInt64?] = failures.map {
            $0.isFromGeneration ? $0.returnValue : nil
        }
        let value: UInt64? = values.contains(nil) ? nil : values.first ?? nil
        return refusedPrefix + String(value ?? CKR.ACTION_PROHIBITED, radix: 16) + ")"
    }

    /// Nil unless the reason begins with a `refusedReason`.
    package static func refusedValue(in reason: String) -> UInt64? {
        guard reason.hasPrefix(refusedPrefix) else { return nil }
        return UInt64(String(reason.dropFirst(refusedPrefix.count).prefix { $0 != ")" }), radix: 16)
    }
}
