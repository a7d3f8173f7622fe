// Limits on requests, and the bodies that create a key store and a master key.

import ClusterModel

/// Bounds on what a request may hold.
package enum ManagementLimits {
    /// The most bytes of a request body.
    package static let bodyBytes = 65_536
    /// The most bytes of a key's comment.
    package static let commentBytes = 256
    /// The most bytes of a key store's name.
    package static let keyStoreNameBytes = 64
    /// The most bytes of a key's label.
    package static let keyLabelBytes = 512
    /// The most bytes of a node's address.
    package static let addressBytes = 300
    /// The most replicas that a key store may ask for.
    package static let replicas = 32
    /// The most bytes of foreign text that an error message repeats.
    package static let quotedBytes = 64
}

/// The body of POST /v1/key-stores.
package struct CreateKeyStore: CheckedBody {
    /// The name: letters, digits, spaces, `.`, `_`, `-`; at most 64 bytes.
    package var name: String
    /// How many verified replicas a key needs; nil takes the cluster's configured minimum.
    package var minimumReplicas: Int?
    @JSONMember<Format.OmitDefault<KeyStoreKind>> package var kind: KeyStoreKind
    /// What its keys may do where nobody says; nil for deriving only.
    @JSONMember<KeyUsage?> package var use: KeyUsage?

    package enum CodingKeys: String, CodingKey, CaseIterable { case name, minimumReplicas, kind, use }

    /// Puts a request together. `validate` tells whether it is acceptable.
    package init(
        name: String, minimumReplicas: Int? = nil, kind: KeyStoreKind = .hsm, use: KeyUsage? = nil
    ) {
        self.use = use
        self.name = name
        self.minimumReplicas = minimumReplicas
        self.kind = kind
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        let bytes = Array(name.utf8)
        guard !bytes.isEmpty, bytes.count <= ManagementLimits.keyStoreNameBytes else {
            throw .invalid(
                "name has \(bytes.count) bytes",
                "Use a name of 1 to \(ManagementLimits.keyStoreNameBytes) bytes.")
        }
        guard bytes.allSatisfy({ NameAlphabet.contains($0) || $0 == 0x20 }), bytes.first != 0x20,
            bytes.last != 0x20
        else {
            throw .invalid(
                "name contains an invalid character",
                "Use letters, digits, '.', '_', '-' and inner spaces, such as 'HSM Keystore'.")
        }
        if let minimumReplicas, !(1...ManagementLimits.replicas).contains(minimumReplicas) {
            throw .invalid(
                "minimumReplicas is \(minimumReplicas)",
                "Use a number from 1 to \(ManagementLimits.replicas), or omit it.")
        }
        guard kind == .hsm || minimumReplicas == nil else {
            throw .invalid(
                "a software key store has no replicas on endpoints", "Omit minimumReplicas.")
        }
    }
}

/// The body of POST /v1/master-keys.
package struct GenerateMasterKey: MasterKeyBody {
    package struct Source: CheckedBody {
        /// The algorithm; in JSON `aes128`, `aes256` or `des-ede3`, in either case.
        @JSONMember<KeyAlgorithm.Generated> package var algorithm: KeyAlgorithm
        /// The kind of key store that makes it; nil for that of the active one.
        @JSONMember<KeyStoreKind?> package var kind: KeyStoreKind?

        package enum CodingKeys: String, CodingKey, CaseIterable { case algorithm, kind }
    }

    package var source: Source
    package var common: MasterKeyMembers

    package init(source: Source, common: MasterKeyMembers) { (self.source, self.common) = (source, common) }

    package init(
        algorithm: KeyAlgorithm, parameters: MasterKeyParameters = .init(), kind: KeyStoreKind? = nil
    ) {
        source = Source(algorithm: algorithm, kind: kind)
        common = MasterKeyMembers(parameters)
    }
}

extension Unicode.Scalar {
    /// True for what a terminal or a log might act on: C0, DEL, C1, line separators and bidi controls.
    package var isControl: Bool {
        switch properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: true
        // Names in several scripts need the joiners; a terminal does nothing with them.
        case .format: value != 0x200C && value != 0x200D
        default: false
        }
    }
}

extension String {
    /// This text made fit for a message: one line, no control characters, at most
    /// `ManagementLimits.quotedBytes` bytes.
    package var quotable: String {
        // Nearly all are.
        if utf8.count <= ManagementLimits.quotedBytes, utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) {
            return self
        }
        var text = ""
        for scalar in unicodeScalars {
            let piece = scalar.isControl ? "?" : String(scalar)
            guard text.utf8.count + piece.utf8.count <= ManagementLimits.quotedBytes else {
                return text + "…"
            }
            text += piece
        }
        return text
    }
}
