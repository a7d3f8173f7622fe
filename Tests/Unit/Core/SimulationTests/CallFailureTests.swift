import ProviderSimulator
import TestSelection
import Testing

// Crosses every kind of call with every kind of failure, on the shipped provider in virtual time. `Expectation` states
// the outcome of each case, and `CallMonitor` and `ModelApplication` check the rules that hold in all of them.

@Suite struct CallFailureTests {
    /// With two HSMs a failure leaves none to confirm a result, and with three it leaves one.
    private static let hsmCounts = [2, 3]

    @Test(arguments: Scenario.allCases)
    func everyCallEndsAsExpectedUnderEveryFailure(scenario: Scenario) {
        for (position, kind) in FailureKind.allCases.enumerated() {
            let cases = Self.cases(of: scenario, under: kind)
            // Without long simulations, each pair runs one case, which varies with the kind of failure.
            let selected = TestSelection.longSimulations ? cases : [cases[position * 7 % cases.count]]
            for (hsmCount, failure) in selected {
                let application = ModelApplication(hsmCount: hsmCount)
                let requests = application.run(scenario, under: [failure]).requests
                #expect(requests > failure.request, "\(failure) has not begun")
                #expect(
                    application.monitor.violation == nil, Self.trace(of: scenario, under: failure, hsmCount))
            }
        }
    }

    @Test(arguments: Scenario.allCases)
    func aCallWithoutFailuresNeedsNoFurtherRequest(scenario: Scenario) {
        for hsmCount in Self.hsmCounts {
            let application = ModelApplication(hsmCount: hsmCount)
            let (outcome, requests) = application.run(scenario)
            #expect(outcome == .correct && application.monitor.violation == nil)
            #expect(requests == scenario.requestCount(hsmCount: hsmCount))
        }
    }

    /// Any difference would reveal whether the padding was valid.
    @Test(arguments: [1] + hsmCounts)
    func unpaddingSendsTheSameRequestsForValidAndInvalidInput(hsmCount: Int) {
        let (valid, invalid) = (ModelApplication(hsmCount: hsmCount), ModelApplication(hsmCount: hsmCount))
        #expect(valid.run(.unpadding) == invalid.run(.invalidUnpadding))
        #expect(valid.monitor.traceHash == invalid.monitor.traceHash)
    }

    private static func cases(of scenario: Scenario, under kind: FailureKind) -> [(Int, InjectedFailure)] {
        hsmCounts.flatMap { hsmCount in
            // Outages take the most processor time, and a third HSM adds nothing to them but token hosts to crash.
            let scopes = FailureScope.allCases.filter { $0 != .everywhere || hsmCount == 2 || kind == .crash }
            return scopes.flatMap { scope in
                (0..<scenario.requestCount(hsmCount: hsmCount)).map {
                    (hsmCount, InjectedFailure(kind, scope, atRequest: $0))
                }
            }
        }
    }

    /// Runs a case again to show its requests.
    private static func trace(of scenario: Scenario, under failure: InjectedFailure, _ hsmCount: Int)
        -> Comment
    {
        var lines = ["\(hsmCount) HSMs, \(failure)"]
        ModelApplication(hsmCount: hsmCount) { lines.append($0) }.run(scenario, under: [failure])
        return Comment(rawValue: lines.prefix(200).joined(separator: "\n"))
    }
}
