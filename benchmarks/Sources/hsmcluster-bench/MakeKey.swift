// The key of the measurements, made in a process of its own, because SoftHSM takes one configuration a
// process.

import ArgumentParser
import Foundation
import PKCS11

struct MakeKey: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "make-key", abstract: "Import the AES key of RFC 4493 into a module's only token.",
        shouldDisplay: false)

    @Option(help: "The PKCS#11 module.")
    var module: String
    @Option(help: "The file with the PIN.")
    var pinFile: String
    @Option(help: "The token's label.")
    var tokenLabel: String
    @Option(help: "The CKA_LABEL of the key.")
    var label: String

    private static let key: [UInt8] = [
        0x2B, 0x7E, 0x15, 0x16, 0x28, 0xAE, 0xD2, 0xA6, 0xAB, 0xF7, 0x15, 0x88, 0x09, 0xCF, 0x4F, 0x3C,
    ]

    func run() throws {
        let slots = try Module(path: module).slots(withToken: true)
        guard let token = try slots.first(where: { try $0.token.info().label == tokenLabel })?.token else {
            throw BenchError(description: "the module has no token labelled \(tokenLabel)")
        }
        var pin = Array(try Data(contentsOf: URL(filePath: pinFile)).prefix { $0 != 0x0A })
        guard let secret = SecretBytes(moving: &pin) else {
            throw BenchError(description: "\(pinFile) contains no PIN")
        }
        var session = try token.openSession(readWrite: true)
        try Interruption.deferring { try token.logIn(as: .user, pin: secret, through: &session) }
        _ = try session.createObject(
            Template {
                $0[.objectClass] = .secretKey
                $0[.keyType] = .aes
                $0[.value] = Self.key
                $0[.label] = label
                $0[.id] = ModelledHSM.keyIdentifier
                $0[.token] = true
                $0[.private] = true
                $0[.sensitive] = true
                $0[.sign] = true
                $0[.verify] = true
                $0[.derive] = true
            })
    }
}
