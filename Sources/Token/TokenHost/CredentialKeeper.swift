import ClusterModel
import PKCS11
import PasswordHash
import TokenHostLink

// The rule of this file: a PIN that a token has rejected is never sent to it again, whoever asks and however
// often the process restarts, until an operator says so or puts another PIN into the source.

/// Guards the PIN of one endpoint. Used by the custodian's thread only.
struct CredentialKeeper {
    private let reader: PINReader
    private let file: CredentialRecordFile
    private let log: HostLog
    private let meaning: FailureMeaning
    /// What was rejected in this process, in case that the disk refused to take it down.
    private var rejectedHere: [String] = []
    /// The result of the last comparison with the recorded hashes, which is slow by design.
    private var examined: (fingerprint: [UInt64]?, state: PINState)?

    init(
        source: PINSource, recordPath: String, log: HostLog, meaning: FailureMeaning = FailureMeaning()
    ) {
        self.meaning = meaning
        reader = PINReader(source: source)
        file = CredentialRecordFile(path: recordPath)
        self.log = log
    }

    /// What is known of the PIN that the source holds now. A changed file is compared with the accepted PIN,
    /// because systemd creates a new copy of each credential at every start.
    mutating func state() -> PINState {
        guard var record = try? file.load() else { return .rejected }
        record.settleInterruption()
        let fingerprint = reader.fingerprint()
        if let fingerprint {
            if fingerprint == record.fingerprint { return record.state }
        } else {
            guard case .environment = reader.source else { return record.state }
        }
        if let examined, examined.fingerprint == fingerprint { return examined.state }
        let state = fingerprint == nil ? examineVariable(record) : examineFile(record)
        examined = (fingerprint, state)
        return state
    }

    /// Reads the PIN and lets `attempt` send it to the token, unless it was rejected before. With
    /// `onlyAccepted`, also not unless it was accepted before.
    /// - Parameter hasFailedLogins: Whether the token has counted a wrong PIN since the last right one.
    /// - Throws: what the attempt throws, with rejections turned into `.credentialRejected`.
    mutating func logIn(
        onlyAccepted: Bool, hasFailedLogins: () throws(EndpointFailure) -> Bool,
        attempt: (borrowing SecretBytes) throws(EndpointFailure) -> Void
    ) throws(EndpointFailure) {
        var record = try file.load()
        record.settleInterruption()
        let fingerprint = reader.fingerprint()
        let pin = try reader.read()
        record.fingerprint = fingerprint
        examined = nil

        if let last = record.attempting, last.count >= CredentialRecord.interruptionBound,
            try hasFailedLogins()
        {
            record.reject(last.hash)
        }
        guard !isRejected(pin, record) else {
            record.state = .rejected
            try file.save(record)
            throw EndpointFailure(
                .credentialRejected,
                detail: "\(reader.name) contains a PIN that the token has rejected; it will not be retried: "
                    + "correct the PIN, or retry the login explicitly")
        }
        let accepted = record.accepted.flatMap { PasswordHash.matches(pin, $0) ? $0 : nil }
        guard accepted != nil || !onlyAccepted else {
            throw EndpointFailure(
                .notLoggedIn,
                detail: "the login was lost, and the PIN in \(reader.name) has changed: log in again")
        }
        guard let hash = accepted ?? PasswordHash.make(pin) else {
            throw EndpointFailure(.pinUnavailable, detail: "the PIN in \(reader.name) can't be recorded")
        }
        record.state = accepted == nil ? .untried : .accepted
        let earlier = record.attempting.map { $0.hash == hash ? $0.count : 0 } ?? 0
        let count = min(earlier + 1, CredentialRecord.interruptionBound)
        record.attempting = CredentialRecord.Attempt(hash: hash, count: count)
        if accepted == nil { try file.save(record) } else { note(attempts: count) }
        try send(pin, hash, record, attempt)
    }

    /// Forgets what was rejected: the PIN may be tried once more.
    /// - Throws: `.credentialRejected` when this process would only send the same copy of it again.
    mutating func forget() throws(EndpointFailure) {
        if case .credential = reader.source, !rejectedHere.isEmpty,
            let copy = reader.fingerprint(), copy == (try? file.load())?.fingerprint
        {
            throw EndpointFailure(
                .credentialRejected,
                detail:
                    "\(reader.name) is a copy from the start of the service, and the token has rejected it: "
                    + "correct the PIN, restart hsmclusterd, then retry the login")
        }
        rejectedHere = []
        examined = nil
        // Nothing else worth keeping, or a file that can't be understood.
        guard var record = try? file.load(), record.accepted != nil else { return try file.remove() }
        record.settleInterruption()
        record.rejected = []
        if record.state == .rejected {
            record.state = .untried
            record.fingerprint = nil
        }
        try file.save(record)
    }

    private mutating func send(
        _ pin: borrowing SecretBytes, _ hash: String, _ before: CredentialRecord,
        _ attempt: (borrowing SecretBytes) throws(EndpointFailure) -> Void
    ) throws(EndpointFailure) {
        var record = before
        do throws(EndpointFailure) {
            try attempt(pin)
            if before.accepted == hash { note(attempts: 0) }
            record.accept(hash)
        } catch {
            guard meaning.isRejectedPIN(error) else {
                // Not the PIN's fault: everything as before.
                if before.accepted == hash { note(attempts: 0) }
                record.attempting = nil
                saveOutcome(record)
                throw error
            }
            // This counts as a rejection after a restart, even if the record cannot be saved.
            if before.accepted == hash { note(attempts: CredentialRecord.unsavedRejection) }
            record.reject(hash)
            rejectedHere.append(hash)
            saveOutcome(record)
            throw EndpointFailure(
                .credentialRejected, function: error.function, returnValue: error.returnValue,
                detail: "the token rejected the PIN in \(reader.name): \(error.detail)")
        }
        saveOutcome(record)
    }

    /// A failure does not prevent the login: this process and its node still remember a rejection.
    private func note(attempts count: Int) {
        do throws(SystemCallError) {
            try file.note(attempts: count)
        } catch {
            log.line("the login attempt isn't recorded: \(error)")
        }
    }

    /// The attempt itself is on the disk already; losing its outcome errs on the safe side after a restart.
    private func saveOutcome(_ record: CredentialRecord) {
        do throws(EndpointFailure) {
            try file.save(record)
        } catch {
            log.line("the outcome of the login isn't recorded: \(error.detail)")
        }
    }

    private func isRejected(_ pin: borrowing SecretBytes, _ record: CredentialRecord) -> Bool {
        for hash in record.rejected + rejectedHere.filter({ !record.rejected.contains($0) })
        where PasswordHash.matches(pin, hash) {
            return true
        }
        return false
    }

    /// Anything but the accepted PIN needs the cluster's permission; `logIn` then recognizes a rejected one.
    private func examineFile(_ record: CredentialRecord) -> PINState {
        guard let accepted = record.accepted, let pin = try? reader.read() else { return .untried }
        guard PasswordHash.matches(pin, accepted) else { return .untried }
        return isRejected(pin, record) ? .untried : .accepted
    }

    private func examineVariable(_ record: CredentialRecord) -> PINState {
        if record == CredentialRecord() { return .untried }
        guard let pin = try? reader.read() else { return record.state }
        if isRejected(pin, record) { return .rejected }
        guard let accepted = record.accepted, PasswordHash.matches(pin, accepted) else { return .untried }
        return .accepted
    }
}
