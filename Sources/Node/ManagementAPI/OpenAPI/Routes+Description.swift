// Serves the OpenAPI document.

import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    func description(_ request: Request, _ context: ManagementContext) async throws -> Response {
        switch OpenAPIDocument.current {
        case .success(let document):
            return Response(
                status: .ok, headers: [.contentType: "application/json", .eTag: document.tag],
                body: ResponseBody(byteBuffer: ByteBuffer(string: document.text)))
        case .failure(let error):
            throw ManagementError(
                .internalError, detail: "The OpenAPI document cannot be generated: \(error)")
        }
    }
}
