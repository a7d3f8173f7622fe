// The web console: files for anybody who asks, since they hold nothing but the program that all nodes have. What it
// shows, it gets from /v1 as every client does.

import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    /// `/` and `/console`: to the page.
    func consoleRedirection(_ request: Request, _ context: ManagementContext) async throws -> Response {
        Response(status: .temporaryRedirect, headers: [.location: "/console/"])
    }

    /// The page, or the file with this name.
    func consoleFile(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = context.parameters.get("file") ?? ConsoleFile.page
        guard let file = ConsoleFile.all[name] else {
            throw ManagementError(.notFound, detail: "The console has no file '\(name.quotable)'.")
        }
        var headers = ConsoleHeaders.fields(nodes: name == ConsoleFile.page ? await nodeOrigins() : [])
        headers[.eTag] = file.entityTag
        // The browser asks each time whether its copy is good, so that page and scripts are of one version.
        headers[.cacheControl] = "no-cache"
        headers[.contentType] = file.mediaType
        return Response(
            status: .ok, headers: headers, body: ResponseBody(byteBuffer: ByteBuffer(string: file.text)))
    }

    /// Where a page that has not signed in yet finds the other nodes. Its policy names the same.
    func consoleNodes(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(ConsoleNodes(nodes: await nodeOrigins()))
    }

    private struct ConsoleNodes: Encodable {
        var nodes: [String]
    }

    private func nodeOrigins() async -> [String] {
        // A node that does not know the others can still show what it knows.
        let nodes = try? await read(through: statusGate) {
            try await service.call(API.listNodes)
        }
        // The console would send a witness the user's token.
        return (nodes ?? []).filter { $0.witness != true }.compactMap(\.api).filter(ConsoleHeaders.isOrigin)
    }
}
