// What a node asks of one HSM endpoint, and what comes back. These are values, so the generation saga and
// the reconciler can be simulated without an HSM; the token host turns each request into PKCS#11 calls.
// Keys travel only as blobs wrapped inside an HSM. The exceptions are the components of a key ceremony, which are in
// clear before they reach an HSM, and a derived key that somebody may see; both travel as `SecretValue`.

/// One request to one endpoint. Every request has a deadline, kept by whoever sends it.
package enum EndpointRequest: Hashable, Sendable, Codable {
    /// Describe the token (C_GetTokenInfo, C_GetMechanismList). Needs no login.
    case inspect
    /// Log in with the endpoint's own PIN source. Refused without a call to the HSM when this very PIN has
    /// been rejected before.
    case logIn
    /// Forget that a PIN was rejected: an operator has said that it may be tried once more.
    case forgetRejectedPIN
    /// List the secret keys whose label starts with `labelPrefix`, and the keys of applications.
    case scan(labelPrefix: String)
    /// Make a key, or adopt the one that already bears this very identity. May have happened even when it fails.
    case generate(ReplicaSpecification)
    /// The public half of the endpoint's transport key, made on first use.
    case transportKey
    /// Wrap a key for the endpoint that owns `destination`.
    case exportKey(ReplicaReference, destination: TransportPublicKey)
    /// Unwrap a key that another endpoint wrapped for this one, or adopt the one that already bears this identity.
    case importKey(ReplicaSpecification, WrappedKey)
    /// Prove which key a replica is: compute its check value and a probe derivation from `challenge`
    /// (16 to 64 bytes, a multiple of 16).
    case verify(ReplicaReference, challenge: [UInt8])
    /// Set CKA_EXTRACTABLE to false: no further replica can be made from this object.
    case restrict(identity: [UInt8])
    /// Destroy the key with exactly this CKA_ID and, but for a vendor's decoration, this label.
    case destroy(identity: [UInt8], label: String)
    /// Of several objects with one CKA_ID, keep one that repeats `proof`, extractable as the specification wants if
    /// there is such a one, and destroy the others. Nothing is destroyed when none does.
    case removeDuplicates(KeySpecification, challenge: [UInt8], proof: KeyProof)
    /// Derive a card's key from the master key `identity`. `reveals`: answer with the key, not only its check value.
    case diversify(identity: [UInt8], algorithm: KeyAlgorithm, DiversificationRequest, reveals: Bool)
    /// Put a master key together from the components of a key ceremony, and wrap it for each of the destinations.
    /// Nothing of it stays on the endpoint.
    case combine(KeyComponents)
    /// Sign SHA-256 of a message with the private half of an EC pair.
    case signObject(ObjectSpecification, message: [UInt8])
    /// Ask the vault, which is a token host without a token, for something about keys of the software key store.
    case vault(VaultRequest)
    /// Compute with a card's administration key, which does not leave the token host.
    case computeForCard(CardKey, CardComputation)
    /// Say what a key of another program is.
    case examine(ForeignKey)
    /// Copy a key of another program on the same token to an object of ours, or adopt the copy that stands there.
    case adoptKey(KeySpecification, from: ForeignKey)
    /// Unwrap a key that came from outside, check it, and wrap it for each of the destinations. Nothing of it stays.
    case importWrapped(WrappedMasterKey)
    /// Wrap a session object of an application, which is to become a key of the cluster.
    case packageObject(ObjectPackaging)
    /// Wrap a key on the token that the cluster made and its catalog no longer knows.
    case packageForgotten(ForeignKey, challenge: [UInt8], destinations: [TransportPublicKey])
    /// Mark the token as this cluster's if the claim allows it, and report its owner.
    case claim(TokenClaim, pinned: TransportPublicKey?)
    /// Carry out a request only if the claimant owns the token.
    indirect case asOwner(TokenClaim, EndpointRequest)
    /// Replace a restricted replica with an extractable one that repeats `proof`.
    case promote(ReplicaSpecification, WrappedKey, challenge: [UInt8], proof: KeyProof)
    case hsm(HSMRequest)

    /// True when the endpoint may have changed although no answer came: such a request is reconciled,
    /// never blindly repeated.
    package var mayHaveEffect: Bool {
        switch self {
        case .hsm(let request): request.mayHaveEffect
        case .inspect, .scan, .verify, .exportKey, .logIn, .forgetRejectedPIN, .diversify, .combine,
            .signObject, .computeForCard, .vault, .examine, .importWrapped,
            .packageObject, .packageForgotten:
            false
        case .generate, .transportKey, .claim, .asOwner, .promote, .importKey, .restrict, .destroy,
            .removeDuplicates, .adoptKey:
            true
        }
    }

    /// The request's name, for logs and errors.
    package var name: String {
        switch self {
        case .inspect: "inspect"
        case .hsm(let request): request.name
        case .logIn: "log in"
        case .forgetRejectedPIN: "forget rejected PIN"
        case .scan: "scan"
        case .generate: "generate"
        case .transportKey: "transport key"
        case .exportKey: "export"
        case .importKey: "import"
        case .verify: "verify"
        case .restrict: "restrict"
        case .destroy: "destroy"
        case .removeDuplicates: "remove duplicates"
        case .diversify: "diversify"
        case .combine: "combine components"
        case .signObject: "sign"
        case .vault: "software key store"
        case .computeForCard: "card computation"
        case .examine: "examine"
        case .adoptKey: "adopt"
        case .importWrapped: "import wrapped"
        case .packageObject: "wrap an application object"
        case .packageForgotten: "recover"
        case .claim: "claim"
        case .asOwner(_, let request): request.name
        case .promote: "promote"
        }
    }
}

/// The key object to be made or unwrapped.
package struct KeySpecification: Hashable, Sendable, Codable {
    /// The exact CKA_ID.
    package var identity: [UInt8]
    /// The exact CKA_LABEL, such as `CMS MK 4099`.
    package var label: String
    /// Decides CKA_KEY_TYPE and CKA_VALUE_LEN.
    package var algorithm: KeyAlgorithm
    /// Decides CKA_DERIVE, CKA_SIGN and so on.
    package var usage: KeyUsage
    /// CKA_EXTRACTABLE: true where later replicas are to be made from this object (always wrapped).
    package var isExtractable: Bool
    /// True if the object must have the attributes of sealed replication.
    package var isSealed: Bool?
    /// True if it stays modifiable although it is not extractable.
    package var isRenamable: Bool?

    package init(
        identity: [UInt8], label: String, algorithm: KeyAlgorithm, usage: KeyUsage, isExtractable: Bool
    ) {
        self.identity = identity
        self.label = label
        self.algorithm = algorithm
        self.usage = usage
        self.isExtractable = isExtractable
    }
}

/// The public half of an endpoint's RSA transport key (RFC 8017 §3.1), big-endian.
package struct TransportPublicKey: Hashable, Sendable, Codable {
    /// CKA_MODULUS.
    package var modulus: [UInt8]
    /// CKA_PUBLIC_EXPONENT.
    package var publicExponent: [UInt8]
    /// The wraps under a one-time key that its owner opens; nil for the usual ones (`usualWraps`).
    package var wraps: [KeyWrap]?
    /// The hashes with which its owner unwraps RSA-OAEP; nil for SHA-1 only.
    package var hashes: [OAEPHash]?
    /// True if an HSM must wrap with its own copy of this key, which a security officer has marked as trusted.
    package var requiresTrust: Bool?
    /// True in a request for an HSM, which unlike the recovery tools cannot remove zeros that the source has appended.
    package var needsExactLength: Bool?
    /// True in a request for a recovery key. Nobody can check the result, so the HSM must also wrap a test key.
    package var requiresWrapTest: Bool?
    package init(modulus: [UInt8], publicExponent: [UInt8], wraps: [KeyWrap]? = nil) {
        self.modulus = modulus
        self.publicExponent = publicExponent
        self.wraps = wraps
    }
}

/// A key as it crosses from one endpoint to another: a one-time AES-256 key under RSA-OAEP (RFC 8017 §7.1), and the key
/// under that one; or the key itself under RSA-OAEP. Opaque outside the HSMs.
package struct WrappedKey: Hashable, Sendable, Codable {
    /// The one-time key, wrapped for the destination's transport key; empty where there is none.
    package var encryptedWrappingKey: [UInt8]
    /// The key, wrapped under the one-time key or, without one, for the transport key.
    package var encryptedKey: [UInt8]
    /// True when OAEP used SHA-256, false for SHA-1 (all that some tokens offer).
    package var usesSHA256: Bool
    /// The source's CKM_ number of the key wrap where it is not CKM_AES_KEY_WRAP. Only token hosts of earlier versions
    /// go by it.
    package var mechanism: UInt64?
    /// How the key is wrapped; nil from a token host of an earlier version. See `way`.
    package var wrap: KeyWrap?
    /// Set if `encryptedKey` came from outside and the destination must unwrap it with its own key of this label.
    package var foreignKeyLabel: String?
    package var foreignWrapping: ForeignWrapping?
    package init(
        encryptedWrappingKey: [UInt8], encryptedKey: [UInt8], usesSHA256: Bool, mechanism: UInt64? = nil,
        wrap: KeyWrap? = nil
    ) {
        self.wrap = wrap
        self.encryptedWrappingKey = encryptedWrappingKey
        self.encryptedKey = encryptedKey
        self.usesSHA256 = usesSHA256
        self.mechanism = mechanism
    }
}

/// The answer to an `EndpointRequest`.
package enum EndpointReply: Hashable, Sendable, Codable {
    /// To `inspect`.
    case token(TokenDescription)
    /// To `scan`: at most `EndpointLimits.scanObjects`, in no particular order.
    case objects([KeyObject])
    case transportKey(TransportPublicKey)
    /// To `exportKey`.
    case wrapped(WrappedKey)
    /// To `verify`.
    case proof(KeyProof)
    /// To `destroy` and `removeDuplicates`: how many objects were destroyed (0 when there was none).
    case destroyed(Int)
    /// To `generate` and `importKey`: true when one with this identity already stood there.
    case made(adopted: Bool)
    /// To `diversify`.
    case derived(DerivedKey)
    case combined(CombinedKey)
    /// To `verify` for an application key, with the public half of a pair (CKA_MODULUS, CKA_EC_POINT and so on).
    case objectProof(KeyProof, publicAttributes: [ObjectAttribute])
    /// To a vault's `create` and `renew`.
    case vaultCreated(VaultParameters)
    /// To a vault's `generate` and `combine`.
    case sealed(SealedKey, KeyProof)
    /// To a vault's `reseal`: the keys in their order.
    case resealed([SealedKey])
    /// To `computeForCard`, also of a vault, and to `signObject`.
    case computed([UInt8])
    case examined(ForeignKeyReport)
    case packaged(PackagedObject)
    case ownership(TokenOwnership)
    case hsm(HSMReply)
    /// To `logIn`, `forgetRejectedPIN` and `restrict`, and to a vault's `opens`.
    case done
}

/// A token as it describes itself (PKCS#11 §4.5, CK_TOKEN_INFO).
package struct TokenDescription: Hashable, Sendable, Codable {
    /// The token's label, without padding.
    package var label: String
    /// The serial number, without padding.
    package var serialNumber: String
    /// The manufacturer, without padding.
    package var manufacturer: String
    /// The model, without padding.
    package var model: String
    /// The mechanisms that the token lists, as CKM_ numbers in ascending order.
    package var mechanisms: [UInt64]
    /// True when the token host is logged in.
    package var isLoggedIn: Bool
    /// What the token says of each mechanism; nil from a token host of an earlier version.
    package var mechanismDetails: [MechanismDescription]?
    /// What it can do for keys; nil as long as that has to be tried and nobody is logged in, and from a token host of
    /// an earlier version.
    package var profile: EndpointProfile?
    /// Whether the token host understands `HSMRequest`.
    package var servesHSMRequests: Bool?
    /// The versions of the module and the firmware, and a digest of the mechanism list. Nil from a token host that does
    /// not understand `HSMRequest.tryKey`.
    package var revision: String?
    package init(
        label: String, serialNumber: String, manufacturer: String, model: String, mechanisms: [UInt64],
        isLoggedIn: Bool, mechanismDetails: [MechanismDescription]? = nil, profile: EndpointProfile? = nil
    ) {
        self.profile = profile
        self.label = label
        self.serialNumber = serialNumber
        self.manufacturer = manufacturer
        self.model = model
        self.mechanisms = mechanisms
        self.isLoggedIn = isLoggedIn
        self.mechanismDetails = mechanismDetails
    }
}

/// What a token says of one mechanism (PKCS#11 §4.5, CK_MECHANISM_INFO).
package struct MechanismDescription: Hashable, Sendable, Codable {
    /// The CKM_ number.
    package var type: UInt64
    /// The smallest key, in bits or bytes as the mechanism has it.
    package var minimumKeySize: UInt64
    /// The largest key, in the same unit.
    package var maximumKeySize: UInt64
    /// CKF_ flags.
    package var flags: UInt64
    package init(type: UInt64, minimumKeySize: UInt64, maximumKeySize: UInt64, flags: UInt64) {
        self.type = type
        self.minimumKeySize = minimumKeySize
        self.maximumKeySize = maximumKeySize
        self.flags = flags
    }
}

/// A secret key object as `scan` finds it.
package struct KeyObject: Hashable, Sendable, Codable {
    /// CKA_LABEL as the token gives it (Primus may append `@?!` and a number).
    package var label: String
    /// CKA_ID.
    package var identity: [UInt8]
    /// The algorithm; nil when it is none that a master key has, or when the token does not tell an AES key's
    /// length (SoftHSM does not for an unwrapped one).
    package var algorithm: KeyAlgorithm?
    /// CKA_SENSITIVE.
    package var isSensitive: Bool
    /// CKA_EXTRACTABLE.
    package var isExtractable: Bool
    package init(
        label: String, identity: [UInt8], algorithm: KeyAlgorithm?, isSensitive: Bool, isExtractable: Bool
    ) {
        self.label = label
        self.identity = identity
        self.algorithm = algorithm
        self.isSensitive = isSensitive
        self.isExtractable = isExtractable
    }
}

/// Why a request to an endpoint did not succeed. Carries no secrets.
package struct EndpointFailure: Error, Hashable, Sendable, Codable {
    /// What kind of failure it is; decides what to do next.
    package enum Kind: String, Hashable, Sendable, Codable {
        /// No answer within the deadline. The call may still succeed later.
        case deadlineExceeded
        /// The token host died, was killed, or could not be reached.
        case tokenHostLost
        /// The module could not be loaded: the path, the file or its initialization is at fault.
        case moduleUnavailable
        /// The module works, but no token matches the selector.
        case tokenNotFound
        /// The PIN source could not be read.
        case pinUnavailable
        /// The token said that the PIN is wrong, locked or expired; or this PIN was rejected before.
        case credentialRejected
        /// The call returned CKR_…; see `function` and `returnValue`.
        case returnValue
        /// No object has this identity.
        case keyNotFound
        /// The key may not leave the endpoint (CKA_EXTRACTABLE is false).
        case keyNotExtractable
        /// An object with this identity stands there but is not the key it should be.
        case keyMismatch
        /// The endpoint lacks a mechanism that the request needs.
        case mechanismMissing
        /// All session threads are busy and the queue is full: busy, not broken.
        case busy
        /// The request itself is malformed.
        case invalidRequest
        /// The passphrase is not the one that the software key store was sealed with, or a sealed key was changed.
        case vaultLocked
        /// A component of a key ceremony, or what they amount to, is not what it should be.
        case componentRefused
        /// The session is not logged in.
        case notLoggedIn
        /// Another cluster or incarnation manages the token.
        case notOwner
    }

    /// What kind of failure it is.
    package var kind: Kind
    /// The failing C function, such as `C_GenerateKey`, when there was one.
    package var function: String?
    /// Its CKR_ value, when there was one.
    package var returnValue: UInt64?
    /// One sentence for people. Never a secret.
    package var detail: String

    package init(_ kind: Kind, function: String? = nil, returnValue: UInt64? = nil, detail: String) {
        self.kind = kind
        self.function = function
        self.returnValue = returnValue
        self.detail = detail
    }
}

/// Bounds on what a request or an answer may hold.
package enum EndpointLimits {
    /// The most objects in one `scan` answer.
    package static let scanObjects = 100_000
    /// The most bytes of a label or identity.
    package static let attributeBytes = 512
    /// The most bytes of a wrapped key or modulus.
    package static let blobBytes = 8_192
}

/// What the node knows of the token host that serves one endpoint on its machine.
package enum TokenHostState: Hashable, Sendable, Codable {
    /// The process is being started or found.
    case starting
    /// The process answers; the module is loaded and the token is there.
    case serving(TokenDescription, pin: PINState)
    /// No service; it is retried in the background.
    case failed(EndpointFailure)
}

/// What a token host remembers of the PIN that its source holds now.
package enum PINState: String, Hashable, Sendable, Codable {
    /// Never tried on this endpoint by this node.
    case untried
    /// Accepted the last time; it may be used again without asking.
    case accepted
    /// Rejected by the token; it is never tried again.
    case rejected
}
