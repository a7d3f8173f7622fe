import ArgumentParser
import ClusterModel
import Foundation
import ManagementModel
import PKCS11
import RecoveryKit

// Where the private half of a recovery key comes from: custodians' shares, or a PKCS#11 token.

/// The file that one custodian keeps.
struct RecoveryShare: Codable {
    var format = "hsmcluster recovery share 1"
    var name: String
    var fingerprint: String
    var number: UInt8
    var threshold: UInt8
    var data: String
    /// Identifies a damaged share, which the combined key alone cannot do.
    var checksum = ""

    var expectedChecksum: String {
        Hex.encode(
            Array(SHA256.hash([number, threshold] + (fingerprint + data).lowercased().utf8).prefix(8)))
    }

    static func read(_ path: String) throws(CommandFailure) -> RecoveryShare {
        let text = try TextFile.text(of: path)
        guard let share = try? JSONDecoder().decode(RecoveryShare.self, from: Data(text.utf8)) else {
            throw .recovery("\(path) is not a recovery key share.")
        }
        guard share.checksum == share.expectedChecksum else {
            throw .recovery(
                "The share \(path) is damaged.", whatToDo: "Use another copy or another custodian's share.")
        }
        return share
    }
}

struct RecoveryKeyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("A share of the recovery key; repeat for each.", valueName: "file"),
        completion: .file())
    var share: [String] = []

    @Option(
        help: ArgumentHelp("The PKCS#11 module of the token that holds the recovery key.", valueName: "file"),
        completion: .file())
    var module: String?

    @Option(help: ArgumentHelp("That token, such as pkcs11:token=recovery.", valueName: "uri"))
    var token: String?

    @Option(
        help: ArgumentHelp("A file containing the token's PIN. Defaults to a prompt.", valueName: "file"),
        completion: .file())
    var pinFile: String?

    var isGiven: Bool { !share.isEmpty || module != nil }

    func validate() throws {
        guard (module == nil) == (token == nil), module != nil || pinFile == nil,
            share.isEmpty || module == nil
        else {
            throw ValidationError("Use either --share, or --module and --token.")
        }
    }

    func decryptor(for manifest: BackupManifest?) throws(CommandFailure) -> any RecoveryDecryptor {
        guard let manifest, !manifest.recoveryKeys.isEmpty else {
            throw .recovery(
                "The backup contains no keys, because no recovery key was enrolled when it was taken.")
        }
        guard let module, let token else { return try combine(for: manifest) }
        let pin = try Secret.obtained(from: pinFile, orAsk: "PIN of the recovery token: ")
        do {
            return try OfflineToken(
                module: module, token: token, pin: pin, fingerprints: manifest.recoveryKeys.map(\.fingerprint)
            )
        } catch {
            throw .recovery("The recovery token cannot be used: \(error).")
        }
    }

    private func combine(for manifest: BackupManifest) throws(CommandFailure) -> RSAKey {
        let shares = try share.map(RecoveryShare.read)
        guard let first = shares.first, shares.allSatisfy({ $0.fingerprint == first.fingerprint }) else {
            throw .recovery("The shares belong to different recovery keys.")
        }
        guard manifest.recoveryKeys.contains(where: { $0.fingerprint == first.fingerprint }) else {
            let names = manifest.recoveryKeys.map { "\($0.name) (\($0.fingerprint))" }.joined(
                separator: " or ")
            throw .recovery(
                "The shares belong to \(first.name) (\(first.fingerprint)), but the backup needs \(names).")
        }
        let parts = Dictionary(shares.map { ($0.number, Hex.decode($0.data) ?? []) }) { first, _ in first }
        guard parts.count >= first.threshold else {
            throw .recovery("\(first.threshold) different shares are required. Repeat --share for each.")
        }
        var secret = (try? SecretSharing.combine(parts)) ?? []
        defer { secret.erase() }
        guard let key = try? RSAKey(privateDER: secret), key.publicKey.fingerprint == first.fingerprint else {
            throw .recovery("The shares do not combine to the recovery key.", whatToDo: "Try other shares.")
        }
        return key
    }
}
