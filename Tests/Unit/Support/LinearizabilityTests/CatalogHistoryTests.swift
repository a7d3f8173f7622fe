import Linearizability
import Testing

@Suite struct CatalogHistoryTests {
    func key(_ request: String, _ number: UInt64, _ stage: CatalogHistory.Stage) -> CatalogHistory.Key {
        .init(request: request, number: number, variant: "aes256", stage: stage)
    }

    /// A history in which a key store stands from time 10 on.
    func withStore() -> CatalogHistory {
        var history = CatalogHistory()
        history.createKeyStore(name: "main", request: "s", asked: 0, answered: 10, .stands(madeBy: "s"))
        return history
    }

    func isIllegal(_ history: CatalogHistory) -> Bool {
        guard case .illegal = history.check() else { return false }
        return true
    }

    @Test func generatedKeyIsSeenByLaterReads() {
        var history = withStore()
        history.generate(
            request: "a", variant: "aes256", asked: 20, answered: 40, .key(key("a", 4_099, .usable)))
        history.read(
            asked: 25, answered: 30, keyStores: [("main", "s")], keys: [key("a", 4_099, .pending)])
        history.read(asked: 41, answered: 45, keyStores: [("main", "s")], keys: [key("a", 4_099, .usable)])
        #expect(history.check() == .linearizable)
        history.read(asked: 46, answered: 47, keyStores: [("main", "s")], keys: [key("a", 4_099, .pending)])
        #expect(isIllegal(history))
    }

    @Test func readAfterAnAnswerMustShowTheKey() {
        var history = withStore()
        history.generate(
            request: "a", variant: "aes256", asked: 20, answered: 40, .key(key("a", 4_099, .usable)))
        history.read(asked: 41, answered: 45, keyStores: [("main", "s")], keys: [])
        guard case .illegal(let violation) = history.check() else {
            Issue.record("taken for legal")
            return
        }
        #expect(violation.description.contains("asked at 41"))
    }

    @Test func requestWithoutAnAnswerMayHaveMadeAKey() {
        var history = withStore()
        history.generate(request: "a", variant: "aes256", asked: 20, answered: 30, .unknown)
        history.read(asked: 41, answered: 45, keyStores: [("main", "s")], keys: [])
        history.read(asked: 50, answered: 51, keyStores: [("main", "s")], keys: [key("a", 4_100, .pending)])
        history.read(asked: 60, answered: 61, keyStores: [("main", "s")], keys: [key("a", 4_100, .failed)])
        #expect(history.check() == .linearizable)
        history.generate(
            request: "a", variant: "aes256", asked: 70, answered: 71, .key(key("a", 4_100, .usable)))
        #expect(isIllegal(history), "a key is not given up and usable")
    }

    @Test func readsOfOneListAloneAreOrderedWithTheRest() {
        var history = withStore()
        history.readKeyStores(asked: 1, answered: 9, [])
        history.readKeyStores(asked: 11, answered: 12, ["main"])
        history.generate(
            request: "a", variant: "aes256", asked: 20, answered: 40, .key(key("a", 4_099, .usable)))
        history.readKeys(asked: 25, answered: 30, [])
        history.readKeys(asked: 41, answered: 45, [key("a", 4_099, .usable)])
        #expect(history.check() == .linearizable)
        for change: (inout CatalogHistory) -> Void in [
            { $0.readKeys(asked: 46, answered: 47, []) },
            { $0.readKeys(asked: 46, answered: 47, [self.key("a", 4_099, .pending)]) },
            { $0.readKeyStores(asked: 46, answered: 47, []) },
            { $0.readKeyStores(asked: 46, answered: 47, ["main", "other"]) },
            // The first key was seen before any store stood.
            { $0.readKeyStores(asked: 50, answered: 51, ["other"]) },
        ] {
            var mangled = history
            change(&mangled)
            #expect(isIllegal(mangled))
        }
    }

    @Test func keyThatNobodyAskedForIsIllegal() {
        var history = withStore()
        history.read(asked: 41, answered: 45, keyStores: [("main", "s")], keys: [key("a", 4_100, .pending)])
        #expect(isIllegal(history))
    }

    @Test func numbersAreGivenOutInOrder() {
        var history = withStore()
        history.generate(
            request: "a", variant: "aes256", asked: 20, answered: 30, .key(key("a", 4_100, .usable)))
        history.generate(
            request: "b", variant: "aes256", asked: 31, answered: 40, .key(key("b", 4_099, .usable)))
        #expect(isIllegal(history))
    }

    @Test func oneNumberIsOfOneKey() {
        var history = withStore()
        for (request, time) in [("a", 20), ("b", 25)] as [(String, Int64)] {
            history.generate(
                request: request, variant: "aes256", asked: time, answered: 60,
                .key(key(request, 4_099, .usable)))
        }
        #expect(isIllegal(history))
    }

    @Test func oneRequestMakesOneKey() {
        var history = withStore()
        for number in [4_099, 4_100] as [UInt64] {
            history.generate(
                request: "a", variant: "aes256", asked: 20, answered: 60, .key(key("a", number, .usable)))
        }
        #expect(isIllegal(history))
    }

    @Test func conflictNeedsAnotherKeyUnderTheRequest() {
        var history = withStore()
        history.generate(
            request: "a", variant: "aes256", asked: 20, answered: 30, .key(key("a", 4_099, .usable)))
        history.generate(request: "a", variant: "des3", asked: 31, answered: 32, .conflict)
        #expect(history.check() == .linearizable)
        history.generate(request: "a", variant: "aes256", asked: 33, answered: 34, .conflict)
        #expect(isIllegal(history))
    }

    @Test func takenNameNeedsAnotherStore() {
        var history = withStore()
        history.createKeyStore(name: "main", request: "t", asked: 11, answered: 12, .nameTaken)
        #expect(history.check() == .linearizable)
        history.createKeyStore(name: "main", request: "s", asked: 13, answered: 14, .nameTaken)
        #expect(isIllegal(history))
    }

    /// The search began the key that was asked for first, which had the highest number, and then tried every subset of
    /// the others before the read that shows them all (simulator, seed 20000074 of its time).
    @Test func numbersInAnotherOrderThanTheRequestsAreCheap() {
        var history = withStore()
        let keys = (0..<25 as Range<UInt64>).map { key("r\($0)", 4_123 - $0, .usable) }
        for (position, key) in keys.enumerated() {
            let time = 20 + Int64(position)
            history.generate(
                request: key.request, variant: key.variant, asked: time, answered: time, .unknown)
        }
        history.createKeyStore(name: "other", request: "o", asked: 50, answered: 60, .stands(madeBy: "o"))
        history.read(
            asked: 61, answered: 70, keyStores: [("main", "s"), ("other", "o")], keys: keys.reversed())
        #expect(history.check(limit: 1_000) == .linearizable)
        history.read(
            asked: 71, answered: 72, keyStores: [("main", "s"), ("other", "o")],
            keys: keys.dropFirst().reversed())
        #expect(history.check(limit: 1_000) != .linearizable)
    }

    @Test func manyRequestsWithoutAnEndAreCheap() {
        var history = withStore()
        var keys: [CatalogHistory.Key] = []
        for number in 0..<200 as Range<UInt64> {
            let time = 20 + Int64(number) * 10
            history.generate(request: "r\(number)", variant: "aes256", asked: time, answered: time, .unknown)
            // Every other one shows up, twenty requests later.
            if number >= 20, number % 2 == 0 {
                keys.append(key("r\(number - 20)", 4_099 + number, .pending))
                if keys.count > 3 { keys[keys.count - 3].stage = .usable }
            }
            history.read(asked: time + 1, answered: time + 5, keyStores: [("main", "s")], keys: keys)
        }
        #expect(history.check(limit: 20_000) == .linearizable)
    }
}
