import ClusterModel

// Which operations can be compared between HSMs, and which failures need a second HSM. The provider and the token host
// must agree on both.

extension Operation {
    /// Whether its output depends on the value of a key. Objects that it creates are checked when they are used.
    package var givesResult: Bool {
        switch self {
        case .data(_, let key, _, _, _): key != nil
        case .deriveValue, .wrap, .streamUpdateKey, .fingerprint: true
        case .getAttributes(_, let types): types.contains(CKA.VALUE) || types.contains(CKA.CHECK_VALUE)
        default: false
        }
    }

    /// Whether all correct HSMs give the same result for it, provided that a wrapped key is a secret key.
    package var isComparable: Bool {
        switch self {
        case .data(let function, _, let mechanism, _, _):
            mechanism.isComparable(in: function)
        case .wrap(_, let mechanism, _): mechanism.isComparable(in: .encrypt)
        case .derive(_, let mechanism, _), .deriveValue(_, let mechanism, _):
            mechanism.properties.determinism != .exceptTruncation
        case .unwrap, .fingerprint: true
        // Tokens compute the check value of a derived key in different ways.
        case .getAttributes(_, let types): types.contains(CKA.VALUE)
        default: false
        }
    }

    /// Whether results that differ at each repetition on every HSM may all be right.
    package var mayBeRandomized: Bool {
        switch self {
        case .data(let function, _, let mechanism, _, _): mechanism.mayBeRandomized(in: function)
        case .wrap(_, let mechanism, _): mechanism.mayBeRandomized(in: .encrypt)
        default: false
        }
    }

    /// Whether a result that differs from those of other HSMs shows a fault, whatever the input.
    package var canProveFault: Bool { !mayHideInvalidPadding && mechanism?.isAmbiguous != true }

    /// Whether the result depends on the parity bits of a DES key, in which correct HSMs can differ.
    /// - Parameter desKeyType: The type of the key at a position of `objects`, if it is a DES key that each HSM has
    ///   computed.
    package func dependsOnParity(keyCount: Int, desKeyType: (Int) -> UInt64?) -> Bool {
        (0..<keyCount).contains { position in
            guard let type = desKeyType(position) else { return false }
            let used: WireMechanism? =
                if case .fingerprint = self { .fingerprint(ofKeyType: type) } else { mechanism }
            // A DES mechanism ignores the parity of its own key, but not that of a key which it wraps.
            return used.map { position > 0 || MechanismTable.row($0.type)?.keys.areDES != true } ?? false
        }
    }

    /// Whether invalid input can give an arbitrary result instead of an error.
    package var mayHideInvalidPadding: Bool {
        switch self {
        case .data(.decrypt, _, let mechanism, _, _), .streamBegin(_, .decrypt, _, let mechanism),
            .unwrap(_, let mechanism, _, _):
            mechanism.isPadded
        default: false
        }
    }

    /// The return value for invalid input; nil if the operation has no input that another party chooses.
    package var valueForBadInput: UInt64? {
        switch self {
        case .data(let function, _, _, _, _): function.valueForBadInput
        case .unwrap: CKR.WRAPPED_KEY_INVALID
        case .derive(_, let mechanism, _), .deriveValue(_, let mechanism, _):
            mechanism.family == .keyAgreement ? CKR.MECHANISM_PARAM_INVALID : nil
        case .createObject: CKR.ATTRIBUTE_VALUE_INVALID
        default: nil
        }
    }

    /// Whether it removes PKCS #1 v1.5 padding. Anyone who learns whether the padding was valid can decrypt by asking
    /// often enough (Bleichenbacher), so valid and invalid input must cause the same calls.
    package var removesPadding: Bool {
        switch self {
        case .data(.decrypt, _, let mechanism, _, _), .unwrap(_, let mechanism, _, _):
            mechanism.family == .rsaPKCS
        default: false
        }
    }

    /// Identifies the computation on every HSM; nil if its results are no evidence of a fault.
    /// - Parameter keys: What identifies each of `objects` on every HSM.
    package func digest(with keys: [[UInt8]]) -> [UInt8]? {
        guard canProveFault else { return nil }
        var writer = ByteWriter(capacity: 512)
        for key in keys { writer.write(key) }
        if var mechanism {
            // Keys have other names on each HSM.
            if mechanism.values?.encoding == .object { mechanism.parameter = .none }
            if !mechanism.objects.isEmpty { mechanism.values?.keys = [] }
            guard (try? mechanism.encode(into: &writer)) != nil else { return nil }
        }
        func write(_ name: String, _ template: [WireAttribute]) {
            writer.write(name)
            for type in [CKA.KEY_TYPE, CKA.VALUE_LEN] {
                if case .bytes(let value)? = template.last(where: { $0.type == type })?.value {
                    writer.write(type)
                    writer.write(value)
                }
            }
        }
        switch self {
        case .data(let function, _, _, let input, let signature):
            write("data \(function.rawValue)", [])
            writer.write(SHA256.hash(input))
            writer.write(signature)
        case .streamBegin(_, let function, _, _): write("stream \(function.rawValue)", [])
        case .derive(_, _, let template): write("derive", template)
        case .deriveValue(_, _, let template): write("derive and read", template)
        case .unwrap(_, _, let wrapped, let template):
            write("unwrap", template)
            writer.write(wrapped)
        case .copyObject: write("copy", [])
        case .wrap: write("wrap", [])
        case .getAttributes: write("read", [])
        case .fingerprint(_, let isAlternative):
            write(isAlternative ? "alternative fingerprint" : "fingerprint", [])
        default: return nil
        }
        return SHA256.hash(writer.bytes)
    }
}

extension DataFunction {
    package var valueForBadInput: UInt64? {
        switch self {
        case .decrypt: CKR.ENCRYPTED_DATA_INVALID
        case .verify, .verifyRecover: CKR.SIGNATURE_INVALID
        case .encrypt, .sign, .signRecover, .digest: nil
        }
    }
}

extension CKR {
    /// Whether a return value states that a signature, a ciphertext or a wrapped key is invalid.
    package static func blamesInput(_ value: UInt64) -> Bool {
        switch value {
        case SIGNATURE_INVALID, ENCRYPTED_DATA_INVALID, WRAPPED_KEY_INVALID, AEAD_DECRYPT_FAILED: true
        default: false
        }
    }

    /// The same for one operation. HSMs do not all use its usual value, as for a wrong tag or wrong padding in a key.
    /// - Parameter usual: The operation's `valueForBadInput`.
    package static func blamesInput(_ value: UInt64, like usual: UInt64?) -> Bool {
        blamesInput(value) && usual.map(blamesInput) == true
    }

    /// Whether some HSMs use this value for a wrong MAC or wrong padding, although it usually has another meaning.
    /// - Parameter usual: The operation's `valueForBadInput`.
    package static func mayBlameInput(_ value: UInt64, like usual: UInt64?) -> Bool {
        (value == ARGUMENTS_BAD || value == DATA_INVALID) && usual.map(blamesInput) == true
    }

    /// Whether a return value rejects such input in any way, including for its length or form.
    package static func concernsInput(_ value: UInt64) -> Bool {
        switch value {
        case DATA_INVALID, DATA_LEN_RANGE, ENCRYPTED_DATA_LEN_RANGE, SIGNATURE_LEN_RANGE,
            WRAPPED_KEY_LEN_RANGE:
            true
        default: blamesInput(value)
        }
    }
}

extension CKK {
    package static func isDES(_ type: UInt64?) -> Bool {
        type == DES || type == DES2 || type == DES3 || type == CDMF
    }
}

extension [WireAttribute] {
    /// Nil unless it describes a DES key, whose parity bits some tokens set and others leave as derived.
    package var desKeyType: UInt64? {
        guard case .bytes(let bytes)? = last(where: { $0.type == CKA.KEY_TYPE })?.value else { return nil }
        let type = [ObjectAttribute(CKA.KEY_TYPE, bytes)].number(CKA.KEY_TYPE)
        return CKK.isDES(type) ? type : nil
    }
}

extension OperationReply.Body {
    /// What two HSMs must agree on; nil if the HSM does not reveal the key's value.
    /// - Parameter ofDESKey: A key value is compared without its parity bits.
    package func digest(ofDESKey: Bool) -> ResultDigest? {
        switch self {
        case .bytes(let bytes), .bytesWithOutputs(let bytes, _): return ResultDigest(of: bytes)
        case .derived(let keys): return keys.digest
        case .attributes(let results):
            guard var value = results.first(where: { $0.type == CKA.VALUE })?.value else { return nil }
            guard ofDESKey else { return ResultDigest(of: value) }
            value = value.map { $0 | 1 }
            defer { value.wipe() }
            return ResultDigest(of: value)
        case .none, .handles, .number, .packaged: return ResultDigest(of: [])
        }
    }
}
