import ManagementClient
import ManagementModel

// Prints the result of a command as text or JSON, as `--output` selects.

extension GlobalOptions {
    func present<Value: Encodable>(_ value: Value, as text: (Value) -> String) {
        if output == .json { Output.json(value) } else { print(text(value)) }
    }

    /// Calls an operation that changes something, and prints its result.
    func apply<Parameters, Body: Encodable, Value>(
        _ operation: ManagementOperation<Parameters, Body, Value>, _ parameters: Parameters, _ body: Body,
        _ request: RequestOptions, as text: (Value) -> String
    ) async throws {
        let id = request.idOrNew
        try await perform { client throws(ManagementClientError) in
            present(try await client.call(operation, parameters, body: body, requestID: id), as: text)
        }
    }
}
