import ClusterModel

// The offers do not depend on which HSMs are in service, so the meaning of a number does not change in an outage.

/// Which of the mechanisms that HSMs list are offered to applications.
package struct MechanismOffers: Sendable {
    package struct Endpoint: Sendable {
        /// Nil if unknown.
        package var vendor: String?
        /// What its token lists; nil if unknown.
        package var mechanisms: [MechanismDescription]?

        package init(vendor: String?, mechanisms: [MechanismDescription]?) {
            self.vendor = vendor
            self.mechanisms = mechanisms
        }

        fileprivate func lists(_ type: UInt64) -> Bool? { mechanisms?.contains { $0.type == type } }
    }

    /// What each endpoint may be asked for, in the order of the endpoints; nil if unknown.
    package let mechanisms: [[MechanismDescription]?]
    /// The definitions in force, in ascending order: the declarations, and the built-in ones that an endpoint may have.
    package let definitions: [VendorMechanism]
    /// Vendor mechanisms without a definition that HSMs of several vendors list. No HSM is asked for them.
    package let ambiguous: Set<UInt64>

    package init(endpoints: [Endpoint], declared: [VendorMechanism]) {
        let builtIn = VendorMechanism.builtIn.filter { definition in
            !declared.contains { $0.type == definition.type }
                && endpoints.contains {
                    definition.applies(to: $0.vendor) && $0.lists(definition.type) != false
                }
        }
        let definitions = (declared + builtIn).sorted { $0.type < $1.type }
        var vendors: [UInt64: [String?]] = [:]
        for endpoint in endpoints {
            for mechanism in endpoint.mechanisms ?? []
            where mechanism.type >= VendorMechanism.numbers.lowerBound {
                vendors[mechanism.type, default: []].append(endpoint.vendor)
            }
        }
        for definition in definitions { vendors[definition.type] = nil }
        var ambiguous: Set<UInt64> = []
        for (type, names) in vendors where names.dropFirst().contains(where: { $0 == nil || $0 != names[0] })
        {
            ambiguous.insert(type)
        }
        self.definitions = definitions
        self.ambiguous = ambiguous
        mechanisms = endpoints.map { endpoint in
            endpoint.mechanisms?.filter { mechanism in
                guard let definition = definitions.first(where: { $0.type == mechanism.type }) else {
                    return !ambiguous.contains(mechanism.type)
                        && !StatefulSignatures.mechanisms.contains(mechanism.type)
                }
                return definition.applies(to: endpoint.vendor)
            }
        }
    }
}
