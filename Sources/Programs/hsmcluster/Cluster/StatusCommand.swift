// `hsmcluster status`: one node's view of everything. Works without quorum, which is when it is needed most.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster status`.
struct Status: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show availability, conditions, nodes, endpoints, key stores and master keys.",
        discussion: """
            The status comes from the first node that responds and does not require a quorum. The active \
            key store and the active master key are marked with *.

            Examples:
              hsmcluster status
              hsmcluster status --node https://10.0.0.2:7201
              hsmcluster status --output json | jq .leader
            """)

    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let access = try options.resolved()
        let expected = try? options.access().cluster
        try await options.perform(access: access) { client throws(ManagementClientError) in
            let status = try await client.call(API.getStatus)
            if let expected, expected != status.cluster {
                Terminal.note(
                    "warning: the node belongs to cluster '\(status.cluster.printable)', not '\(expected)'."
                )
            }
            switch options.output {
            case .json: Output.json(status)
            case .text: print(Self.text(status))
            }
        }
    }

    static func text(_ status: ClusterStatus) -> String {
        let leader = status.leader.map { "node \($0)" } ?? "none"
        let quorum = status.quorum ? "quorum" : "NO QUORUM"
        var parts = [
            "Cluster \(status.cluster.printable): \(quorum), leader \(leader), term \(status.term), "
                + "commit index \(status.commitIndex), applied \(status.appliedIndex)"
                + (status.controlPlane?.engine == .etcd ? ", control plane etcd" : ""),
            Tables.nodes(status.nodes), Tables.endpoints(status.endpoints),
            Tables.keyStores(status.keyStores), Tables.masterKeys(status.masterKeys),
        ]
        if let sites = status.sites { parts.insert(Tables.sites(sites), at: 2) }
        if let time = status.recovery?.backupVerifiedAt {
            parts.append(
                "A backup was last verified with its recovery key at \(Timestamp.text(secondsSince1970: time))."
            )
        }
        if status.orphans > 0 {
            parts.append("\(status.orphans) orphaned objects remain on endpoints.")
        }
        if let availability = status.availability, let conditions = status.conditions {
            parts.insert(
                contentsOf: [availability.text, conditions.map(\.paragraph).joined(separator: "\n")].filter {
                    !$0.isEmpty
                }, at: 1)
        } else if !status.warnings.isEmpty {
            parts.append(status.warnings.map { "warning: \($0.printable)" }.joined(separator: "\n"))
        }
        return parts.joined(separator: "\n\n")
    }
}
