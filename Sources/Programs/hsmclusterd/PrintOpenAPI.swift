// `hsmclusterd openapi`, for the package and for generating clients without a running node.

import ArgumentParser
import Foundation
import ManagementAPI

struct PrintOpenAPI: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "openapi", abstract: "Print the OpenAPI document of the management API.")

    func run() throws {
        let document = Data(try OpenAPIDocument.current.get().text.utf8)
        // `print` would ignore a full disk.
        do { try FileHandle.standardOutput.write(contentsOf: document) } catch {
            throw NodeProgram.fail("standard output cannot be written", code: EX_IOERR)
        }
    }
}
