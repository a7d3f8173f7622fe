"""Calls every function of every listed mechanism: python3 -m e2e.pkcs11.listed PROVIDER CLUSTER_FOLDER SLOT USER

Each check runs on the reference token alone, and through the provider with session keys and with token keys. The
reference token judges the results, with the same keys. The outcomes go to CLUSTER_FOLDER/listed.json.
"""

import json
import random
import sys
from pathlib import Path

from e2e.pkcs11 import table
from e2e.pkcs11.materials import (
    DES_KINDS,
    SECRET_LENGTHS,
    TOKEN_KINDS,
    big_endian,
    domain,
    is_prime,
    pair_values,
    secret_value,
    supported_uses,
)
from e2e.pkcs11.recipes import is_repeatable, mechanism, recipe
from e2e.pkcs11.reference import Reference
from e2e.support.cryptoki import OK, OS_LOCKING, Buffer, Mechanism, Module, Pointer, TokenError, Words, words
from e2e.support.session import Session, software_encrypt

RSA_BITS = 2048
ROOM = Buffer(4096)
# A key that is wrapped, unwrapped or derived. Its length is a multiple of every block size.
PAYLOAD = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES", "TOKEN": False, "SENSITIVE": True, "ENCRYPT": True}
PAYLOAD_VALUE = bytes(range(1, 33))
PUBLIC_PARTS = {"RSA": ["MODULUS", "PUBLIC_EXPONENT"], "EC": ["EC_POINT"], "EC_EDWARDS": ["EC_POINT"]}
SIGNATURES = {"RSA": "RSA_PKCS", "EC": "ECDSA", "EC_EDWARDS": "EDDSA", "DSA": "DSA"}


class WrongResult(Exception):
    pass


def expect(actual, wanted):
    if actual != wanted:
        raise WrongResult(f"{actual!r:.80} instead of {wanted!r:.80}")


def number(value):
    return int.from_bytes(value, "big")


class Token(Session):
    """A session whose keys are all session keys or all token keys. Keys of a kind have the same value on all tokens."""

    def __init__(self, module, slot, is_stored=False):
        super().__init__(module, slot)
        self.is_stored, self.keys = is_stored, {}

    def template(self, role, kind):
        template = {"CLASS": f"CKO_{role}_KEY", "KEY_TYPE": f"CKK_{kind}", "TOKEN": self.is_stored}
        if role != "PUBLIC":
            template |= {"PRIVATE": True, "SENSITIVE": self.is_stored, "EXTRACTABLE": not self.is_stored}
        return template | dict.fromkeys(supported_uses(role, kind), True)

    def add(self, role, kind, values):
        return self("C_CreateObject", self.template(role, kind) | values, Words())

    def pair_of(self, kind):
        """The public and the private key, or a secret key twice."""
        if kind not in self.keys:
            rng = random.Random(kind)
            if kind in SECRET_LENGTHS:
                value = secret_value(rng, kind, SECRET_LENGTHS[kind][-1])
                self.keys[kind] = [self.add("SECRET", kind, {"VALUE": value})] * 2
            else:
                halves = zip(["PUBLIC", "PRIVATE"], pair_values(rng, kind, RSA_BITS), strict=True)
                self.keys[kind] = [self.add(role, kind, values) for role, values in halves]
        return self.keys[kind]

    def run(self, verb, how, key, data, last=ROOM):
        self(f"C_{verb}Init", how, *[key] * (verb != "Digest"))
        return self(f"C_{verb}", data, last)


class Check:
    """The checks of one mechanism, named after the functions. `alone` judges the results of `token`."""

    def __init__(self, name, token, alone, how=None):
        self.name, self.token, self.alone = name, token, alone
        rng, self.recipe = random.Random(name), recipe(name)
        self.kind, self.valid = self.recipe.kind, mechanism(rng, name)
        self.how = how or self.valid
        self.data = b"\1" + rng.randbytes(max(size for size in self.recipe.sizes if size <= 48) - 1)

    def __call__(self, function):
        """Returns CKR_OK or what went wrong."""
        try:
            getattr(self, function)()
        except (TokenError, WrongResult) as error:
            return str(error)
        return OK

    def tested(self, verb, is_private, *arguments):
        return self.token.run(verb, self.how, self.token.pair_of(self.kind)[is_private], *arguments)

    def expected(self, verb, is_private, *arguments):
        return self.alone.run(verb, self.valid, self.alone.pair_of(self.kind)[is_private], *arguments)

    def expect_data(self, actual, wanted=None):
        # Raw RSA pads with leading zeros.
        expect(actual.lstrip(b"\0") if self.name == "RSA_X_509" else actual, wanted or self.data)

    def Digest(self):
        expect(self.token.run("Digest", self.how, 0, self.data), self.alone.run("Digest", self.valid, 0, self.data))

    def Encrypt(self):
        encrypted = self.tested("Encrypt", False, self.data)
        if is_repeatable(self.name, "Encrypt"):
            expect(encrypted, self.expected("Encrypt", False, self.data))
        self.expect_data(self.expected("Decrypt", True, encrypted))

    def Decrypt(self):
        self.expect_data(self.tested("Decrypt", True, self.expected("Encrypt", False, self.data)))

    def Sign(self):
        signature = self.tested("Sign", True, self.data)
        if is_repeatable(self.name, "Sign"):
            expect(signature, self.expected("Sign", True, self.data))
        else:
            self.expected("Verify", False, self.data, signature)

    def Verify(self):
        signature = self.expected("Sign", True, self.data)
        self.tested("Verify", False, self.data, signature)
        try:
            self.tested("Verify", False, b"\2" + self.data[1:], signature)
        except TokenError as error:
            # NSS may return the error of an earlier call on the same thread instead.
            if self.alone.module.hsm != "nss":
                expect(error.code, "CKR_SIGNATURE_INVALID")
        else:
            raise WrongResult("the signature of other data was accepted")

    def SignRecover(self):
        expect(self.tested("SignRecover", True, self.data), self.expected("Sign", True, self.data))

    def VerifyRecover(self):
        self.expect_data(self.tested("VerifyRecover", False, self.expected("Sign", True, self.data)))

    def wrap(self, token, how):
        payload = token("C_CreateObject", PAYLOAD | {"VALUE": PAYLOAD_VALUE, "EXTRACTABLE": True}, Words())
        return token("C_WrapKey", how, token.pair_of(self.kind)[0], payload, ROOM)

    def unwrap(self, token, how, wrapped):
        """Returns a block that the key has encrypted."""
        # These formats do not say how long the key is.
        has_length = not self.name.endswith(("_ECB", "_CBC", "X_509"))
        template = PAYLOAD | {"TOKEN": token.is_stored} | ({} if has_length else {"VALUE_LEN": len(PAYLOAD_VALUE)})
        return token.encrypt(token("C_UnwrapKey", how, token.pair_of(self.kind)[1], wrapped, template, Words()))

    def WrapKey(self):
        wrapped = self.wrap(self.token, self.how)
        if is_repeatable(self.name, "WrapKey"):
            expect(wrapped, self.wrap(self.alone, self.valid))
        else:
            expect(self.unwrap(self.alone, self.valid, wrapped), software_encrypt(PAYLOAD_VALUE))

    def UnwrapKey(self):
        wrapped = self.wrap(self.alone, self.valid)
        expect(self.unwrap(self.token, self.how, wrapped), self.unwrap(self.alone, self.valid, wrapped))

    def derive(self, token, how):
        template = PAYLOAD | {"KEY_TYPE": "CKK_GENERIC_SECRET", "VALUE_LEN": 32, "EXTRACTABLE": True, "SIGN": True}
        key = token("C_DeriveKey", how, token.pair_of(self.kind)[1], template, Words())
        return token.use("Sign", "SHA256_HMAC", key)

    def DeriveKey(self):
        expect(self.derive(self.token, self.how), self.derive(self.alone, self.valid))

    def GenerateKey(self):
        if self.name.endswith("PARAMETER_GEN"):
            return self.generate_parameters()
        template, length = self.token.template("SECRET", self.kind), SECRET_LENGTHS[self.kind][-1]
        if self.name == "SSL3_PRE_MASTER_KEY_GEN":
            length = 48
        elif self.kind not in DES_KINDS:
            template["VALUE_LEN"] = length
        key = self.token("C_GenerateKey", self.how, template, Words())
        expect(self.token.get(key, "KEY_TYPE"), words(f"CKK_{self.kind}"))
        if not self.token.is_stored:
            return expect(len(self.token.get(key, "VALUE")), length)
        # The value of a token key cannot be read.
        if self.kind == "GENERIC_SECRET":
            how = Mechanism("SHA256_HMAC")
            return self.token.run("Verify", how, key, self.data, self.token.run("Sign", how, key, self.data))
        how = Mechanism(f"{self.kind.replace('DES2', 'DES3')}_ECB")
        return expect(self.token.run("Decrypt", how, key, self.token.run("Encrypt", how, key, self.data)), self.data)

    def generate_parameters(self):
        bits = 1024 if self.kind == "DSA" else 512
        template = {"CLASS": "CKO_DOMAIN_PARAMETERS", "KEY_TYPE": f"CKK_{self.kind}", "PRIME_BITS": bits}
        made = self.token("C_GenerateKey", self.how, template | {"TOKEN": self.token.is_stored}, Words())
        prime = number(self.token.get(made, "PRIME"))
        expect((prime.bit_length(), is_prime(prime)), (bits, True))

    def GenerateKeyPair(self):
        kind, token, alone = self.kind, self.token, self.alone
        size = {"MODULUS_BITS": RSA_BITS, "PUBLIC_EXPONENT": b"\1\0\1"} if kind == "RSA" else domain(kind)
        templates = token.template("PUBLIC", kind) | size, token.template("PRIVATE", kind)
        public, private = token("C_GenerateKeyPair", self.how, *templates, Words(), Words())
        values = {name: token.get(public, name) for name in PUBLIC_PARTS.get(kind, ["VALUE"])}
        if kind == "DH":
            base, prime = number(size["BASE"]), number(size["PRIME"])
            return expect(
                big_endian(pow(base, number(token.get(private, "VALUE")), prime)), values["VALUE"].lstrip(b"\0")
            )
        how, data = Mechanism(SIGNATURES[kind]), self.data[:20]
        copy = alone.add("PUBLIC", kind, values if kind == "RSA" else size | values)
        return alone.run("Verify", how, copy, data, token.run("Sign", how, private, data))


def with_fields(name, pointer, length):
    """A CK_MECHANISM with these values in pParameter and ulParameterLen."""
    return Pointer(words(f"CKM_{name}", pointer, length))


def outcomes(name, function, alone, sessions, stored):
    """The outcome of one check in each of its variants."""
    found = {"alone": Check(name, alone, alone)(function), "session": Check(name, sessions, alone)(function)}
    if function.startswith("Generate") or recipe(name).kind in TOKEN_KINDS:
        found["token"] = Check(name, stored, alone)(function)
    if not (recipe(name).parameter or recipe(name).has_optional_parameter or name.endswith("PARAMETER_GEN")):
        # The token alone gets readable memory, in case it does read it.
        found["alone with a parameter"] = Check(name, alone, alone, Mechanism(name, b"\xcc" * 40))(function)
        for pointer, length in ((0xCCCC_CCCC_CCCC_CCCC, 0xCCCC_CCCC_CCCC_CCCC), (0, 40), (0x7FFC_1234_5678, 0)):
            check = Check(name, sessions, alone, with_fields(name, pointer, length))
            found[f"fields {pointer:#x} {length:#x}"] = check(function)
    return found


def main(provider, folder, slot, user):
    modules = Reference(), Module(provider)
    for module in modules:
        module.require("C_Initialize", OS_LOCKING)
    alone = Token(modules[0], modules[0].slot())
    sessions, stored = (Token(modules[1], int(slot), is_stored) for is_stored in (False, True))
    alone("C_Login", "CKU_USER", modules[0].pin)
    expect(sessions.login(user), OK)
    report = {"token": table.listed(modules[0], alone.slot), "cluster": table.listed(modules[1], int(slot))}
    report["outcomes"] = {}
    for name, functions in report["cluster"].items():
        for function in functions if recipe(name) else []:
            # Printed first, so that the log shows a call that crashes or hangs.
            print(name, function, flush=True)
            report["outcomes"][f"{name} {function}"] = outcomes(name, function, alone, sessions, stored)
    Path(folder, "listed.json").write_text(json.dumps(report, indent=1))


if __name__ == "__main__":
    main(*sys.argv[1:])
