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
                Generates, imports, copies, checks, backs up and uses a temporary key of each type with the code \
                that serves real keys, and destroys the keys. On a distant HSM, each key type can take a minute \
                or more. Without a name or a module, all endpoints are tested. To test an HSM before adding it, \
                run the command on a node with the options of 'endpoints add'. The exit status is 1 if the HSM \
                cannot be tested, crashes its module, returns a wrong result, keeps a temporary key, or prevents \
                the generation of master keys.

                Examples:
                  hsmcluster endpoints qualify hsm-a --report hsm.json
                  hsmcluster endpoints qualify hsm-a --key-type master-aes256 --key-type p256
                  hsmcluster endpoints qualify --template primus --label PARTITION \\
                    --pin-file /etc/hsmcluster/hsm-d.pin
                """)

        @Argument(help: "The endpoint's name.")
        var name: String?

        @Option(
            help: ArgumentHelp("Try only this key type, such as rsa2048. Can be repeated.", valueName: "name")
        )
        var keyType: [String] = []

        @Option(
            help: ArgumentHelp(
                "Write every trial to a JSON file without secrets, labels, serial numbers or paths.",
                valueName: "file"))
        var report: String?

        @Flag(help: "The PIN was rejected, has been corrected, and may be tried once more.")
        var pinCorrected = false

        @OptionGroup(title: "Options for an HSM that has not been added") var definition: DefinitionOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        /// One HSM in the file of `--report`. The steps are left out, because they can name tokens and files.
        private struct Published: Encodable {
            var passed: Bool
            var hsm: QualificationReport?
            var profile: String?
            var restrictions: [String]?
            var latencyMicroseconds: Int64?
            var keyTypes: [KeyTypeReport]?
            var failedSteps: [String]

            init(_ check: EndpointCheck) {
                (passed, hsm, profile) = (check.passed, check.hsm, check.profile)
                (restrictions, keyTypes) = (check.restrictions, check.keyTypes)
                latencyMicroseconds = check.latencyMicroseconds
                failedSteps = check.steps.filter { $0.outcome == .failed }.map(\.name)
            }
        }

        private var keyTypes: [String] { keyType.isEmpty ? [KeyTypeReport.all] : keyType }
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
            try withReportFile { path throws(CommandFailure) in try WholeFile.check(path, besides: "") }
            var reports: [EndpointCheck] = []
            try await options.perform { client throws(ManagementClientError) in
                if let trial {
                    return reports.append(
                        try await EndpointCheck.finished(
                            request.idOrNew, showsProgress: options.output == .text
                        ) { id throws(ManagementClientError) in
                            try await client.call(API.tryEndpoint, id, body: trial, requestID: id)
                        })
                }
                var names = name.map { [EndpointName($0)] } ?? []
                if names.isEmpty {
                    names = try await client.call(API.listEndpoints).filter { $0.state != .removed }.map(
                        \.name)
                }
                for name in names {
                    reports.append(
                        try await EndpointCheck.finished(
                            RequestOptions.fresh, showsProgress: options.output == .text
                        ) { id throws(ManagementClientError) in
                            try await client.call(API.qualifyEndpoint, (name, keyTypes), requestID: id)
                        })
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
            try withReportFile { path throws(CommandFailure) in
                try WholeFile.write(Output.encoded(reports.map(Published.init)), to: path, isSecret: false)
            }
            guard reports.allSatisfy(\.passed) else { throw ExitCode(ExitStatus.failed) }
        }

        private func withReportFile(_ body: (String) throws(CommandFailure) -> Void) throws {
            guard let report else { return }
            try options.reading { () throws(CommandFailure) in try body(report) }
        }

        private func trial() throws -> TryEndpoint {
            var trial = TryEndpoint(
                endpoint: try definition.request(name ?? "new-hsm", share: nil, options.output),
                pinCorrected: pinCorrected)
            (trial.qualify, trial.keyTypes) = (true, keyTypes)
            return trial
        }
    }
}
