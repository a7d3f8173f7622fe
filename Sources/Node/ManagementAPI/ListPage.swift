// Pages of lists that can grow: `limit` items after the one that `after` names. Where the next page is, the header Link
// says for every list (RFC 8288); lists whose answer is an object have the same in `next`.

import Foundation
import HTTPTypes
import Hummingbird
import ManagementModel

/// Which part of a plain list a request asks for.
struct ListPage {
    private let after: String?
    let limit: Int?

    init(_ arguments: RequestArguments) throws(ManagementError) {
        after = arguments["after"]
        limit = try arguments.pageLimit()
    }

    /// False when the whole list is asked for.
    var isWanted: Bool { after != nil || limit != nil }

    /// The part, and what the next one comes after.
    func cut<Item>(
        _ list: [Item], by name: (Item) -> String
    ) throws(ManagementError) -> ([Item], next: String?) {
        var rest = list[...]
        if let after {
            guard let position = list.firstIndex(where: { name($0) == after }) else {
                throw .invalid(
                    "'\(after.quotable)' is not in the list", "Use the link from the previous page.")
            }
            rest = list[(position + 1)...]
        }
        guard let limit, rest.count > limit else { return (Array(rest), nil) }
        return (Array(rest.prefix(limit)), rest.prefix(limit).last.map(name))
    }
}

extension JSONResponse {
    /// A page of a list; `next` is what the following one comes after.
    static func make(_ page: some Encodable, next: String?, of request: Request) throws -> Response {
        var response = try make(page)
        guard let next else { return response }
        var parameters = try RequestArguments(queryOf: request).query.filter { $0.name != "after" }
        parameters.append(("after", next))
        let query = parameters.map { name, value in "\(encoded(name))=\(encoded(value))" }
        response.headers[.link] = "<\(request.uri.path)?\(query.joined(separator: "&"))>; rel=\"next\""
        return response
    }

    private static func encoded(_ text: String) -> String {
        text.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? ""
    }
}
