import ClusterModel

// Rules that the leader checks before it proposes a command. They are not part of applying the command, because logs
// written without these rules must replay to the same state.

extension Catalog {
    /// Whether an application object has CKA_MODIFIABLE or CKA_DESTROYABLE set to false. Neither attribute can change,
    /// so the result still holds when the command is applied.
    package func denies(_ permission: UInt64, ofObject number: UInt64) -> Bool {
        let attributes =
            objects[number]?.attributes
            ?? shownKey(number).flatMap {
                $0.isPublicHalf ? $0.key.application?.publicTemplate : $0.key.application?.template
            } ?? []
        return attributes.value(permission) != nil && !attributes.flag(permission)
    }
}

extension Sequence<ManagedKey> {
    /// Why a key must not be imported as a master key next to these keys, or nil if it may be. Importing an old key
    /// again would make it the active one. Different keys have the same check value once in 16 million cases.
    package func objection(
        toImporting algorithm: KeyAlgorithm, checkValue: String, requestID: RequestID
    ) -> String? {
        if algorithm.checkValuesOfZeroKey.contains(checkValue) { return ImportObjection.zeros }
        let known: MasterKey? = possibleOriginals(of: algorithm, requestID: requestID).first {
            $0.record.has(checkValue: checkValue)
        }
        return known.map {
            ImportObjection.duplicate(of: $0.record)
                + (KeyProof.isSubstitute(checkValue) ? "" : ", with the check value \(checkValue)")
        }
    }

    /// The master keys that the key of this import must differ from.
    package func possibleOriginals(of algorithm: KeyAlgorithm, requestID: RequestID) -> [MasterKey] {
        compactMap(\.master).filter { key in
            if case .failed = key.state, key.lifecycle?.state != .compromised { return false }
            // A two-key triple DES key can also be written with three keys.
            let isSameCipher =
                key.algorithm == algorithm || key.algorithm.isTripleDES && algorithm.isTripleDES
            return key.requestID != requestID && isSameCipher
        }
    }
}

/// The texts of the objections to an import. One that comes after the import has begun is the reason of a failed key.
package enum ImportObjection {
    fileprivate static let zeros: String = "The key consists of zeros"
    private static let duplicate: String = "The cluster has this key already: "

    package static func duplicate(of key: ManagedKey) -> String { duplicate + key.label }

    package static func isObjection(_ reason: String) -> Bool {
        reason == zeros || reason.hasPrefix(duplicate)
    }
}

extension KeyAlgorithm {
    fileprivate var checkValuesOfZeroKey: [String] {
        switch self {
        case .aes128: ["66E94B"]
        case .aes192: ["AAE069"]
        case .aes256: ["DC95C0"]
        case .desEDE2, .desEDE3:
            ["8CA64D", KeyProof.substituteCheckValue(probe: "bf9154c22342ca7a17c15ec04d322817")]
        }
    }
}
