"""Seeded templates and mechanisms for the call sequences."""

import functools
import random
import struct

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from e2e.support.cryptoki import Mechanism

P256 = bytes.fromhex("06082a8648ce3d030107")
SECRET_LENGTHS = {"AES": [16, 24, 32], "DES3": [24], "GENERIC_SECRET": [20, 32, 64]}
USES = {
    "SECRET": ["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE"],
    "PRIVATE": ["DECRYPT", "SIGN", "UNWRAP", "DERIVE"],
    "PUBLIC": ["ENCRYPT", "VERIFY", "WRAP"],
}
CIPHERS = {
    "AES": ["AES_ECB", "AES_CBC", "AES_CBC_PAD", "AES_CTR", "AES_GCM"],
    "DES3": ["DES3_ECB", "DES3_CBC", "DES3_CBC_PAD"],
    "RSA": ["RSA_PKCS", "RSA_PKCS_OAEP"],
}
SIGNATURES = {
    "AES": ["AES_CMAC"],
    "DES3": ["DES3_CMAC"],
    "GENERIC_SECRET": ["SHA_1_HMAC", "SHA256_HMAC", "SHA512_HMAC"],
    "RSA": ["RSA_PKCS", "SHA256_RSA_PKCS", "SHA256_RSA_PKCS_PSS"],
    "EC": ["ECDSA"],
}
WRAPS = {"AES": ["AES_KEY_WRAP", "AES_KEY_WRAP_PAD"], "RSA": ["RSA_PKCS", "RSA_PKCS_OAEP"]}
DERIVATIONS = {
    "AES": ["AES_ECB_ENCRYPT_DATA", "AES_CBC_ENCRYPT_DATA"],
    "DES3": ["DES3_ECB_ENCRYPT_DATA"],
    "EC": ["ECDH1_DERIVE"],
}
DIGESTS = ["SHA_1", "SHA256", "SHA384", "SHA512"]
SINGLE_PART = {"RSA_PKCS", "RSA_PKCS_OAEP", "ECDSA"}


def big_endian(number):
    return number.to_bytes((number.bit_length() + 7) // 8, "big")


def secret_value(rng, kind):
    value = rng.randbytes(rng.choice(SECRET_LENGTHS[kind]))
    return bytes(byte ^ (byte.bit_count() + 1) % 2 for byte in value) if kind == "DES3" else value


@functools.cache
def prime(seed):
    candidate = random.Random(seed).getrandbits(512) | 3 << 510 | 1
    while any(pow(base, candidate - 1, candidate) != 1 for base in (2, 3, 5)):
        candidate += 2
    return candidate


def point(scalar):
    key = ec.derive_private_key(scalar, ec.SECP256R1()).public_key()
    return key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def pair_values(rng, kind):
    """The attributes of a public key and of its private key."""
    if kind == "EC":
        scalar = rng.getrandbits(255) | 1 << 254
        public = {"EC_PARAMS": P256, "EC_POINT": b"\x04\x41" + point(scalar)}
        return public, {"EC_PARAMS": P256, "VALUE": big_endian(scalar)}
    p, q = map(prime, rng.sample(range(3), 2))
    d = pow(65537, -1, (p - 1) * (q - 1))
    public = {"MODULUS": p * q, "PUBLIC_EXPONENT": 65537}
    private = {"PRIVATE_EXPONENT": d, "PRIME_1": p, "PRIME_2": q, "COEFFICIENT": pow(q, -1, p)}
    private |= {"EXPONENT_1": d % (p - 1), "EXPONENT_2": d % (q - 1)}
    return [{name: big_endian(number) for name, number in part.items()} for part in (public, public | private)]


def mechanism(rng, name):
    """A valid mechanism. Fields that a token ignores are sometimes zero or uninitialized, as in real applications."""
    unset = rng.choice([0, 0xCCCCCCCCCCCCCCCC, 0x7FFC12345678])
    match name:
        case "AES_CBC" | "AES_CBC_PAD":
            parameter = rng.randbytes(16)
        case "DES3_CBC" | "DES3_CBC_PAD":
            parameter = rng.randbytes(8)
        case "AES_CTR":
            parameter = struct.pack("L", 64) + rng.randbytes(8) + bytes(8)
        case "AES_GCM":
            extra = rng.randbytes(rng.choice([0, 20]))
            bits = rng.choice([96, unset])
            parameter = (rng.randbytes(12), 12, bits, extra or unset, len(extra), rng.choice([96, 128]))
        case "RSA_PKCS_OAEP":
            parameter = ("CKM_SHA_1", "CKG_MGF1_SHA1", "CKZ_DATA_SPECIFIED", None, 0)
        case "SHA256_RSA_PKCS_PSS":
            parameter = ("CKM_SHA256", "CKG_MGF1_SHA256", rng.choice([0, 32]))
        case "AES_ECB_ENCRYPT_DATA" | "DES3_ECB_ENCRYPT_DATA":
            parameter = (rng.randbytes(32), 32)
        case "AES_CBC_ENCRYPT_DATA":
            parameter = (rng.getrandbits(64), rng.getrandbits(64), rng.randbytes(32), 32)
        case "ECDH1_DERIVE":
            parameter = ("CKD_NULL", 0, None, 65, point(rng.getrandbits(200) + 1))
        case "RSA_PKCS" | "AES_KEY_WRAP" | "AES_KEY_WRAP_PAD":
            parameter = None
        case "AES_ECB" | "DES3_ECB":
            parameter = rng.choice([None, b"", bytes(16)])
        case _:
            parameter = rng.choice([None, b""])
    return Mechanism(name, parameter)
