// Many cards' keys in one request: POST /v1/diversifications takes a list of `DiversifyKey`, too, and answers with a
// list in the same order.

/// Bounds of such a list.
package enum DiversificationList {
    /// The most items.
    package static let items = 1_000
    /// The most bytes of the body: a kilobyte for each item.
    package static let bodyBytes = 1 << 20
}

/// What became of one item: an object with the member `result` or `problem`.
package enum DiversifiedItem: Hashable, Sendable {
    case result(DiversifiedKey)
    case problem(ManagementError)

    package init(_ result: Result<DiversifiedKey, ManagementError>) {
        switch result {
        case .success(let key): self = .result(key)
        case .failure(let error): self = .problem(error)
        }
    }
}

extension DiversifiedItem: Codable {
    private enum Keys: String, CodingKey { case result, problem }

    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: Keys.self)
        if let problem = try members.decodeIfPresent(ManagementError.self, forKey: .problem) {
            self = .problem(problem)
        } else {
            self = .result(try members.decode(DiversifiedKey.self, forKey: .result))
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        switch self {
        case .result(let key): try members.encode(key, forKey: .result)
        case .problem(let problem): try members.encode(problem, forKey: .problem)
        }
    }
}
