import Foundation
import Testing

// Applications under load while each of three token hosts is killed, its module crashed and frozen, its
// sessions dropped, made busy, made to fail now and then, and taken away and brought back: real processes,
// every result verified. How long a call may stall is measured (benchmarks/run), not asserted.

extension ClusterScenarios {
    @Suite struct ApplicationLoadTests {
        private struct Answer: Decodable {
            struct Load: Decodable {
                var operations: Int
                var failed: Int
                var wrong: Int
            }
            struct Stall: Decodable { var fault: String }
            var loads: [Load]
            var stalls: [Stall]
            var failures: [String: Int]
        }

        private func measured(_ options: String...) async throws -> (answer: Answer, outcome: Outcome) {
            let outcome = try await Command.run(
                Place.programs.appending(path: "hsmcluster-bench").path,
                ["provider", "--output", "json"] + options)
            do {
                return (try JSONDecoder().decode(Answer.self, from: Data(outcome.output.utf8)), outcome)
            } catch {
                throw CommandError(description: outcome.everything)
            }
        }

        @Test func aThousandSessionsTenThousandObjectsAndTwentyFourEndpointsAreServed() async throws {
            let (answer, outcome) = try await measured("--parts", "many", "--seconds", "2")
            #expect(answer.failures == [:])
            #expect(answer.loads.count == 3)
            #expect(answer.loads.allSatisfy { $0.operations > 100 && $0.failed == 0 && $0.wrong == 0 })
            #expect(outcome.exitCode == 0)
        }

        @Test func noOperationFailsWhateverHappensToOneHSM() async throws {
            let (answer, outcome) = try await measured("--parts", "faults", "--away", "3")
            #expect(answer.failures == [:])
            #expect(answer.loads.count == 2)
            #expect(answer.loads.allSatisfy { $0.operations > 100 && $0.failed == 0 && $0.wrong == 0 })
            #expect(Set(answer.stalls.map(\.fault)).count == 9)
            #expect(outcome.exitCode == 0)
        }
    }
}
