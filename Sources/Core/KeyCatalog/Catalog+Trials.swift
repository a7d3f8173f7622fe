import ClusterModel

// An endpoint is tried out before it is added: the nodes open it as they would any other, and one of them tries the
// PIN. It takes no part meanwhile. What stays is the word of a token that rejected a PIN, so that no node tries it
// there again under whatever name.

extension Catalog {
    /// Has the nodes open it; without a definition, that is over.
    mutating func tryOut(
        _ name: EndpointName, _ definition: EndpointDefinition?, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        let known = endpoints[name]
        guard let definition else {
            // Whoever tries the PIN just now has to say first how that ends.
            guard known?.withdrawal == .trial, var endpoint = known, endpoint.loginClaim == nil else {
                return .done
            }
            guard endpoint.rejectedBy != nil else {
                endpoints[name] = nil
                changes.append(Table.endpoints.deletion(of: name.rawValue))
                return .done
            }
            endpoint.withdrawal = .tried
            store(endpoint, &changes)
            return .done
        }
        if let complaint = definition.complaint { throw .outOfBounds(complaint.problem) }
        guard known?.takesPart != true, known?.withdrawal != .removed else { throw .endpointExists(name) }
        guard known != nil || endpoints.count < CatalogLimits.endpoints else {
            throw .outOfBounds("there are \(endpoints.count) endpoints already, removed ones included")
        }
        try refuseTaken(definition, for: name)
        if known?.withdrawal == .trial, known?.definition == definition { return .done }
        var endpoint = EndpointRecord(name: name, isInService: false, wasInService: false)
        endpoint.withdrawal = .trial
        endpoint.definition = definition
        endpoint.rejectedBy = rejection(of: definition)
        store(endpoint, &changes)
        return .done
    }

    /// The node whose PIN the token rejected when it was tried out.
    func rejection(of definition: EndpointDefinition) -> NodeID? {
        trials(of: definition).compactMap(\.rejectedBy).min()
    }

    /// An operator has corrected the PIN of the endpoint, which is also that of the trials of its token.
    mutating func forgetTrials(of name: EndpointName, _ changes: inout [RowChange]) {
        guard let definition = endpoints[name]?.definition else { return }
        for trial in trials(of: definition).map(\.name).sorted() where endpoints[trial]?.withdrawal == .tried
        {
            endpoints[trial] = nil
            changes.append(Table.endpoints.deletion(of: trial.rawValue))
        }
    }

    private func trials(of definition: EndpointDefinition) -> [EndpointRecord] {
        endpoints.values.filter {
            [.trial, .tried].contains($0.withdrawal) && $0.definition?.hasSameSelector(as: definition) == true
        }
    }
}
