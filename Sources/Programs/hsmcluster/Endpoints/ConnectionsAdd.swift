// `hsmcluster connections add`: an endpoint from a vendor preset. What the preset knows need not be typed; which token
// it shall be is found by its label or serial number, on this machine, before the cluster hears of it.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import ManagementClient
import ManagementModel

extension Connections {
    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Add an endpoint from a vendor preset, detecting its module and token.",
            discussion: """
                Run it on a node. The token is chosen by label or serial number; where only one is there, neither is needed. \
                The PIN itself is never given, only where every node finds it. With --check-only the nodes open the token, \
                one of them tries the PIN, once, and nothing is added. Afterwards, 'connections check' says how it went.

                Examples:
                  hsmcluster connections add hsm-d --template softhsm --label hsm-d --pin-file /etc/hsmcluster/hsm-d.pin
                  hsmcluster connections add hsm-e --template primus --label PARTITION --pin-credential hsmcluster_hsm-e.pin \\
                    --environment SECUROSYS_PKCS11_CONF=/etc/hsmcluster/hsm-e.cfg
                """)

        @Argument(help: "The new endpoint's name: lower-case letters, digits and '-'.")
        var name: String

        @Option(
            help: "The vendor preset; see 'connections templates'.",
            completion: .list(VendorTemplate.all.map(\.name)))
        var template: String

        @Option(
            help: ArgumentHelp("The module path, if it is not detected automatically.", valueName: "path"),
            completion: .file())
        var module: String?

        @Option(help: "The token's label.")
        var label: String?

        @Option(help: "The token's serial number.")
        var serialNumber: String?

        @Flag(
            help:
                """
                Test the connection and PIN from every node without adding the endpoint. Exits with status \
                1 on failure.
                """
        )
        var checkOnly = false

        @Flag(
            help:
                "With --check-only, allow one more login attempt after correcting a rejected PIN."
        )
        var pinCorrected = false

        @OptionGroup var pin: PINOptions
        @OptionGroup var share: ShareOptions
        @OptionGroup var placement: PlacementOptions
        @OptionGroup var scanning: ScanOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard checkOnly || !pinCorrected else {
                throw ValidationError("--pin-corrected requires --check-only.")
            }
        }

        func run() async throws {
            let preset = try ScanOptions.preset(template, options.output)
            let body = try checkedBody(for: preset)
            let id = request.idOrNew
            Terminal.note("\(preset.title): \(preset.note)")
            if checkOnly {
                return try await check(TryEndpoint(endpoint: body, pinCorrected: pinCorrected), id)
            }
            try await options.perform { client throws(ManagementClientError) in
                Endpoints.show(try await client.addEndpoint(body, requestID: id), options)
            }
        }

        private func check(_ request: TryEndpoint, _ id: RequestID) async throws {
            var hasPassed = false
            try await options.perform { client throws(ManagementClientError) in
                let check = try await client.tryEndpoint(request, requestID: id)
                hasPassed = check.passed
                switch options.output {
                case .json: Output.json(check)
                case .text:
                    print(CheckAnswer(node: check.node, passed: check.passed, steps: check.steps).text)
                }
            }
            if !hasPassed { throw ExitCode(ExitStatus.failed) }
        }

        private func checkedBody(for preset: VendorTemplate) throws -> AddEndpoint {
            do throws(CommandFailure) {
                guard let path = module ?? ModuleFinder().module(of: preset) else {
                    throw CommandFailure.usage(
                        "The module of \(preset.title) was not found on this machine.",
                        whatToDo: "Install \(preset.fileNames[0]), or specify its path with --module.")
                }
                let token = try Self.chosenToken(
                    scanning.scan(FoundModule(path: path, template: preset, source: "")), label: label,
                    serialNumber: serialNumber)
                if let abilities = token.abilities {
                    Terminal.note(
                        """
                        According to its mechanism list, \(name) \(abilities). Further capabilities are \
                        detected after login.
                        """
                    )
                }
                let reference = try pin.reference()
                let definition = EndpointDefinition(
                    module: path, token: token.uri, pin: reference,
                    environment: preset.environment.merging(try scanning.variables()) { $1 },
                    weight: share.weight, priority: share.priority, sessions: share.sessions,
                    vendor: preset.name, nodes: placement.nodes?.nodes, site: placement.site)
                let body = AddEndpoint(name: EndpointName(name), definition: definition)
                do throws(ManagementError) {
                    try body.validate()
                } catch {
                    throw CommandFailure.usage(error.detail, whatToDo: error.whatToDo)
                }
                return body
            } catch {
                error.report(options.output)
                throw ExitCode(error.exitStatus)
            }
        }

        static func chosenToken(_ answer: ModuleScan, label: String?, serialNumber: String?)
            throws(CommandFailure) -> ModuleScan.Slot
        {
            if let error = answer.error {
                throw CommandFailure.usage(
                    "The module cannot be used: \(error).",
                    whatToDo: "See 'hsmcluster connections scan', with the same --environment.")
            }
            let tokens = answer.slots.filter { slot in
                slot.isUsable && (label == nil || slot.label == label)
                    && (serialNumber == nil || slot.serialNumber == serialNumber)
            }
            guard let token = tokens.first else {
                throw CommandFailure.usage(
                    "The module has no initialized token with this label and serial number.",
                    whatToDo: "List its tokens with 'hsmcluster connections scan'.")
            }
            guard Set(tokens.map(\.uri)).count == 1 else {
                throw CommandFailure.usage(
                    "The module has \(tokens.count) tokens.",
                    whatToDo: "Choose one with --label or --serial-number.")
            }
            return token
        }
    }
}
