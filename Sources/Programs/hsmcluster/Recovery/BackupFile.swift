import ClusterModel
import Foundation
import ManagementModel
import RecoveryKit

// Reads a backup file and opens its keys, without a cluster.

enum BackupFile {
    /// The same limit as in `hsmclusterd restore`.
    private static let longest = 512 << 20

    /// The manifest of an intact file; nil for a backup from a version that stored no keys.
    static func manifest(at path: String) throws(CommandFailure) -> BackupManifest? {
        try manifest(of: try read(path, limit: longest), named: path)
    }

    static func manifest(of file: [UInt8], named name: String) throws(CommandFailure) -> BackupManifest? {
        do {
            let line = try BackupEnvelope.open(file).manifest
            return line.isEmpty ? nil : try JSONDecoder().decode(BackupManifest.self, from: Data(line))
        } catch {
            throw .recovery("\(name): \(error as? BackupProblem ?? .damaged).")
        }
    }

    static func read(_ path: String, limit: Int) throws(CommandFailure) -> [UInt8] {
        var status = stat()
        guard stat(path, &status) == 0, access(path, R_OK) == 0 else {
            throw .usage("\(path) cannot be read: \(String(cString: strerror(errno))).")
        }
        guard status.st_mode & S_IFMT == S_IFREG else { throw .usage("\(path) is not a regular file.") }
        guard status.st_size <= limit else { throw .usage("\(path) is larger than \(limit >> 10) KiB.") }
        guard let data = FileManager.default.contents(atPath: path) else {
            throw .usage("\(path) cannot be read.")
        }
        return Array(data)
    }
}

extension BackupKey {
    var isDESKey: Bool {
        KeyAlgorithm(rawValue: type)?.isTripleDES
            ?? [CKK.DES2, CKK.DES3].contains { ApplicationKey.Kind(keyType: $0)?.name == type }
    }

    /// The copies for one recovery key, each unwrapped or with the reason why it is wrong.
    struct Copies {
        var opened: [(copy: WrappedCopy, key: OpenedKey)] = []
        var damaged: [WrappedCopy] = []
        var problem: String = "it is not wrapped for this recovery key"
    }

    func open(with decryptor: any RecoveryDecryptor) -> Copies {
        let fingerprint = decryptor.publicKey.fingerprint
        var result = Copies()
        for copy in [copies[fingerprint]].compactMap(\.self) + (otherCopies?[fingerprint] ?? []) {
            do throws(RecoveryError) {
                result.opened.append((copy, try open(copy, with: decryptor)))
            } catch {
                result.damaged.append(copy)
                result.problem = error.description
            }
        }
        return result
    }

    /// Unwraps a copy and compares it with what the manifest says about the key.
    private func open(_ copy: WrappedCopy, with decryptor: any RecoveryDecryptor) throws(RecoveryError)
        -> OpenedKey
    {
        guard let copy = copy.key else { throw RecoveryError("the wrapped key is malformed") }
        let key = try OpenedKey(copy, secretBytes: bytes, with: decryptor)
        guard (kcv ?? "").isEmpty || KeyAlgorithm(rawValue: type).flatMap(key.checkValue) == kcv,
            modulus == nil || key.modulus == modulus.flatMap({ Hex.decode($0) })
        else { throw RecoveryError("the unwrapped key does not match its check value or public key") }
        return key
    }
}

extension BackupManifest {
    /// The keys whose best copy for some recovery key may be wrong.
    var suspectKeys: [BackupKey] { keys.filter { $0.copies.values.contains { $0.suspect == true } } }

    var coverage: String {
        let names = recoveryKeys.map { "\($0.name) (\($0.fingerprint))" }.joined(separator: ", ")
        let first =
            recoveryKeys.isEmpty
            ? "It contains no HSM keys. To include them, see 'hsmcluster recovery-keys --help'."
            : "Keys included: \(keys.count), wrapped for \(names)."
        let single = recoveryKeys.map { $0.keys - ($0.keysWrappedTwice ?? 0) }.max() ?? 0
        let notes =
            (single > 0 ? ["Keys without a second wrapped copy: \(single)."] : [])
            + suspectKeys.map {
                "May be damaged: \($0.name): its copies are from a faulty HSM or a damaged replica"
            }
        return ([first] + notes + excluded.map { "Not included: \($0.name): \($0.reason)" }).map(\.printable)
            .joined(separator: "\n")
    }
}

extension CommandFailure {
    static func recovery(_ detail: String, whatToDo: String = "") -> CommandFailure {
        var failure = usage(detail, whatToDo: whatToDo)
        (failure.code, failure.exitStatus) = ("recovery-failed", ExitStatus.failed)
        return failure
    }
}
