// `hsmcluster derive` and `random`: a key derived from one of the cluster, and bytes of an HSM's generator.

import ArgumentParser
import ClusterModel
import Foundation
import PKCS11

/// `hsmcluster derive`.
struct Derive: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Derive an AES key by encrypting data with a cluster key.",
        discussion: """
            Prints the check value of the derived key: the first three bytes of an encrypted zero block. \
            --show-value also prints the secret key in plaintext.

            Example:
              hsmcluster derive --key "CMS MK 4099" --data 00112233445566778899aabbccddeeff
            """)

    @Option(name: .customLong("key"), help: ArgumentHelp("The key label.", valueName: "label"))
    var label: String

    @Option(help: "AES_ECB_ENCRYPT_DATA or DES3_ECB_ENCRYPT_DATA.")
    var mechanism = "AES_ECB_ENCRYPT_DATA"

    @Option(
        help: ArgumentHelp(
            "The data in hexadecimal; a multiple of the cipher's block size.", valueName: "hex"))
    var data: String

    @Option(help: ArgumentHelp("The length of the derived key in bytes: 16, 24 or 32.", valueName: "bytes"))
    var length: Int = 16

    @Flag(help: "Print the derived key in plaintext.")
    var showValue = false

    @OptionGroup var options: ApplicationOptions

    private struct Answer: Encodable {
        var key: String
        var kcv: String
        var value: String?
    }

    func run() throws {
        try options.perform { session in
            guard let data = Hex.decode(data), [16, 24, 32].contains(length), data.count >= length else {
                throw CommandFailure.usage(
                    "--data must be hexadecimal, and at least as long as the key of 16, 24 or 32 bytes.")
            }
            let type = MechanismType(name: mechanism)
            guard type == .aesECBEncryptData || type == .des3ECBEncryptData else {
                throw CommandFailure.usage("--mechanism is not supported by this command.")
            }
            let how: Mechanism =
                type == .aesECBEncryptData ? .aesECBEncryptData(data) : .des3ECBEncryptData(data)
            let base = try KeyOptions.find(label, [.secretKey], in: &session)
            let derived = try session.deriveKey(
                from: base, using: how,
                template: Template {
                    $0[.objectClass] = .secretKey
                    $0[.keyType] = .aes
                    $0[.valueLength] = UInt(length)
                    $0[.token] = false
                    $0[.encrypt] = true
                    $0[.sensitive] = !showValue
                    $0[.extractable] = showValue
                })
            let block = try session.encrypt([UInt8](repeating: 0, count: 16), with: derived, using: .aesECB)
            let check = Hex.encode(Array(block.prefix(3))).uppercased()
            let value = showValue ? try session.attribute(.value, of: derived).map { Hex.encode($0) } : nil
            guard value != nil || !showValue else {
                throw CommandFailure.refusedHere(
                    "The value of the derived key cannot be read.", "Omit --show-value.")
            }
            switch options.output {
            case .json: Output.json(Answer(key: label, kcv: check, value: value))
            case .text: print(value.map { "\($0)  KCV \(check)" } ?? "KCV \(check)")
            }
        }
    }
}

/// `hsmcluster random`.
struct Random: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print random bytes from an HSM in hexadecimal.",
        discussion: """
            Example:
              hsmcluster random --bytes 32
            """)

    @Option(help: ArgumentHelp("The number of bytes, 1 to 65536.", valueName: "number"))
    var bytes: Int = 32

    @OptionGroup var options: ApplicationOptions

    private struct Answer: Encodable { var random: String }

    func run() throws {
        // Nobody has to log in for random bytes.
        try options.perform(logsIn: false) { session in
            guard (1...Limits.randomBytes).contains(bytes) else {
                throw CommandFailure.usage("--bytes must be 1 to \(Limits.randomBytes).")
            }
            let random = Hex.encode(try session.randomBytes(bytes))
            switch options.output {
            case .json: Output.json(Answer(random: random))
            case .text: print(random)
            }
        }
    }
}
