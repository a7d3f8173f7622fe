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

extension Catalog {
    /// What each HSM has to add to the templates of session keys, by endpoint name. Empty if all are of one make.
    package var templateDefaults: [String: TemplateDefaults] {
        let present: [EndpointRecord] = presentEndpoints.compactMap { endpoints[$0] }
        let measured: [RecordedDefaults] = present.compactMap(\.templateDefaults).sorted { $0.rank < $1.rank }
        let separating: [EndpointRecord] = present.filter { $0.profile?.has(.noWrapWithDecrypt) == true }
        let separatesUses: Bool = separating.contains { $0.templateDefaults == measured.first }
        // An HSM that exchanges no keys gets no trials.
        guard let oldest = measured.first,
            measured.contains(where: { $0.defaults != oldest.defaults || $0.revision != oldest.revision })
                || separatesUses && separating.count < present.count
                || present.contains(where: { $0.profile?.level == .keeps })
        else { return [:] }
        var common: TemplateDefaults = TemplateDefaults()
        for record in measured { common.complete(with: record.defaults) }
        return present.reduce(into: [:]) { result, endpoint in
            let own: RecordedDefaults? = endpoint.templateDefaults
            // What the oldest HSM has refused in a trial may still work for an application.
            result[endpoint.name.rawValue] =
                own?.defaults == oldest.defaults
                ? TemplateDefaults() : common.differences(from: own?.defaults ?? TemplateDefaults())
            if separatesUses { result[endpoint.name.rawValue]?.separateUses() }
        }
    }

    func recordDefaults(of entry: KeyCapabilities, in endpoint: inout EndpointRecord) {
        guard let defaults = entry.defaults else { return }
        let last: UInt64 = endpoints.values.compactMap { $0.templateDefaults?.rank }.max() ?? 0
        endpoint.templateDefaults = RecordedDefaults(
            defaults: defaults, revision: entry.revision, rank: endpoint.templateDefaults?.rank ?? last + 1)
    }
}
