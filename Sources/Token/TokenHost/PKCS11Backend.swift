import ClusterModel
import PKCS11
import TokenHostLink
import TokenOperations

// The real backend: one module loaded through p11-kit, the one token that the endpoint's URI selects, and a
// session that is never used for work: a login lives only as long as the application has a session with the
// token (PKCS#11 v2.40 §5.6, C_CloseSession), so this one keeps it alive while others come and go.

/// An endpoint behind a PKCS#11 module.
package final class PKCS11Backend: EndpointBackend {
    /// The session that keeps the login alive.
    private final class Anchor: @unchecked Sendable {
        // Safe: only the custodian's thread calls the operator.
        let operation: TokenOperator
        let cache = TokenCache()
        init(_ token: Token) throws(EndpointFailure) {
            operation = try TokenOperator(token: token, cache: cache)
        }
    }

    private struct State {
        var module: Module?
        var token: Token?
        var anchor: Anchor?
    }

    private let modulePath: String
    private let tokenURI: String
    /// The folder that lists the session objects which the token has stored.
    private let journal: String
    private let cleanup: LeftoverCleanup = LeftoverCleanup()
    private let wrappingKeyCleanup: SingleTask = SingleTask()
    private let staleModuleCheck: StaleModuleCheck
    // Never held during a call into the module: that call may not return.
    private let shared = Monitor<State>(State())

    /// An endpoint that isn't loaded yet. A process has only one.
    package init(_ configuration: TokenHostConfiguration) {
        modulePath = configuration.modulePath
        tokenURI = configuration.tokenURI
        journal = configuration.socketPath + ".temporaries"
        staleModuleCheck = StaleModuleCheck(configuration)
        ModuleFailures.current = ModuleFailures(FailureMeaning(configuration).table)
    }

    /// Loads the module unless it is loaded, finds the token, opens the session that keeps a login alive.
    package func open() throws(EndpointFailure) -> TokenDescription {
        let module = try loadedModule()
        let token = try find(in: module)
        let anchor = try Anchor(token)
        let earlier = shared.change { state in
            defer { (state.token, state.anchor) = (token, anchor) }
            return state.anchor
        }
        // An earlier session is closed here, outside of the lock.
        withExtendedLifetime(earlier) {}
        return try Self.describe(anchor)
    }

    /// Asks the token to describe itself.
    package func inspect() throws(EndpointFailure) -> TokenDescription {
        try Self.describe(try anchor())
    }

    package func isPresent(_ token: TokenDescription) -> Bool {
        if let open = dataToken() {
            cleanup.start(on: open)
            if let keys = (try? anchor())?.cache.sharedWrappingKeys, keys.hasExpiredKeys {
                wrappingKeyCleanup.start {
                    try? keys.destroyExpiredKeys(on: open)
                    return true
                }
            }
        }
        return (try? anchor())?.operation.isPresent(serialNumber: token.serialNumber) == true
    }

    package func checkForStaleModule(_ token: TokenDescription, replace: @escaping @Sendable () -> Bool) {
        guard (try? anchor())?.operation.hasFailedInfo == true, let open = dataToken() else { return }
        staleModuleCheck.start(on: open, known: token, replace: replace)
    }

    package var longestCallMilliseconds: Int64? { ModuleCalls.longestMilliseconds }
    package var oldestFunction: String? { ModuleCalls.oldestFunction?.rawValue }

    /// C_Login with exactly this PIN, once.
    package func logIn(_ pin: borrowing SecretBytes) throws(EndpointFailure) {
        try anchor().operation.logIn(pin)
    }

    /// Opens a read-write session.
    package func makePerformer() throws(EndpointFailure) -> any EndpointPerformer {
        guard let token = shared.look({ $0.token }) else { throw Self.notOpen }
        return try TokenOperator(token: token, cache: anchor().cache)
    }

    /// The token while it is open.
    package func dataToken() -> Token? { shared.look { $0.token } }

    /// Lets go of session, token and module.
    package func close() {
        let released = shared.change { state in
            defer { state = State() }
            return state
        }
        released.token?.stopVerifying()
        // The last reference to go finalizes the module; here, outside of the lock.
        withExtendedLifetime(released) {}
    }

    private static let notOpen = EndpointFailure(.tokenNotFound, detail: "the token is not open")

    private static func describe(_ anchor: Anchor) throws(EndpointFailure) -> TokenDescription {
        guard case .token(let description) = try anchor.operation.perform(.inspect) else { throw notOpen }
        return description
    }

    private func anchor() throws(EndpointFailure) -> Anchor {
        guard let anchor = shared.look({ $0.anchor }) else { throw Self.notOpen }
        return anchor
    }

    private func loadedModule() throws(EndpointFailure) -> Module {
        if let module = shared.look({ $0.module }) { return module }
        if let objection = ModuleFile.objection(to: modulePath) {
            throw EndpointFailure(.moduleUnavailable, detail: objection)
        }
        do {
            let module = try Module(path: modulePath, verifiesHandles: true, journal: journal)
            shared.change { $0.module = module }
            return module
        } catch {
            throw EndpointFailure(error)
        }
    }

    private func find(in module: Module) throws(EndpointFailure) -> Token {
        let selector: TokenSelector
        do {
            selector = try TokenSelector(uri: tokenURI)
        } catch {
            throw EndpointFailure(error)
        }
        do {
            return try module.token(matching: selector)
        } catch {
            throw EndpointFailure(error)
        }
    }
}

extension TokenOperator: EndpointPerformer {}
