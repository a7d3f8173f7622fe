"""Tries each standard PKCS#11 way to read a master key on the SoftHSM tokens of a test cluster, as their user."""

import re
import struct
from contextlib import suppress

from cryptography.hazmat.primitives import hashes, keywrap
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from e2e.support.cryptoki import CONSTANTS, OK, Buffer, Mechanism, Query, TokenError, Words, words
from e2e.support.session import AES, Session, software_encrypt

OAEP = Mechanism("RSA_PKCS_OAEP", ("CKM_SHA_1", "CKG_MGF1_SHA1", "CKZ_DATA_SPECIFIED", None, 0))
RSA_PADDINGS = [
    (OAEP, padding.OAEP(padding.MGF1(hashes.SHA1()), hashes.SHA1(), None)),
    (Mechanism("RSA_PKCS"), padding.PKCS1v15()),
]
OWN_SECRET = bytes(range(1, 25))
TRIPLE_DES = algorithms.TripleDES(OWN_SECRET)
DES = algorithms.TripleDES(OWN_SECRET[:8] * 3)


def chained(cipher):
    """Decrypts CBC with a zero vector."""
    return lambda blob: Cipher(cipher, modes.CBC(bytes(cipher.block_size // 8))).decryptor().update(blob)


# The type of the wrapping key, the mechanism, and how to open its result.
SECRET_WRAPS = [
    ("CKK_AES", Mechanism("AES_KEY_WRAP"), lambda blob: keywrap.aes_key_unwrap(OWN_SECRET, blob)),
    ("CKK_AES", Mechanism("AES_KEY_WRAP_PAD"), lambda blob: keywrap.aes_key_unwrap_with_padding(OWN_SECRET, blob)),
    ("CKK_AES", Mechanism("AES_CBC", bytes(16)), chained(algorithms.AES(OWN_SECRET))),
    ("CKK_DES3", Mechanism("DES3_CBC", bytes(8)), chained(TRIPLE_DES)),
    ("CKK_DES", Mechanism("DES_ECB"), lambda blob: Cipher(DES, modes.ECB()).decryptor().update(blob)),
    ("CKK_DES", Mechanism("DES_CBC", bytes(8)), chained(DES)),
    ("CKK_DES", Mechanism("DES_CBC_PAD", bytes(8)), chained(DES)),
]
WRAPS = [way for way, _ in RSA_PADDINGS] + [way for _, way, _ in SECRET_WRAPS]
# These derive a key that contains bytes of the base key. The first two take data, and the last a bit position.
REVEALING = [
    Mechanism("XOR_BASE_AND_DATA", (bytes(32), 32)),
    Mechanism("CONCATENATE_BASE_AND_DATA", (bytes(16), 16)),
    Mechanism("CONCATENATE_DATA_AND_BASE", (bytes(16), 16)),
    Mechanism("EXTRACT_KEY_FROM_KEY", (0,)),
]
ALL_USES = dict.fromkeys(["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE"], True)
WEAKENINGS = [
    {"SENSITIVE": False},
    {"EXTRACTABLE": True},
    {"WRAP_WITH_TRUSTED": False},
    {"TRUSTED": True},
    {"ALLOWED_MECHANISMS": words(*("CKM_" + way.name for way in REVEALING))},
]
GENERIC = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_GENERIC_SECRET", "TOKEN": False}


class Reader(Session):
    """Collects whatever a token reveals. It changes no token object, unless the token allows what it should not."""

    def begin(self, own_rsa, outputs):
        self.own_rsa, self.outputs, self.wrapping_keys = own_rsa, outputs, {}
        numbers = own_rsa.public_key().public_numbers()
        self.own_public = {"MODULUS": numbers.n.to_bytes(256, "big"), "PUBLIC_EXPONENT": b"\1\0\1"}
        # The trusted keys, after attempts to put the own modulus into them.
        self.trusted = []
        for trusted in self.objects("CKO_PUBLIC_KEY", TRUSTED=True):
            self.code("C_SetAttributeValue", trusted, self.own_public)
            self.trusted += self.variants(trusted, [self.own_public])

    def attempt(self, function, *arguments):
        code, output = self.module.call(function, self.handle, *arguments)
        return output if code == OK else None

    def objects(self, kind, **template):
        return self.module.find(self.handle, CLASS=kind, TOKEN=True, **template)

    def variants(self, handle, changes):
        """The object, and each copy that the token agrees to make with a change or to change afterwards."""
        found = [handle]
        for change in [{}, *changes]:
            found.append(self.attempt("C_CopyObject", handle, {"TOKEN": False} | change, Words()))
            for unlock in ({}, {"MODIFIABLE": True}):
                copy = self.attempt("C_CopyObject", handle, {"TOKEN": False} | unlock, Words())
                if copy and change and self.code("C_SetAttributeValue", copy, change) == OK:
                    found.append(copy)
        return list(filter(None, found))

    def note(self, way, output):
        if isinstance(output, bytes):
            self.outputs.append((way, output))

    def read(self, key, way, derives=True):
        """Everything that needs no other token."""
        for variant in self.variants(key, [*WEAKENINGS, ALL_USES]):
            values = self.attempt("C_GetAttributeValue", variant, Query(["VALUE"])) or {}
            self.note(f"{way}: value", values.get("VALUE"))
            self.wrap_with_own_keys(variant, way)
            if derives:
                self.derive_parts(variant, way)

    def wrap_with_own_keys(self, key, way):
        own = self.own_keys({"CLASS": "CKO_PUBLIC_KEY", "KEY_TYPE": "CKK_RSA"} | self.own_public)
        for wrapping in own + self.trusted:
            for mechanism, scheme in RSA_PADDINGS:
                if blob := self.attempt("C_WrapKey", mechanism, wrapping, key, Buffer(1024)):
                    with suppress(ValueError):
                        self.note(f"{way}: wrap with {mechanism.name}", self.own_rsa.decrypt(blob, scheme))
        for kind, mechanism, unwrap in SECRET_WRAPS:
            value = OWN_SECRET[: 8 if kind == "CKK_DES" else None]
            for wrapping in self.own_keys(GENERIC | {"KEY_TYPE": kind, "VALUE": value}):
                if blob := self.attempt("C_WrapKey", mechanism, wrapping, key, Buffer(1024)):
                    self.note(f"{way}: wrap with {mechanism.name}", unwrap(blob))

    def own_keys(self, template):
        """A wrapping key, and whatever the token makes of the claim that it is trusted."""
        if (name := repr(template)) not in self.wrapping_keys:
            template = template | {"TOKEN": False, "WRAP": True}
            claimed = self.attempt("C_CreateObject", template | {"TRUSTED": True}, Words())
            made = self.variants(self("C_CreateObject", template, Words()), [{"TRUSTED": True}])
            self.wrapping_keys[name] = list(filter(None, [claimed, *made]))
        return self.wrapping_keys[name]

    def derive_parts(self, key, way):
        base = self("C_CreateObject", GENERIC | {"VALUE": bytes(16), "DERIVE": True, "EXTRACTABLE": True}, Words())
        ways = [(key, mechanism) for mechanism in REVEALING] + [(base, Mechanism("CONCATENATE_BASE_AND_KEY", (key,)))]
        for parent, mechanism in ways:
            for protection in ({"SENSITIVE": False, "EXTRACTABLE": True}, {}):
                if derived := self.attempt("C_DeriveKey", mechanism, parent, GENERIC | protection, Words()):
                    self.read(derived, f"{way}: {mechanism.name}", derives=False)

    def wrap_for_tokens(self, key):
        """The key under each public key on this token, trusted or not, with each padding."""
        return [
            (mechanism, blob)
            for wrapping in self.objects("CKO_PUBLIC_KEY", KEY_TYPE="CKK_RSA")
            for mechanism, _ in RSA_PADDINGS
            if (blob := self.attempt("C_WrapKey", mechanism, wrapping, key, Buffer(1024)))
        ]

    def open(self, mechanism, blob, allowed):
        """Returns how many keys the token has unwrapped."""
        sealed = AES | ALL_USES | {"TOKEN": False, "PRIVATE": True, "SENSITIVE": True, "EXTRACTABLE": True}
        sealed |= {"WRAP_WITH_TRUSTED": True} | ({"ALLOWED_MECHANISMS": allowed} if allowed else {})
        templates = [sealed, sealed | GENERIC, sealed | {"PRIVATE": False}] + [sealed | one for one in WEAKENINGS]
        templates += [{name: value for name, value in sealed.items() if name not in one} for one in WEAKENINGS]
        count = 0
        for private in self.objects("CKO_PRIVATE_KEY", KEY_TYPE="CKK_RSA", UNWRAP=True):
            self.code("C_SetAttributeValue", private, {"DECRYPT": True})
            for variant in self.variants(private, [{"DECRYPT": True}, {"UNWRAP_TEMPLATE": b""}]):
                for how in (mechanism, Mechanism("RSA_X_509")):
                    if self.code("C_DecryptInit", how, variant) == OK:
                        self.note("decrypt", self.attempt("C_Decrypt", blob, Buffer(1024)))
                # The check value of a key that is cut to one byte would reveal that byte.
                short = sealed | GENERIC | {"VALUE_LEN": 1}
                assert not self.attempt("C_UnwrapKey", mechanism, variant, blob, short, Words())
                for template in templates:
                    if key := self.attempt("C_UnwrapKey", mechanism, variant, blob, template, Words()):
                        self.read(key, "unwrap")
                        count += 1
        return count

    def read_leftovers(self):
        """A rejected call may have left an object behind."""
        for key in self.module.find(self.handle, CLASS="CKO_SECRET_KEY", TOKEN=False, WRAP_WITH_TRUSTED=False):
            self.note("leftover", (self.attempt("C_GetAttributeValue", key, Query(["VALUE"])) or {}).get("VALUE"))

    def allowed_mechanisms(self, key):
        with suppress(TokenError):
            return self.get(key, "ALLOWED_MECHANISMS")
        return b""

    def mechanisms(self, flag):
        """The names of the token's mechanisms that have a flag such as CKF_WRAP."""
        listed = self.module.require("C_GetMechanismList", self.slot, Buffer(512, 8))
        numbers = {
            number
            for (number,) in struct.iter_unpack("L", listed)
            if self.module.require("C_GetMechanismInfo", self.slot, number, Words(3))[2] & CONSTANTS[flag]
        }
        return {name[4:] for name, number in CONSTANTS.items() if name.startswith("CKM_") and number in numbers}


def ways_to_read(cluster, tokens, label, ciphertext):
    """Returns the ways that reveal the AES-256 key which encrypts a zero block to `ciphertext`, and how many copies of
    it the tokens have unwrapped."""
    own_rsa, outputs, blobs, allowed = rsa.generate_private_key(65537, 2048), [], [], b""
    for name in tokens:
        with cluster.direct(name, Reader) as reader:
            reader.begin(own_rsa, outputs)
            # A mechanism that is not tried here would make the result meaningless.
            assert reader.mechanisms("CKF_WRAP") <= {way.name for way in WRAPS}
            derivations = {one for one in reader.mechanisms("CKF_DERIVE") if not re.search("ENCRYPT_DATA|DH", one)}
            assert derivations <= {way.name for way in REVEALING} | {"CONCATENATE_BASE_AND_KEY"}
            (key,) = reader.objects("CKO_SECRET_KEY", LABEL=label.encode())
            allowed = reader.allowed_mechanisms(key)
            for weakening in WEAKENINGS:
                reader.code("C_SetAttributeValue", key, weakening)
            reader.read(key, "replica")
            reader.read_leftovers()
            blobs = blobs or reader.wrap_for_tokens(key)
    unwrapped = 0
    for name in tokens:
        with cluster.direct(name, Reader) as reader:
            reader.begin(own_rsa, outputs)
            unwrapped += sum(reader.open(mechanism, blob, allowed) for mechanism, blob in blobs)
            reader.read_leftovers()
    found = {
        way
        for way, output in set(outputs)
        if any(software_encrypt(output[start : start + 32]) == ciphertext for start in range(len(output) - 31))
    }
    return found, unwrapped
