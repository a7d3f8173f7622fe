import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

// `hsmcluster control-plane`: shows and changes the engine that stores the cluster's log.

struct ControlPlaneCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "control-plane", abstract: "Show the control plane, or migrate it to or from etcd.",
        subcommands: [Status.self, Migrate.self], defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the control plane as seen by one node; works without a quorum.",
            discussion: """
                Example:
                  hsmcluster control-plane status --output json | jq -r .engine
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let status = try await client.call(API.getStatus)
                show(
                    status.controlPlane ?? ControlPlaneStatus(engine: .builtin, available: status.quorum),
                    options)
            }
        }
    }

    struct Migrate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Move the catalog to etcd or to the built-in engine.",
            discussion: """
                All nodes must be running. Before migrating to etcd, add controlPlane.etcd to each node.yaml and \
                restart the nodes one at a time. The built-in engine needs a majority of the nodes for changes, so \
                use it with at least three.

                Keys remain usable throughout. An interrupted migration continues automatically; repeat the \
                command to wait for it.

                Example:
                  hsmcluster control-plane migrate --to etcd
                """)

        @Option(help: ArgumentHelp("The engine to migrate to.", valueName: "engine"))
        var to: ControlPlaneStatus.Engine

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                show(
                    try await client.call(
                        API.migrateControlPlane, body: MigrateControlPlane(to: to), requestID: id), options)
            }
        }
    }

    private static func show(_ status: ControlPlaneStatus, _ options: GlobalOptions) {
        guard options.output == .text else { return Output.json(status) }
        print("Control plane: \(status.engine.rawValue), \(status.available ? "available" : "UNAVAILABLE")")
        guard let etcd = status.etcd else { return }
        print("etcd prefix:   \(etcd.prefix.printable)\(status.engine == .etcd ? "" : " (not in use)")")
        for endpoint in etcd.endpoints {
            print(
                "etcd member:   \(endpoint.printable)\(etcd.unreachable.contains(endpoint) ? " (unavailable)" : "")"
            )
        }
        if let error = etcd.error { print("etcd error:    \(error.printable)") }
    }
}

extension ControlPlaneStatus.Engine: ExpressibleByArgument {}
