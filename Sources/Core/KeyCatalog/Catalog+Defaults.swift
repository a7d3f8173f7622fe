import ClusterModel

// Chooses the template defaults of the cluster. They are those of the HSM that was measured first, so adding an HSM
// changes nothing for applications.

/// An HSM's template defaults. They stay in force while its capability record is renewed.
package struct RecordedDefaults: Hashable, Sendable, Codable {
    var defaults: TemplateDefaults
    var revision: String?
    /// Orders the HSMs by their first measurement.
    package var rank: UInt64
}

extension RecordedDefaults {
    /// For each origin, the others in the order of their similarity.
    private static let substitutes: [(origin: TemplateDefaults.Origin, others: [TemplateDefaults.Origin])] = [
        (.created, [.unwrapped, .generated]), (.unwrapped, [.created]), (.generated, [.unwrapped]),
        (.derived, [.derivedFromReadable, .unwrapped]), (.derivedFromReadable, [.derived]),
    ]

    /// An HSM that has refused one way of creating a key in the trial may serve it for an application, as with another
    /// mechanism or by unwrapping a plaintext key. Its own similar defaults then fit better than those of another make.
    fileprivate var estimated: TemplateDefaults {
        var result: TemplateDefaults = defaults
        for (origin, others) in Self.substitutes {
            let isDerived: Bool = origin == .derived || origin == .derivedFromReadable
            var similar: TemplateDefaults = TemplateDefaults()
            for other in others {
                for var row in result.rows
                where row.origin == other && (!isDerived || row.objectClass == CKO.SECRET_KEY) {
                    row.origin = origin
                    similar.rows.append(row)
                }
            }
            result.complete(with: similar)
        }
        return result
    }
}

extension Catalog {
    /// The defaults that session keys get on every route. Empty until an HSM has been measured.
    package var commonTemplateDefaults: TemplateDefaults {
        var common: TemplateDefaults = TemplateDefaults()
        for record in measuredDefaults { common.complete(with: record.estimated) }
        if separatesUses { common.separateUses() }
        return common
    }

    /// What each HSM has to add to the templates of session keys, by endpoint name. Empty if all are of one make.
    package var templateDefaults: [String: TemplateDefaults] {
        let present: [EndpointRecord] = presentEndpoints.compactMap { endpoints[$0] }
        let measured: [RecordedDefaults] = measuredDefaults
        let common: TemplateDefaults = commonTemplateDefaults
        // An HSM that exchanges no keys may never be measured.
        guard let oldest = measured.first,
            measured.contains(where: { $0.defaults != oldest.defaults || $0.revision != oldest.revision })
                || common.separatesUses
                    && present.contains(where: { $0.profile?.has(.noWrapWithDecrypt) != true })
                || present.contains(where: { $0.profile?.level == .keeps && $0.templateDefaults == nil })
        else { return [:] }
        return present.reduce(into: [:]) { result, endpoint in
            let own: RecordedDefaults? = endpoint.templateDefaults
            // What the oldest HSM has refused in a trial may still work for an application.
            result[endpoint.name.rawValue] =
                own?.defaults == oldest.defaults
                ? TemplateDefaults() : common.differences(from: own?.defaults ?? TemplateDefaults())
            if common.separatesUses { result[endpoint.name.rawValue]?.separateUses() }
        }
    }

    /// Oldest first.
    private var measuredDefaults: [RecordedDefaults] {
        presentEndpoints.compactMap { endpoints[$0]?.templateDefaults }.sorted { $0.rank < $1.rank }
    }

    /// Whether the oldest HSM refuses keys that wrap and decrypt.
    private var separatesUses: Bool {
        guard let oldest = measuredDefaults.first else { return false }
        return presentEndpoints.contains {
            endpoints[$0]?.templateDefaults == oldest && profile(of: $0).has(.noWrapWithDecrypt)
        }
    }

    func recordDefaults(of entry: KeyCapabilities, in endpoint: inout EndpointRecord) {
        guard let defaults = entry.defaults else { return }
        let last: UInt64 = endpoints.values.compactMap { $0.templateDefaults?.rank }.max() ?? 0
        endpoint.templateDefaults = RecordedDefaults(
            defaults: defaults, revision: entry.revision, rank: endpoint.templateDefaults?.rank ?? last + 1)
    }
}
