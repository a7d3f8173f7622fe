import ClusterModel
import KeyCatalog
import ManagementModel
import OperationWire

// The checks that token hosts make for applications, for API requests that reach an HSM over the control socket.

extension ServicePart {
    /// Records that the caller was denied a use of a key, and returns the error.
    func deny(_ use: String, of key: ManagedKey, _ error: ManagementError) -> ManagementError {
        let origin = CallContext.origin
        handle.activity.keys.record(
            key.operation, deniedUse: use, actor: origin?.actor ?? AuditEvent.unknownActor,
            source: origin?.source)
        return error
    }

    /// Throws unless the API may unwrap with the HSM object that has this label. Returns its name for the audit log.
    func checkWrappingKey(
        _ label: String, _ wrapping: ForeignWrapping, in catalog: Catalog, _ requestID: RequestID
    )
        throws(ManagementError) -> String
    {
        let plain = DecoratedLabel.plain(label)
        let keys = catalog.keys.values.filter { $0.isStored(as: plain) }.sorted { $0.number < $1.number }
        func rejection(_ reason: String) -> ManagementError {
            ManagementError(
                .keyUnknown, detail: "'\(label.quotable)' cannot be used as a wrapping key: it \(reason).",
                whatToDo:
                    "Use an active key of the default partition that may unwrap, or another program's key.",
                requestID: requestID)
        }
        // Transport keys, aliases, and replicas that the catalog does not know.
        guard !keys.isEmpty || !plain.hasPrefix("HSMCluster ") else { throw rejection("is reserved") }
        for key in keys {
            if let reason = key.obstacle(toUnwrappingWith: wrapping) {
                throw deny("unwrap", of: key, rejection(reason))
            }
            guard key.permits(CKA.UNWRAP) else {
                throw deny("unwrap", of: key, .keyState(label, key.keyState, requestID: requestID))
            }
        }
        return
            "\(label.quoted) (\(keys.first.map { "key " + catalog.auditName(of: $0) } ?? "not a cluster key"))"
    }
}

extension ManagedKey {
    /// Whether its replicas have this label, or the object that it was adopted from, which has the same value.
    fileprivate func isStored(as name: String) -> Bool {
        if label == name { return state == .usable || state == .pending || isDestroyed || isQuarantined }
        guard let original = adopted?.object.label, DecoratedLabel.plain(original) == name else {
            return false
        }
        return state == .usable || lifecycle?.state == .compromised
    }

    fileprivate func obstacle(toUnwrappingWith wrapping: ForeignWrapping) -> String? {
        guard !isInternal, isFactoryKey != true else { return "is reserved" }
        guard partition == Partition.defaultSlot else { return "belongs to another partition" }
        // The caller reports a destroyed key by its state.
        guard !isDestroyed else { return nil }
        guard state == .usable else { return "has not been activated" }
        let rules = requestedAttributes
        guard rules.flag(CKA.UNWRAP) else { return "lacks CKA_UNWRAP" }
        let mechanism =
            wrapping.isRSA
            ? CKM.RSA_PKCS_OAEP : wrapping == .aesKeyWrap ? CKM.AES_KEY_WRAP : CKM.AES_KEY_WRAP_KWP
        guard rules.allowedMechanisms?.contains(mechanism) != false else {
            return "lacks \(wrapping.rawValue) in CKA_ALLOWED_MECHANISMS"
        }
        // The API has no per-operation login, and a master key cannot take the attributes of a template.
        guard !rules.flag(CKA.storedAlwaysAuthenticate) else { return "has CKA_ALWAYS_AUTHENTICATE" }
        return rules.value(CKA.UNWRAP_TEMPLATE)?.isEmpty == false ? "has CKA_UNWRAP_TEMPLATE" : nil
    }
}
