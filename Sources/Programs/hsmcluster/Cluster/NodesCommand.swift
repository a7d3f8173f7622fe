// `hsmcluster nodes`: who takes part, and who leads.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster nodes`.
struct Nodes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List, add and remove nodes, and transfer leadership.",
        subcommands: [
            List.self, ShowCommand<NodeStatus>.self, Add.self, Promote.self, Convert.self, Remove.self,
            TransferLeadership.self,
        ],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the nodes as seen by one node; works without a quorum.",
            discussion: """
                Example:
                  hsmcluster nodes list --output json | jq '.[] | select(.role == "leader").id'
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(try await client.call(API.listNodes), options)
            }
        }
    }

    struct TransferLeadership: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "transfer-leadership",
            abstract: "Transfer leadership to another node.",
            discussion: """
                Run this command before shutting down the leader's machine. A node also transfers \
                leadership automatically on SIGTERM.

                Examples:
                  hsmcluster nodes transfer-leadership
                  hsmcluster nodes transfer-leadership 2
                """)

        @Argument(help: "The number of the new leader (default: chosen by the cluster).")
        var node: UInt64?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(
                    try await client.call(
                        API.transferLeadership, body: .init(to: node.map { NodeID($0) }), requestID: id),
                    options)
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a node as a learner, which replicates the log but does not vote.",
            discussion: """
                Start the node first, with 'join: true' in its configuration and an empty state directory. Run \
                'nodes promote' once it has caught up.

                Example:
                  hsmcluster nodes add 4 --address 10.0.0.4:7100 --api https://10.0.0.4:7200
                """)

        @Argument(help: "The new node's number, as in its configuration. Numbers cannot be reused.")
        var node: UInt64

        @Option(help: ArgumentHelp("The node's peer address.", valueName: "host:port"))
        var address: String

        @Option(help: ArgumentHelp("The URL of the node's management API.", valueName: "https://host:port"))
        var api: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            let body = AddNode(id: NodeID(node), address: address, api: api)
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(try await client.call(API.addNode, body: body, requestID: id), options)
            }
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Promote a learner to a voter after it has caught up.",
            discussion: """
                Example:
                  hsmcluster nodes promote 4
                """)

        @Argument(help: "The learner's number.")
        var node: UInt64

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(try await client.call(API.promoteNode, NodeID(node), requestID: id), options)
            }
        }
    }

    struct Convert: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Convert a witness to a full member, which has access to the keys.",
            discussion: """
                First remove 'witness: true' from the node's configuration and restart it.

                Example:
                  hsmcluster nodes convert 3
                """)

        @Argument(help: "The witness's number.")
        var node: UInt64

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(try await client.call(API.convertWitness, NodeID(node), requestID: id), options)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a node, unless the remaining nodes would have no quorum.",
            discussion: """
                A leader transfers leadership first. Stop the node after removing it.

                Example:
                  hsmcluster nodes remove 2
                """)

        @Argument(help: "The node's number.")
        var node: UInt64

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Nodes.show(try await client.call(API.removeNode, NodeID(node), requestID: id), options)
            }
            guard UnconfirmedNodes.contains(NodeID(node)) else { return }
            Terminal.note(
                "warning: the cluster no longer tracks node \(node), and will not name it again. Until its "
                    + "token hosts are stopped, applications on its machine keep the access that they have now."
            )
        }
    }

    static func show(_ nodes: [NodeStatus], _ options: GlobalOptions) {
        switch options.output {
        case .json: Output.json(nodes)
        case .text: print(Tables.nodes(nodes))
        }
    }
}
