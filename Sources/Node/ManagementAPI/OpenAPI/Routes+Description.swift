// The OpenAPI document. It is a file of its own (Files/openapi.json), which a test compares with the table of routes.

import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    /// The description of this API, OpenAPI 3.1.
    func description(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard let text = OpenAPIDocument.text else {
            throw ManagementError(.internalError, detail: "This build does not include the OpenAPI document.")
        }
        return Response(
            status: .ok, headers: [.contentType: "application/json", .eTag: OpenAPIDocument.tag],
            body: ResponseBody(byteBuffer: ByteBuffer(string: text)))
    }
}
