import ClusterModel
import Testing

@testable import Linearizability

// What is known without a search must change no verdict: histories of small catalogs at random, half of them mangled,
// are judged with it and without it.

@Suite struct PrecedenceTests {
    @Test func whatIsKnownWithoutASearchChangesNoVerdict() {
        var dice = SeededGenerator(seed: 7)
        var verdicts: [String: Int] = [:]
        for round in 0..<400 {
            let history = RandomCatalog(&dice).history(&dice, isMangled: !round.isMultiple(of: 2))
            let guided = history.check(limit: 200_000, isGuided: true)
            let searched = history.check(limit: 200_000, isGuided: false)
            #expect(guided != .undecided)
            if searched != .undecided {
                #expect(guided.isLegal == searched.isLegal, "round \(round)")
            }
            if round.isMultiple(of: 2) { #expect(guided.isLegal, "round \(round)") }
            verdicts["\(guided.isLegal)", default: 0] += 1
        }
        // Of both there are many, or the comparison would say little.
        #expect((verdicts["false"] ?? 0) > 50 && (verdicts["true"] ?? 0) > 50, "\(verdicts)")
    }
}

extension CatalogHistory.Verdict {
    fileprivate var isLegal: Bool { self == .linearizable }
}

/// What happens to a catalog, one event a time unit, and what it then looks like.
private struct RandomCatalog {
    private typealias State = (stores: [(name: String, request: String)], keys: [CatalogHistory.Key])
    private var states: [State] = [([], [])]

    init(_ dice: inout SeededGenerator) {
        var state = states[0]
        for _ in 0..<Int.random(in: 3...12, using: &dice) {
            switch Int.random(in: 0..<6, using: &dice) {
            case _ where state.stores.isEmpty, 0:
                state.stores.append(("store \(state.stores.count)", "s\(state.stores.count)"))
            case 1...3:
                let number = UInt64(4_099 + state.keys.count)
                state.keys.append(
                    .init(request: "k\(number)", number: number, variant: "aes", stage: .pending))
            default:
                guard let place = state.keys.indices.randomElement(using: &dice) else { continue }
                guard state.keys[place].stage == .pending else { continue }
                state.keys[place].stage = Bool.random(using: &dice) ? .usable : .failed
            }
            states.append(state)
        }
    }

    /// Clients that look at a moment within the time that they wait.
    func history(_ dice: inout SeededGenerator, isMangled: Bool) -> CatalogHistory {
        var history = CatalogHistory()
        let end = states.count - 1
        for (name, request) in states[end].stores {
            history.createKeyStore(name: name, request: request, asked: 0, answered: 0, .unknown)
            // Another who wants the name and never hears of it.
            history.createKeyStore(name: name, request: request + "'", asked: 0, answered: 0, .unknown)
        }
        for key in states[end].keys {
            history.generate(request: key.request, variant: "aes", asked: 0, answered: 0, .unknown)
        }
        for _ in 0..<Int.random(in: 4...12, using: &dice) {
            let moment = Int.random(in: 0...end, using: &dice)
            var state = states[moment]
            let asked = Int64(moment * 10 - Int.random(in: 0...25, using: &dice))
            let answered = Int64(moment * 10 + Int.random(in: 1...25, using: &dice))
            if isMangled, Bool.random(using: &dice) { mangle(&state, &dice) }
            switch Int.random(in: 0..<8, using: &dice) {
            case 0...1: history.readKeys(asked: asked, answered: answered, state.keys)
            case 2: history.readKeyStores(asked: asked, answered: answered, state.stores.map(\.name))
            case 3:
                guard let key = state.keys.filter({ $0.stage != .pending }).randomElement(using: &dice) else {
                    continue
                }
                history.generate(
                    request: key.request, variant: "aes", asked: asked, answered: answered, .key(key))
            case 4:
                guard let store = state.stores.randomElement(using: &dice) else { continue }
                history.createKeyStore(
                    name: store.name, request: store.request + "'", asked: asked, answered: answered,
                    .nameTaken)
            default:
                history.read(
                    asked: asked, answered: answered, keyStores: state.stores, keys: state.keys)
            }
        }
        return history
    }

    private func mangle(_ state: inout State, _ dice: inout SeededGenerator) {
        switch Int.random(in: 0..<4, using: &dice) {
        case 0: state = states[Int.random(in: 0..<states.count, using: &dice)]
        case 1 where !state.keys.isEmpty: state.keys.removeFirst()
        case 2 where !state.stores.isEmpty: state.stores.removeLast()
        default:
            guard let place = state.keys.indices.randomElement(using: &dice) else { return }
            state.keys[place].stage = state.keys[place].stage == .pending ? .usable : .pending
        }
    }
}
