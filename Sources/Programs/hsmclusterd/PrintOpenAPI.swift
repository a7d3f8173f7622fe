// `hsmclusterd openapi`, for the package and for generating clients without a running node.

import ArgumentParser
import ManagementAPI

struct PrintOpenAPI: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "openapi", abstract: "Print the OpenAPI document of the management API.")

    func run() throws {
        print(try OpenAPIDocument.current.get().text, terminator: "")
    }
}
