import ClusterModel
import OperationWire
import PKCS11
import PasswordHash
import RingLink
import TokenHostLink

// Applications' logins. Nothing of them reaches the HSM. Each password is hashed, and hashing is slow on purpose, so
// one thread does it for all, while the others serve; who asks waits for it. Wrong passwords are counted for those who
// send them, and only they wait longer: a service that still has an old password hurts nobody, and a right password
// always gets in.

/// Checks passwords. Used from any thread.
final class DataLogin: Sendable {
    /// Different wrong passwords in a row that cost nothing but the time of hashing.
    static let freeAttempts = 3
    /// How long the next one then waits; doubled with each further one.
    static let firstWaitMilliseconds: Int64 = 50
    /// Less than any login waits for its answer.
    static let longestWaitMilliseconds: Int64 = 500
    /// The most logins that wait, and the most senders of wrong passwords that are remembered.
    static let waiting = 1_024
    static let senders = 4_096
    /// The most wrong passwords of a sender that are recognized.
    static let remembered = 64

    /// For whom wrong passwords count together.
    private struct Sender: Hashable {
        /// Empty for all names that don't exist: they take as long.
        var user: String
        /// See `DataClient.account`.
        var account: String
    }

    fileprivate struct Count {
        /// How many wrong ones there were, and the last of them: hashes with a secret of this process in them. Whoever
        /// repeats a wrong password guesses nothing.
        var guesses = 0
        var wrong: Set<Int> = []
        var until = HostInstant.now
    }

    /// A login that waits for its turn.
    private final class Attempt: Sendable {
        let sender: Sender
        let candidates: [UserLogin]
        let password: SecretBytes
        let deadline: HostInstant
        let answer: @Sendable (UserLogin?) -> Void

        init(
            _ sender: Sender, _ candidates: [UserLogin], _ password: consuming SecretBytes,
            _ deadline: HostInstant,
            _ answer: @escaping @Sendable (UserLogin?) -> Void
        ) {
            self.sender = sender
            self.candidates = candidates
            self.password = password
            self.deadline = deadline
            self.answer = answer
        }

        var fingerprint: Int {
            password.withUnsafeBytes { bytes in
                var hasher = Hasher()
                hasher.combine(bytes: bytes)
                // A rejected password can become valid when the user changes.
                hasher.combine(candidates.map(\.passwordHash))
                return hasher.finalize()
            }
        }
    }

    private struct State {
        var queue: [Attempt] = []
        var counts: [Sender: Count] = [:]
        var isAtWork = false

        /// Whether another attempt can wait. In a full queue, it displaces one of an account that has more.
        mutating func makeRoom(for account: String) -> Bool {
            guard queue.count >= DataLogin.waiting else { return true }
            let shares = Dictionary(queue.map { ($0.sender.account, 1) }, uniquingKeysWith: +)
            guard let largest = shares.max(by: { $0.value < $1.value }),
                largest.value > shares[account, default: 0] + 1,
                let newest = queue.lastIndex(where: { $0.sender.account == largest.key })
            else { return false }
            queue.remove(at: newest)
            return true
        }
    }

    let users: UserDirectory
    private let accepted = AcceptedPasswords()
    private let shared = Monitor<State>(State())

    init(users: UserDirectory) { self.users = users }

    /// True when applications have to log in.
    var isRequired: Bool { users.requiresLogin }

    /// Checks a password, which is wiped.
    /// - Parameters:
    ///   - account: Whose wrong passwords count together.
    ///   - answer: Called once, on any thread, with the login; nil when user or password is wrong.
    func logIn(
        _ claim: LoginClaim, password: inout [UInt8], from account: String, until deadline: HostInstant,
        answer: @escaping @Sendable (UserLogin?) -> Void
    ) {
        // Where nobody has to log in, whoever does so all the same is let in.
        let secret = SecretBytes(moving: &password)
        _ = users.policy?.reload()
        guard isRequired else {
            return answer(
                claim.slot == Partition.defaultSlot
                    ? UserLogin(claim: claim, role: .user, passwordHash: "") : nil)
        }
        guard let secret else { return answer(nil) }
        let sender = Sender(user: users.user(named: claim.name)?.name ?? "", account: account)
        let attempt = Attempt(sender, users.candidates(for: claim), secret, deadline, answer)
        let (isWrong, mustStart) = shared.change { state in
            let isKnown = state.counts[sender]?.wrong.contains(attempt.fingerprint) == true
            guard !isKnown, state.makeRoom(for: account) else { return (isKnown, false) }
            state.queue.append(attempt)
            defer { state.isAtWork = true }
            return (false, !state.isAtWork)
        }
        if isWrong { return answer(nil) }
        guard mustStart else { return }
        do { try OwnedThread.start { [self] in work() } } catch { shared.change { $0.isAtWork = false } }
    }

    /// Checks what waits, then ends.
    private func work() {
        while let attempt = next() {
            guard HostInstant.now < attempt.deadline else { continue }
            let login = accepted.match(attempt.password, among: attempt.candidates.map(\.passwordHash))
                .map { attempt.candidates[$0] }
            if attempt.candidates.isEmpty, let decoy = users.decoyHash {
                _ = PasswordHash.matches(attempt.password, decoy)
            }
            shared.change { state in
                if login == nil {
                    state.counts[attempt.sender, default: Count()].add(attempt.fingerprint)
                } else {
                    state.counts[attempt.sender] = nil
                }
                if state.counts.count > Self.senders {
                    state.counts = state.counts.filter { $0.value.until > HostInstant.now }
                }
            }
            attempt.answer(login)
        }
    }

    /// The first one whose sender need not wait (any more); nil when there is none at all.
    private func next() -> Attempt? {
        while true {
            let now = HostInstant.now
            let turn: Turn = shared.change { state in
                let due = state.queue.map { state.counts[$0.sender]?.until ?? now }
                if let index = due.firstIndex(where: { $0 <= now }) {
                    return .attempt(state.queue.remove(at: index))
                }
                if let first = due.min() { return .wait(first) }
                state.isAtWork = false
                return .over
            }
            switch turn {
            case .attempt(let attempt): return attempt
            case .over: return nil
            case .wait(let until):
                let count = shared.look { $0.queue.count }
                shared.wait(until: until) { $0.queue.count == count ? nil : () }
            }
        }
    }

    private enum Turn {
        case attempt(Attempt)
        case wait(HostInstant)
        case over
    }
}

extension DataLogin.Count {
    fileprivate mutating func add(_ fingerprint: Int) {
        if wrong.count >= DataLogin.remembered { wrong = [] }
        guard wrong.insert(fingerprint).inserted else { return }
        guesses += 1
        let beyond = guesses - DataLogin.freeAttempts
        guard beyond >= 0 else { return }
        let wait = min(
            DataLogin.firstWaitMilliseconds << Int64(min(beyond, 16)), DataLogin.longestWaitMilliseconds)
        until = HostInstant.now.adding(milliseconds: wait)
    }
}
