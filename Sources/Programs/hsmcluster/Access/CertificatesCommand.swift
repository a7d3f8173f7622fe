// `hsmcluster certificates`: an authority that serves one cluster, in two files, for people who have none. Calls
// nobody.

import ArgumentParser
import CertificateAuthority
import ClusterModel
import Foundation
import ManagementModel

/// `hsmcluster certificates`.
struct Certificates: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Create a certificate authority (CA); issue and revoke certificates.",
        discussion: """
            The CA is a directory containing ca.pem and ca.key. Distribute ca.pem to all nodes and clients. \
            Keep ca.key off the nodes, because it allows impersonating any of them. Keys use P-256 and are \
            written with mode 0600. Only 'renew' overwrites files.

            Examples:
              hsmcluster certificates init production
              hsmcluster certificates node 1 10.0.0.1 hsm1.example.org
              hsmcluster certificates client anna
              hsmcluster certificates renew node-1.pem anna.pem
            """,
        subcommands: [Init.self, Node.self, Client.self, Renew.self, Revoke.self, Revoked.self])

    static let authorityDays = 3_650
    static let days = 365

    /// What every one of the commands takes.
    struct Options: ParsableArguments {
        @Option(name: .shortAndLong, help: "The output format.")
        var output: OutputFormat = .text

        /// Runs `body` and shows what it has made; reports a failure and exits with its status.
        func perform(_ body: () throws(CommandFailure) -> [Made]) throws {
            let made = try output.reporting(body)
            guard output == .text else { return Output.json(made) }
            for one in made {
                let key = (one.key ?? one.bundle).map { ", \($0)" } ?? ""
                print("\(one.certificate)\(key): \(one.name), until \(one.expiresAt)".printable)
            }
        }
    }

    /// What a command has made, as JSON shows it.
    struct Made: Encodable {
        /// Whom it names.
        var name: String
        /// The file with the certificate.
        var certificate: String
        /// The file with the private key, where one was made.
        var key: String?
        /// The bundle that has received the certificate.
        var bundle: String?
        var expiresAt: String

        /// Writes what was issued to `path` with `.pem` and `.key`.
        init(
            _ issued: CertificateAuthority.Issued, named name: String, to path: String
        ) throws(CommandFailure) {
            self.init(issued, named: name, certificate: path + ".pem")
            guard let secret = issued.key else { return }
            let file = path + ".key"
            key = file
            try WholeFile.write(Data(secret.utf8), to: file, isSecret: true, mayReplace: false)
            do throws(CommandFailure) {
                try WholeFile.write(
                    Data(issued.certificate.utf8), to: certificate, isSecret: false, mayReplace: false)
            } catch {
                unlink(file)
                throw error
            }
        }

        init(_ issued: CertificateAuthority.Issued, named name: String, certificate: String) {
            self.name = name
            self.certificate = certificate
            expiresAt = Timestamp.text(secondsSince1970: Int64(issued.endsAt.timeIntervalSince1970))
        }
    }
}

/// The authority that issues, and for how long.
struct AuthorityOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("The directory containing ca.pem and ca.key.", valueName: "folder"),
        completion: .directory)
    var authority = "."

    @Option(help: "The validity period in days, limited by that of the CA.")
    var days = Certificates.days

    func validate() throws { try Self.check(days) }

    static func check(_ days: Int) throws {
        guard (1...36_500).contains(days) else { throw ValidationError("--days must be 1 to 36500.") }
    }

    /// Has the authority issue something.
    func issue(
        _ body: (CertificateAuthority) throws(CertificateProblem) -> CertificateAuthority.Issued
    ) throws(CommandFailure) -> CertificateAuthority.Issued {
        let certificates = try TextFile.text(of: authority + "/ca.pem")
        let key = try TextFile.text(of: authority + "/ca.key")
        do throws(CertificateProblem) {
            return try body(try CertificateAuthority(certificates: certificates, key: key))
        } catch {
            throw CommandFailure(error)
        }
    }

    static func renewableHistory(of file: String) throws(CommandFailure) -> CertificateHistory? {
        let history = try CertificateHistory(of: file)
        guard history?.isRevoked != true else {
            throw .refusedHere(
                "\(file) has been revoked, and renewing it would admit its key again.",
                "Omit it, or issue a certificate with a new key.")
        }
        return history
    }

    /// Replaces a certificate file, and its copy in the bundle of the same name.
    func renew(_ file: String) throws(CommandFailure) -> Certificates.Made {
        let old = try TextFile.text(of: file)
        let issued = try issue { authority throws(CertificateProblem) in
            try authority.renew(old, days: days, at: .now)
        }
        try Self.renewableHistory(of: file)?.record(revoked: false)
        var made = Certificates.Made(
            issued, named: issued.name.map { "\($0.holder)" } ?? "", certificate: file)
        // The bundle comes first, so that the certificate is still due if this fails.
        made.bundle = try SetupBundle.update(beside: file, certificate: issued.certificate)
        try WholeFile.write(Data(issued.certificate.utf8), to: file, isSecret: false)
        return made
    }
}

/// Whose name a new certificate bears, and where it goes.
struct NewCertificateOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The cluster name, if the CA was not created by 'certificates init'.",
            valueName: "name"))
    var cluster: String?

    @Option(help: ArgumentHelp("The output path, without the .pem or .key extension.", valueName: "path"))
    var to: String?

    func validate() throws {
        guard let to, to.hasSuffix("/") || [".", ".."].contains(to.split(separator: "/").last) else { return }
        throw ValidationError("--to must end in a file name, such as certs/cms.")
    }

    func cluster(of authority: CertificateAuthority) throws(CertificateProblem) -> String {
        guard let name = cluster ?? authority.cluster, CertificateName.isCluster(name) else {
            throw .clusterNameUnfit
        }
        return name
    }
}

extension Certificates {
    static func makeAuthority(for cluster: String, days: Int, in folder: String) throws(CommandFailure)
        -> Made
    {
        let issued: CertificateAuthority.Issued
        do throws(CertificateProblem) {
            issued = try CertificateAuthority.make(cluster: cluster, days: days, at: .now)
        } catch {
            throw CommandFailure(error)
        }
        if mkdir(folder, 0o700) != 0, errno != EEXIST {
            throw .usage(
                "The directory \(folder.printable) cannot be created: \(String(cString: strerror(errno))).")
        }
        return try Made(issued, named: "CA for cluster \(cluster)", to: folder + "/ca")
    }

    struct Init: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create the CA for a new cluster.",
            discussion: """
                Examples:
                  hsmcluster certificates init production
                  hsmcluster certificates init production --to /root/production-ca
                """)

        @Argument(help: "The cluster name: letters, digits, '.', '_' and '-'.")
        var cluster: String

        @Option(
            help: ArgumentHelp("The output directory for ca.pem and ca.key.", valueName: "folder"),
            completion: .directory)
        var to = "."

        @Option(help: "The validity period of the CA in days.")
        var days = Certificates.authorityDays

        @OptionGroup var options: Options

        func validate() throws { try AuthorityOptions.check(days) }

        func run() throws {
            try options.perform { () throws(CommandFailure) in
                [try Certificates.makeAuthority(for: cluster, days: days, in: to)]
            }
        }
    }

    struct Node: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue a key and certificate for a node.",
            discussion: """
                Example:
                  hsmcluster certificates node 1 10.0.0.1 hsm1.example.org
                """)

        @Argument(help: "The node number.")
        var node: UInt64

        @Argument(help: "The IP addresses and host names that clients use, without ports.")
        var hosts: [String] = []

        @OptionGroup var new: NewCertificateOptions
        @OptionGroup var authority: AuthorityOptions
        @OptionGroup var options: Options

        func run() throws {
            try options.perform { () throws(CommandFailure) in
                guard node > 0 else { throw .usage("Node numbers start at 1.") }
                var names: [HostName] = []
                for host in hosts {
                    guard let name = HostName(host) else {
                        throw .usage(
                            "'\(host.printable)' is not an IP address or host name.",
                            whatToDo: "Omit the port, as in 10.0.0.1 or hsm1.example.org.")
                    }
                    names.append(name)
                }
                guard !names.isEmpty else {
                    throw .usage(
                        "A node certificate requires an IP address or host name.",
                        whatToDo: "Specify the address that clients connect to: hsmcluster certificates node "
                            + "\(node) 10.0.0.\(node)")
                }
                let issued = try authority.issue { authority throws(CertificateProblem) in
                    let name = CertificateName(
                        clusterName: try new.cluster(of: authority), node: NodeID(node))
                    return try authority.issue(to: name, hosts: names, days: self.authority.days, at: .now)
                }
                return [try Made(issued, named: "node \(node)", to: new.to ?? "node-\(node)")]
            }
        }
    }

    struct Client: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue a key and certificate for a client.",
            discussion: """
                The certificate has the roles of the account with the same name ('hsmcluster accounts add'). \
                Remote PKCS#11 applications also need a client certificate.

                Example:
                  hsmcluster certificates client payments
                """)

        @Argument(help: "The client name: letters, digits, '.', '_', '-' and '@'.")
        var name: String

        @OptionGroup var new: NewCertificateOptions
        @OptionGroup var authority: AuthorityOptions
        @OptionGroup var options: Options

        func run() throws {
            try options.perform { () throws(CommandFailure) in
                guard AccountName.isFit(name) else {
                    throw .usage("'\(name.printable)' is not a valid client name.")
                }
                let issued = try authority.issue { authority throws(CertificateProblem) in
                    let name = CertificateName(clusterName: try new.cluster(of: authority), client: name)
                    return try authority.issue(to: name, days: self.authority.days, at: .now)
                }
                return [try Made(issued, named: "client \(name)", to: new.to ?? name)]
            }
        }
    }

    struct Renew: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Renew certificates, keeping their names and keys.",
            discussion: """
                Each certificate file is replaced; its private key is not needed. Copy the file to its node \
                or client, which reloads it without a restart. A bundle of the same name is updated too. \
                'hsmcluster renew' selects the certificates that are due.

                Examples:
                  hsmcluster certificates renew node-1.pem node-2.pem node-3.pem
                  hsmcluster certificates renew --authority new node-1.pem
                """)

        @Argument(help: "The certificate files.", completion: .file(extensions: ["pem"]))
        var files: [String]

        @OptionGroup var authority: AuthorityOptions
        @OptionGroup var options: Options

        func run() throws {
            try options.perform { () throws(CommandFailure) in
                _ = try files.map(AuthorityOptions.renewableHistory)
                return try files.map(authority.renew)
            }
        }
    }
}

extension CommandFailure {
    init(_ problem: CertificateProblem) {
        self =
            switch problem {
            case .clusterNameUnfit:
                .usage(
                    "The cluster name is missing or invalid.",
                    whatToDo:
                        "Use at most \(CertificateName.maxClusterNameBytes) letters, digits, '.', '_' and '-'."
                )
            case .keyUnreadable:
                .usage(
                    "ca.key contains no usable private key.",
                    whatToDo: "The key must be unencrypted PEM.")
            case .certificateUnreadable:
                .usage("A file contains no readable certificate.", whatToDo: "Specify a PEM file.")
            case .keyOfAnother: .usage("ca.key is not the key of any certificate in ca.pem.")
            case .noAuthority: .usage("ca.pem is not a CA certificate.")
            case .authorityEnded:
                .usage(
                    "The CA certificate has expired.",
                    whatToDo: "Create a new CA with 'hsmcluster certificates init NAME --to FOLDER'.")
            case .nobody: .usage("The certificate does not identify a node or client of a cluster.")
            case .otherCluster:
                .usage(
                    "The CA belongs to another cluster.",
                    whatToDo: "Specify the CA directory with --authority."
                )
            case .refused(let reason): .usage("The certificate cannot be issued: \(reason).")
            }
    }
}
