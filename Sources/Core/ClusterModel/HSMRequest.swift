// Endpoint requests that examine an HSM and take over the objects on it. Only token hosts that set
// `TokenDescription.servesHSMRequests` understand them.

package enum HSMRequest: Hashable, Sendable, Codable {
    /// Try every operation that the cluster needs, with temporary keys.
    case qualify(usesTokenObjects: Bool)
    /// Try one key variant with the code that serves real keys. Needs `TokenDescription.revision`.
    case tryKey(KeyTrialRequest)
    case inventory(InventoryQuery)
    /// Create an AES key from the HSM's random generator and wrap it in software, for HSMs that export no key.
    case packageRandomKey(ObjectPackaging)
    /// List the keys and certificates of other applications. Only nodes before `NativeRequest.version` send it.
    case listForeign
    /// The proof is that of the key in the reply. It has `chosenProof`, or with `mayChooseProof` the first of its
    /// `proofChoices` that the HSM computes.
    case describeForeign(
        ForeignObject, challenge: [UInt8], chosenProof: UInt64? = nil, mayChooseProof: Bool? = nil,
        options: DescriptionOptions? = nil)
    /// Copy another application's key to a replica on the same token.
    case adoptObject(ObjectSpecification, from: ForeignKey)
    /// Run the known-answer test with temporary keys. A thorough test is repeated, to find an intermittent fault.
    case testVectors(isThorough: Bool? = nil)
    /// Destroy the objects of a key that fail its proof. Given a wrapped key, first make sure that one passes it.
    case repairReplica(ReplicaSpecification, WrappedKey?, challenge: [UInt8], proof: KeyProof)
    case sealing(SealingRequest)
    /// Fails if the replica contradicts the expected proof.
    case alternativeProofs(ExpectedProof, [AlternativeProof.Function])
    /// Like `EndpointRequest.verify`, but the alternative proofs find damage if the HSM cannot compute the key's proof.
    case checkReplica(ExpectedProof, alternativesFirst: Bool)
    case native(NativeRequest)

    package var mayHaveEffect: Bool {
        switch self {
        case .qualify(let usesTokenObjects): usesTokenObjects
        case .tryKey(let request): request.usesTokenObjects
        case .adoptObject, .repairReplica: true
        case .sealing(let request): request == .prepare
        case .native(let request): request.mayHaveEffect
        case .inventory, .packageRandomKey, .listForeign, .describeForeign, .testVectors, .alternativeProofs,
            .checkReplica:
            false
        }
    }

    package var name: String {
        switch self {
        case .qualify, .tryKey: "qualify"
        case .inventory, .listForeign: "scan"
        case .packageRandomKey: "generate"
        case .describeForeign: "examine"
        case .adoptObject: "adopt"
        case .testVectors: "known-answer test"
        case .repairReplica: "repair"
        case .alternativeProofs: "alternative proofs"
        case .checkReplica: "verify"
        case .sealing: "sealed replication"
        case .native(let request): request.name
        }
    }

    package func isAnswered(by reply: EndpointReply) -> Bool {
        switch (self, reply) {
        case (.qualify, .hsm(.qualified)), (.inventory, .hsm(.inventory)), (.packageRandomKey, .packaged),
            (.listForeign, .hsm(.foreignObjects)), (.describeForeign, .hsm(.foreignKey)),
            (.describeForeign, .hsm(.publicObject)), (.adoptObject, .made), (.repairReplica, .made),
            (.testVectors, .hsm(.wrongFunctions)), (.sealing, .hsm(.sealing)),
            (.alternativeProofs, .hsm(.alternativeProofs)), (.checkReplica, .proof),
            (.checkReplica, .objectProof), (.tryKey, .hsm(.triedKey)), (.native, .hsm(.native)):
            true
        default: false
        }
    }
}

package enum HSMReply: Hashable, Sendable, Codable {
    case qualified(Qualification)
    case triedKey(KeyCapabilities, [Qualification.Trial])
    case inventory(InventoryUpdate)
    case foreignObjects([ForeignObject])
    case foreignKey(ApplicationKey, KeyProof, isExtractable: Bool)
    /// A certificate or public key.
    case publicObject([ObjectAttribute])
    /// The functions whose results differ from the test vectors, and those that have returned a right one.
    /// Those in `rejecting` have called a right MAC invalid.
    case wrongFunctions([String], passed: [String]? = nil, rejecting: [String]? = nil)
    case sealing(SealingReply)
    case alternativeProofs(AlternativeProofReport)
    case native(NativeReply)
}

/// A token object of another application.
package struct ForeignObject: Hashable, Sendable, Codable {
    package var objectClass: UInt64
    package var name: ForeignKey

    package init(objectClass: UInt64, name: ForeignKey) {
        self.objectClass = objectClass
        self.name = name
    }
}

/// The results of the trials on one HSM. Contains no secret.
package struct Qualification: Hashable, Sendable, Codable {
    package struct Trial: Hashable, Sendable, Codable {
        /// The name of the last trial of a key variant.
        package static let cleanup: String = "leave no object behind"

        package var name: String
        /// The failed call; nil if the trial succeeded.
        package var error: String?
        /// The name of the PKCS#11 function that failed, and its CKR_ value.
        package var function: String?
        package var returnValue: UInt64?
        /// The raw value of the `HSMRestriction` that the failure shows.
        package var restriction: String?
        /// Set if a result was wrong or the module has crashed, which no policy explains.
        package var isFault: Bool?
        package var microseconds: Int64 = 0

        package init(name: String) { self.name = name }
    }

    package var profile: EndpointProfile
    package var usedTokenObjects: Bool
    package var trials: [Trial] = []
    /// The hashes with which the HSM unwraps RSA-OAEP.
    package var hashes: [OAEPHash] = []
    /// The moduli of all transport keys on the token. Endpoints that see the same one share a key store.
    package var transportKeys: [[UInt8]] = []
    /// How keys can be sent to the HSM, whether or not it has a transport key yet. Nil if that was not tried.
    package var destination: TransportPublicKey?
    /// The median duration of a simple call.
    package var latencyMicroseconds: Int64 = 0
    /// Set if a trial failed with an error that a faulty HSM also returns.
    package var isDoubtful: Bool?
    /// The raw values of the restrictions that rest on such errors.
    package var doubtfulRestrictions: [String]?
    /// Set if the HSM is full, which prevents the trials with token objects.
    package var fullError: String?

    /// The doubtful trial that denies an import or export which the HSM has shown with the same firmware. The HSM is
    /// then more likely faulty than restricted, so the results must not be recorded.
    package func doubtfulLoss(after earlier: EndpointProfile, revision: String?) -> Trial? {
        guard earlier.restrictions != nil, revision != nil, earlier.revision == revision else {
            return nil
        }
        let lost: [String] = [HSMRestriction.noImport, .noExport, .noPrivateExport]
            .filter { !earlier.has($0) && doubtfulRestrictions?.contains($0.rawValue) == true }.map {
                $0.rawValue
            }
        return trials.first { $0.restriction.map(lost.contains) == true }
    }

    /// When to repeat trials with doubtful results: after a minute, then at doubling intervals of up to 34 hours.
    package static func pause(afterDoubts count: Int) -> Duration { .seconds(60 << min(count, 11)) }

    package init(profile: EndpointProfile, usedTokenObjects: Bool) {
        self.profile = profile
        self.usedTokenObjects = usedTokenObjects
    }
}

/// Asks for the changes among the master keys and the cluster's keys on a token.
package struct InventoryQuery: Hashable, Sendable, Codable {
    /// The most labels and identities in one query; each costs a search.
    package static let searches = 8

    /// The revision that the caller has.
    package var revision: UInt64?
    /// Labels and CKA_IDs to search for. The result is conclusive for these even if the inventory is incomplete.
    package var labels: [String] = []
    package var identities: [[UInt8]] = []
    /// Asks for `InventoryUpdate.nativeKeys`, unless their digest is still this one.
    package var nativeKeysDigest: UInt64?

    package init(revision: UInt64?) { self.revision = revision }
}

package struct InventoryUpdate: Hashable, Sendable, Codable {
    package var revision: UInt64
    /// Nil if `added` replaces the caller's list.
    package var removed: [KeyObject]?
    package var added: [KeyObject]
    /// The number of token objects whose attributes have not been read yet.
    package var unread: Int
    /// The secret and private keys of other applications, with their digest.
    package var nativeKeys: [ForeignObject]?
    package var nativeKeysDigest: UInt64?

    package init(revision: UInt64, removed: [KeyObject]?, added: [KeyObject], unread: Int) {
        self.revision = revision
        self.removed = removed
        self.added = added
        self.unread = unread
    }

    package func apply(to objects: inout [KeyObject]) {
        guard let removed else { return objects = added }
        var counts: [KeyObject: Int] = removed.reduce(into: [:]) { $0[$1, default: 0] += 1 }
        if !counts.isEmpty {
            objects.removeAll { object in
                guard let count = counts[object], count > 0 else { return false }
                counts[object] = count - 1
                return true
            }
        }
        objects += added
    }
}
