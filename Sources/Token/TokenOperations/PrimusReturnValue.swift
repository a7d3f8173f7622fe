// The vendor-defined return values of the Securosys Primus provider, as its troubleshooting guide lists them. Other
// vendors use the same numbers, so each explanation names the vendor.

import PKCS11

enum PrimusReturnValue {
    static func explanation(_ value: ReturnValue) -> String? {
        meanings[value.rawValue & 0xFFFF_FFFF].map { "on Primus, \($0)" }
    }

    private static let meanings: [UInt: String] = [
        0x8000_0003:
            "the key's name or ID is taken, possibly by an invalidated key that a security officer must purge",
        0x8000_000B: "the PKCS#11 PIN is wrong",
        0x8000_000C: "the session is not logged in",
        0x8000_0012: "the key does not exist",
        0x8000_0018: "the HSM has too many connections",
        0x8000_002A: "the partition's Key import policy is off",
        0x8000_0037: "the password has expired",
        0x8000_003B: "connecting to the HSM timed out",
        0x8000_005F: "the partition's Session objects policy is off",
        0x8000_0069: "the partition is disabled",
        0x8000_5003: "primus.cfg was not found; set SECUROSYS_PKCS11_CONF",
        0x8000_5004: "the secrets file was not found; create it with ppin, or set SECUROSYS_SECRETS_CONF",
        0x8000_5015: "the HSM's address is unreachable",
        0x8000_5017: "the provider cannot log in to the HSM; check the secrets file",
        0x8000_5018: "the setup password has expired; fetch the permanent secret with ppin",
        0x8000_5019: "the partition is disabled",
    ]
}
