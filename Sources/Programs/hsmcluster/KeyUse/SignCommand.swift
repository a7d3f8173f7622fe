// `hsmcluster sign` and `verify`: with a key of the cluster, on whichever endpoint is best.

import ArgumentParser
import ClusterModel
import Foundation
import PKCS11

/// The context string of a signature.
struct ContextOption: ParsableArguments {
    @Option(help: ArgumentHelp("For ML_DSA, the context string in hexadecimal.", valueName: "hex"))
    var context: String?

    func mechanism(_ type: MechanismType) throws(CommandFailure) -> Mechanism {
        guard let context else { return Mechanism(type) }
        // Most pre-hashed variants take the same parameter.
        guard MechanismTable.row(UInt64(type.rawValue))?.layout == MechanismTable.row(CKM.ML_DSA)?.layout
        else {
            throw .usage("--context cannot be used with \(type).")
        }
        guard let bytes = Hex.decode(context), bytes.count <= SignatureMechanism.contextBytes else {
            throw .usage("--context must be at most \(SignatureMechanism.contextBytes) bytes in hexadecimal.")
        }
        // CK_SIGN_ADDITIONAL_CONTEXT with CKH_HEDGE_PREFERRED.
        return Mechanism(type, structure: [.number(0), .pointer(bytes), .number(UInt(bytes.count))])
    }
}

/// `hsmcluster sign`.
struct Sign: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Sign data or compute a MAC with a cluster key.",
        discussion: """
            Prints the signature in hexadecimal. With --signature, writes it to a binary file instead.

            Examples:
              hsmcluster sign --key web --mechanism SHA256_RSA_PKCS --input contract.pdf --signature contract.sig
              openssl dgst -sha256 -binary file | hsmcluster sign --key small --mechanism ECDSA
              hsmcluster sign --key ca --mechanism ML_DSA --context 6361726473 --input contract.pdf
            """)

    @OptionGroup var key: KeyOptions
    @OptionGroup var context: ContextOption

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
            let mechanism = try context.mechanism(type)
            let data = try key.data()
            let handle = try key.find([.privateKey, .secretKey], in: &session)
            let made = try session.sign(data, with: handle, using: mechanism)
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
    @OptionGroup var context: ContextOption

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
            let mechanism = try context.mechanism(key.mechanismType())
            let data = try key.data()
            let claimed = try KeyOptions.read(signature)
            let handle = try key.find([.publicKey, .secretKey], in: &session)
            isValid = try session.verify(claimed, of: data, with: handle, using: mechanism)
        }
        switch options.output {
        case .json: Output.json(Answer(valid: isValid))
        case .text: print(isValid ? "The signature is valid." : "The signature is invalid.")
        }
        guard isValid else { throw ExitCode(ExitStatus.failed) }
    }
}
