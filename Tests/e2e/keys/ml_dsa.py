"""Tokens that have ML-DSA, each with an independent way to check its signatures, and an application that uses them."""

import functools
import shutil
import sys

import pytest

from e2e.support.cluster import NSS_VARIABLES, STACKS
from e2e.support.commands import REPOSITORY, Failure, execute
from e2e.support.cryptoki import CONSTANTS, Buffer, Mechanism, Query, Words
from e2e.support.pypi import installed
from e2e.support.session import Session

# PKCS#11 3.2, which is newer than p11-kit's header.
CONSTANTS.update(
    CKK_ML_DSA=0x4A, CKM_ML_DSA_KEY_PAIR_GEN=0x1C, CKM_ML_DSA=0x1D, CKA_PARAMETER_SET=0x61D, CKA_SEED=0x637
)
# By CKA_PARAMETER_SET.
NAMES = {1: "44", 2: "65", 3: "87"}
PUBLIC_BYTES = {1: 1312, 2: 1952, 3: 2592}
SIGNATURE_BYTES = {1: 2420, 2: 3309, 3: 4627}
MESSAGE, CONTEXT = b"message", b"cards"
PRIVATE_KEY = {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_ML_DSA"}
DETERMINISTIC = Mechanism("ML_DSA", (2, None, 0))


def with_context(context):
    return Mechanism("ML_DSA", (0, context, len(context)) if context else None)


class Application(Session):
    def generate(self, label, parameter_set, token=True, **private):
        """Returns the public and the private key."""
        common = {"TOKEN": token, "LABEL": label.encode()}
        public = common | {"PARAMETER_SET": parameter_set, "VERIFY": True}
        private = common | {"SIGN": True, "SENSITIVE": True} | private
        return self("C_GenerateKeyPair", Mechanism("ML_DSA_KEY_PAIR_GEN"), public, private, Words(), Words())

    def value(self, key):
        return self("C_GetAttributeValue", key, Query(["VALUE"], 8192))["VALUE"]

    def sign(self, key, context=CONTEXT, mechanism=None):
        """Asks for the length first, as most applications do."""
        self("C_SignInit", mechanism or with_context(context), key)
        return self("C_Sign", MESSAGE, Buffer(self("C_Sign", MESSAGE, Buffer(None))))

    def check(self, key, signature, context=CONTEXT):
        self("C_VerifyInit", with_context(context), key)
        return self.code("C_Verify", MESSAGE, signature)


class Model:
    """SoftHSM behind Tests/Support/FaultyModule/MLDSA.h."""

    replaced_state = "swapped"

    def __init__(self, variants=None):
        """`variants` gives FAULTY_MODULE_ML_DSA by endpoint; those that it omits have no ML-DSA."""
        self.variants = variants

    def settings(self):
        def change(_, configuration):
            for endpoint in configuration["endpoints"]:
                if variant := self.variants.get(endpoint["name"]) if self.variants else "1":
                    endpoint["environment"]["FAULTY_MODULE_ML_DSA"] = variant

        return {"change": change}

    def replace_token(self, cluster, name):
        cluster.create_token(name)

    def public_key(self, parameter_set, seed):
        return self._expand(seed, PUBLIC_BYTES[parameter_set])

    def verifies(self, public_key, signature, context=CONTEXT, message=MESSAGE):
        (length,) = (SIGNATURE_BYTES[each] for each in NAMES if PUBLIC_BYTES[each] == len(public_key))
        nonce = signature[:8]
        return signature == nonce + self._expand(
            public_key + bytes([len(context)]) + context + message + nonce, length - len(nonce)
        )

    @staticmethod
    def _expand(data, length):
        state, output = 0xCBF29CE484222325, bytearray()
        for byte in data:
            state = (state ^ byte) * 0x100000001B3 % 2**64
        for _ in range(length):
            state = (state * 6364136223846793005 + 1) % 2**64
            output.append(state >> 56)
        return bytes(output)


class NSS:
    """The softokn of Debian testing. Signatures are checked by a newer pyca/cryptography than Debian 12 has."""

    # All its tokens have the same serial number.
    replaced_state = "zeroized"

    def __init__(self, folder):
        """Skips the test if either is unavailable, because Debian testing cannot be pinned."""
        self.module = folder / "libnss-testing.so"
        try:
            self.packages = installed("cryptography==51.0.1")
            execute(REPOSITORY / "Tests/Support/debian-packages", "testing", folder, "libnss3")
            libraries = next(folder.glob("root/usr/lib/*-gnu"))
            # An empty library that makes the new softokn find its own libnssutil3.
            linking = f"-L{libraries}", f"-Wl,--no-as-needed,-rpath,{libraries}", "-lnssutil3", "-lsoftokn3"
            execute("cc", "-shared", "-o", self.module, "-x", "c", "/dev/null", *linking)
            execute(sys.executable, "-c", "import ctypes, sys; ctypes.CDLL(sys.argv[1])", self.module)
        except Failure as failure:
            pytest.skip(f"NSS of Debian testing or pyca/cryptography cannot be fetched or loaded: {failure}")

    def settings(self):
        def change(_, configuration):
            for endpoint in configuration["endpoints"]:
                endpoint["environment"]["FAULTY_MODULE_TARGET"] = str(self.module)

        return {"hsm": "nss", "change": change}

    def replace_token(self, cluster, name):
        shutil.rmtree(cluster.folder / name / "nss")
        execute(STACKS / "nss", cluster.folder / name / "nss", name, **NSS_VARIABLES)

    def public_key(self, parameter_set, seed):
        key = f"mldsa.MLDSA{NAMES[parameter_set]}PrivateKey.from_seed_bytes(given[0])"
        return bytes.fromhex(self._run(f"print({key}.public_key().public_bytes_raw().hex())", seed))

    def verifies(self, public_key, signature, context=CONTEXT, message=MESSAGE):
        (name,) = (NAMES[each] for each in NAMES if PUBLIC_BYTES[each] == len(public_key))
        program = (
            f"try: mldsa.MLDSA{name}PublicKey.from_public_bytes(given[0]).verify(*given[1:]); print('valid')\n"
            "except InvalidSignature: pass"
        )
        return self._run(program, public_key, signature, message, context) == "valid"

    def _run(self, program, *values):
        preamble = (
            "import sys\n"
            "from cryptography.exceptions import InvalidSignature\n"
            "from cryptography.hazmat.primitives.asymmetric import mldsa\n"
            "given = [bytes.fromhex(text) for text in sys.stdin.read().split(',')]\n"
        )
        given = ",".join(value.hex() for value in values)
        return execute(sys.executable, "-c", preamble + program, stdin=given, PYTHONPATH=self.packages).strip()


@functools.cache
def tokens_of(name, folder):
    return NSS(folder) if name == "nss" else Model()
