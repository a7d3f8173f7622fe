// Writes several files of the node service, and restores the previous ones if that or a check fails.

import Foundation

struct FileInstallation {
    private struct Change {
        var path: String
        var new: Data
        var old: Data?
        var isSecret: Bool
    }

    private var changes: [Change] = []

    var paths: [String] { changes.map(\.path).sorted() }

    /// A file that has this content already is left alone.
    mutating func add(_ content: Data, as path: String, isSecret: Bool) {
        let old = FileManager.default.contents(atPath: path)
        if old != content { changes.append(Change(path: path, new: content, old: old, isSecret: isSecret)) }
    }

    func write(checking check: () throws(CommandFailure) -> Void) throws(CommandFailure) {
        do throws(CommandFailure) {
            for change in changes { try Self.write(change.new, change) }
            try check()
        } catch {
            for change in changes {
                if let old = change.old { try Self.write(old, change) } else { unlink(change.path) }
            }
            throw error
        }
    }

    /// The service must be able to read the files, whatever the caller's umask is and without a restart.
    private static func write(_ content: Data, _ change: Change) throws(CommandFailure) {
        try WholeFile.write(content, to: change.path, isSecret: change.isSecret)
        if !change.isSecret, change.old == nil { chmod(change.path, 0o644) }
        if change.isSecret, let user = getpwnam("hsmcluster")?.pointee {
            chown(change.path, user.pw_uid, user.pw_gid)
        }
    }
}
