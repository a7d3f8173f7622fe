import ClusterModel

// Two objects of one key on one token. An import looks for its key before and after it unwraps; one whose token host
// is killed in between leaves a second object with the same CKA_ID. That is no second key, but it would survive the
// first one's removal, and it cost room. As with orphans, the removal is logged before it is made.

/// Surplus objects of one usable key on one endpoint.
package struct Duplicate: Hashable, Sendable, Codable {
    /// Where they lie.
    package var endpoint: EndpointName
    /// The CKA_ID that all of them bear.
    package var identity: KeyIdentity
    /// The key's label.
    package var label: String
    /// How far the removal of all but one has come.
    package var state: Orphan.State
}

extension Catalog {
    /// The duplicates that are not removed yet, by `Orphan.rowKey`, in order.
    package var openDuplicates: [String] {
        duplicates.keys.sorted().filter { duplicates[$0]?.state != .destroyed }
    }

    /// Whether objects with this identity on the endpoint are replicas of a usable key: all but one are surplus there.
    package func isReplica(_ identity: KeyIdentity, on endpoint: EndpointName) -> Bool {
        guard let key = keys[identity.operation], key.state == .usable else { return false }
        return key.generated?.identity == identity && key.replicas[endpoint]?.isVerified == true
    }

    mutating func reportDuplicate(
        _ endpoint: EndpointName, _ identity: KeyIdentity, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        _ = try presentEndpoint(endpoint)
        guard isReplica(identity, on: endpoint), let key = keys[identity.operation] else {
            throw .notADuplicate(identity)
        }
        let known = duplicates[Orphan.rowKey(endpoint, identity)]
        if let known, known.state != .destroyed { return .done }
        store(
            Duplicate(endpoint: endpoint, identity: identity, label: key.label, state: .reported), &changes)
        return .done
    }

    mutating func moveDuplicate(
        _ endpoint: EndpointName, _ identity: KeyIdentity, to state: Orphan.State,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var duplicate = duplicates[Orphan.rowKey(endpoint, identity)] else {
            throw .notADuplicate(identity)
        }
        duplicate.state = state
        store(duplicate, &changes)
        return .done
    }

    mutating func forgetDuplicates(on endpoint: EndpointName, _ changes: inout [RowChange]) {
        for rowKey in duplicates.keys.sorted() where duplicates[rowKey]?.endpoint == endpoint {
            duplicates[rowKey] = nil
            changes.append(Table.duplicates.deletion(of: rowKey))
        }
    }

    private mutating func store(_ record: Duplicate, _ changes: inout [RowChange]) {
        let rowKey = Orphan.rowKey(record.endpoint, record.identity)
        duplicates[rowKey] = record
        changes.append(Table.duplicates.row(record))
    }
}
