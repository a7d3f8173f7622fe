// What a request must look like before it reaches a module. A node checks its requests too; this is the last place
// where a mistake costs nothing.

import ClusterModel
import Diversification

extension EndpointRequest {
    /// Throws `invalidRequest` for a request that no token should see.
    func validate() throws(EndpointFailure) {
        switch self {
        case .inspect, .logIn, .forgetRejectedPIN, .transportKey:
            break
        case .hsm(let request): try validate(request)
        case .scan(let labelPrefix):
            try demand(
                labelPrefix.utf8.count <= EndpointLimits.attributeBytes, "the label prefix is too long")
        case .generate(let specification):
            try validate(specification)
        case .exportKey(let replica, let destination):
            try validate(replica)
            try validate(destination)
        case .importKey(let specification, let wrapped):
            try validate(specification)
            try validate(wrapped)
        case .verify(let replica, let challenge):
            try validate(replica)
            try validate(challenge: challenge)
            if case .application = replica {
                try demand(
                    challenge.count == ProbeLimits.objectChallengeBytes, "the challenge must have 32 bytes")
            }
        case .packageForgotten(let key, let challenge, let destinations):
            try demand(KeyIdentity(bytes: key.identity) != nil, "the CKA_ID was not assigned by the cluster")
            try demand(
                challenge.count == ProbeLimits.objectChallengeBytes, "the challenge must have 32 bytes")
            if !destinations.isEmpty { try validate(destinations) }
        case .packageObject(let packaging):
            try validate(packaging)
        case .signObject(let specification, let message):
            try validate(specification)
            try demand(message.count <= ProbeLimits.messageBytes, "the message is too long")
        case .claim(let claim, _), .asOwner(let claim, _):
            try demand(
                (1...256).contains(claim.owner.cluster.utf8.count), "the cluster name has an invalid length")
        case .promote(let replica, let wrapped, _, _):
            try validate(replica)
            try validate(wrapped)
        case .restrict(let identity):
            try validate(identity)
        case .destroy(let identity, let label):
            try validate(identity)
            try validate(label: label)
        case .removeDuplicates(let specification, let challenge, _):
            try validate(specification)
            try validate(challenge: challenge)
        case .diversify(let identity, _, let request, _):
            try validate(identity)
            try demand(
                request.input.count <= DiversificationLimits.inputBytes, "the input is too long")
        case .combine(let ceremony):
            try validate(ceremony)
        case .examine(let foreign):
            try validate(foreign)
        case .adoptKey(let specification, let foreign):
            try validate(specification)
            try validate(foreign)
        case .importWrapped(let request):
            try validate(request)
        case .vault:
            try demand(false, "this endpoint is a token, not a software key store")
        case .computeForCard(let key, let computation):
            try validate(key, computation)
        }
    }

    private func validate(_ request: HSMRequest) throws(EndpointFailure) {
        switch request {
        case .sealing(.inspectReplica(let identity)): try validate(identity)
        case .sealing(.excludeOriginal(let original)): try validate(original)
        case .qualify, .listForeign, .testVectors, .sealing: break
        case .tryKey(let trial): try validate(trial.variant)
        case .inventory(let query):
            try demand(
                query.labels.count + query.identities.count <= InventoryQuery.searches, "too many searches")
            for label in query.labels { try validate(label: label) }
            for identity in query.identities { try validate(identity) }
        case .repairReplica(let replica, let wrapped, let challenge, _):
            try validate(replica)
            try validate(challenge: challenge)
            if let wrapped { try validate(wrapped) }
        case .alternativeProofs(let expected, let functions):
            try validate(expected.replica)
            try validate(challenge: expected.challenge)
            try demand(functions.count <= AlternativeProof.Function.allCases.count, "too many functions")
        case .checkReplica(let expected, _):
            try validate(.alternativeProofs(expected, expected.alternatives?.map(\.function) ?? []))
        case .packageRandomKey(let packaging): try validate(packaging)
        case .describeForeign(_, let challenge, let use, _, _):
            try validate(challenge: challenge)
            guard use.map([CKA.ENCRYPT, CKA.DECRYPT, CKA.SIGN, CKA.DERIVE].contains) != false else {
                throw EndpointFailure(.invalidRequest, detail: "examine: no proof has this use")
            }
        case .adoptObject(let specification, _): try validate(specification)
        case .native(let request): try validate(request)
        }
    }

    private func validate(_ request: NativeRequest) throws(EndpointFailure) {
        switch request {
        case .list, .eraseHelpers: break
        case .read(let object, let proofs):
            try demand(object.objectClass <= CKO.SECRET_KEY, "objects of this class cannot be read")
            try demand(proofs.count <= NativeObject.groupLimit.objects, "too many proofs")
            for proof in proofs { try validate(.checkReplica(proof, alternativesFirst: false)) }
        case .create(let object, let source, _):
            let name = ForeignObject(object.attributes)
            try demand(name.hasSecret == (source != nil), "a key is created only from a replica")
            try demand(!name.name.label.hasPrefix(ForeignObject.reservedPrefix), "the label is reserved")
            guard let source else { break }
            try demand(object.attributes.flag(CKA.SENSITIVE), "the key must be sensitive")
            try validate(source.replica)
            try validate(challenge: source.proof.challenge)
            if let wrapped = source.wrapped { try validate(wrapped) }
        case .sealData(let value, let key, _), .openData(let value, let key, _):
            try validate(key)
            try demand(value.count <= ApplicationObjectLimits.objectBytes, "the value is too long")
        }
    }

    private func validate(_ variant: KeyVariant) throws(EndpointFailure) {
        let key: TrialKey? = variant.kind.map {
            TrialKey(
                variant: variant, kind: $0, identity: [], uses: $0.descriptor.proof.uses, isExtractable: false
            )
        }
        try demand(
            key != nil && key?.application.problem == nil
                && variant.isMasterKey == (variant.masterAlgorithm != nil),
            "keys of this type and size cannot be tried")
    }

    private func validate(_ key: CardKey, _ computation: CardComputation) throws(EndpointFailure) {
        switch key {
        case .factory: break
        case .kept(let identity, _): try validate(identity)
        case .derived(let identity, _, let request, _):
            try validate(identity)
            try demand(
                request.input.count <= DiversificationLimits.inputBytes, "the input is too long")
        }
        try demand(
            computation.fits(key.kind),
            "a card challenge must be a multiple of \(key.kind.blockBytes) bytes, at most "
                + "\(CredentialLimits.challengeBytes)")
    }

    private func validate(challenge: [UInt8]) throws(EndpointFailure) {
        try demand(
            ProbeLimits.challengeBytes.contains(challenge.count) && challenge.count.isMultiple(of: 16),
            "the challenge must have 16, 32, 48 or 64 bytes")
    }

    private func validate(_ foreign: ForeignKey) throws(EndpointFailure) {
        try validate(label: foreign.label)
        try demand(foreign.identity.count <= EndpointLimits.attributeBytes, "the identity is too long")
    }

    private func validate(_ request: WrappedMasterKey) throws(EndpointFailure) {
        try validate(label: request.wrappingKey)
        try demand(
            (1...WrappedMasterKey.wrappedBytes).contains(request.wrapped.count),
            "the wrapped key has a wrong length")
        try demand(
            CeremonyLimits.checkValueBytes.contains(request.checkValue.count),
            "the check value has a wrong length")
        try validate(request.destinations)
    }

    private func validate(_ ceremony: KeyComponents) throws(EndpointFailure) {
        let count = ceremony.components.count
        try demand(
            (1...CeremonyLimits.components).contains(count),
            "there must be 1 to \(CeremonyLimits.components) components, not \(count)")
        try validate(ceremony.destinations)
    }

    private func validate(_ packaging: ObjectPackaging) throws(EndpointFailure) {
        try validate(packaging.key)
        try demand(
            packaging.challenge.count == ProbeLimits.objectChallengeBytes, "the challenge must have 32 bytes")
        try validate(packaging.destinations)
    }

    private func validate(_ destinations: [TransportPublicKey]) throws(EndpointFailure) {
        try demand(
            (1...CeremonyLimits.destinations).contains(destinations.count),
            "there must be 1 to \(CeremonyLimits.destinations) destinations")
        for destination in destinations { try validate(destination) }
    }

    private func validate(_ replica: ReplicaSpecification) throws(EndpointFailure) {
        switch replica {
        case .master(let key): try validate(key)
        case .application(let object): try validate(object)
        }
    }

    private func validate(_ replica: ReplicaReference) throws(EndpointFailure) {
        switch replica {
        case .master(let identity, _): try validate(identity)
        case .application(let object): try validate(object)
        }
    }

    private func validate(_ specification: KeySpecification) throws(EndpointFailure) {
        try validate(specification.identity)
        try validate(label: specification.label)
        try demand(
            !specification.usage.isDisjoint(with: [.derive, .encrypt]),
            "the key must allow derivation or encryption, or its check value can't be computed")
    }

    private func validate(_ specification: ObjectSpecification) throws(EndpointFailure) {
        try validate(specification.identity)
        try validate(label: specification.label)
        try demand(
            specification.label.hasPrefix(ObjectLabel.prefix) || specification.label == TrialObjects.label,
            "the label is not that of an application key")
        try validate(specification.key)
    }

    private func validate(_ key: ApplicationKey) throws(EndpointFailure) {
        try demand(key.kind != nil, "keys of this mechanism cannot be copied")
        let lists = [key.template, key.publicTemplate ?? [], key.publicAttributes]
        try demand(lists.allSatisfy { ApplicationObject.isWithinBounds($0) }, "the templates are too large")
    }

    private func validate(_ wrapped: WrappedKey) throws(EndpointFailure) {
        let blobs =
            wrapped.way == .direct
            ? [wrapped.encryptedKey] : [wrapped.encryptedWrappingKey, wrapped.encryptedKey]
        try demand(
            blobs.allSatisfy { (1...EndpointLimits.blobBytes).contains($0.count) },
            "a wrapped key has a wrong length")
    }

    private func validate(_ identity: [UInt8]) throws(EndpointFailure) {
        try demand(
            (1...EndpointLimits.attributeBytes).contains(identity.count), "the identity has a wrong length")
    }

    private func validate(label: String) throws(EndpointFailure) {
        try demand(
            (1...EndpointLimits.attributeBytes).contains(label.utf8.count), "the label has a wrong length")
        try demand(!label.utf8.contains(0), "the label has a zero byte")
    }

    // An RSA key that is too short, or whose exponent is 1, would give the wrapped key away.
    func validate(_ key: TransportPublicKey) throws(EndpointFailure) {
        let modulus = key.modulus.drop { $0 == 0 }
        let exponent = key.publicExponent.drop { $0 == 0 }
        let bits = modulus.count * 8 - (modulus.first?.leadingZeroBitCount ?? 0)
        try demand(TransportKeyLimits.bits.contains(bits), "the transport key has \(bits) bits")
        try demand((modulus.last ?? 0) & 1 == 1, "the transport key's modulus is even")
        try demand(
            (3...8).contains(exponent.count) && (exponent.last ?? 0) & 1 == 1,
            "the transport key's exponent is even or less than 65537")
    }

    private func demand(_ condition: Bool, _ complaint: String) throws(EndpointFailure) {
        guard condition else { throw EndpointFailure(.invalidRequest, detail: "\(name): \(complaint)") }
    }
}

/// Bounds on a challenge.
enum ProbeLimits {
    static let challengeBytes = 16...64
    static let objectChallengeBytes = 32
    static let messageBytes = 4_096
}

/// Bounds on an RSA transport key.
enum TransportKeyLimits {
    static let bits = 2_048...8_192
    /// What is generated where the token allows it.
    static let preferredBits: UInt = 3_072
    static let minimumBits: UInt = 2_048
    /// How many transport keys one token may have: several nodes may each have made one at the same time.
    static let keysPerToken = 8
}
