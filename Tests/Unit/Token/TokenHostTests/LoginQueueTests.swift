import ClusterModel
import PKCS11
import Testing

@testable import TokenHost

@Suite struct LoginQueueTests {
    @Test func oneClientCannotFillTheQueueForTheOthers() async {
        let user = ApplicationUser(name: "payments", role: .user, passwordHash: passwordHash)
        let logins = DataLogin(users: UserDirectory(configured: [user], policy: nil))
        let claim = LoginClaim(name: user.name, slot: 1, peer: .unknown, isOlderProvider: false)
        let end = HostInstant.now.adding(milliseconds: 2_000)
        for number in 0..<2 * DataLogin.waiting {
            var guess = Array("guess \(number)".utf8)
            logins.logIn(claim, password: &guess, from: "client busy", until: end) { _ in }
        }

        let (results, continuation) = AsyncStream.makeStream(of: Bool.self)
        do {
            // A discarded attempt releases its callback without calling it.
            let pending = Pending(continuation: continuation)
            var password = Array("correct horse".utf8)
            logins.logIn(
                claim, password: &password, from: "client other", until: end.adding(milliseconds: 600_000)
            ) { pending.continuation.yield($0 != nil) }
        }
        #expect(await results.first { _ in true } == true)
    }
}

private final class Pending: Sendable {
    let continuation: AsyncStream<Bool>.Continuation

    init(continuation: AsyncStream<Bool>.Continuation) { self.continuation = continuation }
    deinit { continuation.finish() }
}
