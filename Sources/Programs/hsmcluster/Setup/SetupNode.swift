// `hsmcluster setup node`.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Setup {
    struct Node: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Write the bundle of a new or replacement node, and make it a voter.",
            discussion: """
                The command writes the bundle, waits until you have installed it, then adds the node and \
                promotes it. You can interrupt the command and repeat it. It waits for any approvals.

                To replace a failed machine, give its number. If you have revoked its certificate or the \
                address is new, it gets a new key.

                Example:
                  hsmcluster setup node 4 10.0.0.4
                """)

        @Argument(help: "The node number. That of a removed node cannot be reused.")
        var number: UInt64

        @Argument(help: "The node's IP address or host name.")
        var host: String

        @Option(help: "The node's site.")
        var site: String?

        @Flag(help: "The node votes but handles no keys.")
        var witness = false

        @Flag(help: "Only write the bundle. Repeat the command without this flag when the node is running.")
        var bundleOnly = false

        @OptionGroup var hsms: HSMOptions
        @OptionGroup var directory: AuthorityOptions
        @OptionGroup var global: GlobalOptions

        private static let patience = Duration.seconds(3_600)

        func run() async throws {
            let options = directory.client(global, waits: true)
            guard
                let previous = try options.reading({ () throws(CommandFailure) in
                    try ClusterPlan.read(from: directory)
                })
            else {
                return try options.fail(
                    .usage(
                        "\(directory.path(ClusterPlan.file).printable) does not exist.",
                        whatToDo:
                            "Run the command in the directory of 'hsmcluster setup cluster', or use --authority."
                    ))
            }
            let access = try options.resolved()
            // The first read needs a quorum, so the membership is current.
            let (revoked, status) = try await options.perform(access: access) {
                client throws(ManagementClientError) in
                (try await client.call(API.listRevocations), try await client.call(API.getStatus))
            }
            let (plan, member) = try options.reading { () throws(CommandFailure) in
                try updated(previous, status)
            }
            let written = try options.reading { () throws(CommandFailure) in
                let written = try plan.writeBundle(of: member, in: directory, revoked: revoked)
                try plan.save(in: directory, replacing: previous)
                return written
            }
            Terminal.note(written.nodeInstruction)
            if !bundleOnly {
                let request = AddNode(
                    id: NodeID(number), address: plan.peerAddress(of: member),
                    api: plan.apiAddress(of: member))
                try await options.perform(access: access) { client throws(ManagementClientError) in
                    try await admit(request, client, access)
                }
                if !member.witness { noteOutdatedApplications() }
            }
            guard options.output == .text else { return Output.json(written) }
            if !bundleOnly { print("Node \(number) is a voter.") }
        }

        private func noteOutdatedApplications() {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: directory.authority)) ?? []
            for file in names.sorted() where file.hasSuffix(".bundle") {
                guard let bundle = try? SetupBundle(path: directory.path(file)),
                    let name = bundle.settings("name").first,
                    !bundle.settings("nodes", in: "provider.conf").contains(where: {
                        NetworkAddress($0)?.host == host
                    })
                else { continue }
                Terminal.note(
                    "note: \(name) does not know this address: repeat 'hsmcluster setup application \(name)' and install its bundle."
                        .printable)
            }
        }

        private func updated(_ previous: ClusterPlan, _ status: ClusterStatus) throws(CommandFailure)
            -> (ClusterPlan, ClusterPlan.Member)
        {
            guard status.cluster == previous.cluster else { throw CommandFailure(.otherCluster) }
            var plan = previous
            plan.nodes = status.nodes.compactMap { node in
                guard let address = NetworkAddress(node.address) else { return nil }
                var member =
                    previous.nodes.first { $0.id == node.id.rawValue }
                    ?? .init(
                        id: node.id.rawValue, host: "", site: node.site, witness: node.witness == true,
                        join: true)
                member.host = address.host
                return member
            }
            let current = plan.nodes.first { $0.id == number }
            // Once the replacement has started, the node counts as alive although its address is still the old one.
            let isResumed = previous.nodes.contains { $0.id == number && $0.host == host }
            if let current, current.host != host, !isResumed,
                status.nodes.contains(where: { $0.id.rawValue == number && $0.state == .alive })
            {
                throw .refusedHere(
                    "Node \(number) is running at \(current.host).",
                    "Choose an unused number, or stop that node first.")
            }
            var member = current ?? previous.nodes.first { $0.id == number } ?? .init(id: number, host: host)
            (member.host, member.site, member.witness) = (
                host, site ?? member.site, witness || member.witness
            )
            if current == nil { member.join = true }
            if member.site == nil, !member.witness, plan.nodes.contains(where: { $0.site != nil }) {
                Terminal.note("note: the cluster has sites, but node \(number) is in none; see --site.")
            }
            plan.nodes = (plan.nodes.filter { $0.id != number } + [member]).sorted { $0.id < $1.id }
            plan.endpoints.removeAll { endpoint in
                status.endpoints.contains { $0.name.rawValue == endpoint.name && $0.state == .removed }
            }
            try plan.update(hsms)
            return (plan, member)
        }

        /// The node is added only when it runs, because an absent member delays withdrawals of access.
        private func admit(
            _ request: AddNode, _ client: ManagementClient, _ access: ManagementClientConfiguration
        )
            async throws(ManagementClientError)
        {
            var direct = access
            direct.nodes = [request.api]
            // A witness must not receive a token.
            direct.token = nil
            Terminal.note("Waiting up to an hour for \(request.api).")
            try await retry(for: Self.patience, while: { $0.clusterError == nil }) {
                () throws(ManagementClientError) in
                do throws(ManagementClientError) {
                    _ = try await ManagementClient.with(direct) { node throws(ManagementClientError) in
                        try await node.call(API.listNodes)
                    }
                } catch {
                    // A node without a catalog may not know the caller, but it is running.
                    if error.clusterError == nil { throw error }
                }
            }
            let member = try await client.call(API.listNodes).first { $0.id == request.id }
            if member?.address != request.address { _ = try await client.call(API.addNode, body: request) }
            Terminal.note("Waiting for node \(number) to catch up.")
            try await retry(
                for: max(access.deadline, .seconds(300)),
                while: { [.membershipConflict, .outcomeUnknown].contains($0.clusterError?.code) }
            ) {
                () throws(ManagementClientError) in
                let node = try await client.call(API.promoteNode, request.id).first { $0.id == request.id }
                guard node?.state != .alive || node?.health != "healthy" else { return }
                throw ManagementClientError(
                    ManagementError(
                        .membershipConflict, detail: "Node \(number) has not caught up.",
                        whatToDo: "Check its journal and its peer port."), requestID: nil)
            }
        }

        private func retry(
            for limit: Duration, while isPending: (ManagementClientError) -> Bool,
            _ step: () async throws(ManagementClientError) -> Void
        ) async throws(ManagementClientError) {
            let end = ContinuousClock.now + limit
            while true {
                do throws(ManagementClientError) { return try await step() } catch {
                    guard isPending(error), .now < end else { throw error }
                }
                try? await Task.sleep(for: .seconds(1))
            }
        }
    }
}
