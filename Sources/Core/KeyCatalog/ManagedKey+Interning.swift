import ClusterModel

// Each attribute value is an allocation of 48 bytes, and most are the same few flags and numbers in every key.

extension ManagedKey {
    private static let commonValues = Set(
        [false, true].map { ObjectAttribute(0, $0).value }
            + (0...64).map { ObjectAttribute(0, number: $0).value })

    /// Makes common attribute values share their storage with those of other keys.
    mutating func internAttributes() {
        func interned(_ attributes: [ObjectAttribute]) -> [ObjectAttribute] {
            attributes.map { attribute in
                Self.commonValues.firstIndex(of: attribute.value)
                    .map { ObjectAttribute(attribute.type, Self.commonValues[$0]) } ?? attribute
            }
        }
        guard var application else { return }
        application.template = interned(application.template)
        application.publicTemplate = application.publicTemplate.map(interned)
        self.application = application
    }
}
