"""How to call each mechanism: the kind of key, a valid parameter and valid lengths of input."""

import hashlib
import re
import struct
from collections.abc import Callable
from dataclasses import dataclass

from e2e.pkcs11.materials import GROUP, big_endian, point
from e2e.support.cryptoki import Frame, Mechanism, words

ANY = (0, 1, 15, 16, 32, 48, 64, 1024, 70_000)
BLOCKS = (16, 32, 48, 64, 1024, 70_000)
# A digest, or a short message for RSA.
SHORT = (20, 32)
ITERATION_VARIABLE, BYTE_ARRAY = 1, 4
CIPHERS = "AES|DES3|DES|CAMELLIA|SEED|CDMF|RC2"
IV_BYTES = {"AES": 16, "CAMELLIA": 16, "SEED": 16}
# Token keys allow these only with keyProtection.allowDerivations.
SESSION_DERIVATIONS = ["HKDF_DERIVE", "SP800_108_FEEDBACK_KDF", "SP800_108_DOUBLE_PIPELINE_KDF"]


@dataclass
class Recipe:
    # The CKK_ name of the key; None for a digest.
    kind: str | None
    # Makes a parameter from a random generator; None if the mechanism takes none.
    parameter: Callable | None = None
    sizes: tuple = ANY
    # Whether equal calls give different results.
    is_random: bool = False
    is_single_part: bool = False
    # Whether the mechanism can have a parameter, although `parameter` makes none.
    has_optional_parameter: bool = False


class Structures(bytes):
    """An array of C structures, which keeps the memory that they point to."""

    def __new__(cls, *fields):
        frame = Frame(fields)
        array = super().__new__(cls, words(*frame.words))
        array.frame = frame
        return array


def gcm(rng, bits=96, unset=None):
    extra = rng.randbytes(rng.choice([0, 20]))
    return rng.randbytes(12), 12, bits, extra or unset, len(extra), rng.choice([96, 128])


def pss(digest):
    name = digest.replace("SHA1", "SHA_1")
    size = hashlib.new(digest.lower()).digest_size
    return lambda rng: (f"CKM_{name}", f"CKG_MGF1_{digest}", rng.choice([0, min(size, 32)]))


def kdf(mode):
    """SP 800-108 with AES-CMAC and an 8-bit counter."""

    def parameter(rng):
        counter = words(0, 8)
        variable = (ITERATION_VARIABLE, counter) if mode == "COUNTER" else (ITERATION_VARIABLE, None, 0)
        parts = Structures(*variable, BYTE_ARRAY, rng.randbytes(20))
        iv = (16, rng.randbytes(16)) if mode == "FEEDBACK" else ()
        return "CKM_AES_CMAC", 2, parts, *iv, 0, None

    return parameter


def block_cipher(kind, mode):
    def iv(rng):
        return rng.randbytes(IV_BYTES.get(kind, 8))

    # The parameters of RC2 begin with the effective key length.
    prefix = words(64) if kind == "RC2" else b""
    plain = (lambda _: prefix) if prefix else None
    match mode:
        case "KEY_GEN" | "CMAC" | "XCBC_MAC" | "XCBC_MAC_96":
            return Recipe(kind)
        case "ECB" | "MAC":
            return Recipe(kind, plain, BLOCKS)
        case "MAC_GENERAL" | "CMAC_GENERAL":
            return Recipe(kind, lambda rng: prefix + words(rng.choice([4, 8])), BLOCKS)
        case "CBC" | "CTS":
            return Recipe(kind, lambda rng: prefix + iv(rng), BLOCKS)
        case "CBC_PAD":
            return Recipe(kind, lambda rng: prefix + iv(rng))
        case "CTR":
            return Recipe(kind, lambda rng: struct.pack("L", 64) + rng.randbytes(8) + bytes(8))
        case "GCM":
            return Recipe(kind, gcm)
        case "KEY_WRAP" | "KEY_WRAP_PAD" | "KEY_WRAP_KWP":
            return Recipe(kind, sizes=(16, 32, 48), is_single_part=True, has_optional_parameter=True)
        case "ECB_ENCRYPT_DATA":
            return Recipe(kind, lambda rng: (rng.randbytes(32), 32))
        case "CBC_ENCRYPT_DATA":
            return Recipe(kind, lambda rng: (*struct.unpack(f"{len(v := iv(rng)) // 8}L", v), rng.randbytes(32), 32))
    return None


def oaep(_):
    return "CKM_SHA_1", "CKG_MGF1_SHA1", "CKZ_DATA_SPECIFIED", None, 0


def ecdh(rng):
    return "CKD_NULL", 0, None, 65, point(rng.getrandbits(200) + 1)


def dh(rng):
    return big_endian(pow(GROUP.base, rng.getrandbits(150) + 2, GROUP.prime))


def hkdf(rng):
    """Extracts and expands, with a salt that is given as data."""
    return 0x0101, "CKM_SHA256", 2, rng.randbytes(16), 16, 0, rng.randbytes(10), 10


def chacha20(rng):
    return bytes(4), 32, rng.randbytes(12), 96


def chacha20_poly1305(rng):
    return rng.randbytes(12), 12, rng.randbytes(20), 20


DIGEST = r"MD[25]|SHA_?1|SHA\d+|SHA3_\d+"
# Each function receives the groups of its pattern.
RECIPES = {
    DIGEST: lambda: Recipe(None),
    rf"(?:{DIGEST})_HMAC": lambda: Recipe("GENERIC_SECRET"),
    rf"(?:{DIGEST})_HMAC_GENERAL": lambda: Recipe("GENERIC_SECRET", lambda rng: words(rng.choice([8, 16]))),
    r"SSL3_(?:MD5|SHA1)_MAC": lambda: Recipe("GENERIC_SECRET", lambda _: words(8)),
    r"SSL3_PRE_MASTER_KEY_GEN": lambda: Recipe("GENERIC_SECRET", lambda _: b"\3\0"),
    r"(GENERIC_SECRET|DES2|CHACHA20|HKDF)_KEY_GEN": Recipe,
    rf"({CIPHERS})_(\w+)": block_cipher,
    r"CHACHA20": lambda: Recipe("CHACHA20", chacha20, ANY[1:], is_single_part=True),
    r"CHACHA20_POLY1305": lambda: Recipe("CHACHA20", chacha20_poly1305, is_single_part=True),
    r"SP800_108_(COUNTER|FEEDBACK|DOUBLE_PIPELINE)_KDF": lambda mode: Recipe("AES", kdf(mode)),
    r"HKDF_DERIVE": lambda: Recipe("GENERIC_SECRET", hkdf),
    r"(RSA|DH)_PKCS_(?:KEY_PAIR|PARAMETER)_GEN": Recipe,
    r"(DSA|EC|EC_EDWARDS)_(?:KEY_PAIR|PARAMETER)_GEN": Recipe,
    # Only encryption is random with this one.
    r"RSA_PKCS": lambda: Recipe("RSA", sizes=SHORT, is_random=True, is_single_part=True),
    r"RSA_X_509": lambda: Recipe("RSA", sizes=SHORT, is_single_part=True),
    r"RSA_PKCS_OAEP": lambda: Recipe("RSA", oaep, SHORT, is_random=True, is_single_part=True),
    r"RSA_PKCS_PSS": lambda: Recipe("RSA", pss("SHA256"), (32,), is_random=True, is_single_part=True),
    rf"(?:{DIGEST})_RSA_PKCS": lambda: Recipe("RSA"),
    rf"({DIGEST})_RSA_PKCS_PSS": lambda digest: Recipe("RSA", pss(digest), is_random=True),
    r"DSA": lambda: Recipe("DSA", sizes=(20,), is_random=True, is_single_part=True),
    rf"DSA_(?:{DIGEST})": lambda: Recipe("DSA", is_random=True),
    r"ECDSA": lambda: Recipe("EC", sizes=SHORT, is_random=True, is_single_part=True),
    rf"ECDSA_(?:{DIGEST})": lambda: Recipe("EC", is_random=True),
    r"EDDSA": lambda: Recipe("EC_EDWARDS", sizes=(1, 32, 1024), is_single_part=True, has_optional_parameter=True),
    r"ECDH1_(?:COFACTOR_)?DERIVE": lambda: Recipe("EC", ecdh),
    r"DH_PKCS_DERIVE": lambda: Recipe("DH", dh),
}


def recipe(name):
    """None if there is none."""
    for pattern, make in RECIPES.items():
        if found := re.fullmatch(pattern, name):
            return make(*found.groups())
    return None


def is_repeatable(name, function):
    return not recipe(name).is_random or (name == "RSA_PKCS" and function.startswith("Sign"))


def varied_mechanism(rng, name):
    """A valid mechanism. What SoftHSM ignores is sometimes zero or uninitialized, as in real applications."""
    if name == "AES_GCM":
        unset = rng.choice([0, 0xCCCCCCCCCCCCCCCC, 0x7FFC12345678])
        return Mechanism(name, gcm(rng, rng.choice([96, unset]), unset))
    if recipe(name).parameter or recipe(name).has_optional_parameter or name == "RSA_PKCS":
        return mechanism(rng, name)
    return Mechanism(name, rng.choice([None, b"", *[bytes(16)] * (name.endswith("_ECB") or not recipe(name).kind)]))


def mechanism(rng, name):
    """A valid mechanism."""
    make = recipe(name).parameter
    return Mechanism(name, make(rng) if make else None)
