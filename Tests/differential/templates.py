"""Templates that applications use on SoftHSM, and the restrictions that they ask for."""

from cryptography.hazmat.primitives import keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptoki import CONSTANTS, Buffer, Frame, Mechanism, Words, words
from tenants import AES, BLOCK, Session, eventually, expect, outcome

CONSTANTS.update(CKA_UNWRAP_TEMPLATE=0x40000212, CKA_ALLOWED_MECHANISMS=0x40000600, CKA_USAGE_LIMIT=0x80000200)
KEK, VALUE = bytes(range(32)), bytes(range(32, 64))
WRAPPED = keywrap.aes_key_wrap(KEK, VALUE)
EDWARDS = {"ed25519": "06032b6570", "ed448": "06032b6571"}
HISTORY = "LOCAL", "ALWAYS_SENSITIVE", "NEVER_EXTRACTABLE"


def encrypted(value):
    return Cipher(algorithms.AES(value), modes.ECB()).encryptor().update(BLOCK)


def uses_are_exactly_those_requested(admin):
    with admin.provider() as module:
        session = Session(module, 1, "app", admin.password)
        imported = session.create("kek", **AES, VALUE=KEK, UNWRAP=True)
        generated = session.aes(WRAP=True, UNWRAP=True)
        key = session.unwrap(imported, WRAPPED, EXTRACTABLE=True)
        expect(session.encrypt(session.unwrap(generated, session.wrap(generated, key))), encrypted(VALUE))
        for handle in imported, generated:
            expect(outcome(session.encrypt, handle), "KEY_FUNCTION_NOT_PERMITTED")
        session("C_SetAttributeValue", generated, {"WRAP": False, "UNWRAP": True})
        expect(outcome(session.wrap, generated, key), "KEY_FUNCTION_NOT_PERMITTED")
        expect(session.code("C_SetAttributeValue", generated, {"WRAP": True}), "CKR_ATTRIBUTE_READ_ONLY")
        expect(outcome(session.aes, USAGE_LIMIT=1), "TEMPLATE_INCONSISTENT")

        private = rsa.generate_private_key(65537, 2048)
        parts = {"MODULUS": private.public_key().public_numbers().n.to_bytes(256, "big"), "PUBLIC_EXPONENT": b"\1\0\1"}
        public = session.create("peer", CLASS="CKO_PUBLIC_KEY", KEY_TYPE="CKK_RSA", **parts)
        expect(private.decrypt(session.use("Encrypt", "RSA_PKCS", public), padding.PKCS1v15()), BLOCK)
        expect(public_key(admin, "peer").public_numbers(), private.public_key().public_numbers())

        expect(session.flags(generated, *HISTORY), [True, True, False])
        expect(session.flags(session.find("CMS MK 4099")[0], *HISTORY), [True, True, False])
        expect(session.flags(imported, *HISTORY), [False, False, False])

        session.aes("CMS MK 4200", SIGN=True, ALLOWED_MECHANISMS=words("CKM_AES_CMAC"))
        derive = "diversify", "--master", "CMS MK 4200", "--input", BLOCK.hex(), "--bits", 128, "--method"
        expect(admin.error(*derive, "ecb-encrypt-data"), "invalid-request")
        expect(admin.error(*derive, "sp800-108-cmac"), None)


def an_unwrap_template_constrains_session_keys_and_token_keys(admin):
    memory = Frame([])
    required = b"".join(map(memory.attribute, {"EXTRACTABLE": False, "DECRYPT": False}.items()))
    with admin.provider() as module:
        session = Session(module, 1, "app", admin.password)
        for is_token in True, False:
            kek = session.create("", **AES, TOKEN=is_token, VALUE=KEK, UNWRAP=True, UNWRAP_TEMPLATE=required)
            expect(len(session.get(kek, "UNWRAP_TEMPLATE")), len(required))
            for handle in kek, session("C_CopyObject", kek, {"LABEL": b"copy"}, Words()):
                expect(outcome(session.unwrap, handle, WRAPPED, EXTRACTABLE=True), "TEMPLATE_INCONSISTENT")
            for token in True, False:
                key = session.unwrap(kek, WRAPPED, TOKEN=token, ENCRYPT=True)
                expect(session.flags(key, "EXTRACTABLE", "DECRYPT"), [False, False])
                expect(session.encrypt(key), encrypted(VALUE))


def only_keys_created_for_export_are_exported(admin):
    slot = admin.tenant("escrow")
    with admin.provider() as module:
        session = Session(module, slot, "escrow")
        kek = session.create("kek", **AES, VALUE=KEK, WRAP=True)
        earlier = session.aes(EXTRACTABLE=True)
        admin("partitions", "change", "escrow", "--allow-export", "true")
        key, locked = session.aes(EXTRACTABLE=True), session.aes(EXTRACTABLE=True)
        for _ in range(20):
            expect(encrypted(keywrap.aes_key_unwrap(KEK, session.wrap(kek, key))), session.encrypt(key))
        session("C_SetAttributeValue", locked, {"EXTRACTABLE": False})
        temporary = session.aes(TOKEN=False, EXTRACTABLE=False)
        copies = [
            session("C_CopyObject", one, {"TOKEN": True, "EXTRACTABLE": True}, Words()) for one in (temporary, earlier)
        ]
        expect(session.encrypt(copies[0]), session.encrypt(temporary))
        for handle in earlier, locked, session.aes(), session.aes(EXTRACTABLE=True, WRAP_WITH_TRUSTED=True), *copies:
            expect((session.flags(handle, "LOCAL"), outcome(session.wrap, kek, handle)), ([True], "KEY_UNEXTRACTABLE"))
        admin("partitions", "change", "escrow", "--allow-export", "false")
        eventually(lambda: outcome(session.wrap, kek, key), "KEY_UNEXTRACTABLE")


def edwards_keys_need_the_single_replica_setting_on_softhsm(admin):
    slot = admin.tenant("ssh")
    expect(admin.error("keys", "generate", "early", "--type", "ed25519", "--partition", "ssh"), "invalid-request")
    admin("partitions", "change", "ssh", "--single-replica", "true")
    with admin.provider(local=False) as module:
        session = Session(module, slot, "ssh")
        for name, curve in EDWARDS.items():
            public, private = session.pair(name, bytes.fromhex(curve), "EC_EDWARDS_KEY_PAIR_GEN")
            signature = session.use("Sign", "EDDSA", private)
            session.verify("EDDSA", public, signature)
            public_key(admin, name).verify(signature, BLOCK)
            expect(session.flags(private, *HISTORY), [True, True, True])
        session("C_SignInit", Mechanism("EDDSA", (0, 0, None)), private)
        expect(session("C_Sign", BLOCK, Buffer(512)), signature)
        session.pair("replicated")
    keys = admin("keys", "list", "--partition", "ssh")
    expect({key["type"]: len(key["replicas"]) > 1 for key in keys}, {"ed25519": False, "ed448": False, "p256": True})
    admin.cluster.settle()


def public_key(admin, label):
    return serialization.load_pem_public_key(admin("keys", "show", label)["publicKey"].encode())


SCENARIOS = [
    uses_are_exactly_those_requested,
    an_unwrap_template_constrains_session_keys_and_token_keys,
    only_keys_created_for_export_are_exported,
    edwards_keys_need_the_single_replica_setting_on_softhsm,
]
