"""Seeded key values."""

import functools
import itertools
import math
import random
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from e2e.support.cryptoki import CONSTANTS

P256 = bytes.fromhex("06082a8648ce3d030107")
ED25519 = bytes.fromhex("06032b6570")
SECRET_LENGTHS = {"AES": [16, 24, 32], "DES3": [24], "GENERIC_SECRET": [20, 32, 64]}
SECRET_LENGTHS |= {"DES": [8], "DES2": [16], "CDMF": [8], "RC2": [16], "SEED": [16], "CAMELLIA": [16, 32]}
SECRET_LENGTHS |= {"CHACHA20": [32], "HKDF": [32]}
# Keys with parity bits. Their templates have no CKA_VALUE_LEN.
DES_KINDS = ["DES", "DES2", "DES3", "CDMF"]
USES = {
    "SECRET": ["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE"],
    "PRIVATE": ["DECRYPT", "SIGN", "UNWRAP", "DERIVE"],
    "PUBLIC": ["ENCRYPT", "VERIFY", "WRAP"],
}
# The uses of the public and of the private key.
PAIR_USES = dict.fromkeys(["DSA", "EC_EDWARDS"], (["VERIFY"], ["SIGN"])) | {
    "RSA": (["ENCRYPT", "VERIFY", "VERIFY_RECOVER", "WRAP"], ["DECRYPT", "SIGN", "SIGN_RECOVER", "UNWRAP"]),
    "EC": (["VERIFY"], ["SIGN", "DERIVE"]),
    "DH": ([], ["DERIVE"]),
}
# The key types that the cluster replicates.
TOKEN_KINDS = ["AES", "DES2", "DES3", "GENERIC_SECRET", "RSA", "EC", "EC_EDWARDS"]
# From PKCS#11 3.0, which the header does not cover.
CONSTANTS.update(CKK_CHACHA20=0x33, CKK_HKDF=0x42)
# Excludes most candidates for a large prime at a fraction of the cost of an exponentiation.
SMALL_FACTORS = math.lcm(*range(2, 10_000))


class Group(NamedTuple):
    prime: int
    subprime: int
    base: int


def supported_uses(role, kind):
    return USES[role] if role == "SECRET" else PAIR_USES[kind][role == "PRIVATE"]


def big_endian(number):
    return number.to_bytes((number.bit_length() + 7) // 8, "big")


def secret_value(rng, kind, length=None):
    value = rng.randbytes(length or rng.choice(SECRET_LENGTHS[kind]))
    return bytes(byte ^ (byte.bit_count() + 1) % 2 for byte in value) if kind in DES_KINDS else value


def is_prime(number):
    return math.gcd(number, SMALL_FACTORS) == 1 and all(pow(base, number - 1, number) == 1 for base in (2, 3, 5))


@functools.cache
def prime(seed, bits=512):
    return next(filter(is_prime, itertools.count(random.Random(seed).getrandbits(bits) | 3 << bits - 2 | 1, 2)))


def make_group():
    """Domain parameters for DSA and Diffie-Hellman."""
    q = prime(0, 160)
    p = next(filter(is_prime, itertools.count(((1 << 1023) // (2 * q) + 1) * 2 * q + 1, 2 * q)))
    return Group(p, q, pow(2, (p - 1) // q, p))


GROUP = make_group()


def domain(kind):
    """The attributes that select the curve or group of a pair."""
    if kind in ("EC", "EC_EDWARDS"):
        return {"EC_PARAMS": P256 if kind == "EC" else ED25519}
    names = ["PRIME", "BASE"] + ["SUBPRIME"] * (kind == "DSA")
    return {name: big_endian(getattr(GROUP, name.lower())) for name in names}


def point(scalar):
    key = ec.derive_private_key(scalar, ec.SECP256R1()).public_key()
    return key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def pair_values(rng, kind, rsa_bits=1024):
    """The attributes of a public key and of its private key."""
    if kind == "EC":
        scalar = rng.getrandbits(255) | 1 << 254
        public = {"EC_PARAMS": P256, "EC_POINT": b"\x04\x41" + point(scalar)}
        return public, {"EC_PARAMS": P256, "VALUE": big_endian(scalar)}
    if kind == "EC_EDWARDS":
        seed = rng.randbytes(32)
        key = ed25519.Ed25519PrivateKey.from_private_bytes(seed).public_key()
        public = {"EC_POINT": b"\x04\x20" + key.public_bytes(Encoding.Raw, PublicFormat.Raw)}
        return domain(kind) | public, domain(kind) | {"VALUE": seed}
    if kind in ("DSA", "DH"):
        exponent = rng.getrandbits(158) | 1 << 158
        values = pow(GROUP.base, exponent, GROUP.prime), exponent
        return [domain(kind) | {"VALUE": big_endian(value)} for value in values]
    p, q = (prime(seed, rsa_bits // 2) for seed in rng.sample(range(3), 2))
    d = pow(65537, -1, (p - 1) * (q - 1))
    public = {"MODULUS": p * q, "PUBLIC_EXPONENT": 65537}
    private = {"PRIVATE_EXPONENT": d, "PRIME_1": p, "PRIME_2": q, "COEFFICIENT": pow(q, -1, p)}
    private |= {"EXPONENT_1": d % (p - 1), "EXPONENT_2": d % (q - 1)}
    return [{name: big_endian(number) for name, number in part.items()} for part in (public, public | private)]
