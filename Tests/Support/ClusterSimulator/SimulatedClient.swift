import ClusterModel
import KeyCatalog
import NodeCore

// Clients ask any node for keys, key stores and reads of the catalog, ask again for what they never heard the
// end of, and now and then ask under a request id that was used for something else. What they asked, when,
// and what they were told is the history that the checkers judge.

/// One client; asks one thing at a time.
struct SimulatedClient {
    /// Requests whose end it does not know.
    var open: [ClientRequest.GenerateKey] = []
}

/// One thing that a client asked.
struct ClientOperation {
    enum Kind {
        case generate(ClientRequest.GenerateKey)
        case read
        case retryLogin(Int)
        case transferLeadership(to: NodeID?)
        case addNode(Int)
        case promoteNode(Int)
        case removeNode(Int)
        case drainEndpoint(Int)
        case enableEndpoint(Int)
        case removeEndpoint(Int, isForced: Bool)
        case addEndpoint(Int)
        case addKeyStore(name: String, isSoftware: Bool, RequestID)
        case activateKeyStore(name: String)
        case sealKey(ClientRequest.SealKey)
        case importKey(ClientRequest.ImportKey)
        case object(ObjectRequest, RequestID)
        case importObject(ClientRequest.ImportKey, ApplicationKey)
        case reseal(ResealingOrder)
        /// Of this card's client, or of the front end itself.
        case credentials(CredentialCommand, card: Int?)
        case readCredential(CredentialName)
        /// An operator's command, and its name for the coverage.
        case change(String, CatalogCommand)
    }

    var client: Int?
    /// Which of the applications asked, if one did.
    var application: Int?
    var kind: Kind
    var invokedAt: VirtualTime
    /// What had been acknowledged to anyone when this was asked: a read must show at least that.
    var floor: LogIndex
    var returnedAt: VirtualTime?
    /// Its place, and its answer's, among all questions and answers.
    var askedAs: Int64
    var answeredAs: Int64?
    /// Nil while unknown, and for good when the node died.
    var reply: ClientReply?
    /// The network delivered the forwarded request twice.
    var wasDuplicated = false
}

extension Simulation {
    func clientActs(_ number: Int) {
        guard isFaulty else { return }
        guard let kind = chooseOperation(number) else {
            return plan(after: dice.between(1, 2 * swarm.thinkTime), "client") { $0.clientActs(number) }
        }
        ask(kind, of: dice.below(nodes.count), client: number)
    }

    private func chooseOperation(_ number: Int) -> ClientOperation.Kind? {
        if lastStore == 0 || dice.chance(0.03) {
            // Now and then two clients want the same name.
            if lastStore == 0 || dice.chance(0.7) { lastStore += 1 }
            let name = "store-\(lastStore)"
            return .addKeyStore(
                name: name, isSoftware: false,
                freshIdentifier(of: 1, dice.chance(0.5) ? UInt64(lastStore) : nil))
        }
        let choice = dice.below(100)
        if choice < 32 { return .read }
        if choice < 35 {
            let target = dice.below(nodes.count)
            return .transferLeadership(to: dice.chance(0.5) ? nodes[target].id : nil)
        }
        if choice < 60, !clients[number].open.isEmpty {
            return .generate(dice.pick(clients[number].open))
        }
        if choice < 65 {
            let other = dice.pick(clients).open
            guard !other.isEmpty else { return nil }
            var request = dice.pick(other)
            // The same request id with something else behind it: a conflict, or the first of its kind.
            request.algorithm = dice.pick(KeyAlgorithm.generated)
            return .generate(request)
        }
        let request = ClientRequest.GenerateKey(
            requestID: freshIdentifier(of: 2, nil), keyStore: nil,
            algorithm: dice.pick(KeyAlgorithm.generated))
        clients[number].open.append(request)
        return .generate(request)
    }

    func freshIdentifier(of kind: UInt64, _ number: UInt64?) -> Identifier128 {
        lastFresh += 1
        return Identifier128(high: kind, low: number ?? (lastFresh << 16 | UInt64(dice.below(65_536))))
    }

    /// Sends a request to a node; the client goes on when it has an answer or gives up.
    func ask(_ kind: ClientOperation.Kind, of number: Int, client: Int?, application: Int? = nil) {
        let position = operations.count
        operations.append(
            ClientOperation(
                client: client, application: application, kind: kind, invokedAt: now,
                floor: checker.acknowledged,
                askedAs: nextClientEvent()))
        guard nodes[number].node != nil else { return clientOutcome(position, nil) }
        let request: ClientRequest =
            switch kind {
            case .generate(let generate): .generateKey(generate)
            case .read: .readCatalog
            case .retryLogin(let endpoint): .retryLogin(tokens[endpoint].name)
            case .transferLeadership(let target): .transferLeadership(to: target)
            case .addNode(let node): .addNode(record(of: node))
            case .promoteNode(let node): .promoteNode(nodes[node].id)
            case .removeNode(let node): .removeNode(nodes[node].id)
            case .drainEndpoint(let endpoint): .drainEndpoint(tokens[endpoint].name)
            case .enableEndpoint(let endpoint): .enableEndpoint(tokens[endpoint].name)
            case .removeEndpoint(let endpoint, let isForced):
                .removeEndpoint(tokens[endpoint].name, isForced: isForced)
            case .addEndpoint(let endpoint):
                .addEndpoint(
                    tokens[endpoint].name, definition(of: endpoint), requestID: additionRequest(endpoint))
            case .addKeyStore(let name, let isSoftware, let id):
                .addKeyStore(
                    name: name, minimumReplicas: nil, software: isSoftware ? Self.parameters(0) : nil,
                    requestID: id)
            case .activateKeyStore(let name):
                .activateKeyStore(name, requestID: freshIdentifier(of: 11, nil))
            case .sealKey(let seal): .sealKey(seal)
            case .importKey(let imported): .importKey(imported)
            case .object(let object, let id): .objects(object, requestID: id)
            case .importObject(let imported, let key): .importObject(imported, key)
            case .reseal(let order): .reseal(order, requestID: freshIdentifier(of: 12, nil))
            case .credentials(let command, _):
                .credentials(
                    CredentialOrder(command, at: moment(of: number).wallClock),
                    requestID: freshIdentifier(of: 13, nil))
            case .readCredential(let name): .readCredentials(.one(name))
            case .change(_, let command): .change(command)
            }
        nodes[number].lastRequest += 1
        let id = nodes[number].lastRequest
        nodes[number].clientRequests[id] = position
        note(
            "client \(client.map { "\($0 + 1)" } ?? "-") asks node \(number + 1), request \(id): \(kind.brief)"
        )
        let fresh = freshIdentifier(of: 3, nil)
        let life = nodes[number].life
        heap.push(
            .event(
                .request(request, id: ClientRequestID(id), freshIdentifier: fresh), node: number, life: life),
            at: now)
        guard isFaulty, dice.chance(0.05) else { return }
        plan(after: dice.between(100_000, 10_000_000), "client gives up") { simulation in
            guard simulation.isCurrent(number, life),
                simulation.nodes[number].clientRequests.removeValue(forKey: id) != nil
            else { return }
            simulation.count("client gives up")
            simulation.heap.push(
                .event(.cancelled(ClientRequestID(id)), node: number, life: life), at: simulation.now)
            simulation.clientOutcome(position, nil)
        }
    }

    /// A client has its answer, or knows that none will come.
    func clientOutcome(_ position: Int, _ reply: ClientReply?) {
        let reply = options.answersStale ? staleAnswer(reply) : reply
        operations[position].returnedAt = now
        operations[position].answeredAs = nextClientEvent()
        operations[position].reply = reply
        let operation = operations[position]
        note("answer to \(operation.kind.brief): \(reply?.brief ?? "none")")
        count("\(operation.kind.name): \(reply?.name ?? "unknown")")
        mix(UInt64(position))
        if let reply, options.judgesAnswers { checker.answered(operation, reply, self) }
        switch operation.kind {
        case .addNode, .promoteNode, .removeNode: membershipQuestions -= 1
        default: break
        }
        if let application = operation.application {
            return applicationOutcome(application, operation.kind, reply)
        }
        guard let client = operation.client else {
            if case .credentials(let command, let card?) = operation.kind {
                return cardOutcome(card, command, reply)
            }
            return frontEndOutcome(operation.kind, reply)
        }
        if case .generate(let request) = operation.kind, reply?.isFinal == true, dice.chance(0.7) {
            clients[client].open.removeAll { $0.requestID == request.requestID }
        }
        plan(after: dice.between(1, 2 * swarm.thinkTime), "client") { $0.clientActs(client) }
    }

    // MARK: The operator

    func operatorLooks() {
        if !isFaulty { enableWithdrawnEndpoints() }
        correctRejectedPINs()
    }

    /// Corrects every node's PIN of an endpoint that has rejected one, and says so to the cluster.
    func correctRejectedPINs() {
        for endpoint in tokens.indices {
            let isRejected = checker.catalog.endpoints[tokens[endpoint].name]?.rejectedBy != nil
            let isStuck = nodes.contains { $0.node != nil && $0.hosts[endpoint].pinState == .rejected }
            guard isRejected || isStuck else { continue }
            guard let number = nodes.indices.first(where: { nodes[$0].node?.isLeader == true }) else {
                continue
            }
            note("the operator corrects the PIN of \(tokens[endpoint].name)")
            count("operator corrects PIN")
            tokens[endpoint].forgetTries()
            for node in nodes.indices {
                nodes[node].hosts[endpoint].pin = tokens[endpoint].pin
                announce(node, endpoint)
            }
            ask(.retryLogin(endpoint), of: number, client: nil)
        }
    }
}

extension ClientOperation.Kind {
    var name: String {
        switch self {
        case .generate: "generate"
        case .read: "read"
        case .retryLogin: "retry login"
        case .transferLeadership: "transfer"
        case .addNode: "add node"
        case .promoteNode: "promote node"
        case .removeNode: "remove node"
        case .drainEndpoint: "drain endpoint"
        case .enableEndpoint: "enable endpoint"
        case .removeEndpoint: "remove endpoint"
        case .addEndpoint: "add endpoint"
        case .addKeyStore(_, let isSoftware, _): isSoftware ? "add software key store" : "add key store"
        case .activateKeyStore: "activate key store"
        case .sealKey: "seal key"
        case .importKey: "import key"
        case .object: "application's key"
        case .importObject: "application's import"
        case .reseal: "change passphrase"
        case .credentials: "credentials"
        case .readCredential: "read credential"
        case .change(let name, _): name
        }
    }

    var brief: String {
        switch self {
        case .generate(let request): "generate \(request.algorithm) as \(request.requestID)"
        case .read: "read"
        case .retryLogin(let endpoint): "retry login on hsm-\(endpoint + 1)"
        case .transferLeadership(let target): "let \(target.map { "node \($0)" } ?? "another node") lead"
        case .addNode(let node): "add node \(node + 1)"
        case .promoteNode(let node): "promote node \(node + 1)"
        case .removeNode(let node): "remove node \(node + 1)"
        case .drainEndpoint(let endpoint): "drain hsm-\(endpoint + 1)"
        case .enableEndpoint(let endpoint): "enable hsm-\(endpoint + 1)"
        case .removeEndpoint(let endpoint, let isForced):
            "remove hsm-\(endpoint + 1)\(isForced ? " by force" : "")"
        case .addEndpoint(let endpoint): "add hsm-\(endpoint + 1)"
        case .addKeyStore(let name, let isSoftware, let id):
            "add \(name)\(isSoftware ? ", in software" : "") as \(id)"
        case .activateKeyStore(let name): "activate \(name)"
        case .sealKey(let seal): "seal a key as \(seal.requestID)"
        case .importKey(let imported): "import a key as \(imported.requestID)"
        case .object(_, let id): "make an application's key as \(id)"
        case .importObject(let imported, _): "import an application's key as \(imported.requestID)"
        case .reseal(let order): "change the passphrase: \("\(order)".prefix(60))"
        case .credentials(let command, let card):
            "card \(card.map { "\($0 + 1)" } ?? "-"): \("\(command)".prefix(160))"
        case .readCredential(let name): "read card \(name)"
        case .change(let name, let command): "\(name): \("\(command)".prefix(160))"
        }
    }
}

extension ClientReply {
    var name: String {
        switch self {
        case .keyStore: "key store"
        case .key: "key"
        case .object: "object"
        case .catalog: "catalog"
        case .credentials, .credentialAnswer: "credentials"
        case .access: "access"
        case .audit: "audit"
        case .committed: "read index"
        case .done: "done"
        case .refused(let refusal): refusal.name
        }
    }

    var brief: String {
        switch self {
        case .keyStore(let store): "key store \(store.name)"
        case .key(let key): "\(key.label) on \(key.verifiedEndpoints)"
        case .object(let object): "object \(object.number)"
        case .credentials, .credentialAnswer: "credentials"
        case .access: "access"
        case .audit: "audit"
        case .committed: "read index"
        case .catalog(let view): "catalog at \(view.appliedIndex), \(view.keys.count) keys"
        case .done: "done"
        case .refused(let refusal): "\(refusal)"
        }
    }

    /// True when asking again would not tell more.
    var isFinal: Bool {
        switch self {
        case .key, .refused(.generationFailed), .refused(.catalog): true
        default: false
        }
    }
}

extension ClientRefusal {
    var name: String {
        let text = "\(self)"
        return String(text.prefix { $0 != "(" })
    }
}
