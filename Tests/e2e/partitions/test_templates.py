"""Templates that applications use on SoftHSM, and the restrictions that they ask for."""

import pytest
from cryptography.hazmat.primitives import keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from e2e.support.cluster import Cluster
from e2e.support.commands import eventually
from e2e.support.cryptoki import Buffer, Frame, Mechanism, Words, words
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, prepare=Cluster.settle)]

KEK, VALUE = bytes(range(32)), bytes(range(32, 64))
WRAPPED = keywrap.aes_key_wrap(KEK, VALUE)
EDWARDS = {"ed25519": "06032b6570", "ed448": "06032b6571"}
HISTORY = "LOCAL", "ALWAYS_SENSITIVE", "NEVER_EXTRACTABLE"


def test_uses_are_exactly_those_requested(cluster):
    with cluster.module(local=True) as module:
        session = Session(module, 1, "app", cluster.password)
        imported = session.create("kek", **AES, VALUE=KEK, UNWRAP=True)
        generated = session.aes(WRAP=True, UNWRAP=True)
        key = session.unwrap(imported, WRAPPED, EXTRACTABLE=True)
        assert session.encrypt(session.unwrap(generated, session.wrap(generated, key))) == software_encrypt(VALUE)
        for handle in imported, generated:
            assert outcome(session.encrypt, handle) == "KEY_FUNCTION_NOT_PERMITTED"
        session("C_SetAttributeValue", generated, {"WRAP": False, "UNWRAP": True})
        assert outcome(session.wrap, generated, key) == "KEY_FUNCTION_NOT_PERMITTED"
        assert session.code("C_SetAttributeValue", generated, {"WRAP": True}) == "CKR_ATTRIBUTE_READ_ONLY"
        assert outcome(session.aes, USAGE_LIMIT=1) == "TEMPLATE_INCONSISTENT"

        private = rsa.generate_private_key(65537, 2048)
        parts = {"MODULUS": private.public_key().public_numbers().n.to_bytes(256, "big"), "PUBLIC_EXPONENT": b"\1\0\1"}
        public = session.create("peer", CLASS="CKO_PUBLIC_KEY", KEY_TYPE="CKK_RSA", **parts)
        assert private.decrypt(session.use("Encrypt", "RSA_PKCS", public), padding.PKCS1v15()) == BLOCK
        assert public_key(cluster, "peer").public_numbers() == private.public_key().public_numbers()

        assert session.flags(generated, *HISTORY) == [True, True, False]
        assert session.flags(session.find("CMS MK 4099")[0], *HISTORY) == [True, True, False]
        assert session.flags(imported, *HISTORY) == [False, False, False]

        session.aes("CMS MK 4200", SIGN=True, ALLOWED_MECHANISMS=words("CKM_AES_CMAC"))
        derive = "diversify", "--master", "CMS MK 4200", "--input", BLOCK.hex(), "--bits", 128, "--method"
        assert cluster.error(*derive, "ecb-encrypt-data") == "invalid-request"
        assert cluster.error(*derive, "sp800-108-cmac") is None


def test_an_unwrap_template_constrains_session_keys_and_token_keys(cluster):
    memory = Frame([])
    required = b"".join(map(memory.attribute, {"EXTRACTABLE": False, "DECRYPT": False}.items()))
    with cluster.module(local=True) as module:
        session = Session(module, 1, "app", cluster.password)
        for is_token in True, False:
            kek = session.create("", **AES, TOKEN=is_token, VALUE=KEK, UNWRAP=True, UNWRAP_TEMPLATE=required)
            assert len(session.get(kek, "UNWRAP_TEMPLATE")) == len(required)
            for handle in kek, session("C_CopyObject", kek, {"LABEL": b"copy"}, Words()):
                assert outcome(session.unwrap, handle, WRAPPED, EXTRACTABLE=True) == "TEMPLATE_INCONSISTENT"
            for token in True, False:
                key = session.unwrap(kek, WRAPPED, TOKEN=token, ENCRYPT=True)
                assert session.flags(key, "EXTRACTABLE", "DECRYPT") == [False, False]
                assert session.encrypt(key) == software_encrypt(VALUE)


def test_only_keys_created_for_export_are_exported(cluster):
    slot = cluster.add_partition("escrow")
    with cluster.module(local=True) as module:
        session = Session(module, slot, "escrow")
        kek = session.create("kek", **AES, VALUE=KEK, WRAP=True)
        earlier = session.aes(EXTRACTABLE=True)
        cluster.json("partitions", "change", "escrow", "--allow-export", "true")
        key, locked = session.aes(EXTRACTABLE=True), session.aes(EXTRACTABLE=True)
        for _ in range(20):
            assert software_encrypt(keywrap.aes_key_unwrap(KEK, session.wrap(kek, key))) == session.encrypt(key)
        session("C_SetAttributeValue", locked, {"EXTRACTABLE": False})
        temporary = session.aes(TOKEN=False, EXTRACTABLE=False)
        copies = [
            session("C_CopyObject", one, {"TOKEN": True, "EXTRACTABLE": True}, Words()) for one in (temporary, earlier)
        ]
        assert session.encrypt(copies[0]) == session.encrypt(temporary)
        for handle in earlier, locked, session.aes(), session.aes(EXTRACTABLE=True, WRAP_WITH_TRUSTED=True), *copies:
            assert (session.flags(handle, "LOCAL"), outcome(session.wrap, kek, handle)) == ([True], "KEY_UNEXTRACTABLE")
        cluster.json("partitions", "change", "escrow", "--allow-export", "false")
        eventually(lambda: outcome(session.wrap, kek, key), "KEY_UNEXTRACTABLE")


def test_edwards_keys_need_the_single_replica_setting_on_softhsm(cluster):
    slot = cluster.add_partition("ssh")
    assert cluster.error("keys", "generate", "early", "--type", "ed25519", "--partition", "ssh") == "invalid-request"
    cluster.json("partitions", "change", "ssh", "--single-replica", "true", "--allow-export", "true")
    exportable = ("keys", "generate", "exportable", "--type", "ed25519", "--partition", "ssh", "--exportable")
    assert cluster.error(*exportable) == "invalid-request"
    with cluster.module() as module:
        session = Session(module, slot, "ssh")
        for name, curve in EDWARDS.items():
            public, private = session.pair(name, bytes.fromhex(curve), "EC_EDWARDS_KEY_PAIR_GEN")
            signature = session.use("Sign", "EDDSA", private)
            session.verify("EDDSA", public, signature)
            public_key(cluster, name).verify(signature, BLOCK)
            assert session.flags(private, *HISTORY) == [True, True, True]
        session("C_SignInit", Mechanism("EDDSA", (0, 0, None)), private)
        assert session("C_Sign", BLOCK, Buffer(512)) == signature
        session.pair("replicated")
    keys = cluster.json("keys", "list", "--partition", "ssh")
    assert {key["type"]: len(key["replicas"]) > 1 for key in keys} == {"ed25519": False, "ed448": False, "p256": True}
    cluster.settle()


def public_key(cluster, label):
    return serialization.load_pem_public_key(cluster.json("keys", "show", label)["publicKey"].encode())
