// `hsmcluster accounts bind`: the certificate keys that an account accepts.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel
import TransportSecurity

struct BindingOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Accept the key of this certificate; may be repeated.", valueName: "file"),
        completion: .file())
    var certificate: [String] = []

    @Option(help: "Accept the key with this SHA-256 fingerprint; may be repeated.")
    var fingerprint: [String] = []

    @Flag(help: "Accept no certificate, only tokens.")
    var tokensOnly = false

    private var namesKeys: Bool { !certificate.isEmpty || !fingerprint.isEmpty }
    var isGiven: Bool { tokensOnly || namesKeys }

    func validate() throws {
        if tokensOnly, namesKeys { throw ValidationError("--tokens-only cannot be combined with a key.") }
    }

    func keys(of account: String, _ options: GlobalOptions) throws(CommandFailure) -> [String] {
        var keys = fingerprint.map { $0.lowercased() }
        for file in certificate {
            let found = try options.certificate(in: file)
            guard found.name.holder == .client(account) else {
                throw .usage(
                    "'\(file)' is the certificate of \(found.id.holder), not of \(account).".printable)
            }
            keys.append(found.key)
        }
        return keys
    }
}

extension Access {
    struct Bind: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Set the certificate keys that an account accepts.",
            discussion: """
                Other certificates with the account's name are then rejected. Renewal keeps the key and needs \
                no new binding. Except with --tokens-only, this needs approval under the rule 'accounts'.

                Examples:
                  hsmcluster accounts bind anna --certificate anna.pem
                  hsmcluster accounts bind bert --tokens-only
                """)

        @Argument(help: "The account name.")
        var name: String

        @OptionGroup var binding: BindingOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard binding.isGiven else {
                throw ValidationError("Give --certificate, --fingerprint or --tokens-only.")
            }
        }

        func run() async throws {
            let id = request.idOrNew
            let keys = try options.reading { () throws(CommandFailure) in try binding.keys(of: name, options)
            }
            try await options.perform { client throws(ManagementClientError) in
                let body = BindAccount(keys: keys)
                Access.show(
                    [try await client.call(API.bindAccount, name, body: body, requestID: id)], options)
            }
        }
    }
}
