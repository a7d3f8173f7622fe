// `hsmcluster setup cluster`.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation

extension Setup {
    struct Cluster: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create the CA, the first administrator and one bundle per node.",
            discussion: """
                Contacts no node. To correct a mistake, repeat the command and install the bundles again. It \
                keeps the CA, the keys, and every node, HSM and option that you omit.

                Examples:
                  hsmcluster setup cluster production 10.0.0.1 10.0.0.2 10.0.0.3 \\
                    --module /opt/vendor/libpkcs11.so --hsm hsm-a,label=A --hsm hsm-b,label=B
                  hsmcluster setup cluster production 10.1.0.1 10.2.0.1 10.3.0.1 \\
                    --site east=1 --site west=2 --witness 3 --module /opt/vendor/libpkcs11.so \\
                    --hsm hsm-a,nodes=1 --hsm hsm-b,nodes=1 --hsm hsm-c,nodes=2 --hsm hsm-d,nodes=2
                """)

        @Argument(help: "The cluster name: letters, digits, '.', '_' and '-'.")
        var cluster: String

        @Argument(help: "The nodes' IP addresses or host names, in order from node 1 or as NUMBER=HOST.")
        var hosts: [String] = []

        @OptionGroup var hsms: HSMOptions

        @Option(help: ArgumentHelp("Forget an HSM of an earlier run; may be repeated.", valueName: "name"))
        var forgetHsm: [String] = []

        @Option(help: ArgumentHelp("A site and its nodes; may be repeated.", valueName: "name=1,2"))
        var site: [VariableArgument] = []

        @Option(help: ArgumentHelp("The nodes that vote but handle no keys.", valueName: "1,2,..."))
        var witness: NodeListArgument?

        @Option(
            help: ArgumentHelp("A YAML file with more settings for every node.yaml.", valueName: "file"),
            completion: .file())
        var settings: String?

        @Option(
            help: ArgumentHelp(
                "The peer port (default: 7100). The API and application ports are 100 and 200 higher.",
                valueName: "port"))
        var basePort: UInt16?

        @Flag(
            inversion: .prefixedNo,
            help:
                "Give every role to the certificate admin.pem (default: yes). Otherwise it needs an account.")
        var bootstrap: Bool?

        @OptionGroup var directory: AuthorityOptions

        @Option(name: .shortAndLong, help: "The output format.")
        var output: OutputFormat = .text

        func run() throws {
            let written = try output.reporting(write)
            guard output == .text else { return Output.json(written) }
            for bundle in written { print(bundle.nodeInstruction) }
            let client = URL(filePath: directory.path("client.yaml")).path
            print("To manage the cluster from this machine, set HSMCLUSTER_CONFIG to \(client.printable).")
            print("Back up this directory, and keep ca.key off the nodes.")
        }

        private func write() throws(CommandFailure) -> [Written] {
            guard CertificateName.isCluster(cluster) else { throw CommandFailure(.clusterNameUnfit) }
            let previous = try ClusterPlan.read(from: directory)
            guard previous?.cluster ?? cluster == cluster else { throw CommandFailure(.otherCluster) }
            var plan = previous ?? ClusterPlan(cluster: cluster, administrator: ClusterPlan.clientName)
            plan.nodes = try members(previous?.nodes)
            if let bootstrap { plan.administrator = bootstrap ? ClusterPlan.clientName : nil }
            if let basePort { plan.basePort = Int(basePort) }
            if let settings {
                plan.settings = String(try TextFile.text(of: settings).trimmingPrefix("---\n"))
            }
            for name in forgetHsm where !plan.endpoints.contains(where: { $0.name == name }) {
                throw .usage("--forget-hsm: no HSM is named '\(name.printable)'.")
            }
            plan.endpoints.removeAll { forgetHsm.contains($0.name) }
            try plan.update(hsms)
            // Nothing is written unless all arguments are valid.
            _ = try plan.nodes.map(plan.configuration)
            if previous == nil, !directory.has("ca.pem") {
                _ = try Certificates.makeAuthority(
                    for: cluster, days: Certificates.authorityDays, in: directory.authority)
            }
            try directory.requireAuthority()
            let name = ClusterPlan.clientName
            _ = try directory.identity(CertificateName(clusterName: cluster, client: name), stem: name)
            var written: [Written] = []
            for member in plan.nodes { written.append(try plan.writeBundle(of: member, in: directory)) }
            try plan.save(in: directory, replacing: previous)
            return written
        }

        private func members(_ previous: [ClusterPlan.Member]?) throws(CommandFailure) -> [ClusterPlan.Member]
        {
            guard
                var hosts = hosts.isEmpty
                    ? previous.map({ _ in [:] }) : InitialConfiguration.hosts(from: hosts)
            else {
                throw .usage("Give each node as 10.0.0.1 or 4=10.0.0.4, with unique node numbers.")
            }
            for known in previous ?? [] {
                if let host = hosts[known.id], host != known.host {
                    Terminal.note(
                        "note: node \(known.id) was at \(known.host). To move a node of a running cluster, use 'hsmcluster setup node'."
                            .printable)
                }
                hosts[known.id] = hosts[known.id] ?? known.host
            }
            var sites: [UInt64: String] = [:]
            for entry in site {
                guard let list = NodeListArgument(argument: entry.value),
                    list.nodes.allSatisfy({ sites.updateValue(entry.name, forKey: $0.rawValue) == nil })
                else { throw .usage("--site must be NAME=1,2, and a node can be in only one site.") }
            }
            let witnesses = witness?.nodes.map(\.rawValue)
            for id in sites.keys + (witnesses ?? []) where hosts[id] == nil {
                throw .usage("--site or --witness names node \(id), which has no address.")
            }
            var members: [ClusterPlan.Member] = []
            for (id, host) in hosts.sorted(by: { $0.key < $1.key }) {
                let known = previous?.first { $0.id == id }
                guard known != nil || previous == nil else {
                    throw .usage(
                        "The cluster was set up without node \(id).",
                        whatToDo:
                            "Add it with 'hsmcluster setup node'. If no node has started yet, delete cluster.json instead."
                    )
                }
                members.append(
                    ClusterPlan.Member(
                        id: id, host: host, site: sites[id] ?? known?.site,
                        witness: witnesses?.contains(id) ?? known?.witness ?? false,
                        join: known?.join ?? false))
            }
            guard members.contains(where: { !$0.witness }) else { throw .usage("All nodes are witnesses.") }
            return members
        }
    }
}
