// Renewal keeps a key and overwrites its certificate, but the cluster revokes by serial number. FILE.history therefore
// records the earlier certificates, so that they are revoked with it, and the revocation, so that it is not renewed.

import ClusterModel
import Foundation
import TransportSecurity

struct CertificateHistory {
    private struct Entry: Codable {
        var id: CertificateID
        /// The fingerprint of the public key.
        var key: String
        var expiresAt: Int64
        var revoked: Bool
    }

    static let suffix = ".history"

    private let path: String
    private let current: Entry
    private var entries: [Entry] = []

    /// Nil unless the path is a regular file with an unencrypted certificate of a cluster.
    init?(of file: String) throws(CommandFailure) {
        let target = URL(filePath: file).resolvingSymlinksInPath()
        guard (try? target.resourceValues(forKeys: [.isRegularFileKey]))?.isRegularFile == true,
            let found = try? ExportedIdentity.certificate(in: file, passphrase: nil),
            let end = try? CertificateChain(path: file).expiresAt
        else { return nil }
        path = target.path + Self.suffix
        current = Entry(id: found.id, key: found.key, expiresAt: end, revoked: false)
        guard FileManager.default.fileExists(atPath: path) else { return }
        let data = Data(try TextFile.text(of: path).utf8)
        guard let stored = try? JSONDecoder().decode([Entry].self, from: data) else {
            throw .usage("\(path.printable) is damaged.", whatToDo: "Restore it from a backup, or delete it.")
        }
        entries = stored
    }

    var isRevoked: Bool { entries.contains { $0.revoked && $0.key == current.key } }

    /// The other certificates of this key that have not expired.
    var predecessors: [CertificateID] {
        entries.filter { $0.key == current.key && $0.id != current.id && $0.expiresAt > time(nil) }.map(\.id)
    }

    /// Adds the certificate that the file contained when it was read.
    func record(revoked: Bool) throws(CommandFailure) {
        var entry = current
        entry.revoked = revoked
        try WholeFile.write(
            Output.encoded(entries.filter { $0.id != entry.id } + [entry]), to: path, isSecret: false)
    }
}
