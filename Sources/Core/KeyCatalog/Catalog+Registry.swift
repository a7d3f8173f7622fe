import ClusterModel

// Endpoints that an operator adds to a running cluster. The catalog then says how a node opens them; a node whose
// configuration file names the same endpoint goes by its file, and what an operator withdrew goes before both.

extension Catalog {
    /// The endpoints that take part and that nodes can open without a word in their files, in order.
    package var definedEndpoints: [EndpointName] {
        endpoints.values.filter { $0.definition != nil && $0.isOpened }.map(\.name).sorted()
    }

    /// The usable keys that the endpoint could hold and has no verified replica of, by number.
    package func keysLacking(on name: EndpointName) -> KeyList {
        keysInOrder(among: unfinishedKeys).filter { $0.state == .usable && lacks($0, on: name) }
    }

    /// A request that comes again adds nothing, not even after the endpoint was removed.
    mutating func add(
        _ name: EndpointName, _ definition: EndpointDefinition, _ requestID: RequestID,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let complaint = definition.complaint { throw .outOfBounds(complaint.problem) }
        guard name.isAcceptable else { throw .outOfBounds("invalid endpoint name") }
        let known = endpoints[name]
        if let known, known.addedBy == requestID {
            guard known.definition == definition else { throw .requestConflict(requestID) }
            return .done
        }
        let isUsed = endpoints.values.contains { $0.addedBy == requestID }
        guard !isUsed else { throw .requestConflict(requestID) }
        guard known == nil || known?.withdrawal == .removed else { throw .endpointExists(name) }
        guard known != nil || endpoints.count < CatalogLimits.endpoints else {
            throw .outOfBounds("there are \(endpoints.count) endpoints already, removed ones included")
        }
        try refuseTaken(definition, for: name)
        var endpoint = EndpointRecord(name: name, isInService: false, wasInService: false)
        endpoint.definition = definition
        endpoint.addedBy = requestID
        endpoint.faultySerialNumber = known?.faultySerialNumber
        endpoint.rejectedBy = rejection(of: definition)
        store(endpoint, &changes)
        return .done
    }

    /// Two endpoints on one token would count one copy of a key twice.
    func refuseTaken(
        _ definition: EndpointDefinition, for name: EndpointName
    ) throws(CatalogRefusal) {
        for other in definedEndpoints where other != name {
            guard let record = endpoints[other], record.definition?.opensTheSame(as: definition) == true,
                // Of one that is only tried out, no more than its PIN is in the way.
                record.takesPart || record.loginClaim != nil
            else { continue }
            throw .tokenTaken(by: other)
        }
    }
}
