// Keys of many cards, in lists. Deriving changes nothing, so whatever a dying node or a busy HSM leaves open is asked
// for again.

import ClusterModel
import ManagementClient
import ManagementModel

struct BulkDerivation {
    var client: ManagementClient

    /// How many lists are under way.
    private static let atOnce = 2
    /// How long is waited before what failed is tried again, in seconds; each time that something succeeds begins anew.
    private static let pauses = [1, 2, 4, 8, 15]
    /// After so many problems that do not pass nothing more is sent: there will be no file.
    private static let problems = 100

    /// The answers in the order of the requests; fewer after many problems.
    func derive(_ requests: [DiversifyKey]) async throws(ManagementClientError) -> [DiversifiedItem] {
        // Somebody who cannot be reached at all is not waited for.
        _ = try await client.call(API.getMe)
        let lists = Self.lists(requests)
        var answers = [[DiversifiedItem]](repeating: [], count: lists.count)
        var progress = Progress(total: requests.count)
        var (done, failed) = (0, 0)
        let client = client
        let failure = await SeveralAtOnce.run(lists, atOnce: Self.atOnce) {
            list async throws(ManagementClientError) in
            try await Self.derive(list, client)
        } done: { place, items in
            answers[place] = items
            done += items.count
            failed += items.count { if case .problem = $0 { true } else { false } }
            progress.show(done)
            return failed < Self.problems
        }
        progress.end()
        if let failure { throw failure }
        return answers.flatMap(\.self)
    }

    /// Lists that fit a request.
    private static func lists(_ requests: [DiversifyKey]) -> [[DiversifyKey]] {
        var lists: [[DiversifyKey]] = []
        var bytes = Int.max
        for request in requests {
            // Names of members, short values, and texts that JSON may have to escape.
            let size = 200 + 2 * request.request.input.count + 6 * request.master.utf8.count
            if bytes > DiversificationList.bodyBytes - size || lists.last?.count == DiversificationList.items
            {
                lists.append([])
                bytes = 0
            }
            lists[lists.count - 1].append(request)
            bytes += size
        }
        return lists
    }

    private static func derive(
        _ requests: [DiversifyKey], _ client: ManagementClient
    ) async throws(ManagementClientError) -> [DiversifiedItem] {
        var answers: [Int: DiversifiedItem] = [:]
        var open = Array(requests.indices)
        var pauses = pauses[...]
        while true {
            var pause: Int?
            do throws(ManagementClientError) {
                let items = try await client.diversify(
                    batch: open.map { requests[$0] }, requestID: RequestOptions.fresh)
                for (place, item) in zip(open, items) { answers[place] = item }
                let left = open.filter { place in
                    if case .problem(let problem)? = answers[place] { problem.retryable } else { false }
                }
                if left.count < open.count { pauses = Self.pauses[...] }
                open = left
                pause = pauses.popFirst()
                guard !open.isEmpty, pause != nil else {
                    return requests.indices.compactMap { answers[$0] }
                }
            } catch {
                switch error.kind {
                // Whoever is held to a rate has only to wait.
                case .problem(let problem) where problem.retryable:
                    pause = problem.retryAfter ?? pauses.popFirst()
                case .unreachable, .timeout: pause = pauses.popFirst()
                default: pause = nil
                }
                guard pause != nil else { throw error }
            }
            // Cancellation is seen by the next request.
            try? await Task.sleep(for: .seconds(pause ?? 1))
        }
    }
}
