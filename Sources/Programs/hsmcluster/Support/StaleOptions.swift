// `--stale`: what one node knows by itself, when there is no quorum to ask.

import ArgumentParser
import ManagementClient
import ManagementModel

struct StaleOptions: ParsableArguments {
    @Flag(
        help: ArgumentHelp("Read a node's local state and show its age. No quorum is required."))
    var stale = false

    /// Shows a list: what the cluster says, or, when stale data will do, what one node says.
    func show<Value: Codable & Sendable>(
        _ options: GlobalOptions, _ table: (Value) -> String,
        fresh: (ManagementClient) async throws(ManagementClientError) -> Value,
        stale old: (ManagementClient) async throws(ManagementClientError) -> StaleAnswer<Value>
    ) async throws {
        try await options.perform { client throws(ManagementClientError) in
            guard stale else {
                let value = try await fresh(client)
                switch options.output {
                case .json: Output.json(value)
                case .text: print(table(value))
                }
                return
            }
            let answer = try await old(client)
            switch options.output {
            case .json: Output.json(answer)
            case .text:
                print(table(answer.value))
                Terminal.note(Self.age(answer))
            }
        }
    }

    private static func age<Value>(_ answer: StaleAnswer<Value>) -> String {
        let age =
            answer.ageMilliseconds.map { "last leader contact \($0) ms ago" }
            ?? "no leader contact since startup"
        return "stale: local state of node \(answer.node), up to log entry \(answer.asOf); \(age)."
    }
}
