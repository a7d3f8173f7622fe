// `hsmcluster sign` and `verify`: with a key of the cluster, on whichever endpoint is best.

import ArgumentParser
import ClusterModel
import Foundation
import PKCS11

/// `hsmcluster sign`.
struct Sign: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Sign data or compute a MAC with a cluster key.",
        discussion: """
            Prints the signature in hexadecimal. With --signature, writes it to a binary file instead.

            Examples:
              hsmcluster sign --key web --mechanism SHA256_RSA_PKCS --input contract.pdf --signature contract.sig
              openssl dgst -sha256 -binary file | hsmcluster sign --key small --mechanism ECDSA
            """)

    @OptionGroup var key: KeyOptions

    @Option(
        help: ArgumentHelp("Write the binary signature to this file.", valueName: "file"), completion: .file()
    )
    var signature: String?

    @OptionGroup var options: ApplicationOptions

    private struct Answer: Encodable {
        var key: String
        var mechanism: String
        var signature: String
    }

    func run() throws {
        try options.perform { session in
            let type = try key.mechanismType()
            let data = try key.data()
            let handle = try key.find([.privateKey, .secretKey], in: &session)
            let made = try session.sign(data, with: handle, using: Mechanism(type))
            if let signature {
                guard (try? Data(made).write(to: URL(filePath: signature))) != nil else {
                    throw CommandFailure.usage("\(signature.printable) cannot be written.")
                }
            }
            switch options.output {
            case .json:
                Output.json(Answer(key: key.label, mechanism: "\(type)", signature: Hex.encode(made)))
            case .text: if signature == nil { print(Hex.encode(made)) }
            }
        }
    }
}

/// `hsmcluster verify`.
struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Verify a signature or MAC with a cluster key.",
        discussion: """
            The exit status is 0 if the signature is valid and 1 if it is invalid.

            Example:
              hsmcluster verify --key web --mechanism SHA256_RSA_PKCS --input contract.pdf --signature contract.sig
            """)

    @OptionGroup var key: KeyOptions

    @Option(
        help: ArgumentHelp("The file containing the binary signature.", valueName: "file"),
        completion: .file())
    var signature: String

    @OptionGroup var options: ApplicationOptions

    private struct Answer: Encodable { var valid: Bool }

    func validate() throws {
        if key.input == "-", signature == "-" {
            throw ValidationError("The data and the signature cannot both come from standard input.")
        }
    }

    func run() throws {
        var isValid = false
        try options.perform { session in
            let type = try key.mechanismType()
            let data = try key.data()
            let claimed = try KeyOptions.read(signature)
            let handle = try key.find([.publicKey, .secretKey], in: &session)
            isValid = try session.verify(claimed, of: data, with: handle, using: Mechanism(type))
        }
        switch options.output {
        case .json: Output.json(Answer(valid: isValid))
        case .text: print(isValid ? "The signature is valid." : "The signature is invalid.")
        }
        guard isValid else { throw ExitCode(ExitStatus.failed) }
    }
}
