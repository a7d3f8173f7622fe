import ClusterModel

// What the catalog keeps about the correctness of an HSM's results.

/// Why an HSM was taken out of service for wrong results. Times are in seconds since 1970.
package struct EndpointFault: Hashable, Sendable, Codable {
    package var reason: String
    /// When it last passed a known-answer test; nil if it never has.
    package var suspectSince: Int64?
    package var detectedAt: Int64
    /// The keys and cards of the disputed and the unchecked results in that period.
    package var keys: [String]
    package var cards: [String]

    /// The most keys, and the most cards, in one record.
    package static let names = 32

    package init(reason: String, suspectSince: Int64?, detectedAt: Int64, keys: [String], cards: [String]) {
        self.reason = reason
        self.suspectSince = suspectSince
        self.detectedAt = detectedAt
        self.keys = keys
        self.cards = cards
    }

    private static let failedTest = "it failed the known-answer test of "

    package static func reason(forFailing functions: [String]) -> String {
        failedTest + functions.joined(separator: ", ")
    }

    /// The parts of the known-answer test that it has failed, if that is the reason.
    package var failedFunctions: [String] {
        guard reason.hasPrefix(Self.failedTest) else { return [] }
        return reason.dropFirst(Self.failedTest.count).split(separator: ",").map {
            String($0.drop { $0 == " " })
        }
    }

    package var summary: String {
        func list(_ kind: String, _ names: [String]) -> String {
            guard !names.isEmpty else { return "" }
            let items = names.map { names.count > 1 && $0.contains(",") ? "(\($0))" : $0 }
            return "; \(kind) \(items.joined(separator: ", "))"
                + (names.count < Self.names ? "" : " and possibly more")
        }
        let start = suspectSince.map { Timestamp.text(secondsSince1970: $0) } ?? "its enrolment"
        return "\(reason); suspect from \(start) to \(Timestamp.text(secondsSince1970: detectedAt))"
            + list("keys", keys) + list("cards", cards)
    }
}

/// The running totals of an endpoint's checks. Times are in seconds since 1970.
package struct ResultCheckRecord: Hashable, Sendable, Codable {
    package var testPassedAt: Int64?
    /// The master key results that no second HSM has confirmed.
    package var uncheckedResults: UInt64 = 0
    package var lastUncheckedAt: Int64?

    package init() {}
}

extension Catalog {
    /// What audit records about the use of a key call it.
    package func auditName(of key: ManagedKey) -> String {
        key.application == nil
            ? key.label
            : "\(key.number), \(key.applicationLabel.quoted), partition \(partitions.name(of: key.partition))"
    }

    /// Whether its token has left the cluster as faulty, under any name, and has not served since.
    /// - Parameter serialNumber: That of the token that is present, for an endpoint that is not enrolled yet.
    package func needsEntryTest(_ endpoint: EndpointRecord, serialNumber: String? = nil) -> Bool {
        guard !endpoint.wasInService else { return false }
        guard let serial = endpoint.serialNumber ?? serialNumber else {
            return endpoint.faultySerialNumber != nil
        }
        return endpoints.values.contains { $0.faultySerialNumber == serial }
    }

    /// Withdraws the endpoint like a drain, so that only an operator returns it.
    mutating func record(_ fault: EndpointFault, of name: EndpointName, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        guard fault.keys.count <= EndpointFault.names, fault.cards.count <= EndpointFault.names else {
            throw .outOfBounds("too many keys or cards")
        }
        guard try presentEndpoint(name).takesPart else { throw .endpointUnknown(name) }
        _ = try drain(name, &changes)
        var endpoint = try presentEndpoint(name)
        guard endpoint.fault == nil else { return }
        (endpoint.fault, endpoint.reason) = (fault, cut(fault.reason))
        store(endpoint, &changes)
        suspectEscrow(of: recovery.escrow.keys.sorted(), &changes) { $0.source == name }
    }
}
