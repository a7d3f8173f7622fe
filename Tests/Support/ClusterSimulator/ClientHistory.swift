import ClusterModel
import KeyCatalog
import Linearizability
import NodeCore

// What clients asked and were told, judged as a whole at the end of a run: there must be an order of all events, each
// between its question and its answer, that explains every answer (Herlihy & Wing, "Linearizability", TOPLAS 1990).
// The checks of single answers (Checker.swift) know the log and so say more, and earlier; this one knows nothing of
// logs and nodes, only of clients. A request whose end nobody knows may have had its effect at any time, or never.

extension Simulation {
    /// What a check may cost, in steps of the model. A run has some hundred answers; ten thousand times that is plenty.
    private static let historyLimit = 1_000_000

    /// Fails the run when nothing explains what clients were told.
    func judgeHistory() {
        count("history judged")
        switch clientHistory.check(limit: Self.historyLimit) {
        case .linearizable: break
        case .undecided: count("history undecided")
        case .illegal(let violation): fail("history: \(violation)")
        }
    }

    /// What clients asked and were told so far.
    var clientHistory: CatalogHistory {
        var history = CatalogHistory()
        for operation in operations { history.add(operation) }
        // Nobody asked for the store that the first key of an application makes.
        if let store = checker.catalog.keyStores[KeyStore.defaultName] {
            history.createKeyStore(
                name: store.name, request: "\(store.requestID)", asked: 0, answered: 0, .unknown)
        }
        return history
    }

    /// The moment of a client's question or answer. Virtual time would not do: much happens at the same microsecond,
    /// and what happens one after the other there must not count as concurrent.
    func nextClientEvent() -> Int64 {
        lastClientEvent += 1
        return lastClientEvent
    }

    /// What the node furthest behind would answer to a read, for tests of the checks.
    func staleAnswer(_ reply: ClientReply?) -> ClientReply? {
        let followers = nodes.compactMap(\.node).filter { !$0.isLeader }
        guard case .catalog(var view)? = reply,
            let last = followers.min(by: { $0.appliedIndex < $1.appliedIndex })
        else { return reply }
        view.keyStores = last.catalog.keyStores.values.sorted { $0.name < $1.name }
        view.keys = last.catalog.masterKeysInOrder
        view.appliedIndex = last.appliedIndex
        return .catalog(view)
    }
}

extension CatalogHistory {
    /// Adds what a client asked, with what it was told, if anything.
    fileprivate mutating func add(_ operation: ClientOperation) {
        let (asked, answered) = (operation.askedAs, operation.answeredAs ?? 0)
        switch operation.kind {
        case .generate(let request):
            let variant = request.algorithm.rawValue
            generate(
                request: "\(request.requestID)", variant: variant, asked: asked, answered: answered,
                generateOutcome(of: request, operation.reply))
        case .importKey(let imported):
            let request = ClientRequest.GenerateKey(
                requestID: imported.requestID, keyStore: nil, algorithm: imported.algorithm)
            generate(
                request: "\(request.requestID)", variant: request.algorithm.rawValue, asked: asked,
                answered: answered, generateOutcome(of: request, operation.reply))
        case .addKeyStore(let name, _, let request):
            createKeyStore(
                name: name, request: "\(request)", asked: asked, answered: answered,
                createOutcome(operation.reply))
        case .read:
            guard case .catalog(let view)? = operation.reply else { return }
            read(
                asked: asked, answered: answered,
                keyStores: view.keyStores.map { ($0.name, "\($0.requestID)") },
                // The keys of the software key store have numbers of their own, and applications choose theirs; the
                // model knows neither.
                keys: view.keys.filter { $0.generated?.endpoint != .vault && $0.template == nil }.map {
                    Key($0)
                })
        default: break
        }
    }

    private func generateOutcome(
        of request: ClientRequest.GenerateKey, _ reply: ClientReply?
    ) -> GenerateOutcome {
        switch reply {
        case .key(let key)?: return .key(Key(key))
        case .refused(.catalog(.requestConflict))?: return .conflict
        case .refused(.generationFailed(let label, _))?:
            guard case .generated(let number) = KeyLabel.read(label) else { return .unknown }
            return .key(
                Key(
                    request: "\(request.requestID)", number: number, variant: request.algorithm.rawValue,
                    stage: .failed))
        default: return .unknown
        }
    }

    private func createOutcome(_ reply: ClientReply?) -> CreateOutcome {
        switch reply {
        case .keyStore(let store)?: .stands(madeBy: "\(store.requestID)")
        case .refused(.catalog(.keyStoreExists))?: .nameTaken
        default: .unknown
        }
    }
}

extension CatalogHistory.Key {
    fileprivate init(_ key: ManagedKey) {
        let stage: CatalogHistory.Stage =
            switch key.state {
            case .pending: .pending
            case .usable: .usable
            case .failed: .failed
            }
        self.init(
            request: "\(key.requestID)", number: key.number, variant: key.master?.algorithm.rawValue ?? "",
            stage: stage)
    }
}
