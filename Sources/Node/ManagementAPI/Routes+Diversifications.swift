// Keys of cards: one for a request, or many for a list of requests. A list costs far less for each key, so it is what
// front ends send that need thousands a second.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    /// How long a list may take when its caller does not say.
    private static let usualForLists = Duration.seconds(30)

    func diversify(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await withRequestID(of: request) { id in
            let body: DiversificationBody = try await body(of: API.diversify.info, request, context)
            return try await compute(id) {
                switch body {
                case .one(let item):
                    if item.reveals { try demandReveal(context.caller) }
                    let key = try await service.call(
                        API.diversify, OperationCall((), item, timeLimit: hsmTimeLimit))
                    await record([(item, key)], context)
                    return key
                case .list(let items): return try await diversify(items, context)
                }
            }
        }
    }

    private func diversify(
        _ items: [Result<DiversifyKey, ManagementError>], _ context: ManagementContext
    ) async throws(ManagementError) -> [DiversifiedItem] {
        let caller = context.caller
        if items.contains(where: { (try? $0.get().reveals) == true }) { try demandReveal(caller) }
        if case .client(let name)? = caller?.identity { rates?.count(items.count - 1, of: name) }
        let time = RequestTime.limit == nil ? min(deadline, Self.usualForLists) : deadline
        let answers: [DiversifiedItem] = await answers(to: items, within: time)
        // A node that can do nothing for any of them says so as it does for a single one, so that the next node is
        // asked.
        let unavailable = answers.compactMap { answer in
            if case .problem(let problem) = answer, problem.httpStatus == 503 { problem } else { nil }
        }
        if let problem = unavailable.first, unavailable.count == answers.count { throw problem }
        let derived = zip(items, answers).compactMap { pair -> (DiversifyKey, DiversifiedKey)? in
            if case (.success(let item), .result(let key)) = pair { (item, key) } else { nil }
        }
        await record(derived, context)
        return answers
    }

    private func answers(to items: [Result<DiversifyKey, ManagementError>], within time: Duration) async
        -> [DiversifiedItem]
    {
        let call = OperationCall((), items.compactMap { try? $0.get() }, timeLimit: time)
        do throws(ManagementError) {
            var results = try await service.call(API.diversifyBatch, call)[...]
            return items.map { item in
                if case .failure(let error) = item { .problem(error) } else { results.removeFirst() }
            }
        } catch {
            return items.map { _ in .problem(error) }
        }
    }

    /// Counts the uses of each master key, and names each key that was revealed.
    private func record(_ derived: [(item: DiversifyKey, key: DiversifiedKey)], _ context: ManagementContext)
        async
    {
        for (master, count) in Dictionary(derived.map { ($0.key.master, 1) }, uniquingKeysWith: +) {
            await service.access.record(context.event(.keyUse, "key.use", master, count: count))
        }
        var event = context.event(.disclosure, "card-key.reveal")
        for (item, key) in derived where key.key != nil {
            event.subject =
                "\(key.master), \(key.method), KCV \(key.kcv ?? "-"), card data \(Hex.encode(item.request.input.prefix(64)))"
            await service.access.record(event)
        }
    }
}

/// The body of POST /v1/diversifications: a request, or a list of them. What is wrong with an item of a list is the
/// item's own problem, as long as it is an object.
private enum DiversificationBody: Decodable, Sendable {
    case one(DiversifyKey)
    case list([Result<DiversifyKey, ManagementError>])

    init(from decoder: any Decoder) throws {
        guard var list = try? decoder.unkeyedContainer() else {
            self = .one(try DiversifyKey(checking: decoder))
            return
        }
        let count = list.count ?? 0
        guard (1...DiversificationList.items).contains(count) else {
            throw ManagementError.invalid(
                "the list has \(count) items", "Send 1 to \(DiversificationList.items) at a time.")
        }
        var items: [Result<DiversifyKey, ManagementError>] = []
        items.reserveCapacity(count)
        while !list.isAtEnd { items.append(try list.decode(Item.self).request) }
        self = .list(items)
    }

    private struct Item: Decodable {
        private enum Keys: CodingKey {}
        let request: Result<DiversifyKey, ManagementError>

        init(from decoder: any Decoder) throws {
            _ = try decoder.container(keyedBy: Keys.self)
            do {
                request = .success(try DiversifyKey(checking: decoder))
            } catch let error as ManagementError {
                request = .failure(error)
            } catch let error as DecodingError {
                request = .failure(RequestReading.refusal(error))
            }
        }
    }
}
