// The names by which the API, the command line and the console select a key type with its size or curve.

import ClusterModel

/// A variant of a key type, such as `aes256` or `p256`.
package struct ApplicationKeyType: RawRepresentable, Hashable, Sendable, Codable, CaseIterable {
    package let kind: ApplicationKey.Kind
    package let variant: KeyTypeDescriptor.Variant

    package static let allCases = ApplicationKey.Kind.allCases.flatMap { kind in
        kind.descriptor.variants.map { ApplicationKeyType(kind, $0) }
    }

    private init(_ kind: ApplicationKey.Kind, _ variant: KeyTypeDescriptor.Variant) {
        self.kind = kind
        self.variant = variant
    }

    package init?(rawValue: String) {
        guard let type = Self.allCases.first(where: { $0.rawValue == rawValue }) else { return nil }
        self = type
    }

    package var rawValue: String { variant.name }

    /// The uses that a request may name.
    var uses: [ApplicationKeyUse] {
        ApplicationKeyUse.allCases.filter { kind.supportedUses.contains($0.attribute) }
    }
}

extension ApplicationKeyType: CustomStringConvertible {
    package var description: String { rawValue }
}
