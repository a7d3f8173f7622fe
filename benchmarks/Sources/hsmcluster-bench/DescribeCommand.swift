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
    /// The numbers of nodes and of HSMs in service. Nil for an HSM, and with a provider that does not report them.
    var nodes: Int?
    var hsms: Int?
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
        var description = TokenDescription(
            label: info.label, manufacturer: info.manufacturer, model: info.model,
            serialNumber: info.serialNumber,
            firmwareVersion: info.firmwareVersion, slot: token.slotID, module: options.module,
            moduleVersion: try token.module.info().libraryVersion)
        if info.manufacturer == "HSMCluster",
            let slot = try token.module.slots(withToken: true).first(where: { $0.id == token.slotID })?
                .info(),
            slot.hardwareMajor > 0
        {
            (description.nodes, description.hsms) = (slot.hardwareMajor, slot.hardwareMinor)
        }
        try JSONEncoder().encode(description).write(to: URL(filePath: json))
    }
}
