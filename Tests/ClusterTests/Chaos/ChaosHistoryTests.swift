import ClusterModel
import Linearizability
import ManagementModel
import Testing

// The checks of a chaos run are worth something only if they find what is wrong: here it is put into histories.

@Suite struct ChaosHistoryTests {
    private static let maker = RequestID(high: 1, low: 1)
    private static let one = RequestID(high: 2, low: 1)
    private static let two = RequestID(high: 2, low: 2)

    private func status(_ request: RequestID, _ number: UInt64, _ state: MasterKeyState) -> MasterKeyStatus {
        MasterKeyStatus(
            label: "CMS MK \(number)", keyID: number, algorithm: .aes256, kcv: nil, active: false,
            state: state,
            createdAt: "2026-01-01T00:00:00Z", keyStore: "main", requestID: request, replicas: [])
    }

    private func store(_ name: String, madeBy request: RequestID = Self.maker) -> KeyStoreStatus {
        var store = KeyStoreStatus(name: name, active: true, minimumReplicas: 2, masterKeys: 0)
        store.requestID = request
        return store
    }

    private func problem(_ code: ManagementError.Code, _ detail: String) -> ChaosFailure {
        ChaosFailure(ManagementError(code, detail: detail))
    }

    /// A store, a key, and a second key whose end its client never heard.
    private func wellBehaved() -> ChaosHistory {
        var history = ChaosHistory()
        history.willCreate("main", Self.maker, asked: 0)
        history.created("main", Self.maker, asked: 0, answered: 5, .success(store("main")))
        history.willGenerate(Self.one, .aes256, asked: 10)
        history.read([status(Self.one, 4_099, .pending)], asked: 12, answered: 14)
        history.generated(
            Self.one, .aes256, asked: 10, answered: 20, .success(status(Self.one, 4_099, .active)))
        history.willGenerate(Self.two, .aes256, asked: 30)
        history.generated(
            Self.two, .aes256, asked: 30, answered: 40,
            .failure(problem(.noQuorum, "Fewer than a majority can be reached.")))
        history.read([store("main")], asked: 45, answered: 46)
        return history
    }

    private func isIllegal(_ change: (inout ChaosHistory) -> Void) -> Bool {
        var history = wellBehaved()
        change(&history)
        guard case .illegal = history.catalog.check() else { return false }
        return true
    }

    @Test func whatAClusterMayDoIsLegal() {
        var history = wellBehaved()
        #expect(history.catalog.check() == .linearizable)
        history.read(
            [status(Self.one, 4_099, .active), status(Self.two, 4_100, .failed)], asked: 50, answered: 60)
        history.generated(
            Self.two, .aes256, asked: 70, answered: 80,
            .failure(
                problem(.generationFailed, "CMS MK 4100 was abandoned: no endpoint. Its number is lost."))
        )
        #expect(history.catalog.check() == .linearizable)
        #expect(history.refusedForGood == 1)
    }

    @Test func plantedFaultsAreFound() {
        #expect(isIllegal { $0.read([MasterKeyStatus](), asked: 50, answered: 60) }, "a lost key")
        #expect(
            isIllegal { $0.read([status(Self.one, 4_099, .pending)], asked: 21, answered: 22) },
            "a stale read")
        #expect(
            isIllegal { $0.read([status(Self.one, 4_099, .failed)], asked: 50, answered: 60) },
            "a usable key that is given up")
        #expect(
            isIllegal { $0.read([status(Self.one, 4_101, .active)], asked: 50, answered: 60) },
            "another number")
        #expect(
            isIllegal {
                $0.read(
                    [status(Self.one, 4_099, .active), status(RequestID(high: 9, low: 9), 4_100, .pending)],
                    asked: 50, answered: 60)
            }, "a key that nobody asked for")
        #expect(
            isIllegal {
                $0.generated(
                    Self.two, .aes256, asked: 50, answered: 60, .success(status(Self.two, 4_099, .active)))
            }, "a number given out twice")
        #expect(
            isIllegal {
                $0.generated(
                    Self.one, .aes256, asked: 50, answered: 60,
                    .failure(problem(.generationFailed, "CMS MK 4099 was abandoned: it was not.")))
            }, "a usable key that is said to have failed")
        #expect(isIllegal { $0.read([KeyStoreStatus](), asked: 50, answered: 60) }, "a lost key store")
        #expect(isIllegal { $0.read([store("other")], asked: 50, answered: 60) }, "a store of nobody")
        #expect(
            isIllegal {
                let other = RequestID(high: 1, low: 2)
                $0.created(
                    "main", other, asked: 50, answered: 60, .success(store("main", madeBy: other)))
            }, "a name made twice")
    }

    @Test func aStoreThatAnotherRequestIsStillFillingIsGivenToBoth() {
        #expect(
            !isIllegal {
                let other = RequestID(high: 1, low: 2)
                $0.willCreate("main", other, asked: 3)
                $0.created("main", other, asked: 3, answered: 6, .success(store("main")))
            })
    }

    @Test func aRefusalThatSaysNothingIsNoAnswer() {
        #expect(
            !isIllegal {
                $0.generated(
                    Self.one, .aes256, asked: 50, answered: 60, .failure(problem(.timeout, "no answer")))
            })
    }
}
