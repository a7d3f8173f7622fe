import ClusterModel
import Gossip
import KeyCatalog

// This node's own token hosts: which endpoints they serve, what they report, logging them in, and telling the others.
// What was withdrawn goes before the node's configuration file, and the file before the definition in the catalog. A
// new endpoint is filled before the view puts it into service, so that no application meets it without its keys.
//
// A wrong PIN locks an HSM's user, for every node at once. So a PIN that has never been tried is tried by one
// node at a time, with the cluster's permission (a claim in the catalog); a rejection withdraws the
// permission from all until an operator says that the PIN was corrected. For a PIN that was accepted before, see
// `LoginTurn`.

/// What this node knows of one endpoint through its own token host.
package struct LocalEndpoint: Hashable, Sendable {
    /// What the token host last reported.
    package var state = TokenHostState.starting
    /// The last failure of a login, if the endpoint is not logged in.
    package var loginFailure: EndpointFailure?

    /// Tells the endpoint's lives within this node's life apart.
    let life: UInt64
    /// How it is opened; nil when the configuration file says it.
    let definition: EndpointDefinition?
    /// True while the token host is being asked.
    var isLoggingIn = false
    /// True while the cluster is being asked for permission, and while it is being told of the outcome.
    var isClaiming = false, isReporting = false
    /// What the cluster has to be told of the last try.
    var loginReport: LoginOutcome?
    var usedClaim = LogIndex.zero
    /// Until when a granted claim may still be on its way into this node's catalog.
    var claimDue: Instant?
    var loginRetryAt: Instant?
    var loginRetries = 0
    var mustForgetRejection = false
    var turn: LoginTurn?

    init(life: UInt64, definition: EndpointDefinition?) {
        self.life = life
        self.definition = definition
    }

    /// True when there is neither a login to make nor to report now; asked for at every step.
    func isSettled(at now: Instant) -> Bool {
        guard loginReport == nil else { return false }
        guard case .serving(let token, _) = state, !token.isLoggedIn, !isLoggingIn else { return true }
        return loginRetryAt.map { now < $0 } ?? false
    }

    /// The token, when the token host serves it.
    package var token: TokenDescription? {
        guard case .serving(let token, _) = state else { return nil }
        return token
    }

    /// What the token host remembers of the PIN. Inlining it crashes the optimizer of Swift 6.3.1.
    @inline(never) package var pin: PINState? {
        guard case .serving(_, let pin) = state else { return nil }
        return pin
    }
}

struct LoginCall: Sendable {
    var endpoint: EndpointName
    var isForget: Bool
    /// The PIN's state when the call was made.
    var pin: PINState
    var isClaimed = false
}

/// The endpoints that a node opens itself, through its own token hosts. It is lent what the node knows, and appends
/// what it wants done to `effects`, in order.
struct OwnEndpoints: Sendable {
    enum Effect: Sendable {
        /// The token host is asked; then comes `answered`.
        case call(EndpointRequest, LoginCall)
        /// The node itself asks the cluster; then comes `claimEnded` or `reportEnded`.
        case ask(ClientRequest)
        /// The node can use the endpoint from now on, or no longer.
        case usabilityChanged(EndpointName)
        case notice(Notice)
    }

    let settings: NodeSettings
    private var lives = Counter()
    private let startedAt: Instant
    /// When the other nodes are to be told how the endpoints are.
    private var tellingDue: Instant

    init(settings: NodeSettings, at now: Instant) {
        self.settings = settings
        startedAt = now
        tellingDue = now
    }

    // MARK: Which they are

    /// The catalog may name other endpoints than before. Returns whether it does, or one of them is opened in another
    /// way.
    mutating func follow(_ known: inout Knowledge, isWitness: Bool, at now: Instant) -> Bool {
        let catalog = known.catalog
        let placement = settings.placement
        let names = Set(settings.endpoints + catalog.definedEndpoints).filter {
            !isWitness && placement.serves($0, in: catalog)
        }
        .sorted()
        var isSame = names == known.endpointNames
        for name in known.endpointNames where !names.contains(name) { known.localEndpoints[name] = nil }
        for name in names {
            let definition = definition(of: name, catalog)
            if let local = known.localEndpoints[name], local.definition == definition { continue }
            isSame = false
            known.localEndpoints[name] = LocalEndpoint(life: lives.next(), definition: definition)
        }
        guard !isSame else { return false }
        known.endpointNames = names
        tellingDue = now
        return true
    }

    /// How it is opened; nil when the node's configuration file says it.
    func definition(of name: EndpointName, _ catalog: Catalog) -> EndpointDefinition? {
        settings.endpoints.contains(name) ? nil : catalog.endpoints[name]?.definition
    }

    // MARK: What their token hosts say

    mutating func changed(
        _ name: EndpointName, _ state: TokenHostState, _ known: inout Knowledge, at now: Instant,
        _ effects: inout [Effect]
    ) {
        guard var endpoint = known.localEndpoints[name], endpoint.state != state else { return }
        let wasReady = known.isReady(name)
        if case .serving(let token, _) = state, token.isLoggedIn { endpoint.loginFailure = nil }
        endpoint.turn = nil
        endpoint.state = state
        known.localEndpoints[name] = endpoint
        if wasReady != known.isReady(name) { effects.append(.usabilityChanged(name)) }
        tellingDue = now
        func notice(_ level: Notice.Level, _ text: String, _ fields: [String: String] = [:]) {
            let fields = fields.merging(["endpoint": "\(name)"]) { $1 }
            effects.append(.notice(Notice(level: level, text: "endpoint \(name): \(text)", fields: fields)))
        }
        switch state {
        case .failed(let failure): notice(.warning, failure.detail, ["kind": failure.kind.rawValue])
        case .serving(let token, _) where known.isAnotherToken(name):
            notice(
                .alarm,
                "the token found has serial number \(token.serialNumber), not the enrolled one; it is not used"
            )
        case .serving:
            guard let owner = known.ownerOfToken(at: name) else { break }
            notice(
                .alarm,
                "the token already belongs to endpoint \(owner); it is not used unless 'hsmcluster "
                    + "endpoints share' declares both as paths to one store")
        default: break
        }
    }

    // MARK: Logging in

    mutating func advance(_ known: inout Knowledge, at now: Instant, _ effects: inout [Effect]) {
        for name in known.endpointNames { releaseUnusedClaim(name, &known) }
        for name in known.endpointNames where known.localEndpoints[name]?.isSettled(at: now) == false {
            report(name, &known, at: now, &effects)
            logIn(name, &known, at: now, &effects)
        }
    }

    /// A claim can be granted after this node has stopped waiting for it, and would then hold up the others.
    private func releaseUnusedClaim(_ name: EndpointName, _ known: inout Knowledge) {
        guard let claim = known.catalog.endpoints[name]?.loginClaim, claim.node == settings.id,
            let endpoint = known.localEndpoints[name],
            claim.index > endpoint.usedClaim, endpoint.token?.isLoggedIn == true, endpoint.loginReport == nil
        else { return }
        known.localEndpoints[name]?.usedClaim = claim.index
        known.localEndpoints[name]?.loginReport = .accepted
    }

    private func logIn(
        _ name: EndpointName, _ known: inout Knowledge, at now: Instant, _ effects: inout [Effect]
    ) {
        guard let endpoint = known.localEndpoints[name], !endpoint.isLoggingIn else { return }
        if let retryAt = endpoint.loginRetryAt, now < retryAt { return }
        guard case .serving(let token, let pin) = endpoint.state, !token.isLoggedIn,
            !known.isAnotherToken(name), known.ownerOfToken(at: name) == nil
        else { return }
        func call(isForget: Bool = false, isClaimed: Bool = false) {
            known.localEndpoints[name]?.turn = nil
            known.localEndpoints[name]?.isLoggingIn = true
            if isForget { known.localEndpoints[name]?.mustForgetRejection = false }
            effects.append(
                .call(
                    isForget ? .forgetRejectedPIN : .logIn,
                    LoginCall(endpoint: name, isForget: isForget, pin: pin, isClaimed: isClaimed)))
        }
        let record = known.catalog.endpoints[name]
        switch pin {
        case .rejected:
            if endpoint.mustForgetRejection {
                call(isForget: true)
            } else if record?.loginClaim?.node == settings.id, endpoint.loginReport == nil {
                // This node tried it with permission, and died before it could say how that ended.
                known.localEndpoints[name]?.loginReport = .rejected
            }
        case .accepted:
            if record?.rejectedBy != nil, record?.wasAcceptedBefore == true {
                known.localEndpoints[name]?.turn = nil
                return
            }
            // No claim is granted while another node's new PIN stands rejected.
            if record?.rejectedBy != nil { return call() }
            let claim = ([name] + known.catalog.otherPaths(of: name)).compactMap {
                known.catalog.endpoints[$0]?.loginClaim
            }.first
            var turn = endpoint.turn ?? LoginTurn(since: now)
            if turn.isOver(claim: claim, at: now, uptime: now - startedAt, settings) { return call() }
            known.localEndpoints[name]?.turn = turn
            if claim != nil, record?.loginClaim == nil { return }
            fallthrough
        case .untried:
            if settings.planted("login-without-claim") { return call() }
            guard let record, record.rejectedBy == nil, endpoint.loginReport == nil else { return }
            if let claim = record.loginClaim {
                guard claim.node == settings.id, claim.index > endpoint.usedClaim else { return }
                known.localEndpoints[name]?.usedClaim = claim.index
                known.localEndpoints[name]?.claimDue = nil
                call(isClaimed: true)
            } else if !endpoint.isClaiming {
                if let due = endpoint.claimDue, now < due { return }
                known.localEndpoints[name]?.isClaiming = true
                effects.append(.ask(.claimLogin(name, node: settings.id)))
            }
        }
    }

    mutating func answered(
        _ login: LoginCall, _ result: Result<EndpointReply, EndpointFailure>, _ known: inout Knowledge,
        at now: Instant, _ effects: inout [Effect]
    ) {
        guard var endpoint = known.localEndpoints[login.endpoint] else { return }
        endpoint.isLoggingIn = false
        defer { known.localEndpoints[login.endpoint] = endpoint }
        if login.isForget { return }
        switch result {
        case .success:
            endpoint.loginFailure = nil
            endpoint.loginRetryAt = nil
            endpoint.loginRetries = 0
            if login.pin == .untried || login.isClaimed { endpoint.loginReport = .accepted }
        case .failure(let failure):
            endpoint.loginFailure = failure
            endpoint.loginRetries += 1
            endpoint.loginRetryAt = now + settings.pause(after: endpoint.loginRetries)
            if failure.kind == .credentialRejected {
                endpoint.loginReport = login.pin == .accepted ? .revoked : .rejected
            } else if login.pin == .untried || login.isClaimed {
                endpoint.loginReport = .abandoned
            }
            effects.append(
                .notice(
                    Notice(
                        level: failure.kind == .credentialRejected ? .alarm : .warning,
                        text: "endpoint \(login.endpoint): login failed: \(failure.detail)",
                        fields: ["endpoint": "\(login.endpoint)"])))
        }
        tellingDue = now
    }

    func claimEnded(_ name: EndpointName, _ reply: ClientReply, _ known: inout Knowledge, at now: Instant) {
        known.localEndpoints[name]?.isClaiming = false
        // Granted: the claim stands in the catalog, where `logIn` finds it. Refused: try again later.
        if case .refused(.catalog(.loginClaimed)) = reply {
            known.localEndpoints[name]?.loginRetryAt = now + settings.tick * 2
        } else if case .refused(let refusal) = reply {
            if case .catalog = refusal {
            } else {
                known.localEndpoints[name]?.turn?.isClusterUnavailable = true
            }
            known.localEndpoints[name]?.claimDue = now + settings.retryPause * 2
        } else {
            known.localEndpoints[name]?.claimDue = now + .seconds(2)
        }
    }

    private func report(
        _ name: EndpointName, _ known: inout Knowledge, at now: Instant, _ effects: inout [Effect]
    ) {
        guard let endpoint = known.localEndpoints[name], let outcome = endpoint.loginReport,
            !endpoint.isReporting
        else { return }
        // A node that could not read its PIN has not called the token, and must not hold up the other nodes.
        let holdsClaim = outcome == .abandoned && endpoint.loginFailure?.kind != .pinUnavailable
        if let retryAt = endpoint.loginRetryAt, now < retryAt, holdsClaim { return }
        known.localEndpoints[name]?.isReporting = true
        effects.append(.ask(.reportLogin(name, node: settings.id, outcome: outcome)))
    }

    func reportEnded(_ name: EndpointName, _ reply: ClientReply, _ known: inout Knowledge) {
        known.localEndpoints[name]?.isReporting = false
        if case .refused(let refusal) = reply {
            guard case .catalog = refusal else { return }
        }
        known.localEndpoints[name]?.loginReport = nil
    }

    // MARK: Telling the others

    /// How the endpoints are, when it is time to tell the other nodes.
    mutating func news(of known: Knowledge, at now: Instant) -> [EndpointReading]? {
        guard now >= tellingDue else { return nil }
        tellingDue = now + .seconds(1)
        return known.endpointNames.map { known.routeStatus($0).reading(of: $0) }
    }
}
