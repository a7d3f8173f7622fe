// The bodies of requests about master keys that come from elsewhere: wrapped, or found on a token.

import ClusterModel

/// The body of POST /v1/master-keys/import-wrapped.
package struct ImportWrappedKey: MasterKeyBody {
    package struct Source: CheckedBody {
        @JSONMember<KeyAlgorithm> package var algorithm: KeyAlgorithm
        /// The wrapped key.
        @JSONMember<Bytes> package var wrapped: [UInt8]
        @JSONMember<ForeignWrapping> package var wrapping: ForeignWrapping
        /// The label of the key that unwraps it, on the HSM.
        package var wrappingKey: String
        /// The key's check value, three to eight bytes.
        @JSONMember<Bytes> package var checkValue: [UInt8]
        /// The endpoint that has the wrapping key; nil for whichever has it.
        package var endpoint: EndpointName?
        /// What a supplier's factory key is called, which never becomes the key in use; nil for a master key.
        package var supplier: String?

        package enum CodingKeys: String, CodingKey, CaseIterable {
            case algorithm, wrapped, wrapping, wrappingKey, checkValue, endpoint, supplier
        }

        /// Throws `invalid-request` when a value is out of bounds.
        package func validate() throws(ManagementError) {
            try SupplierKeyName.check(supplier)
            guard (16...WrappedMasterKey.wrappedBytes).contains(wrapped.count) else {
                throw .invalid(
                    "the wrapped key has \(wrapped.count) bytes",
                    "Provide 16 to \(WrappedMasterKey.wrappedBytes) bytes.")
            }
            try ImportWrappedKey.check(label: wrappingKey, "the wrapping key's label")
            let allowed = CeremonyLimits.checkValueBytes
            guard allowed.contains(checkValue.count) else {
                throw .invalid(
                    "the check value has \(checkValue.count) bytes",
                    """
                    Provide the first \(allowed.lowerBound) to \(allowed.upperBound) bytes of an encrypted zero \
                    block.
                    """
                )
            }
        }
    }

    package var source: Source
    package var common: MasterKeyMembers

    package init(source: Source, common: MasterKeyMembers) { (self.source, self.common) = (source, common) }

    package init(
        algorithm: KeyAlgorithm, parameters: MasterKeyParameters = .init(), wrapped: [UInt8],
        wrapping: ForeignWrapping, wrappingKey: String, checkValue: [UInt8], endpoint: EndpointName? = nil,
        supplier: String? = nil
    ) {
        source = Source(
            algorithm: algorithm, wrapped: wrapped, wrapping: wrapping, wrappingKey: wrappingKey,
            checkValue: checkValue, endpoint: endpoint, supplier: supplier)
        common = MasterKeyMembers(parameters)
    }

    static func check(label: String, _ what: String) throws(ManagementError) {
        guard (1...EndpointLimits.attributeBytes).contains(label.utf8.count),
            label.unicodeScalars.allSatisfy({ !$0.isControl })
        else { throw .invalid("\(what) is empty, too long or not printable", "Correct it.") }
    }

    package enum Bytes: HexFormat {
        package static let malformed = ManagementError.invalid(
            "the key or its check value is not hexadecimal", "Correct it.")
    }
}

/// What stands on the endpoints that the cluster did not make.
package struct Discovery: Hashable, Sendable, Codable {
    /// The keys, by endpoint and label.
    package var keys: [DiscoveredKey]
    /// How labels are read, as decided: `decimal` or `hexadecimal`; nil before a decision.
    package var numbering: String?
    /// Endpoints that the node could not look at, with the reason.
    package var unseen: [UnseenEndpoint]

    package init(keys: [DiscoveredKey], numbering: String?, unseen: [UnseenEndpoint]) {
        self.keys = keys
        self.numbering = numbering
        self.unseen = unseen
    }

    /// An endpoint that could not be looked at.
    package struct UnseenEndpoint: Hashable, Sendable, Codable {
        package var endpoint: EndpointName
        /// Why.
        package var reason: String
        package init(endpoint: EndpointName, reason: String) {
            self.endpoint = endpoint
            self.reason = reason
        }
    }
}

/// One master key object that the cluster did not make.
package struct DiscoveredKey: Hashable, Sendable, Codable {
    package var endpoint: EndpointName
    /// The label as the token gives it.
    package var label: String
    /// The CKA_ID in hexadecimal.
    package var id: String
    /// The algorithm; nil when the token does not tell.
    package var algorithm: String?
    /// The check value; nil when the object may neither encrypt nor derive.
    package var kcv: String?
    /// Whether it may be copied to other endpoints.
    package var extractable: Bool
    /// How the label reads: `copied`, `generated`, `ambiguous` (an operator has to decide), `adopted` (the cluster has
    /// it) or
    /// `application` (a key that an application has in the cluster, and that is no master key yet).
    package var reading: String
    /// Why it could not be examined.
    package var error: String?

    package init(
        endpoint: EndpointName, label: String, id: String, algorithm: String?, kcv: String?,
        extractable: Bool,
        reading: String, error: String? = nil
    ) {
        self.endpoint = endpoint
        self.label = label
        self.id = id
        self.algorithm = algorithm
        self.kcv = kcv
        self.extractable = extractable
        self.reading = reading
        self.error = error
    }
}

/// The body of POST /v1/master-keys/adopt.
package struct AdoptMasterKey: MasterKeyBody {
    package struct Source: CheckedBody {
        package var endpoint: EndpointName
        /// The label as `discover` shows it.
        package var label: String
        /// The CKA_ID in hexadecimal; nil when only one key there bears the label.
        package var id: String?
        /// The algorithm; nil when the token tells it.
        @JSONMember<KeyAlgorithm?> package var algorithm: KeyAlgorithm?
        /// The check value, as whoever made the key has it on paper.
        @JSONMember<Uppercase> package var checkValue: String
        /// Accept a key that cannot be replicated.
        package var allowSingleReplica: Bool?

        package enum CodingKeys: String, CodingKey, CaseIterable {
            case endpoint, label, id, algorithm, checkValue, allowSingleReplica
        }

        /// Throws `invalid-request` when a value is out of bounds.
        package func validate() throws(ManagementError) {
            try ImportWrappedKey.check(label: label, "the label")
            let digits: String = KeyProof.isSubstitute(checkValue) ? "0" + checkValue.dropFirst() : checkValue
            guard Hex.decode(digits)?.count == 3 else {
                throw .invalid(
                    "the check value is not six hexadecimal digits",
                    "Use the first six digits of the check value in the key owner's records.")
            }
            guard
                id.map({ Hex.decode($0).map { $0.count <= EndpointLimits.attributeBytes } ?? false }) ?? true
            else {
                throw .invalid("the id is not hexadecimal, or too long", "Use the value shown by 'discover'.")
            }
        }
    }

    package var source: Source
    package var common: MasterKeyMembers

    package init(source: Source, common: MasterKeyMembers) { (self.source, self.common) = (source, common) }

    package init(
        endpoint: EndpointName, label: String, id: String? = nil, algorithm: KeyAlgorithm? = nil,
        checkValue: String, parameters: MasterKeyParameters = .init()
    ) {
        source = Source(
            endpoint: endpoint, label: label, id: id, algorithm: algorithm,
            checkValue: checkValue.uppercased())
        common = MasterKeyMembers(parameters)
    }

    package enum Uppercase: MemberFormat {
        package static func parse(_ text: String) -> String { text.uppercased() }
        package static func json(_ text: String) -> String? { text }
    }
}

/// The answer to POST /v1/keys/recover.
package struct KeyRecovery: Hashable, Sendable, Codable {
    /// The labels of keys that were taken over, as they are on the tokens.
    package var recovered: [String]
    /// Keys that were not, and why.
    package var left: [LeftKey]
    /// How many the request had no time for.
    package var remaining: Int
    /// Endpoints that the node could not look at, with the reason.
    package var unseen: [Discovery.UnseenEndpoint]

    package init(
        recovered: [String] = [], left: [LeftKey] = [], remaining: Int = 0,
        unseen: [Discovery.UnseenEndpoint] = []
    ) {
        self.recovered = recovered
        self.left = left
        self.remaining = remaining
        self.unseen = unseen
    }

    /// A key that could not be taken over.
    package struct LeftKey: Hashable, Sendable, Codable {
        package var label: String
        package var endpoint: EndpointName
        /// Why.
        package var reason: String

        package init(label: String, endpoint: EndpointName, reason: String) {
            self.label = label
            self.endpoint = endpoint
            self.reason = reason
        }
    }
}

/// The body of POST /v1/master-keys/numbering.
package struct DecideNumbering: CheckedBody {
    /// Whether labels are hexadecimal numbers.
    @JSONMember<Scheme> package var isHexadecimal: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case isHexadecimal = "numbering"
    }

    package init(isHexadecimal: Bool) { self.isHexadecimal = isHexadecimal }

    package enum Scheme: MemberFormat {
        package static func parse(_ name: String) throws(ManagementError) -> Bool {
            guard ["decimal", "hexadecimal"].contains(name) else {
                throw .invalid("'\(name.quotable)' is not a numbering scheme", "Use decimal or hexadecimal.")
            }
            return name == "hexadecimal"
        }
        package static func json(_ isHexadecimal: Bool) -> String? {
            isHexadecimal ? "hexadecimal" : "decimal"
        }
    }
}
