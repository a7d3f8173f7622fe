internal import ClusterModel
internal import Synchronization

// The one thing that the library says of itself. PKCS#11 has return values only, and CKR_GENERAL_ERROR helps
// nobody who has to correct a file. So a reason that an administrator has to know goes to standard error, to
// the system's log and to the file that the configuration names, in one line, and never more often than
// C_Initialize or a change of state gives cause.

enum Notice {
    private static let name = "libhsmcluster-pkcs11"

    /// `log-file` of the configuration.
    static let file = Mutex<String?>(nil)

    private static let nextTimeout = Atomic<Int64>(.min)

    /// At most once a minute. The return value alone does not tell overload from a failed HSM.
    static func timeout(after milliseconds: UInt32, at now: Instant) {
        guard now.nanoseconds >= nextTimeout.load(ordering: .relaxed) else { return }
        nextTimeout.store(now.nanoseconds + 60_000_000_000, ordering: .relaxed)
        failure(
            "no HSM completed a call within \(milliseconds) ms. If a node is reachable and 'hsmcluster status' "
                + "shows no failure, the cluster is overloaded: use fewer threads, or raise deadline-milliseconds "
                + "in provider.conf.")
    }

    private static let nextDisagreement = Atomic<Int64>(.min)
    private static let hasSaidUnconfirmed = Atomic(false)

    /// At most once a minute.
    static func disagreement(at now: Instant) {
        guard now.nanoseconds >= nextDisagreement.load(ordering: .relaxed) else { return }
        nextDisagreement.store(now.nanoseconds + 60_000_000_000, ordering: .relaxed)
        failure(
            "HSMs returned different results for one call. Only a result that two of them agree on is used; see "
                + "'hsmcluster status', and result.disputed in the audit log.")
    }

    /// Once in a process.
    static func unconfirmed() {
        guard !hasSaidUnconfirmed.exchange(true, ordering: .relaxed) else { return }
        failure(
            "a result was refused because no second HSM confirmed it, as the cluster's resultChecks setting "
                + "requires. Two HSMs in service must have the key and the mechanism.")
    }

    static func crashedHosts() {
        failure(
            "a call crashed the HSM's module in two token hosts and was not sent to another. Check the call's "
                + "mechanism and parameters; the audit log has details under token-host.crash.")
    }

    /// Says why something does not work. The text must hold no secrets.
    static func failure(_ text: String) {
        let line = "\(name): \(text)"
        HostSystem.log(line)
        guard let file = file.withLock({ $0 }) else { return }
        if !HostSystem.append("\(HostSystem.timestamp()) \(line)\n", to: file) {
            HostSystem.log("\(name): '\(file)' cannot be written to.")
        }
    }
}
