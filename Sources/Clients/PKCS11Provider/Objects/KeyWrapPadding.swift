// Sends CKM_AES_KEY_WRAP_PAD to HSMs that pad differently from the cluster, where its usual HSMs cannot serve the call.

internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

extension Library {
    /// Both paddings of CKM_AES_KEY_WRAP_PAD have an integrity check, so an HSM accepts only keys with its own.
    func unwrapWithOtherPaddings(
        _ object: SessionObject, after first: Refusal, check: CallCheck?, in view: DirectoryView
    ) throws(Refusal) {
        guard
            case .unwrap(let key, var mechanism, let wrapped, let template) = object.recipe.withLock({ $0 }),
            mechanism.mechanism.type == CKM.AES_KEY_WRAP_PAD
        else { throw first }
        func unwrap(with mechanism: FlatMechanism) throws(Refusal) {
            object.recipe.withLock {
                $0 = .unwrap(unwrappingKey: key, mechanism, wrapped: wrapped, template: template)
            }
            try createFromRecipe(object, check: check, in: view)
        }
        if let equivalent = view.equivalent(of: mechanism, after: first),
            (try? unwrap(with: equivalent)) != nil
        {
            return
        }
        var refusal: Refusal = first
        for padding in view.table.otherPaddings {
            mechanism.padding = padding
            do throws(Refusal) {
                return try unwrap(with: mechanism)
            } catch {
                // The wrapped key is not known to be invalid until the HSMs that may have wrapped it say so too.
                let isOpen: Bool =
                    error.failure != .invalidInput && (error.isTemporary || error.origin == .module)
                if refusal.failure == .invalidInput, padding.mayHaveBeenUsed, isOpen { refusal = error }
                // The HSMs so far lack the unwrapping key.
                if refusal.failure == .missingMechanism { refusal = error }
            }
        }
        throw refusal
    }
}

extension DirectoryView {
    /// The mechanism with which another HSM gives the cluster's format, if the usual HSMs may lack one of the keys.
    func equivalent(of mechanism: FlatMechanism, after error: Refusal) -> FlatMechanism? {
        guard mechanism.mechanism == WireMechanism(CKM.AES_KEY_WRAP_PAD, .none), mechanism.padding == nil,
            error.mayShowSeparateKeys, table.padsAsRFC5649, self.mechanism(CKM.AES_KEY_WRAP_KWP) != nil
        else { return nil }
        return FlatMechanism(mechanism: WireMechanism(CKM.AES_KEY_WRAP_KWP, .none))
    }

    /// Whether only HSMs that pad differently from this mechanism have the key.
    func hasOnlyOtherPadding(_ key: KeySource, than mechanism: FlatMechanism) -> Bool {
        guard mechanism.mechanism.type == CKM.AES_KEY_WRAP_PAD, !table.otherPaddings.isEmpty else {
            return false
        }
        let present: EndpointSet = routes(having: key)
        return !present.isEmpty
            && present.intersection(table.routes(offering: mechanism.routingNumber)).isEmpty
    }

    /// The padding with which a key wraps if it cannot get to the usual HSMs. An outage must never change the format of
    /// a wrapped key, so this depends only on where the key can be, and not on where it is at the moment.
    func otherPadding(for mechanism: FlatMechanism, wrappingKey: KeySource) -> OtherPadding? {
        guard mechanism.mechanism.type == CKM.AES_KEY_WRAP_PAD, needsOtherPadding(wrappingKey) else {
            return nil
        }
        let holders: EndpointSet = holders(of: [wrappingKey])
        return table.otherPaddings.first {
            !table.routes(offering: $0.routingNumber).intersection(holders).isEmpty
        }
    }

    private func needsOtherPadding(_ source: KeySource) -> Bool {
        switch source {
        case .token(let number): return key(number: number)?.flags.contains(.otherPadding) == true
        case .session(let object):
            let recipe: Recipe = object.recipe.withLock { $0 }
            return recipe.mechanism?.padding != nil || recipe.sources.contains { needsOtherPadding($0) }
        }
    }
}
