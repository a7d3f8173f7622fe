import ArgumentParser
import Foundation
import PKCS11

// `compare` loads no module itself, so it checks the PIN and identifies each token with this command.

struct TokenDescription: Codable {
    var label: String
    var manufacturer: String
    var model: String
    var serialNumber: String
    var firmwareVersion: String
    var slot: UInt
    var module: String
    var moduleVersion: String
}

struct DescribeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "describe", abstract: "Log in to a token and describe it.", shouldDisplay: false)

    @OptionGroup var options: ModuleOptions
    /// Not standard output, to which some modules write.
    @Option(help: "The file for the description in JSON.")
    var json: String

    func run() throws {
        let token = try options.openToken()
        _ = try options.logIn(token)
        let info = try token.info()
        let description = TokenDescription(
            label: info.label, manufacturer: info.manufacturer, model: info.model,
            serialNumber: info.serialNumber,
            firmwareVersion: info.firmwareVersion, slot: token.slotID, module: options.module,
            moduleVersion: try token.module.info().libraryVersion)
        try JSONEncoder().encode(description).write(to: URL(filePath: json))
    }
}
