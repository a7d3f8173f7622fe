// Hashes passwords for the console. It uses the command line's scheme, so that the duration of a failed login does not
// distinguish users. The hashing belongs to the token layer, which the coordinator cannot import.

import Dispatch
import ManagementModel
import PKCS11
import PasswordHash

extension ClusterService {
    func hashingPasswords() -> ClusterService {
        // One at a time: each hash takes many megabytes.
        let queue = DispatchQueue(label: "hsmcluster.passwords")
        var service = self
        service.handle(API.hashPassword) { call in
            let hash: String? = await withCheckedContinuation { continuation in
                queue.async {
                    var bytes = Array(call.body.password.utf8)
                    guard let secret = SecretBytes(moving: &bytes) else {
                        return continuation.resume(returning: nil)
                    }
                    continuation.resume(returning: PasswordHash.make(secret))
                }
            }
            guard let hash else {
                throw ManagementError(
                    .internalError, detail: "The system's libcrypt cannot hash the password.")
            }
            return HashedPassword(passwordHash: hash)
        }
        return service
    }
}
