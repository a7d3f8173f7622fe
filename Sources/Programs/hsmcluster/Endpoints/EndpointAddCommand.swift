// `hsmcluster endpoints add`.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add an HSM to the running cluster as an endpoint.",
            discussion: """
                First install the vendor's module and store the PIN on every node that will open the HSM. \
                The cluster records only the location of the PIN. Unless you specify --module and --token, \
                run the command on one of these nodes, where it detects them. If the module has several \
                tokens, select one with --label or --serial-number.

                The endpoint enters service when it has received the keys. Use 'endpoints check' to see its \
                state on each node.

                Examples:
                  hsmcluster endpoints add hsm-d --template softhsm --label hsm-d \\
                    --pin-file /etc/hsmcluster/hsm-d.pin --check-only
                  hsmcluster endpoints add hsm-e --template primus --label PARTITION \\
                    --pin-credential hsm-e.pin \\
                    --environment SECUROSYS_PKCS11_CONF=/etc/hsmcluster/hsm-e.cfg
                  hsmcluster endpoints add hsm-f --module /opt/vendor/libpkcs11.so \\
                    --token "pkcs11:token=hsm-f" --pin-file /etc/hsmcluster/hsm-f.pin
                """)

        @Argument(help: "The new endpoint's name: lower-case letters, digits and '-'.")
        var name: String

        @Flag(
            help: """
                Open the token on every node and test the PIN once, without adding the endpoint. Exits with \
                status 1 on failure.
                """)
        var checkOnly = false

        @Flag(help: "With --check-only, allow one more login attempt after correcting a rejected PIN.")
        var pinCorrected = false

        @OptionGroup(title: "Connection options") var definition: DefinitionOptions
        @OptionGroup(title: "Connection options") var share: ShareOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard checkOnly || !pinCorrected else {
                throw ValidationError("--pin-corrected requires --check-only.")
            }
        }

        func run() async throws {
            let body = try definition.request(name, share: share, options.output)
            let id = request.idOrNew
            if checkOnly {
                return try await check(TryEndpoint(endpoint: body, pinCorrected: pinCorrected), id)
            }
            try await options.perform { client throws(ManagementClientError) in
                Endpoints.show(try await client.call(API.addEndpoint, body: body, requestID: id), options)
            }
        }

        private func check(_ request: TryEndpoint, _ id: RequestID) async throws {
            var hasPassed = false
            try await options.perform { client throws(ManagementClientError) in
                let check: EndpointCheck = try await .finished(id) { id throws(ManagementClientError) in
                    try await client.call(API.tryEndpoint, id, body: request, requestID: id)
                }
                hasPassed = check.passed
                switch options.output {
                case .json: Output.json(check)
                case .text:
                    print(CheckAnswer(node: check.node, passed: check.passed, steps: check.steps).text)
                }
            }
            if !hasPassed { throw ExitCode(ExitStatus.failed) }
        }
    }
}
