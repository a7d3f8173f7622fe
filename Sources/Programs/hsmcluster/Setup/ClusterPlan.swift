// The arguments of `setup cluster`, kept as cluster.json in the CA's directory so that later nodes get the same
// configuration.

import CertificateAuthority
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementModel

struct ClusterPlan: Codable {
    struct Member: Codable {
        var id: UInt64
        var host: String
        var site: String?
        var witness = false
        var join = false
    }

    static let file = "cluster.json"
    /// The name of the certificate in client.yaml.
    static let clientName = "admin"

    var cluster: String
    var basePort = InitialConfiguration.usualBasePort
    var administrator: String?
    var nodes: [Member] = []
    var endpoints: [InitialConfiguration.Endpoint] = []
    var settings = ""

    /// Nil if the directory has no plan.
    static func read(from directory: AuthorityOptions) throws(CommandFailure) -> ClusterPlan? {
        guard directory.has(file) else { return nil }
        let text = try TextFile.text(of: directory.path(file))
        guard let plan = try? JSONDecoder().decode(ClusterPlan.self, from: Data(text.utf8)) else {
            throw .usage(
                "\(directory.path(file).printable) is damaged.",
                whatToDo: "Delete it, and run 'hsmcluster setup cluster' with the current nodes.")
        }
        return plan
    }

    func peerAddress(of member: Member) -> String { "\(NetworkAddress(host: member.host, port: basePort))" }

    func apiAddress(of member: Member) -> String {
        "https://\(NetworkAddress(host: member.host, port: basePort + InitialConfiguration.apiOffset))"
    }

    /// A member's node.yaml, which has been parsed successfully.
    func configuration(of member: Member) throws(CommandFailure) -> String {
        guard HostName(member.host) != nil else {
            throw .usage(
                "'\(member.host.printable)' is not an IP address or host name.",
                whatToDo: "Omit the port, as in 10.0.0.1 or hsm1.example.org.")
        }
        let hosts = Dictionary(nodes.map { ($0.id, $0.host) }) { first, _ in first }
        var initial = InitialConfiguration(
            cluster: cluster, node: member.id, hosts: hosts, isJoining: member.join)
        (initial.basePort, initial.administrator, initial.settings) = (basePort, administrator, settings)
        (initial.site, initial.isWitness, initial.servesApplications) = (
            member.site, member.witness, !member.witness
        )
        initial.endpoints = endpoints
        do throws(ConfigurationError) {
            return try initial.text(for: InitialConfiguration.usualFile)
        } catch {
            throw .usage(
                "The configuration of node \(member.id) would be invalid: \(error.key): \(error.problem).",
                whatToDo: error.whatToDo
                    + " Settings without an option of their own belong in the --settings file.")
        }
    }

    /// Adds or changes HSMs. Their order stays, because PINs are read in that order.
    mutating func update(_ hsms: HSMOptions) throws(CommandFailure) {
        let changed = try hsms.endpoints(changing: endpoints)
        guard Set(changed.map(\.name)).count == changed.count else {
            throw .usage("Two --hsm options have the same name.")
        }
        for endpoint in changed {
            if let index = endpoints.firstIndex(where: { $0.name == endpoint.name }) {
                endpoints[index] = endpoint
            } else {
                endpoints.append(endpoint)
            }
        }
        for endpoint in endpoints {
            // An unchanged HSM may name a node that has been removed since.
            let isChanged = changed.contains { $0.name == endpoint.name }
            for id in endpoint.nodes ?? [] where nodes.first(where: { $0.id == id })?.witness ?? isChanged {
                throw .usage(
                    "HSM \(endpoint.name.printable) names node \(id), which is unknown or a witness.")
            }
        }
    }

    func writeBundle(of member: Member, in directory: AuthorityOptions, revoked: [RevocationInfo] = [])
        throws(CommandFailure) -> Setup.Written
    {
        let (stem, configuration) = ("node-\(member.id)", try configuration(of: member))
        var files = try directory.identity(
            CertificateName(clusterName: cluster, node: NodeID(member.id)), stem: stem, host: member.host,
            revoked: revoked)
        files["node.yaml"] = configuration
        let path = directory.path(stem + ".bundle")
        try SetupBundle(kind: .node, files: files).write(to: path)
        return Setup.Written(name: "node \(member.id)", bundle: path, host: member.host)
    }

    /// Also writes client.yaml, unless it has been edited since it was generated from `previous`.
    func save(in directory: AuthorityOptions, replacing previous: ClusterPlan?) throws(CommandFailure) {
        try WholeFile.write(Output.encoded(self), to: directory.path(Self.file), isSecret: true)
        let client = directory.path("client.yaml")
        guard
            !directory.has("client.yaml") || previous?.clientConfiguration == (try? TextFile.text(of: client))
        else {
            return Terminal.note(
                "note: \(client.printable) has been edited and is left unchanged; check its nodes.")
        }
        try WholeFile.write(Data(clientConfiguration.utf8), to: client, isSecret: false)
    }

    private var clientConfiguration: String {
        let addresses = nodes.filter { !$0.witness }.map { "\"\(apiAddress(of: $0))\"" }
        return """
            cluster: \(cluster)
            nodes: [\(addresses.joined(separator: ", "))]
            tls: { authority: ca.pem, certificate: \(Self.clientName).pem, key: \(Self.clientName).key }

            """
    }
}
