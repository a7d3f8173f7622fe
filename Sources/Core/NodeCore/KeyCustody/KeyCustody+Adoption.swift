import ClusterModel
import KeyCatalog

// Taking over a key that another program left on a token. It is the saga of generation once more: the one attempt that
// is possible is a copy of that object on its own token, and the rest (proof, copies, activation) is the same. The log
// says which object it is, so any leader can go on. A copy that comes to nothing is an orphan like any other; the
// original is not ours to touch.

extension KeyCustody {
    mutating func startAdoption(_ request: ClientRequest.AdoptKey, _ asking: Asking) {
        if rejectsForLostLabels(request.requestID, isSoftware: false, asking.ticket) { return }
        var intent = KeyIntent(
            operation: asking.freshIdentifier, requestID: request.requestID, keyStore: nil,
            algorithm: request.algorithm,
            parameters: resolved(request.parameters), createdAt: asking.askedAt,
            highestLabelSeen: 0,
            ambiguousLabel: nil, numbering: catalog.counters.numbering)
        intent.template = request.template
        // A key that an application has in the cluster keeps its name and what it may do.
        if let identity = KeyIdentity(bytes: request.source.object.identity),
            let key = catalog.keys[identity.operation], let application = key.application
        {
            intent.label = key.applicationLabel
            intent.template = application.effectiveTemplate
            intent.parameters.usage = application.masterUsage
        }
        submit(
            .beginAdoption(intent, request.source, keyCheckValue: request.keyCheckValue), for: asking.ticket)
    }

    /// Applies the defaults of the active key store.
    func resolved(_ parameters: MasterKeyParameters) -> ResolvedKeyParameters {
        ResolvedKeyParameters(parameters, defaultUsage: catalog.activeKeyStore?.usage ?? catalog.defaultUsage)
    }
}
