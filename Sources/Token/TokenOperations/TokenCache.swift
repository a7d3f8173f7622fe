// What the sessions of one token host have learned about their token. Sharing it saves calls to a distant HSM.

import ClusterModel
import PKCS11
import Synchronization

/// Valid for as long as the token stays open, unless a member says otherwise.
package final class TokenCache: Sendable {
    private struct Expiry {
        var due: ContinuousClock.Instant?
        var count = 0
    }

    enum Original: Equatable {
        case at(_ handle: UInt)
        case missing
    }

    struct WrapTrial {
        /// Nil if the token cannot wrap in this way.
        var mechanism: Mechanism?
        /// When a failed trial is repeated. The HSM may only have been faulty at that time.
        var due: ContinuousClock.Instant?
    }

    /// What wraps a key in each way, as far as it was asked for. Cleared by a qualification.
    let wrapTrials: Mutex<[KeyWrap: WrapTrial]> = Mutex([:])
    /// For the trials behind `wrapTrials` and `wrapsWithSHA256`.
    let trialTurn: TrialTurn = TrialTurn()
    /// The latest key for wrapping session keys. It ends when any session that has used it ends.
    let intermediateKey: Mutex<IntermediateKey?> = Mutex(nil)
    package let sharedWrappingKeys: SharedWrappingKeys = SharedWrappingKeys()
    /// The token's description, for a new session on which C_GetTokenInfo fails. Every other new session replaces it.
    let tokenInfo = Mutex<TokenInfo?>(nil)
    /// Whether the token derives by encrypting data, per cipher. Cleared by `expireTrials`.
    let derivations = Mutex<[ApplicationKey.Kind: Bool]>([:])
    /// Whether the token wraps correctly with RSA-OAEP and SHA-256. Cleared by `expireTrials`.
    let wrapsWithSHA256 = Mutex<Bool?>(nil)
    /// How a key value last entered a token that accepts no plaintext key. It is found again if the token rejects it.
    let importDestination = Mutex<TransportPublicKey?>(nil)
    /// The objects of master keys, by CKA_ID. An entry is replaced after an error, or once a handle is invalid.
    let provedObjects = Mutex<[[UInt8]: [MasterObject]]>([:])
    /// The result of a derivation that follows from each proof. It depends on nothing else, so it stays valid.
    let derivedProbes = Mutex<[KeyProof: String]>([:])
    /// The position of the option that worked last. It only orders the attempts, and changes when another one works.
    let choices = Mutex<[MechanismChoice: Int]>([:])
    /// Held for a whole scan, so that scans do not mix their listings.
    let inventory = Mutex(Inventory())
    /// The alternative CKA_IDs that may be in use, by identity. One is dropped when a search does not find it.
    let alternativeIdentifiers = Mutex<[[UInt8]: Set<[UInt8]>]>([:])
    /// Where the `OriginalReference` of each key led when it was last followed. Each search for the original renews
    /// its entry. It only tells a scan when to follow the reference again.
    let originals: Mutex<[[UInt8]: Original]> = Mutex([:])
    /// The token had no room for an object. Cleared when a trial has stored one.
    let wasFull = Atomic(false)
    private let expiry = Mutex(Expiry())

    package init() {}

    /// Call after a doubtful rejection, so that the trials are repeated.
    func scheduleExpiry() {
        expiry.withLock { $0.due = $0.due ?? .now + Qualification.pause(afterDoubts: $0.count) }
    }

    /// Discards the results of trials if that is due, and returns how often they have been discarded.
    @discardableResult
    func expireTrials() -> Int {
        expiry.withLock { expiry in
            guard let due = expiry.due, .now >= due else { return expiry.count }
            expiry = Expiry(count: expiry.count + 1)
            derivations.withLock { $0 = [:] }
            wrapsWithSHA256.withLock { $0 = nil }
            return expiry.count
        }
    }
}
