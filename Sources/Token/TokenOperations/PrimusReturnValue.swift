// The vendor-defined return values of the Securosys Primus provider, as its troubleshooting guide lists them. Other
// vendors use the same numbers, so each explanation names the vendor.

import ClusterModel
import PKCS11

enum PrimusReturnValue {
    static func explanation(_ value: ReturnValue) -> String? {
        meanings[UInt64(value.rawValue) & 0xFFFF_FFFF].map { "on Primus, \($0)" }
    }

    private static let meanings: [UInt64: String] = [
        CKR.Primus.duplicateKey:
            "the key's name or ID is taken, possibly by an invalidated key that a security officer must purge",
        CKR.Primus.wrongPIN: "the PKCS#11 PIN is wrong",
        CKR.Primus.notLoggedIn: "the session is not logged in",
        CKR.Primus.keyNotFound: "the key does not exist",
        CKR.Primus.tooManyConnections: "the HSM has too many connections",
        CKR.Primus.importDisabled: "the partition's Key import policy is off",
        CKR.Primus.passwordExpired: "the password has expired",
        CKR.Primus.connectTimedOut: "connecting to the HSM timed out",
        CKR.Primus.sessionObjectsDisabled: "the partition's Session objects policy is off",
        CKR.Primus.partitionDisabled: "the partition is disabled",
        CKR.Primus.configurationNotFound: "primus.cfg was not found; set SECUROSYS_PKCS11_CONF",
        CKR.Primus.secretsNotFound:
            "the secrets file was not found; create it with ppin, or set SECUROSYS_SECRETS_CONF",
        CKR.Primus.unreachable: "the HSM's address is unreachable",
        CKR.Primus.loginFailed: "the provider cannot log in to the HSM; check the secrets file",
        CKR.Primus.setupPasswordExpired:
            "the setup password has expired; fetch the permanent secret with ppin",
        CKR.Primus.partitionDisabledForProvider: "the partition is disabled",
    ]
}
