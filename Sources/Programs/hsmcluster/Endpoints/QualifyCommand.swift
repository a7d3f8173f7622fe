// `hsmcluster endpoints qualify`: tests which of the cluster's operations an HSM allows, before or after it is added.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
    struct Qualify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Test which operations an HSM allows, and show which policy to change.",
            discussion: """
                Tries each operation that the cluster needs with temporary keys, measures the latency and destroys \
                the keys. The report contains no PIN, key, token label or serial number. Without a name or a \
                module, all endpoints are tested. To test an HSM before adding it, run the command on a node with \
                the options of 'endpoints add'. The exit status is 1 if the HSM cannot be tested, or if its \
                policy prevents the generation of master keys.

                Examples:
                  hsmcluster endpoints qualify hsm-a
                  hsmcluster endpoints qualify --template primus --label PARTITION \\
                    --pin-file /etc/hsmcluster/hsm-d.pin
                """)

        @Argument(help: "The endpoint's name.")
        var name: String?

        @Flag(help: "The PIN was rejected, has been corrected, and may be tried once more.")
        var pinCorrected = false

        @OptionGroup(title: "Options for an HSM that has not been added") var definition: DefinitionOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private var isNew: Bool { definition.template != nil || definition.module != nil }

        func validate() throws {
            let pin = definition.pin
            let given = [
                definition.token, definition.label, definition.serialNumber, pin.pinFile, pin.pinEnvironment,
                pin.pinCredential, definition.placement.site,
            ]
            let hasSettings =
                pinCorrected || definition.placement.nodes != nil || !definition.scanning.environment.isEmpty
            guard isNew || given.allSatisfy({ $0 == nil }) && !hasSettings else {
                throw ValidationError(
                    "The token, PIN, placement and environment options need --template or --module.")
            }
        }

        func run() async throws {
            let trial = isNew ? try trial() : nil
            var reports: [EndpointCheck] = []
            try await options.perform { client throws(ManagementClientError) in
                if let trial {
                    return reports.append(
                        try await client.call(API.tryEndpoint, body: trial, requestID: request.idOrNew))
                }
                var names = name.map { [EndpointName($0)] } ?? []
                if names.isEmpty {
                    names = try await client.call(API.listEndpoints).filter { $0.state != .removed }.map(
                        \.name)
                }
                for name in names {
                    reports.append(
                        try await client.call(API.qualifyEndpoint, name, requestID: RequestOptions.fresh))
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
            var trial = TryEndpoint(
                endpoint: try definition.request(name ?? "new-hsm", share: nil, options.output),
                pinCorrected: pinCorrected)
            trial.qualify = true
            return trial
        }
    }
}
