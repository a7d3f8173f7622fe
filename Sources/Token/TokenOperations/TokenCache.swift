// What the sessions of one token host have learned about their token. Sharing it saves calls to a distant HSM.

import ClusterModel
import Synchronization

/// Valid for as long as the token stays open.
package final class TokenCache: Sendable {
    /// Whether the token derives by encrypting data, per cipher.
    let derivations = Mutex<[ApplicationKey.Kind: Bool]>([:])
    /// Whether the token wraps correctly with RSA-OAEP and SHA-256.
    let wrapsWithSHA256 = Mutex<Bool?>(nil)
    /// Held for a whole scan, so that scans do not mix their listings.
    let inventory = Mutex(Inventory())

    package init() {}
}
