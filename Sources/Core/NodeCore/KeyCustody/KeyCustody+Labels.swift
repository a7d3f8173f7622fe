import ClusterModel
import KeyCatalog

// A label is allocated only after every HSM in service has been searched for it, because a CMS that is connected
// directly may have used it. An HSM that does not answer blocks the allocation until it leaves service.

extension KeyCustody {
    /// The labels that the catalog may assign to this request, given the intents that are still in the log.
    func candidateLabels(for request: ClientRequest.GenerateKey) -> [String] {
        request.label.map { [$0] } ?? nextLabels(count: unappliedIntents.count + 1)
    }

    /// The labels that the next scan has to search for.
    func wantedLabels() -> [String] {
        let numbered = waiting.count { $0.request.label == nil }
        let labels =
            (numbered == 0
                ? [] : nextLabels(count: min(unappliedIntents.count + numbered, InventoryQuery.searches / 2)))
            + waiting.compactMap(\.request.label)
            + catalog.pendingKeys.filter { $0.adopted != nil && $0.application == nil }.map(\.label)
        let valid = labels.filter {
            (1...EndpointLimits.attributeBytes).contains($0.utf8.count) && !$0.utf8.contains(0)
        }
        return Array(valid.prefix(InventoryQuery.searches - 2))
    }

    /// The endpoints in service that have not been searched for these labels since `start`.
    func unsearchedEndpoints(for labels: [String], since start: Instant) -> [EndpointName] {
        catalog.endpointsInService.filter { name in
            guard let scan = endpoints[name]?.scan, scan.askedAt >= start else { return true }
            return scan.query.map { !labels.allSatisfy($0.labels.contains) } ?? false
        }
    }

    private func nextLabels(count: Int) -> [String] {
        let last = min(max(catalog.counters.lastLabelNumber, labelsSeen().highest), UInt64(Int64.max))
        return (1...UInt64(count)).map { KeyLabel.generated(last + $0, catalog.counters.numbering) }
    }
}
