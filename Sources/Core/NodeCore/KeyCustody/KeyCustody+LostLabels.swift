import ClusterModel
import KeyCatalog

// After a rollback, the leader searches every HSM, in service or not, for the labels of master keys that the catalog
// has lost. It logs the highest one, so that the label stays reserved when its HSMs are unavailable later.

extension KeyCustody {
    mutating func advanceLabelSearch() {
        guard catalog.needsLabelSearch, catalog.unsearchableEndpoints.isEmpty else { return }
        let names = endpointsToSearch
        guard !names.isEmpty, names.allSatisfy(hasBeenSearched) else { return }
        var found = ReservedLabels()
        for object in names.flatMap({ endpoints[$0]?.scan?.labelled ?? [] }) {
            guard let identity = KeyIdentity(bytes: object.identity), catalog.keys[identity.operation] == nil
            else { continue }
            found.include(KeyLabel.read(object.label, catalog.counters.numbering))
        }
        let foundApplicationKeys = names.contains { name in
            endpoints[name]?.scan?.objects.contains(where: isLostApplicationKey) == true
        }
        proposeRecovery("label search", .finishLabelSearch(found, foundApplicationKeys: foundApplicationKeys))
    }

    /// Whether the search is likely to end without an operator.
    var isLabelSearchProgressing: Bool {
        catalog.unsearchableEndpoints.isEmpty
            && endpointsToSearch.allSatisfy { known.isReachable($0) || known.mayBecomeUsable($0) }
    }

    /// Rejects a request for a new key that is proposed without waiting for the search. Returns whether it did.
    mutating func rejectsForLostLabels(_ requestID: RequestID, isSoftware: Bool, _ ticket: Ticket) -> Bool {
        guard catalog.key(ofRequest: requestID) == nil,
            let refusal = catalog.lostLabelsRefusal(isSoftware: isSoftware)
        else { return false }
        answer(ticket, .refused(.catalog(.recovery(refusal))))
        return true
    }

    private func isLostApplicationKey(_ object: KeyObject) -> Bool {
        guard object.label.hasPrefix(ObjectLabel.prefix), let identity = KeyIdentity(bytes: object.identity),
            !identity.operation.isReserved
        else { return false }
        return catalog.keys[identity.operation]?.isQuarantined ?? true
    }

    private var endpointsToSearch: [EndpointName] {
        Set(catalog.presentEndpoints + known.allEndpointNames).filter { !known.isRemoved($0) }.sorted()
    }

    private func hasBeenSearched(_ name: EndpointName) -> Bool {
        // A zeroized token can be scanned, but finding nothing there proves nothing.
        endpoints[name]?.scan?.isComplete == true
            && (catalog.endpoints[name]?.transportKey == nil || recovery.intact.contains(name))
    }
}
