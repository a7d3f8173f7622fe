"""A PKCS#11 session with the calls that many tests make, and software references for their results."""

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from e2e.support.commands import Failure, wait_for
from e2e.support.cryptoki import OK, READ_WRITE, Buffer, Mechanism, TokenError, Words

# The first master key of a local cluster.
FIRST_KEY = "CMS MK 4099"
# The password of every application user that a test adds.
PASSWORD = "correct horse"
BLOCK = bytes(16)
P256 = bytes.fromhex("06082a8648ce3d030107")
AES = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES"}
SESSION_KEY = AES | {"TOKEN": False, "VALUE_LEN": 16, "EXTRACTABLE": True}
KEY_GENERATION = Mechanism("AES_KEY_GEN")
KEY_WRAP = Mechanism("AES_KEY_WRAP")


def software_encrypt(key, block=BLOCK):
    return Cipher(algorithms.AES(key), modes.ECB()).encryptor().update(block)


def check_value(key):
    return software_encrypt(key, bytes(16))[:3].hex().upper()


def derive(module, session, master, serial):
    """The value of a card key. `session` is a handle."""
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (serial, len(serial)))
    key = module.require("C_DeriveKey", session, how, master, SESSION_KEY | {"SENSITIVE": False}, Words())
    value = module.attribute(session, key, "VALUE")
    module.require("C_DestroyObject", session, key)
    return value


def outcome(action, *arguments, **options):
    """The PKCS#11 return value of a helper, without its prefix."""
    try:
        action(*arguments, **options)
    except TokenError as error:
        return error.code.removeprefix("CKR_")
    return "OK"


class Session:
    """Calling it calls a PKCS#11 function that must succeed, with the session's handle as the first argument."""

    def __init__(self, module, slot, user=None, password=PASSWORD):
        self.module, self.slot = module, slot
        self.handle = module.require("C_OpenSession", slot, READ_WRITE, None, None, Words())
        if user and (code := self.login(user, password)) != OK:
            raise Failure(f"the login of {user} returned {code}")

    def __call__(self, function, *arguments):
        return self.module.require(function, self.handle, *arguments)

    def code(self, function, *arguments):
        return self.module.call(function, self.handle, *arguments)[0]

    def another(self):
        return type(self)(self.module, self.slot)

    def login(self, user, password=PASSWORD):
        return self.code("C_Login", "CKU_USER", f"{user}:{password}".encode())

    def find(self, label, **template):
        return self.module.find(self.handle, LABEL=label.encode(), **template)

    def key(self, label, **template):
        """Waits for an object with this label."""
        return wait_for(label, lambda: self.find(label, **template))[0]

    def labels(self):
        return sorted(self.get(handle, "LABEL").decode() for handle in self.module.find(self.handle))

    def get(self, handle, name):
        return self.module.attribute(self.handle, handle, name)

    def flags(self, handle, *names):
        return [self.get(handle, name) == b"\1" for name in names]

    def aes(self, label="", **template):
        template = {"TOKEN": True, "LABEL": label.encode(), "VALUE_LEN": 32} | template
        return self("C_GenerateKey", KEY_GENERATION, template, Words())

    def pair(self, label, curve=P256, mechanism="EC_KEY_PAIR_GEN", **public):
        common = {"TOKEN": True, "LABEL": label.encode(), "ID": label.encode()}
        templates = common | {"EC_PARAMS": curve} | public, common | {"SIGN": True}
        return self("C_GenerateKeyPair", Mechanism(mechanism), *templates, Words(), Words())

    def create(self, label, **template):
        return self("C_CreateObject", {"TOKEN": True, "LABEL": label.encode()} | template, Words())

    def use(self, function, mechanism, key, data=BLOCK):
        self(f"C_{function}Init", Mechanism(mechanism), key)
        return self(f"C_{function}", data, Buffer(512))

    def encrypt(self, key, data=BLOCK):
        return self.use("Encrypt", "AES_ECB", key, data)

    def verify(self, mechanism, key, signature, data=BLOCK):
        self("C_VerifyInit", Mechanism(mechanism), key)
        self("C_Verify", data, signature)

    def derive(self, master, serial=BLOCK):
        return derive(self.module, self.handle, master, serial)

    def wrap(self, wrapping, key):
        return self("C_WrapKey", KEY_WRAP, wrapping, key, Buffer(512))

    def unwrap(self, wrapping, wrapped, **template):
        return self("C_UnwrapKey", KEY_WRAP, wrapping, wrapped, AES | template, Words())
