import ClusterModel
import Glibc
import PKCS11
import TokenHostLink

// A module can keep computing after it has lost track of its token. SoftHSM does if it reads the token's file while
// another process logs in: from then on it stores no key, sees no new one, and fails C_GetTokenInfo. Only a new token
// host cures that. If the error is the HSM's own, however, a new token host would not find the token, and the calls
// that still work would end. A child process therefore tries first.

/// Finds out whether C_GetTokenInfo fails only in this process. It has its own thread, so no health check waits for it.
final class StaleModuleCheck: Sendable {
    /// How often the call must fail, both before and after the child's success. A loaded HSM fails only some calls.
    private static let confirmations: Int = 8
    private static let confirmationPauseMicroseconds: UInt32 = 20_000
    /// The pause after a child has not found the token either. It doubles each time.
    private static let pauseMicroseconds: ClosedRange<UInt32> = 250_000...5_000_000

    private let modulePath: String
    private let environment: [String: String]
    private let task: SingleTask = SingleTask()

    init(_ configuration: TokenHostConfiguration) {
        modulePath = configuration.modulePath
        environment = Dictionary(configuration.environment.map { ($0.name, $0.value) }) { $1 }
    }

    /// Does nothing while a check is running.
    /// - Parameter replace: Asks for a new token host, and returns false if there would be none.
    func start(on token: Token, known: TokenDescription, replace: @escaping @Sendable () -> Bool) {
        task.start { [self] in
            var pause: UInt32 = Self.pauseMicroseconds.lowerBound
            while keepsFailing(token) {
                // This process is about to be replaced, so it needs no further check.
                if childFinds(known), keepsFailing(token), replace() { return false }
                usleep(pause)
                pause = min(2 * pause, Self.pauseMicroseconds.upperBound)
            }
            return true
        }
    }

    private func keepsFailing(_ token: Token) -> Bool {
        (0..<Self.confirmations).allSatisfy { attempt in
            if attempt > 0 { usleep(Self.confirmationPauseMicroseconds) }
            do throws(PKCS11Error) {
                _ = try token.info()
                return false
            } catch {
                return error.returnValue == .generalError
            }
        }
    }

    private func childFinds(_ known: TokenDescription) -> Bool {
        let listing: ModuleListing? = try? ModuleProbe.list(
            modulePath, executable: "/proc/self/exe", environment: environment, isBrief: true,
            deadline: .seconds(ModuleProbe.briefSeconds))
        return listing?.slots.contains {
            $0.token?.serialNumber == known.serialNumber && $0.token?.label == known.label
        } == true
    }
}
