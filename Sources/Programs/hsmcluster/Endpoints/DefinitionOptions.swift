// The options that define an endpoint: its module, token, PIN source and placement.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import ManagementModel

/// `NAME=VALUE`.
struct VariableArgument: ExpressibleByArgument {
    var name: String
    var value: String

    init?(argument: String) {
        guard let end = argument.firstIndex(of: "="), end != argument.startIndex else { return nil }
        name = String(argument[..<end])
        value = String(argument[argument.index(after: end)...])
    }
}

/// Where every node finds the PIN. Never the PIN itself: command lines are readable by others.
struct PINOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Read the PIN from the first line of this file on each node (absolute path).", valueName: "path"),
        completion: .file())
    var pinFile: String?

    @Option(
        help: ArgumentHelp(
            "Read the PIN from this environment variable on each node.", valueName: "name"))
    var pinEnvironment: String?

    @Option(
        help: ArgumentHelp("Read the PIN from this systemd credential on each node.", valueName: "name"))
    var pinCredential: String?

    /// The one that was given; a usage failure says otherwise.
    func reference() throws(CommandFailure) -> PINReference {
        let references =
            [pinFile.map { PINReference.file($0) }, pinEnvironment.map { .environment($0) }]
            + [pinCredential.map { .credential($0) }]
        let given = references.compactMap { $0 }
        guard given.count == 1 else {
            throw CommandFailure.usage(
                "Exactly one PIN source is required.",
                whatToDo: "Use one of --pin-file, --pin-environment and --pin-credential.")
        }
        return given[0]
    }
}

/// Which share of the work an endpoint gets.
struct ShareOptions: ParsableArguments {
    @Option(help: "The relative share of load among endpoints of the same priority, 1 to 1000.")
    var weight = 1

    @Option(help: "The priority, 0 to 127; lower values are preferred.")
    var priority = 0

    @Option(help: "The number of sessions per node, 1 to 64.")
    var sessions: Int?
}

/// `1,2`.
struct NodeListArgument: ExpressibleByArgument {
    var nodes: [NodeID]

    init?(argument: String) {
        let parts = argument.split(separator: ",", omittingEmptySubsequences: false)
        nodes = parts.compactMap { UInt64($0) }.map { NodeID($0) }.sorted()
        guard nodes.count == parts.count else { return nil }
    }
}

/// Where an endpoint's HSM is.
struct PlacementOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The nodes that reach the HSM. Default: all except witnesses.", valueName: "1,2,..."))
    var nodes: NodeListArgument?

    @Option(help: "The site of the HSM. Default: the site that its nodes have in common.")
    var site: String?
}

/// The module and token of an endpoint. Whatever is not specified is detected on this machine.
struct DefinitionOptions: ParsableArguments {
    @Option(
        help: "The vendor template; see 'endpoints templates'.",
        completion: .list(VendorTemplate.all.map(\.name)))
    var template: String?

    @Option(
        help: ArgumentHelp(
            "The PKCS#11 module: an absolute path, the same on every node. Default: from the template.",
            valueName: "path"), completion: .file())
    var module: String?

    @Option(help: "The token's label.")
    var label: String?

    @Option(help: "The token's serial number.")
    var serialNumber: String?

    @Option(
        help: ArgumentHelp(
            "The token as a PKCS#11 URI (RFC 7512), instead of its label or serial number.", valueName: "uri")
    )
    var token: String?

    @OptionGroup var pin: PINOptions
    @OptionGroup var placement: PlacementOptions
    @OptionGroup var scanning: ScanOptions

    var isGiven: Bool {
        [template, module, label, serialNumber, token, pin.pinFile, pin.pinEnvironment, pin.pinCredential]
            .contains { $0 != nil }
    }

    /// The validated request that adds the endpoint. Reports a usage error and exits if there is none.
    func request(_ name: String, share: ShareOptions?, _ output: OutputFormat) throws -> AddEndpoint {
        let preset = try template.map { try ScanOptions.preset($0, output) }
        do throws(CommandFailure) {
            let path = try modulePath(preset)
            var definition = EndpointDefinition(
                module: path, token: try tokenURI(name, path, preset), pin: try pin.reference(),
                environment: (preset?.environment ?? [:]).merging(try scanning.variables()) { $1 },
                vendor: preset?.name, nodes: placement.nodes?.nodes, site: placement.site)
            if let share {
                definition.weight = share.weight
                definition.priority = share.priority
                definition.sessions = share.sessions
            }
            let request = AddEndpoint(name: EndpointName(name), definition: definition)
            do throws(ManagementError) {
                try request.validate()
            } catch {
                throw CommandFailure.usage(error.detail, whatToDo: error.whatToDo)
            }
            if let preset { Terminal.note("\(preset.title): \(preset.note)") }
            return request
        } catch {
            error.report(output)
            throw ExitCode(error.exitStatus)
        }
    }

    private func modulePath(_ preset: VendorTemplate?) throws(CommandFailure) -> String {
        if let module { return module }
        guard let preset else {
            throw CommandFailure.usage(
                "No module is specified.", whatToDo: "Use --template or --module.")
        }
        guard let path = ModuleFinder().module(of: preset) else {
            throw CommandFailure.usage(
                "The module of \(preset.title) was not found on this machine.",
                whatToDo: "Install \(preset.fileNames[0]), or specify its path with --module.")
        }
        return path
    }

    private func tokenURI(
        _ name: String, _ path: String, _ preset: VendorTemplate?
    ) throws(CommandFailure) -> String {
        if let token {
            guard label == nil, serialNumber == nil else {
                throw CommandFailure.usage("--token cannot be combined with --label or --serial-number.")
            }
            return token
        }
        let slot = try Self.chosenToken(
            scanning.scan(FoundModule(path: path, template: preset, source: "")), label: label,
            serialNumber: serialNumber)
        if let abilities = slot.abilities {
            Terminal.note(
                "Profile of \(name), from its mechanism list: \(abilities). "
                    + "Further capabilities are detected after login.")
        }
        return slot.uri
    }

    private static func chosenToken(_ answer: ModuleScan, label: String?, serialNumber: String?)
        throws(CommandFailure) -> ModuleScan.Slot
    {
        if let error = answer.error {
            throw CommandFailure.usage(
                "The module cannot be used: \(error).",
                whatToDo: "See 'hsmcluster endpoints scan', with the same --environment.")
        }
        let tokens = answer.slots.filter { slot in
            slot.isUsable && (label == nil || slot.label == label)
                && (serialNumber == nil || slot.serialNumber == serialNumber)
        }
        guard let token = tokens.first else {
            throw CommandFailure.usage(
                "The module finds no matching initialized token on this machine.",
                whatToDo: "Run the command on a node that opens the HSM, or use --token. "
                    + "'hsmcluster endpoints scan' lists the tokens.")
        }
        guard Set(tokens.map(\.uri)).count == 1 else {
            throw CommandFailure.usage(
                "The module has \(tokens.count) tokens.",
                whatToDo: "Choose one with --label or --serial-number.")
        }
        return token
    }
}
