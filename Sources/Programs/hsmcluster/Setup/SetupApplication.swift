// `hsmcluster setup application`.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import PKCS11
import PasswordHash

extension Setup {
    struct Application: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create an application's partition, user and certificate, and write its bundle.",
            discussion: """
                The user gets a random password and can log in only with this certificate. A CMS that uses \
                the cluster's master keys needs --partition default.

                Repeating the command completes an interrupted run, or writes a bundle with the current \
                nodes and the same password. It keeps the earlier --system, --site and --address, unless you \
                delete the bundle first. It waits for any approvals.

                Examples:
                  hsmcluster setup application payments
                  hsmcluster setup application cms --partition default --system windows
                """)

        enum System: String, ExpressibleByArgument, CaseIterable { case linux, windows }

        @Argument(
            help: "The name of the user and its certificate: up to 32 letters, digits, '.', '_' and '-'.")
        var name: String

        @Option(help: "The partition, which is created if necessary (default: the application's name).")
        var partition: String?

        @Option(help: "The user's role (default: user).")
        var role: ApplicationUser.Role?

        @Option(help: "The operating system of the application server (default: linux).")
        var system: System?

        @Option(help: "The site whose nodes the application prefers.")
        var site: String?

        @Option(
            help: ArgumentHelp(
                "A node's application port; may be repeated. Default: each node's host, 200 above its peer port.",
                valueName: "host:port"))
        var address: [String] = []

        @OptionGroup var directory: AuthorityOptions
        @OptionGroup var global: GlobalOptions

        private struct Result: Encodable {
            var name: String
            var bundle: String
            var partition: String
            var slot: SlotNumber
            var tokenLabel: String
        }

        /// What the cluster has before the command changes it.
        private struct Existing {
            var users: [ApplicationUserInfo]
            var partitions: [PartitionInfo]
            var revoked: [RevocationInfo]
            /// The names whose certificates have roles in the API.
            var accounts: [String]
            var status: ClusterStatus
        }

        func validate() throws {
            guard SetupBundle.isFileName(name), name.utf8.count <= PartitionLimits.labelBytes else {
                throw ValidationError("The name must have up to 32 letters, digits, '.', '_' and '-'.")
            }
            // Its files would collide with those of the CA or a node.
            guard name.lowercased() != "ca", !name.hasPrefix("node-") else {
                throw ValidationError("The names 'ca' and 'node-...' are reserved.")
            }
            guard name != Partition.defaultName || partition != nil else {
                throw ValidationError("The partition 'default' has the master keys. Specify --partition.")
            }
            guard address.allSatisfy({ NetworkAddress($0) != nil }) else {
                throw ValidationError("--address must be host:port.")
            }
        }

        private var path: String { directory.path(name + ".bundle") }

        mutating func run() async throws {
            if let earlier = try? SetupBundle(path: path) {
                system = system ?? System(rawValue: earlier.kind.rawValue)
                site = site ?? earlier.settings("site").first
                if address.isEmpty { address = earlier.settings("addresses") }
            }
            try await onboard()
        }

        private func onboard() async throws {
            let options = directory.client(global, waits: true)
            try options.reading(directory.requireAuthority)
            let access = try options.resolved()
            let existing = try await options.perform(access: access, read)
            let user = existing.users.first { $0.name == name && $0.state != "removed" }
            let target = partition ?? user?.partition ?? name
            // The files come first, so that the cluster never has a user whose password is lost.
            var (files, hash) = try options.reading { () throws(CommandFailure) in
                try check(user, target, existing)
                let identity = CertificateName(clusterName: existing.status.cluster, client: name)
                var files = try directory.identity(identity, stem: name, revoked: existing.revoked)
                let hash = user == nil ? try makePassword() : nil
                files[name + ".pin"] = try SetupBundle.content(of: directory.path(name + ".pin"))
                return (files, hash)
            }
            let info = try await options.perform(access: access) { client throws(ManagementClientError) in
                let info = try await ensurePartition(target, existing, client)
                if let hash {
                    let body = AddApplicationUser(
                        name: name, passwordHash: hash, partition: target, role: role, certificate: name)
                    _ = try await client.call(API.addUser, body: body)
                }
                return info
            }
            files["provider.conf"] = providerConfiguration(existing.status)
            files["application"] = """
                name = \(name)
                slot = \(info.slot)
                site = \(site ?? "")
                addresses = \(address.joined(separator: " "))

                """
            let bundle = SetupBundle(kind: system != .windows ? .linux : .windows, files: files)
            try options.reading { () throws(CommandFailure) in try bundle.write(to: path) }
            guard options.output == .text else {
                return Output.json(
                    Result(
                        name: name, bundle: path, partition: target, slot: info.slot,
                        tokenLabel: info.tokenLabel))
            }
            let installer = system != .windows ? "hsmcluster-provider install" : "install.ps1 -Bundle"
            print(
                "User \(name) is in partition \(target): slot \(info.slot), token label '\(info.tokenLabel)'."
                    .printable)
            print(
                "\(path): copy it to the application server, and run '\(installer)' with it there".printable)
        }

        private func read(_ client: ManagementClient) async throws(ManagementClientError) -> Existing {
            Existing(
                users: try await client.call(API.listUsers),
                partitions: try await client.call(API.listPartitions),
                revoked: try await client.call(API.listRevocations),
                accounts: try await client.call(API.listAccounts).map(\.name)
                    + (client.call(API.getSecurityReview).bootstrap ?? []),
                status: try await client.call(API.getStatus))
        }

        private func check(_ user: ApplicationUserInfo?, _ target: String, _ existing: Existing)
            throws(CommandFailure)
        {
            guard user != nil || !existing.accounts.contains(name) else {
                throw .refusedHere(
                    "A certificate named \(name) would have the roles of the account \(name).",
                    "Choose another name.")
            }
            do throws(ManagementError) { try CreatePartition(name: target).validate() } catch {
                throw CommandFailure(local: error)
            }
            if let site, existing.status.sites?.contains(where: { $0.name == site }) != true {
                throw .refusedHere("The cluster has no site '\(site)'.", "See 'hsmcluster sites'.")
            }
            guard let user else {
                guard
                    partition != nil
                        || !existing.partitions.contains(where: { $0.name == target && !$0.users.isEmpty })
                else {
                    throw .refusedHere(
                        "Partition \(target) has other users.", "To share it, specify --partition \(target).")
                }
                return
            }
            guard user.certificate == name, directory.has(name + ".pin") else {
                throw .refusedHere(
                    "The user \(name) exists, but was not set up from this directory.",
                    "Choose another name, or run 'hsmcluster users remove \(name)' first.")
            }
            guard user.partition == target, role ?? user.role == user.role, user.state == "enabled" else {
                throw .refusedHere(
                    "The user \(name) is \(user.state), with the role \(user.role.rawValue) in partition \(user.partition).",
                    "Change that with 'hsmcluster users change' or 'users enable'.")
            }
        }

        /// Writes NAME.pin and returns the hash of its password.
        private func makePassword() throws(CommandFailure) -> String {
            let text = Hex.encode((0..<12).map { _ in UInt8.random(in: 0 ... .max) })
            var bytes = Array(text.utf8)
            guard let secret = SecretBytes(moving: &bytes), let hash = PasswordHash.make(secret) else {
                throw .incomplete(
                    "The password cannot be hashed.", whatToDo: "Install a libcrypt with yescrypt.")
            }
            try WholeFile.write(
                Data("\(name):\(text)\n".utf8), to: directory.path(name + ".pin"), isSecret: true)
            return hash
        }

        private func ensurePartition(_ target: String, _ existing: Existing, _ client: ManagementClient)
            async throws(ManagementClientError) -> PartitionInfo
        {
            if existing.users.isEmpty, existing.partitions.count == 1 {
                Terminal.note(
                    "note: with this first user, applications on the nodes' machines must also log in.")
            }
            if let found = existing.partitions.first(where: { $0.name == target }) { return found }
            var request = CreatePartition(name: target)
            request.requireLogin = existing.users.isEmpty ? true : nil
            return try await client.call(API.createPartition, body: request)
        }

        private func providerConfiguration(_ status: ClusterStatus) -> String {
            let listeners = status.nodes.filter { $0.witness != true }.compactMap { node -> String? in
                guard let peer = NetworkAddress(node.address) else { return nil }
                let host = node.api.flatMap { APIAddress($0) }?.address.host ?? peer.host
                return
                    "\(NetworkAddress(host: host, port: peer.port + InitialConfiguration.applicationOffset))"
            }
            // The installers replace this if they use another directory.
            let folder = system != .windows ? "/etc/hsmcluster/" : #"C:\ProgramData\HSMCluster\"#
            // On a node's machine, the provider would use shared memory, where it presents no certificate.
            let onlyTLS = system == .windows ? "" : "run-directory = /nonexistent\n"
            return """
                \(onlyTLS)nodes = \((address.isEmpty ? listeners : address).joined(separator: ", "))
                ca = \(folder)ca.pem
                certificate = \(folder)\(name).pem
                key = \(folder)\(name).key
                default-user = \(name)
                \(site.map { "site = \($0)\n" } ?? "")
                """
        }
    }
}
