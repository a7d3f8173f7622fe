// The public keys for which a request has keys wrapped. No switch here has a `default`, so a new request does not
// compile until its destinations are listed.

extension EndpointRequest {
    /// Whoever has the private half of one of these can unwrap the response.
    package var destinations: [TransportPublicKey] {
        switch self {
        case .exportKey(_, let destination): [destination]
        case .combine(let components): components.destinations
        case .importWrapped(let key): key.destinations
        case .packageObject(let packaging): packaging.destinations
        case .packageForgotten(_, _, let destinations): destinations
        case .vault(let request): request.destinations
        case .hsm(let request): request.destinations
        case .asOwner(_, let request): request.destinations
        case .inspect, .logIn, .forgetRejectedPIN, .scan, .generate, .transportKey, .importKey, .verify,
            .restrict, .destroy, .removeDuplicates, .diversify, .signObject, .computeForCard, .examine,
            .adoptKey, .claim, .promote:
            []
        }
    }

    /// The first destination whose modulus and exponent are not among `pinned`.
    package func destination(notIn pinned: [TransportPublicKey]) -> TransportPublicKey? {
        destinations.first { destination in
            !pinned.contains {
                $0.modulus == destination.modulus && $0.publicExponent == destination.publicExponent
            }
        }
    }
}

extension VaultRequest {
    fileprivate var destinations: [TransportPublicKey] {
        switch self {
        case .package(_, _, let destinations): destinations
        case .combine(_, _, let components): components.destinations
        // Resealing needs the passphrase of both stores, so the sender cannot choose who can open the result.
        case .create, .generate, .diversify, .verify, .computeForCard, .renew, .opens, .reseal: []
        }
    }
}

extension HSMRequest {
    fileprivate var destinations: [TransportPublicKey] {
        switch self {
        case .packageRandomKey(let packaging): packaging.destinations
        case .qualify, .inventory, .listForeign, .describeForeign, .adoptObject, .testVectors, .repairReplica,
            .sealing, .alternativeProofs, .checkReplica, .tryKey, .native:
            []
        }
    }
}
