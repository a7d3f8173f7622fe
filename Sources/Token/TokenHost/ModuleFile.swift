import Glibc

// Before a library is loaded: may somebody else have put something into it? Which file it is may come from the
// cluster, with an endpoint that was added at run time, and what it contains runs with the PIN in reach.

enum ModuleFile {
    /// Accounts below UID_MIN of login.defs(5) belong to services.
    private static let firstRegularUser: uid_t = 1_000

    /// The vendors' manuals create these accounts, not always as system accounts.
    private static func isVendorAccount(_ user: uid_t) -> Bool {
        ["primus", "nfast"].contains { (name: String) in getpwnam(name)?.pointee.pw_uid == user }
    }

    /// What speaks against loading the library, as one sentence for people; nil when nothing does. A file that is not
    /// there, or cannot be read, is the loader's to report.
    static func objection(to path: String) -> String? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        guard status.st_mode & S_IFMT == S_IFREG else { return "the PKCS#11 module '\(path)' is not a file" }
        guard status.st_uid < firstRegularUser || status.st_uid == geteuid() || isVendorAccount(status.st_uid)
        else {
            return
                "the PKCS#11 module '\(path)' belongs to user \(status.st_uid): it must belong to root, a system "
                + "account or the node's own user"
        }
        guard status.st_mode & S_IWOTH == 0 else {
            return "the PKCS#11 module '\(path)' is world-writable: run 'chmod o-w' on it"
        }
        return nil
    }
}
