// `hsmcluster connections qualify`: tests which of the cluster's operations an HSM allows, before or after it is added.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import ManagementClient
import ManagementModel

extension Connections {
    struct Qualify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Test which operations an HSM allows, and show which policy to change.",
            discussion: """
                Tries each operation that the cluster needs with temporary keys, measures the latency and destroys \
                the keys. The report contains no PIN, key, token label or serial number. Without a name or a \
                module, all endpoints are tested. To test an HSM before adding it, run the command on a node with \
                the options of 'connections add'. The exit status is 1 if the HSM cannot be tested, or if its \
                policy prevents the generation of master keys.

                Examples:
                  hsmcluster connections qualify hsm-a
                  hsmcluster connections qualify --template primus --label PARTITION \\
                    --pin-file /etc/hsmcluster/hsm-d.pin
                """)

        @Argument(help: "The endpoint's name.")
        var name: String?

        @Option(
            help: "The vendor preset of an HSM that has not been added.",
            completion: .list(VendorTemplate.all.map(\.name)))
        var template: String?

        @Option(help: ArgumentHelp("Its PKCS#11 module.", valueName: "path"), completion: .file())
        var module: String?

        @Option(help: ArgumentHelp("Its token, as a PKCS#11 URI.", valueName: "uri"))
        var token: String?

        @Option(help: "Its token's label.")
        var label: String?

        @Option(help: "Its token's serial number.")
        var serialNumber: String?

        @Flag(help: "The PIN was rejected, has been corrected, and may be tried once more.")
        var pinCorrected = false

        @OptionGroup var pin: PINOptions
        @OptionGroup var placement: PlacementOptions
        @OptionGroup var scanning: ScanOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private var isNew: Bool { template != nil || module != nil }

        func validate() throws {
            let given = [token, label, serialNumber, pin.pinFile, pin.pinEnvironment, pin.pinCredential]
            guard isNew || given.allSatisfy({ $0 == nil }) && !pinCorrected else {
                throw ValidationError("The token and PIN options need --template or --module.")
            }
        }

        func run() async throws {
            let trial = isNew ? try trial() : nil
            var reports: [EndpointCheck] = []
            try await options.perform { client throws(ManagementClientError) in
                if let trial {
                    return reports.append(try await client.tryEndpoint(trial, requestID: request.idOrNew))
                }
                var names = name.map { [EndpointName($0)] } ?? []
                if names.isEmpty {
                    names = try await client.endpoints().filter { $0.state != .removed }.map(\.name)
                }
                for name in names {
                    reports.append(try await client.qualifyEndpoint(name, requestID: RequestOptions.fresh))
                }
            }
            switch options.output {
            case .json: Output.json(reports)
            case .text:
                let texts = reports.map {
                    "\($0.endpoint), " + CheckAnswer(node: $0.node, passed: $0.passed, steps: $0.steps).text
                }
                print(texts.isEmpty ? "no endpoints" : texts.joined(separator: "\n\n"))
            }
            guard reports.allSatisfy(\.passed) else { throw ExitCode(ExitStatus.failed) }
        }

        private func trial() throws -> TryEndpoint {
            let preset = try template.map { try ScanOptions.preset($0, options.output) }
            do throws(CommandFailure) {
                guard let path = module ?? preset.flatMap({ ModuleFinder().module(of: $0) }) else {
                    throw CommandFailure.usage(
                        "The vendor's module is not on this machine.",
                        whatToDo: "Give its path with --module.")
                }
                var uri = token ?? ""
                if token == nil {
                    let scan = scanning.scan(FoundModule(path: path, template: preset, source: ""))
                    uri = try Add.chosenToken(scan, label: label, serialNumber: serialNumber).uri
                }
                let definition = EndpointDefinition(
                    module: path, token: uri, pin: try pin.reference(),
                    environment: (preset?.environment ?? [:]).merging(try scanning.variables()) { $1 },
                    vendor: preset?.name, nodes: placement.nodes?.nodes, site: placement.site)
                var trial = TryEndpoint(
                    endpoint: AddEndpoint(name: EndpointName(name ?? "new-hsm"), definition: definition),
                    pinCorrected: pinCorrected)
                trial.qualify = true
                return trial
            } catch {
                error.report(options.output)
                throw ExitCode(error.exitStatus)
            }
        }
    }
}
