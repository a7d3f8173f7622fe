internal import ClusterModel
internal import Synchronization

// The one thing that the library says of itself. PKCS#11 has return values only, and CKR_GENERAL_ERROR helps
// nobody who has to correct a file. So a reason that an administrator has to know goes to standard error, to
// the system's log and to the file that the configuration names, in one line.

enum Notice {
    private static let name = "libhsmcluster-pkcs11"

    /// `log-file` of the configuration.
    static let file = Mutex<String?>(nil)

    private static let nextDisagreement = Atomic<Int64>(.min)

    /// At most once a minute.
    static func disagreement(at now: Instant) {
        guard now.nanoseconds >= nextDisagreement.load(ordering: .relaxed) else { return }
        nextDisagreement.store(now.nanoseconds + 60_000_000_000, ordering: .relaxed)
        failure(
            "HSMs returned different results for one call. Only a result that two of them agree on is used; see "
                + "'hsmcluster status', and result.disputed in the audit log.")
    }

    /// Says why something does not work. The text must hold no secrets.
    /// - Parameter isRoutine: Applications provoke it when they probe a token, so it goes only to `log-file`.
    static func failure(_ text: String, isRoutine: Bool = false) {
        let line = "\(name): \(text)"
        if !isRoutine { HostSystem.log(line) }
        guard let file = file.withLock({ $0 }) else { return }
        if !HostSystem.append("\(HostSystem.timestamp()) \(line)\n", to: file) {
            HostSystem.log("\(name): '\(file)' cannot be written to.")
        }
    }
}
