import Foundation
import PKCS11

// What a user can do about a PKCS#11 error. Errors are matched by name, because child processes report them as text.

enum Remedy {
    private typealias Rule = (errors: [String], advice: String)

    private static let cluster: [Rule] = [
        (
            ["CKR_PIN_"],
            "--pin-file must contain 'user:password' of an enabled user of the partition who may log in from "
                + "this client (see 'hsmcluster users list')"
        ),
        (
            ["CKR_ACTION_PROHIBITED", "CKR_KEY_FUNCTION_NOT_PERMITTED", "CKR_TOKEN_WRITE_PROTECTED"],
            "the user needs the role 'user' (see 'hsmcluster users list')"
        ),
        (
            ["CKR_DEVICE_MEMORY"],
            "check the key quota with 'hsmcluster partitions list', or lower --threads if the HSMs are busy"
        ),
        (["CKR_DEVICE_", "CKR_TOKEN_NOT_PRESENT"], "check provider.conf and 'hsmcluster status'"),
    ]

    private static let general: [Rule] = [
        (["CKR_PIN_LOCKED", "CKR_PIN_EXPIRED"], "have the security officer reset the PIN"),
        (["CKR_PIN_"], "check --pin-file and --token first, because repeated attempts can lock the token"),
        (["CKR_USER_NOT_LOGGED_IN"], "give a valid PIN with --pin-file"),
        (["CKR_SESSION_COUNT"], "lower --threads, because each thread needs a session"),
        (["CKR_DEVICE_MEMORY"], "the HSM is full or busy, so remove unused keys or lower --threads"),
        (["CKR_DEVICE_", "CKR_TOKEN_NOT_PRESENT"], "check the connection to the HSM"),
        (
            [
                "CKR_MECHANISM_", "CKR_TEMPLATE_", "CKR_ATTRIBUTE_", "CKR_KEY_FUNCTION_",
                "CKR_ACTION_PROHIBITED",
            ],
            "the token does not support or permit this operation, so choose another"
        ),
    ]

    /// Returns the message unchanged if no remedy is known.
    static func appended(to message: String, isCluster: Bool) -> String {
        let rule = ((isCluster ? cluster : []) + general).first {
            $0.errors.contains { message.contains($0) }
        }
        return rule.map { "\(message); \($0.advice)" } ?? message
    }
}

extension Token {
    /// An error that names this token, the cause and the remedy.
    func failure(_ action: String, _ error: PKCS11Error) -> BenchError {
        let info = try? info()
        let name = info.map { "token '\($0.label.printable)'" } ?? "slot \(slotID)"
        return BenchError(
            description: Remedy.appended(
                to: "\(name): \(action): \(error)", isCluster: info?.isPartition == true))
    }
}
