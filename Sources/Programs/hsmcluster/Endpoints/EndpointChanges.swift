// `hsmcluster endpoints drain|enable|remove`: the endpoints of a running cluster.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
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

        @Flag(
            help: "Drain it even if it is the last HSM in service or has the last working replica of a key.")
        var yes = false

        func run() async throws {
            let (endpoint, id) = (EndpointName(name), request.idOrNew)
            try await options.perform { client throws(ManagementClientError) in
                do throws(ManagementClientError) {
                    Endpoints.show(
                        try await client.call(
                            API.drainEndpoint, (endpoint, isConfirmed: false), requestID: id), options)
                } catch {
                    guard case .problem(let problem) = error.kind, problem.code == .confirmationNeeded,
                        yes || Terminal.isInteractive && Terminal.confirms("\(problem.detail) Drain it?")
                    else { throw error }
                    Endpoints.show(
                        try await client.call(
                            API.drainEndpoint, (endpoint, isConfirmed: true), requestID: id), options)
                }
            }
        }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Return a drained, faulty or removed endpoint to service.",
            discussion: """
                Keys created in the meantime are replicated to the endpoint. A removed endpoint is enrolled \
                again and receives all keys before it serves requests. A faulty endpoint must first pass a \
                known-answer test.

                Example:
                  hsmcluster endpoints enable hsm-b
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await Endpoints.change(API.enableEndpoint, name, NoBody(), request, options)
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
            try await ask(access)
            try await Endpoints.change(
                API.removeEndpoint, name, RemoveEndpoint(force: force), request, options, access: access,
                hasWarned: !yes)
        }

        private func ask(_ access: ManagementClientConfiguration) async throws {
            guard !yes else { return }
            guard Terminal.isInteractive else {
                return try options.fail(
                    .usage(
                        "Removing an endpoint requires confirmation, but no terminal is available.",
                        whatToDo: "Run the command again with --yes."))
            }
            try await options.perform(access: access) { client throws(ManagementClientError) in
                let endpoints: [EndpointStatus] = try await client.call(API.listEndpoints)
                for endpoint in endpoints where endpoint.name == EndpointName(name) {
                    Endpoints.warn(of: endpoint)
                }
            }
            Terminal.note(
                "Endpoint \(name.printable) will be removed from the cluster, and its replicas will "
                    + "no longer count. Other replicas are not affected."
                    + (force ? " Keys may be left with fewer replicas than their minimum." : ""))
            guard Terminal.confirms("Remove it?") else { return try options.fail(.declined) }
        }
    }

    static func change<Body: Encodable>(
        _ operation: ManagementOperation<EndpointName, Body, EndpointStatus>, _ name: String, _ body: Body,
        _ request: RequestOptions, _ options: GlobalOptions,
        access: ManagementClientConfiguration? = nil, hasWarned: Bool = false
    ) async throws {
        let id = request.idOrNew
        try await options.perform(access: try access ?? options.resolved()) {
            client throws(ManagementClientError) in
            while true {
                do throws(ManagementClientError) {
                    let endpoint: EndpointStatus = try await client.call(
                        operation, EndpointName(name), body: body, requestID: id)
                    return show(endpoint, options, hasWarned: hasWarned)
                } catch {
                    // The node has waited before this response, and the test has a deadline.
                    guard error.clusterError?.code == .testPending else { throw error }
                }
            }
        }
    }

    static func show(_ endpoint: EndpointStatus, _ options: GlobalOptions, hasWarned: Bool = false) {
        switch options.output {
        case .json: Output.json(endpoint)
        case .text: print(Tables.endpoints([endpoint]))
        }
        if !hasWarned, endpoint.state == .drained || endpoint.state == .removed { warn(of: endpoint) }
    }

    fileprivate static func warn(of endpoint: EndpointStatus) {
        if let warning = endpoint.removalWarning { Terminal.note("warning: \(warning.printable)") }
    }
}
