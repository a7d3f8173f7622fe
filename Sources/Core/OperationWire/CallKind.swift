// Under which heading the times of calls are counted. The numbers are places in a page that token hosts and nodes of
// different versions share: new kinds go to the end.

/// A kind of call that a token host counts.
package enum CallKind: Int, Hashable, Sendable, CaseIterable {
    /// Signatures and MACs.
    case sign
    /// Checks of them.
    case verify
    case encrypt
    case decrypt
    /// Derivation, of cards' keys as well.
    case derive
    /// Keys that are made or brought in.
    case generate
    /// Random bytes.
    case random
    /// All else that reaches the module.
    case other

    /// The word in metrics and in JSON.
    package var name: String { "\(self)" }
}

extension Operation {
    /// Under what it is counted; nil when the module has nothing to do with it.
    package var kind: CallKind? {
        switch self {
        case .data(let function, key: _, _, input: _, signature: _):
            switch function {
            case .sign, .signRecover: .sign
            case .verify, .verifyRecover: .verify
            case .encrypt: .encrypt
            case .decrypt: .decrypt
            case .digest: .other
            }
        case .derive, .deriveValue, .diversify: .derive
        case .unwrap, .generateKey, .generateKeyPair, .generatePackaged, .restore: .generate
        case .randomBytes: .random
        case .clients, .listObjects, .listPublicObjects, .cancel, .objects, .keep, .logIn, .logOut,
            .closeSession, .reportResult, .report:
            nil
        default: .other
        }
    }
}
