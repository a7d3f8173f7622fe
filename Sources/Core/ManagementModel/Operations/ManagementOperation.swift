// One operation of the management API. The server's routes, the client's requests, the role test and the OpenAPI
// document are all derived from these values, which `API` lists.

/// An operation with the types of its parameters, request body and response.
package struct ManagementOperation<
    Parameters: Sendable, Body: Decodable & Sendable, Response: Codable & Sendable
>:
    AnyOperation
{
    package let info: OperationInfo
    package let parameters: OperationParameters<Parameters>

    /// - Parameters:
    ///   - id: The operation ID of the OpenAPI document.
    ///   - method: POST operations carry a request ID.
    ///   - path: The path, with a name in braces for each path parameter.
    ///   - parameters: How the path and the query represent `Parameters`.
    ///   - permission: Who may call it.
    ///   - summary: One line for the reference.
    ///   - description: Details for the reference.
    ///   - result: What the response contains, if its type does not say.
    ///   - status: The HTTP status of a success.
    ///   - options: Deviations from the usual handling.
    ///   - bodyLimit: The maximum size of the request body in bytes.
    ///   - mediaTypes: The types of a response that is not JSON.
    ///   - errors: The error codes that are specific to this operation.
    ///   - examples: Request bodies for the reference.
    package init(
        _ id: String, _ method: OperationInfo.Method, _ path: String,
        _ parameters: OperationParameters<Parameters>, for permission: Permission, _ summary: String,
        description: String? = nil, result: String? = nil, status: Int = 200,
        options: OperationInfo.Options = [],
        bodyLimit: Int = ManagementLimits.bodyBytes, mediaTypes: [String] = [],
        errors: [ManagementError.Code] = [], examples: [OperationInfo.Example] = []
    ) {
        self.parameters = parameters
        info = OperationInfo(
            id: id, method: method, path: path, parameters: parameters.descriptions, permission: permission,
            summary: summary, description: description, result: result, status: status, options: options,
            bodyLimit: bodyLimit, mediaTypes: mediaTypes, errors: errors, examples: examples)
    }

    fileprivate init(_ info: OperationInfo, _ parameters: OperationParameters<Parameters>) {
        self.info = info
        self.parameters = parameters
    }

    package var typed: Self { self }
}

/// An operation of any types, for lists.
package protocol AnyOperation: Sendable {
    associatedtype Parameters: Sendable
    associatedtype Body: Decodable & Sendable
    associatedtype Response: Codable & Sendable

    var info: OperationInfo { get }
    var typed: ManagementOperation<Parameters, Body, Response> { get }
}

/// The body of an operation that takes none, or the response of one that returns no JSON.
package struct NoBody: Hashable, Sendable, Codable {
    package init() {}
}

/// A response that is one page of a list.
package protocol PagedResponse {
    /// The value of `after` for the next page; nil on the last page.
    var nextCursor: String? { get }
}

extension ManagementOperation where Parameters == Void {
    /// The same request with `consistency=stale`, for an operation with the option `staleReads`.
    package var stale: ManagementOperation<Void, Body, StaleAnswer<Response>> {
        let parameters = OperationParameters<Void>([]) { _ in
        } write: { _ in
            RequestArguments(query: [("consistency", ReadConsistency.stale.rawValue)])
        }
        return .init(info, parameters)
    }
}

extension ManagementOperation {
    /// The same request with a list of bodies, for an operation with the option `batches`.
    func batch<Item>(of item: Item.Type) -> ManagementOperation<Parameters, [Body], [Item]> {
        var info = info
        info.id += ".batch"
        return .init(info, parameters)
    }
}
