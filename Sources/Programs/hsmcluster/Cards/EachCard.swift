// A request for each card of a list, over one connection to each node, some at once.

import ClusterModel
import ManagementClient
import ManagementModel

extension GlobalOptions {
    /// How many requests are under way at once.
    private static var atOnce: Int { 8 }

    /// Asks for each item what `work` says. A card that the cluster refuses is named, and holds up no other.
    /// - Parameter done: Gets the answers one at a time, in any order. When it throws, nothing more is asked.
    /// - Returns: How many cards are done, and how many were refused.
    func each<Item: Sendable, Answer: Sendable>(
        _ items: [Item], using client: ManagementClient, name: @escaping @Sendable (Item) -> CredentialName,
        _ work: @escaping @Sendable (ManagementClient, Item) async throws(ManagementClientError) -> Answer,
        done: (Answer) throws(CommandFailure) -> Void
    ) async throws -> (done: Int, refused: Int) {
        var count = (done: 0, refused: 0)
        var problem: CommandFailure?

        var progress = Progress(total: items.count)
        let failure = await SeveralAtOnce.run(items, atOnce: Self.atOnce) {
            item async throws(ManagementClientError) -> Result<Answer, ManagementError> in
            do throws(ManagementClientError) {
                return .success(try await work(client, item))
            } catch {
                guard case .problem(let problem) = error.kind, !problem.retryable else { throw error }
                return .failure(problem)
            }
        } done: { place, result in
            switch result {
            case .success(let answer):
                do throws(CommandFailure) {
                    try done(answer)
                } catch {
                    problem = error
                    return false
                }
                count.done += 1
            case .failure(let refusal):
                progress.end()
                Terminal.note("\(name(items[place])): \(refusal.detail)".printable)
                count.refused += 1
            }
            progress.show(count.done + count.refused)
            return true
        }
        progress.end()
        if let failure {
            Terminal.note(
                "\(count.done) of \(items.count) cards are done; run the command again to continue.")
            throw failure
        }
        if let problem {
            try fail(problem)
        }
        return count
    }
}
