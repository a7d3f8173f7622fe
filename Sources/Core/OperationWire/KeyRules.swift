import ClusterModel

// The one function that decides whether a caller may use a cluster key. Token hosts apply it to the key policy, and
// nodes to their catalog. It runs for every call, so it must not allocate.

/// Who uses a key.
package enum KeyCaller: Equatable, Sendable {
    /// An application, or a client of the API.
    case client(partition: SlotNumber, mayUseMasterKeys: Bool)
    /// A node that updates a card or signs the audit log. Requests on the control socket name no other caller.
    case cluster
}

/// Why a use of a key is denied.
package enum KeyDenial: Equatable, Sendable {
    /// The key does not exist for clients.
    case reserved
    case otherPartition
    /// The role needs a key of this kind.
    case requiresKind(KeyRules.Kind)
    case notActivated
    case state(KeyState)
    /// The key lacks this attribute, such as CKA_SIGN.
    case missingUse(UInt64)
    case mechanismNotAllowed
    /// The derived key could reveal the base key.
    case unsafeDerivation
    case masterKeyRestricted
    case alwaysAuthenticate, unwrapTemplate, notCopyable, notExtractable
    /// No cluster key may have these roles.
    case usedAsParameter, digested, changed
}

/// The properties of a cluster key that decide how it may be used.
package struct KeyRules: Sendable {
    package enum Kind: Equatable, Sendable {
        case application, master, factory, audit
        /// Any other internal key, or one that the key policy lists only for the token host's own checks.
        case reserved
    }

    package var kind: Kind
    package var partition: SlotNumber
    package var state: KeyState
    /// False before the key is activated and after it is purged.
    package var isUsable: Bool
    /// Its uses and restrictions, such as CKA_SIGN and CKA_ALLOWED_MECHANISMS.
    package var attributes: [ObjectAttribute]
    /// Derivation mechanisms that the administrator allows in addition to the built-in ones.
    package var allowedDerivations: [UInt64] = []

    package init(
        _ kind: Kind, _ attributes: [ObjectAttribute], partition: SlotNumber = Partition.defaultSlot,
        state: KeyState = .active, isUsable: Bool = true
    ) {
        self.kind = kind
        self.attributes = attributes
        self.partition = partition
        self.state = state
        self.isUsable = isUsable
    }

    /// Why the caller may not use the key in this role; nil if it may. The order of the checks decides which error a
    /// caller sees.
    package func denial(of role: KeyRole, by caller: KeyCaller) -> KeyDenial? {
        var (slot, mayCompute) = (Partition.defaultSlot, true)
        switch (caller, role) {
        case (.cluster, .auditSignature): return kind == .audit ? nil : .requiresKind(.audit)
        case (.cluster, .cardKey): return kind == .factory ? nil : .requiresKind(.factory)
        case (.cluster, .diversification(let method, let algorithm)):
            // A card must be able to leave a key that is no longer active. The catalog decides which key a card uses.
            guard kind == .master || kind == .factory else { return .requiresKind(.master) }
            return denial(of: method, algorithm)
        case (.cluster, _): break
        case (.client(let partition, let mayUseMasterKeys), _):
            // Whatever a master key computes can be a card key.
            (slot, mayCompute) = (partition, mayUseMasterKeys || kind != .master)
        }
        guard kind == .application || kind == .master else { return .reserved }
        guard partition == slot else { return .otherPartition }
        guard isUsable else { return state == .destroyed ? .state(state) : .notActivated }

        switch role {
        case .key(let use, let mechanism):
            // The key policy omits the uses that the state forbids.
            guard attributes.flag(use), statePermits(use) else {
                return state == .active ? .missingUse(use) : .state(state)
            }
            guard use != CKA.DERIVE || isSafeDerivation(mechanism) else { return .unsafeDerivation }
            guard allows(mechanism) else { return .mechanismNotAllowed }
            return mayCompute || use == CKA.VERIFY ? nil : .masterKeyRestricted
        case .sessionKeySource(let use, let isUnwrappingKey):
            guard statePermits(isUnwrappingKey ? CKA.UNWRAP : use) else { return .state(state) }
            return mayCompute || use == CKA.VERIFY ? nil : .masterKeyRestricted
        case .diversification(let method, let algorithm):
            guard kind == .master else { return .requiresKind(.master) }
            guard statePermits(CKA.DERIVE) else { return .state(state) }
            return mayCompute ? denial(of: method, algorithm) : .masterKeyRestricted
        case .masterKeyImport(let wrapping):
            guard attributes.flag(CKA.UNWRAP) else { return .missingUse(CKA.UNWRAP) }
            let aes = wrapping == .aesKeyWrap ? CKM.AES_KEY_WRAP : CKM.AES_KEY_WRAP_KWP
            guard allows(wrapping.isRSA ? CKM.RSA_PKCS_OAEP : aes) else { return .mechanismNotAllowed }
            // The API has no per-operation login, and a master key cannot take the attributes of a template.
            guard !attributes.flag(CKA.storedAlwaysAuthenticate) else { return .alwaysAuthenticate }
            guard attributes.value(CKA.UNWRAP_TEMPLATE)?.isEmpty != false else { return .unwrapTemplate }
            return statePermits(CKA.UNWRAP) ? nil : .state(state)
        case .copied:
            guard let value = attributes.value(CKA.COPYABLE) else { return nil }
            return value.count == 1 && value[0] == 0 ? .notCopyable : nil
        case .wrapped: return attributes.flag(CKA.EXTRACTABLE) ? nil : .notExtractable
        case .inspected: return nil
        case .parameter: return .usedAsParameter
        case .digested: return .digested
        case .modified, .offered: return .changed
        case .auditSignature: return .requiresKind(.audit)
        case .cardKey: return .requiresKind(.factory)
        }
    }

    /// A method is allowed if an application could compute the same result with an allowed mechanism, whichever
    /// mechanism the HSM uses for it.
    private func denial(of method: DiversificationMethod, _ algorithm: KeyAlgorithm) -> KeyDenial? {
        let (isCMAC, isCounterKDF): (Bool, Bool) =
            switch method {
            case .ecbEncryptData, .visa2, .emv: (false, false)
            case .an10922: (true, false)
            case .sp800108CMAC, .kdf3: (true, true)
            }
        // The replicas can derive even if the application that created the key did not allow it.
        guard
            attributes.flag(CKA.DERIVE) || attributes.flag(CKA.ENCRYPT) || isCMAC && attributes.flag(CKA.SIGN)
        else { return .missingUse(CKA.DERIVE) }
        let isAllowed = allowsMechanism { mechanism in
            switch mechanism {
            // A CMAC can be built from each kind of encryption.
            case CKM.DES3_ECB, CKM.DES3_CBC, CKM.DES3_ECB_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA:
                algorithm.isTripleDES
            case CKM.AES_ECB, CKM.AES_CBC, CKM.AES_ECB_ENCRYPT_DATA, CKM.AES_CBC_ENCRYPT_DATA:
                !algorithm.isTripleDES
            case CKM.DES3_CMAC, CKM.DES3_CMAC_GENERAL: isCMAC && algorithm.isTripleDES
            case CKM.AES_CMAC, CKM.AES_CMAC_GENERAL: isCMAC && !algorithm.isTripleDES
            case CKM.SP800_108_COUNTER_KDF: isCounterKDF
            default: false
            }
        }
        return isAllowed ? nil : .mechanismNotAllowed
    }

    private func statePermits(_ use: UInt64) -> Bool { state.permits(use, ofMasterKey: kind == .master) }

    /// Whether the result cannot reveal the base key, or the administrator accepts that it can.
    private func isSafeDerivation(_ mechanism: UInt64) -> Bool {
        switch mechanism {
        case CKM.DES3_ECB_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA, CKM.AES_ECB_ENCRYPT_DATA,
            CKM.AES_CBC_ENCRYPT_DATA, CKM.ECDH1_DERIVE, CKM.ECDH1_COFACTOR_DERIVE, CKM.SP800_108_COUNTER_KDF:
            true
        default: allowedDerivations.contains(mechanism)
        }
    }

    private func allows(_ mechanism: UInt64) -> Bool { allowsMechanism { $0 == mechanism } }

    /// Reads CKA_ALLOWED_MECHANISMS in place. An absent or empty list restricts nothing.
    private func allowsMechanism(where matches: (UInt64) -> Bool) -> Bool {
        guard let bytes = attributes.value(CKA.ALLOWED_MECHANISMS), !bytes.isEmpty else { return true }
        return bytes.withUnsafeBytes { raw in
            (0..<raw.count / 8).contains {
                matches(raw.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self))
            }
        }
    }
}

extension KeyPolicy {
    /// The rules of the key with this CKA_ID; nil if it is not listed.
    package func rules(ofKey identifier: [UInt8]) -> KeyRules? {
        guard let entry = keys[identifier] else { return nil }
        let kind: KeyRules.Kind =
            entry.flag(CKA.destroyedRule) ? .reserved : entry.flag(CKA.masterKeyRule) ? .master : .application
        var rules = KeyRules(kind, entry, partition: entry.partition, state: entry.keyState)
        rules.allowedDerivations = allowedDerivations
        return rules
    }
}
