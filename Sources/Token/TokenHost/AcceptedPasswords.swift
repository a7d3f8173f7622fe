import ClusterModel
import PKCS11
import PasswordHash

// When a node fails, all of its applications log in to other token hosts at once. Hashing each password again would
// take longer than their deadlines. A wrong password is still hashed in full, and logins are checked one at a time, so
// guessing is no faster.

/// Verifies passwords, and remembers the right one for each hash. Used from any thread.
final class AcceptedPasswords: Sendable {
    /// Whoever can read this process's memory has its HSM sessions, which grant more than any of these passwords.
    private final class Entry: Sendable {
        let password: SecretBytes
        init(_ password: consuming SecretBytes) { self.password = password }
    }

    private let entries = Monitor<[String: Entry]>([:])

    /// The position of a hash that matches. Remembered ones come first, so that during a rotation the old password is
    /// not hashed against the new one at every login.
    func match(_ password: borrowing SecretBytes, among hashes: [String]) -> Int? {
        for (index, hash) in hashes.enumerated() {
            if let entry = entries.look({ $0[hash] }), Self.areEqual(entry.password, password) {
                return index
            }
        }
        for (index, hash) in hashes.enumerated() {
            if verify(password, hash) { return index }
        }
        return nil
    }

    private func verify(_ password: borrowing SecretBytes, _ hash: String) -> Bool {
        guard PasswordHash.matches(password, hash) else { return false }
        var bytes: [UInt8] = password.withUnsafeBytes { Array($0) }
        if let copy = SecretBytes(moving: &bytes) {
            let entry = Entry(copy)
            entries.change { entries in
                // Each user has at most two valid passwords; the rest have been replaced.
                if entries.count > 2 * PartitionLimits.users { entries = [:] }
                entries[hash] = entry
            }
        }
        return true
    }

    /// Takes the same time wherever the first difference is.
    private static func areEqual(_ one: borrowing SecretBytes, _ other: borrowing SecretBytes) -> Bool {
        one.withUnsafeBytes { first in
            other.withUnsafeBytes { second in
                zip(first, second).reduce(first.count ^ second.count) { $0 | Int($1.0 ^ $1.1) } == 0
            }
        }
    }
}
