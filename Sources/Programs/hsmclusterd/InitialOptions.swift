// The first configuration of a node is written by the program that reads it, so that it always fits.

import ArgumentParser
import ClusterConfiguration
import Glibc

/// `hsmclusterd --init`: writes a node's first configuration.
struct InitialOptions: ParsableArguments {
    @Flag(
        name: .customLong("init"),
        help: "Create a commented configuration file and exit. Never overwrites a file.")
    var initialize = false

    @Option(help: "The cluster's name: letters, digits, '.', '_' and '-'.")
    var cluster: String?

    @Option(help: "The number of this node.")
    var node: UInt64?

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "The addresses or host names of all nodes, in order from node 1 or as NUMBER=HOST.",
            valueName: "host"))
    var hosts: [String] = []

    @Flag(help: "Join a running cluster. List this node and at least one member in --hosts.")
    var join = false

    func validate() throws {
        guard initialize else {
            guard cluster == nil, node == nil, hosts.isEmpty, !join else {
                throw ValidationError("--cluster, --node, --hosts and --join require --init.")
            }
            return
        }
        guard cluster != nil, node != nil, !hosts.isEmpty else {
            throw ValidationError(
                "--init needs --cluster, --node and --hosts, such as: "
                    + "--cluster production --node 1 --hosts 10.0.0.1 10.0.0.2 10.0.0.3")
        }
        _ = try numbered()
    }

    /// The hosts by their nodes' numbers.
    private func numbered() throws -> [UInt64: String] {
        guard let all = InitialConfiguration.hosts(from: hosts) else {
            throw ValidationError("--hosts: use 10.0.0.1 or 4=10.0.0.4, with unique node numbers.")
        }
        guard let node, all[node] != nil else {
            throw ValidationError("--hosts does not include this node.")
        }
        return all
    }

    func write(to file: String) throws {
        let initial = InitialConfiguration(
            cluster: cluster ?? "", node: node ?? 0, hosts: try numbered(), isJoining: join)
        let text: String
        do throws(ConfigurationError) {
            text = try initial.text(for: file)
        } catch {
            throw NodeProgram.fail("\(error)", code: EX_USAGE)
        }
        let descriptor = open(file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else {
            throw NodeProgram.fail(
                "\(file) cannot be created: \(String(cString: strerror(errno)))", code: EX_CANTCREAT)
        }
        defer { close(descriptor) }
        let bytes = Array(text.utf8)
        guard Glibc.write(descriptor, bytes, bytes.count) == bytes.count else {
            unlink(file)
            throw NodeProgram.fail("\(file) cannot be written", code: EX_IOERR)
        }
        print(
            """
            \(file): written. It refers to the files created by 'hsmcluster certificates'. Add HSMs after \
            starting the cluster.
            """
        )
    }
}
