import ClusterModel
import Linearizability
import ManagementClient
import ManagementModel

// What the clients of a chaos run asked and heard, in the words of the checker (Tests/Support/Linearizability). A
// request is written down before it is sent, since a read may already see its effect; its answer is written down when
// it comes. What was refused in a way that says nothing about the catalog has an unknown outcome: it may have happened
// at any time since, or never.

/// How a request failed: with what the cluster said, if it said anything.
struct ChaosFailure: Error {
    var problem: ManagementError?

    init(_ problem: ManagementError?) { self.problem = problem }

    init(_ error: ManagementClientError) {
        if case .problem(let problem) = error.kind { self.problem = problem }
    }
}

/// A history under way. Times are nanoseconds of one clock.
struct ChaosHistory: Sendable {
    private(set) var catalog = CatalogHistory()
    /// How many answers said that a key was given up.
    private(set) var refusedForGood = 0

    // MARK: Keys

    mutating func willGenerate(_ request: RequestID, _ algorithm: KeyAlgorithm, asked: Int64) {
        catalog.generate(
            request: "\(request)", variant: algorithm.displayName, asked: asked, answered: asked, .unknown)
    }

    mutating func generated(
        _ request: RequestID, _ algorithm: KeyAlgorithm, asked: Int64, answered: Int64,
        _ answer: Result<MasterKeyStatus, ChaosFailure>
    ) {
        let outcome: CatalogHistory.GenerateOutcome =
            switch answer {
            case .success(let key): .key(Self.key(key))
            case .failure(let failure): Self.outcome(of: failure, request, algorithm)
            }
        if case .key(let key) = outcome, key.stage == .failed { refusedForGood += 1 }
        catalog.generate(
            request: "\(request)", variant: algorithm.displayName, asked: asked, answered: answered, outcome)
    }

    private static func outcome(
        of failure: ChaosFailure, _ request: RequestID, _ algorithm: KeyAlgorithm
    ) -> CatalogHistory.GenerateOutcome {
        switch failure.problem?.code {
        case .requestIDConflict?: return .conflict
        case .generationFailed?:
            // "CMS MK 4102 was abandoned: …"
            let text = failure.problem?.detail ?? ""
            guard let digits = text.firstMatch(of: #/CMS MK (\d+)/#)?.1, let number = UInt64(digits) else {
                return .unknown
            }
            return .key(
                .init(
                    request: "\(request)", number: number, variant: algorithm.displayName, stage: .failed))
        default: return .unknown
        }
    }

    mutating func read(_ keys: [MasterKeyStatus], asked: Int64, answered: Int64) {
        catalog.readKeys(asked: asked, answered: answered, keys.map(Self.key))
    }

    private static func key(_ key: MasterKeyStatus) -> CatalogHistory.Key {
        let stage: CatalogHistory.Stage =
            switch key.state {
            case .active: .usable
            case .failed: .failed
            default: .pending
            }
        return .init(
            request: key.requestID.map { "\($0)" } ?? "none", number: key.keyID, variant: key.algorithm,
            stage: stage)
    }

    // MARK: Key stores

    mutating func willCreate(_ name: String, _ request: RequestID, asked: Int64) {
        catalog.createKeyStore(name: name, request: "\(request)", asked: asked, answered: asked, .unknown)
    }

    mutating func created(
        _ name: String, _ request: RequestID, asked: Int64, answered: Int64,
        _ answer: Result<KeyStoreStatus, ChaosFailure>
    ) {
        var outcome = CatalogHistory.CreateOutcome.unknown
        switch answer {
        case .success(let store): outcome = .stands(madeBy: store.requestID.map { "\($0)" } ?? "none")
        case .failure(let failure): if failure.problem?.code == .keyStoreExists { outcome = .nameTaken }
        }
        catalog.createKeyStore(
            name: name, request: "\(request)", asked: asked, answered: answered, outcome)
    }

    mutating func read(_ stores: [KeyStoreStatus], asked: Int64, answered: Int64) {
        catalog.readKeyStores(asked: asked, answered: answered, stores.map(\.name))
    }
}
