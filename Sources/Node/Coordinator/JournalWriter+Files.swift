import Glibc
import JournalFile
import TokenHostLink

// The node replaces a journal's file by renaming, so that no reader sees a part of a snapshot.

extension JournalWriter {
    /// A journal that only the service's user may read, unless `mode` says otherwise.
    init(path: String, mode: mode_t = 0o600) {
        self.init(path: path) { path, snapshot in try SystemFile.replace(path, with: [snapshot], mode: mode) }
    }
}
