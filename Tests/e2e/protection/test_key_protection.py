"""Key protection and the failover of session keys, through the provider over TLS."""

import os

import pytest

from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, P256, Session, outcome

pytestmark = [pytest.mark.short, pytest.mark.basic, pytest.mark.cluster(shared=True)]

MESSAGE = bytes(range(32))
PROHIBITED = "ACTION_PROHIBITED"


class Keys(Session):
    """Sends exactly the attributes that a test names."""

    def generate(self, mechanism="AES_KEY_GEN", **template):
        length = {"VALUE_LEN": 32} if mechanism == "AES_KEY_GEN" else {}
        return self("C_GenerateKey", Mechanism(mechanism), length | template, Words())

    def generate_pair(self, mechanism, public, **private):
        return self("C_GenerateKeyPair", Mechanism(mechanism), public, private, Words(), Words())

    def new(self, **template):
        return self("C_CreateObject", template, Words())

    def import_key(self, label, value, key_type="CKK_AES"):
        return self.create(label, CLASS="CKO_SECRET_KEY", KEY_TYPE=key_type, VALUE=value)

    def copy(self, handle, **template):
        return self("C_CopyObject", handle, template, Words())

    def search(self, **template):
        return self.module.find(self.handle, **template)

    def sign(self, key, mechanism="AES_CMAC"):
        return self.use("Sign", mechanism, key, MESSAGE)

    def wrap_padded(self, wrapping, key):
        return self("C_WrapKey", Mechanism("AES_KEY_WRAP_PAD"), wrapping, key, Buffer(4096))


@pytest.fixture
def session(cluster):
    with cluster.application(kind=Keys) as session:
        yield session


def test_locked_attributes_are_enforced(session):
    locks = {"MODIFIABLE": False, "COPYABLE": False, "DESTROYABLE": False}
    data = session.new(CLASS="CKO_DATA", TOKEN=True, PRIVATE=False, VALUE=b"x", **locks)
    pair = session.generate_pair("EC_KEY_PAIR_GEN", {"TOKEN": True, "EC_PARAMS": P256, **locks}, TOKEN=True, **locks)
    for handle in [session.generate(TOKEN=True, **locks), session.generate(**locks), data, *pair]:
        assert outcome(session, "C_DestroyObject", handle) == PROHIBITED
        assert outcome(session, "C_SetAttributeValue", handle, {"LABEL": b"renamed"}) == PROHIBITED
        assert outcome(session.copy, handle, LABEL=b"copy") == PROHIBITED
        assert [session.get(handle, name) for name in locks] == [b"\0"] * 3
    original = session.generate(TOKEN=True, ALLOWED_MECHANISMS="CKM_AES_CMAC")
    copy = session.copy(original, LABEL=b"copy")
    assert session.sign(copy) == session.sign(original)
    assert outcome(session.encrypt, copy, MESSAGE) == "MECHANISM_INVALID"
    assert outcome(session.copy, original, ALLOWED_MECHANISMS="CKM_AES_ECB") == "ATTRIBUTE_READ_ONLY"
    session("C_DestroyObject", copy)


def test_always_authenticate_requires_a_login_for_each_signature(cluster, session):
    private = {"TOKEN": True, "SIGN": True, "ALWAYS_AUTHENTICATE": True}
    _, original = session.generate_pair("EC_KEY_PAIR_GEN", {"EC_PARAMS": P256}, **private)
    for key in [original, session.copy(original, LABEL=b"copy")] * 5:
        session("C_SignInit", Mechanism("ECDSA"), key)
        session("C_Login", "CKU_CONTEXT_SPECIFIC", cluster.pin())
        assert len(session("C_Sign", MESSAGE, Buffer(512))) == 64
        assert outcome(session.sign, key, "ECDSA") == "USER_NOT_LOGGED_IN"
        session("C_SignInit", None, 0)


@pytest.mark.slot_1("only slot 1 has master keys")
def test_weak_and_duplicate_master_keys_are_rejected(session):
    for key_type, length in ("CKK_AES", 16), ("CKK_AES", 24), ("CKK_AES", 32), ("CKK_DES3", 24):
        assert outcome(session.import_key, "CMS MK 4200", bytes(length), key_type) == PROHIBITED
    assert outcome(session.import_key, "CMS MK 4200", bytes.fromhex("0123456789abcdef") * 3, "CKK_DES3") == PROHIBITED
    value = os.urandom(32)
    key = session.import_key("CMS MK 4200", value)
    assert outcome(session.import_key, "CMS MK 4200", value) == "ATTRIBUTE_VALUE_INVALID"
    assert outcome(session.import_key, "CMS MK 4201", value) == PROHIBITED
    for label in b"CMS MK 4201", b"spare":
        assert outcome(session.copy, key, LABEL=label) == PROHIBITED


def test_private_data_is_encrypted_and_needs_a_login(cluster, session):
    secret = os.urandom(16).hex().encode()
    before = session.search(CLASS="CKO_SECRET_KEY")
    original = session.create("wallet", CLASS="CKO_DATA", VALUE=secret)
    handles = [original] + [session.copy(original, TOKEN=token) for token in (True, False)]
    assert [(session.get(each, "VALUE"), session.get(each, "PRIVATE")) for each in handles] == [(secret, b"\1")] * 3
    assert session.search(CLASS="CKO_DATA", VALUE=secret) == handles
    assert session.search(CLASS="CKO_SECRET_KEY") == before, "the storage key is visible"
    assert outcome(session.copy, original, PRIVATE=False) == "TEMPLATE_INCONSISTENT"
    patterns = "node-*/**/*.sqlite*", "node-*/**/directory"
    stored = b"".join(file.read_bytes() for pattern in patterns for file in cluster.folder.glob(pattern))
    assert (b"wallet" in stored, secret in stored) == (True, False)
    session("C_Logout")
    assert session.find("wallet") == []
    session("C_Login", "CKU_USER", cluster.pin())


def copies_of_lost_keys(session):
    """Returns copies whose originals have since been changed, destroyed, or closed with their session."""
    other = session.another()
    closed = [other.generate(SIGN=True), other.new(**AES, VALUE=MESSAGE, SIGN=True)]
    changed, destroyed = session.generate(SIGN=True), session.generate(SIGN=True)
    copies = [session.copy(key, LABEL=b"copy") for key in (changed, destroyed, *closed)]
    session("C_SetAttributeValue", changed, {"SIGN": False})
    session("C_DestroyObject", destroyed)
    other("C_CloseSession")
    return copies


# Leaves the shared cluster without two HSMs and a node, so it is the last test that uses it.
def test_session_keys_fail_over(cluster, session):
    protected = {"SIGN": True, "SENSITIVE": True, "EXTRACTABLE": False}
    secrets = [
        ("AES_CMAC", session.generate(**protected)),
        ("DES3_CMAC", session.generate("DES3_KEY_GEN", **protected)),
        ("SHA256_HMAC", session.generate("GENERIC_SECRET_KEY_GEN", VALUE_LEN=33, **protected)),
        ("AES_CMAC", session.generate(SIGN=True, EXTRACTABLE=True)),
    ]
    session("C_SetAttributeValue", secrets[-1][1], {"EXTRACTABLE": False})
    keys = [(mechanism, key, key) for mechanism, key in secrets] + [
        ("ECDSA", *session.generate_pair("EC_KEY_PAIR_GEN", {"EC_PARAMS": P256}, **protected)),
        ("SHA256_RSA_PKCS", *session.generate_pair("RSA_PKCS_KEY_PAIR_GEN", {"MODULUS_BITS": 2048}, **protected)),
    ]
    signatures = [session.sign(key, mechanism) for mechanism, _, key in keys]
    wrapping, archived = session.generate(WRAP=True), session.generate(EXTRACTABLE=True)
    archive = session.wrap_padded(wrapping, archived)
    unaligned = session.generate("GENERIC_SECRET_KEY_GEN", VALUE_LEN=20, SENSITIVE=False, EXTRACTABLE=True)
    value = session.get(unaligned, "VALUE")
    assert len(value) == 20
    copies = {key: session.sign(key) for _ in range(3) for key in copies_of_lost_keys(session)}
    for victim in ("endpoint", "hsm-a"), ("endpoint", "hsm-b"), ("node", "1"):
        cluster.script("kill", *victim)
        assert copies == {key: session.sign(key) for key in copies}
        assert session.get(unaligned, "VALUE") == value
        for (mechanism, public, key), earlier in zip(keys, signatures, strict=True):
            for signature in earlier, session.sign(key, mechanism):
                session.verify(mechanism, public, signature, MESSAGE)
            assert session.get(key, "LOCAL") == b"\1"
            assert outcome(session.wrap_padded, wrapping, key) == "KEY_UNEXTRACTABLE"
        assert session.wrap_padded(wrapping, archived) == archive


def allow_only_imports_by_admin(cluster):
    text = cluster.read("node-1/node.yaml")
    cluster.write("node-1/node.yaml", text.replace("revealDerivedKeys: [admin]", "importMasterKeys: [admin]"))
    cluster.start()


@pytest.mark.cluster(shared=False, nodes=1, start=False, prepare=allow_only_imports_by_admin)
@pytest.mark.slot_1("only slot 1 has master keys")
def test_master_key_rules_apply_to_every_interface(cluster, session):
    assert outcome(session.import_key, "CMS MK 4200", os.urandom(32)) == PROHIBITED
    session.import_key("ordinary", os.urandom(32))
    session.aes("CMS MK 4200")
    request = {"mechanism": "AES_CMAC", "data": "01"}
    assert cluster.call("/v1/keys/sign", request | {"key": "ordinary"})[0] == 200
    status, error = cluster.call("/v1/keys/sign", request | {"key": "CMS MK 4200"})
    assert status == 403 and "revealDerivedKeys" in str(error)
