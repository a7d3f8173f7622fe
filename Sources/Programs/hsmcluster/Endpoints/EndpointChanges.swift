// `hsmcluster endpoints add|remove|drain|enable|check`: the endpoints of a running cluster.

import ArgumentParser
import ClusterModel
import ManagementClient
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

/// How an endpoint is opened, on the command line.
struct DefinitionOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The vendor's PKCS#11 module: an absolute path, the same on every node.", valueName: "path"),
        completion: .file())
    var module: String

    @Option(
        help: ArgumentHelp("The token, as a PKCS#11 URI (RFC 7512) without a PIN.", valueName: "uri"))
    var token: String

    @OptionGroup var pin: PINOptions

    @Option(
        help: ArgumentHelp(
            "A variable for the vendor's module, such as SOFTHSM2_CONF=/etc/softhsm2.conf; may be repeated.",
            valueName: "name=value"))
    var environment: [VariableArgument] = []

    @OptionGroup var share: ShareOptions
    @OptionGroup var placement: PlacementOptions

    /// The definition; a usage failure says what is wrong.
    func definition() throws(CommandFailure) -> EndpointDefinition {
        let reference = try pin.reference()
        var variables: [String: String] = [:]
        for variable in environment {
            guard variables.updateValue(variable.value, forKey: variable.name) == nil else {
                throw CommandFailure.usage("--environment sets the same variable twice.")
            }
        }
        return EndpointDefinition(
            module: module, token: token, pin: reference, environment: variables, weight: share.weight,
            priority: share.priority, sessions: share.sessions, nodes: placement.nodes?.nodes,
            site: placement.site)
    }
}

extension Endpoints {
    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add an endpoint to the running cluster.",
            discussion: """
                Install the vendor's module and put the PIN in its place on each of its nodes first. The PIN itself is \
                never given to the cluster, only where to find it. The new endpoint receives all master keys and \
                serves once it has them; 'endpoints check' tells how each node fares with it.

                Example:
                  hsmcluster endpoints add hsm-d --module /usr/lib/softhsm/libsofthsm2.so \\
                    --token "pkcs11:token=hsm-d" --pin-file /etc/hsmcluster/hsm-d.pin
                """)

        @Argument(help: "The new endpoint's name: lower-case letters, digits and '-'.")
        var name: String

        @OptionGroup(title: "Connection options") var opening: DefinitionOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = try checkedBody()
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Endpoints.show(try await client.addEndpoint(body, requestID: id), options)
            }
        }

        private func checkedBody() throws -> AddEndpoint {
            do throws(CommandFailure) {
                let body = AddEndpoint(name: EndpointName(name), definition: try opening.definition())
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
    }

    struct Drain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Take an endpoint out of service for maintenance, keeping its keys.",
            discussion: """
                The endpoint receives no requests or new keys until you run 'endpoints enable'.

                Example:
                  hsmcluster endpoints drain hsm-b
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        @Flag(help: "Drain it even if it is the last HSM in service.")
        var yes = false

        func run() async throws {
            let (endpoint, id) = (EndpointName(name), request.idOrNew)
            try await options.perform { client throws(ManagementClientError) in
                do throws(ManagementClientError) {
                    Endpoints.show(try await client.changeEndpoint(endpoint, .drain, requestID: id), options)
                } catch {
                    guard case .problem(let problem) = error.kind, problem.code == .confirmationNeeded,
                        yes || Terminal.isInteractive && Terminal.confirms("\(problem.detail) Drain it?")
                    else { throw error }
                    Endpoints.show(try await client.drainConfirmed(endpoint, requestID: id), options)
                }
            }
        }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Return a drained or removed endpoint to service.",
            discussion: """
                Keys created in the meantime are replicated to the endpoint. A removed endpoint is enrolled \
                again and receives all keys before it serves requests.

                Example:
                  hsmcluster endpoints enable hsm-b
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await Endpoints.change(name, .enable, request, options)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove an endpoint from the cluster.",
            discussion: """
                The command fails if a usable key would fall below its minimum number of replicas or lose \
                its last source. Objects on the token are not deleted.

                Examples:
                  hsmcluster endpoints remove hsm-b
                  hsmcluster endpoints remove hsm-b --yes --force   # its keys are lost to the cluster
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @Flag(help: "Skip the confirmation prompt; required without a terminal.")
        var yes = false

        @Flag(help: "Remove the endpoint even if keys depend on it.")
        var force = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let access = try options.resolved()
            try ask()
            try await Endpoints.change(
                name, .remove(RemoveEndpoint(force: force)), request, options, access: access)
        }

        private func ask() throws {
            guard !yes else { return }
            guard Terminal.isInteractive else {
                return try options.fail(
                    .usage(
                        "Removing an endpoint requires confirmation, but no terminal is available.",
                        whatToDo: "Run the command again with --yes."))
            }
            Terminal.note(
                "Endpoint \(name.printable) will be removed from the cluster, and its replicas will "
                    + "no longer count. Other replicas are not affected."
                    + (force ? " Keys may be left with fewer replicas than their minimum." : ""))
            guard Terminal.confirms("Remove it?") else { return try options.fail(.declined) }
        }
    }

    static func change(
        _ name: String, _ change: EndpointChange, _ request: RequestOptions, _ options: GlobalOptions,
        access: ManagementClientConfiguration? = nil
    ) async throws {
        let id = request.idOrNew
        try await options.perform(access: try access ?? options.resolved()) {
            client throws(ManagementClientError) in
            show(try await client.changeEndpoint(EndpointName(name), change, requestID: id), options)
        }
    }

    static func show(_ endpoint: EndpointStatus, _ options: GlobalOptions) {
        switch options.output {
        case .json: Output.json(endpoint)
        case .text: print(Tables.endpoints([endpoint]))
        }
    }
}
