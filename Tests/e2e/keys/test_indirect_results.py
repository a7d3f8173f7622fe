"""A damaged master key on the last HSM also gives no wrong result by way of other keys."""

import hashlib
import hmac
import os

import pytest
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.keywrap import aes_key_unwrap

from e2e.keys.test_damaged_replicas import HSMS, create, damage
from e2e.keys.test_result_checks import RSA_KEY, USES
from e2e.support.cryptoki import Buffer, Mechanism, Query, TokenError, Words
from e2e.support.faults import reconfigure
from e2e.support.session import AES, BLOCK, SESSION_KEY, Session, outcome, software_encrypt

SERIAL = bytes(range(32))
OLD, NEW = "CMS MK 00", "CMS MK 01"
DAMAGED = [f"CMS MK 0{number}" for number in range(2, 6)]
# Too short for an HMAC with SHA-256, so its fingerprint needs C_DigestKey.
SECRET = SESSION_KEY | {"KEY_TYPE": "CKK_GENERIC_SECRET", "VALUE_LEN": 24, "SIGN": True, "SENSITIVE": True}

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def read_with_rsa(session, key):
    public = {"CLASS": "CKO_PUBLIC_KEY", "KEY_TYPE": "CKK_RSA", "TOKEN": False, "WRAP": True}
    modulus = RSA_KEY.public_key().public_numbers().n.to_bytes(256, "big")
    wrapping = session.create("", **public, MODULUS=modulus, PUBLIC_EXPONENT=b"\1\0\1")
    return RSA_KEY.decrypt(session("C_WrapKey", Mechanism("RSA_PKCS"), wrapping, key, Buffer(512)), padding.PKCS1v15())


def read_beside_value(session, key):
    """The check value, from a call that also asks for the sensitive value."""
    code, read = session.module.call("C_GetAttributeValue", session.handle, key, Query(["VALUE", "CHECK_VALUE"]))
    if code != "CKR_ATTRIBUTE_SENSITIVE":
        raise TokenError("C_GetAttributeValue", code)
    return read["CHECK_VALUE"]


@pytest.mark.cluster(vendors={"hsm-a": "", "hsm-b": "no-copy"})
def test_a_key_that_may_not_encrypt_is_compared_by_its_alternative_fingerprint(cluster):
    def derive(template):
        return session("C_DeriveKey", Mechanism("AES_ECB_ENCRYPT_DATA", (SERIAL, 32)), master, template, Words())

    def stored_mac():
        return session.use(
            "Sign", "SHA_1_HMAC", derive(SECRET | {"TOKEN": True, "LABEL": os.urandom(4).hex().encode()})
        )

    value = software_encrypt(create(cluster, [NEW])[NEW], SERIAL)[:24]
    triple_des = SESSION_KEY | {"KEY_TYPE": "CKK_DES3", "ENCRYPT": False, "DECRYPT": True}
    del triple_des["VALUE_LEN"]
    uses = {
        lambda: session.get(derive(SECRET), "CHECK_VALUE"): hashlib.sha1(value).digest()[:3],
        lambda: read_beside_value(session, derive(SECRET)): hashlib.sha1(value).digest()[:3],
        lambda: read_with_rsa(session, derive(SESSION_KEY | {"ENCRYPT": False, "SENSITIVE": True})): value[:16],
        lambda: bytes(byte | 1 for byte in read_with_rsa(session, derive(triple_des))): bytes(b | 1 for b in value),
        stored_mac: hmac.digest(value, BLOCK, "sha1"),
    }
    # Only compared results are returned under this setting.
    reconfigure(cluster, resultChecks={"masterKeys": "required"})
    with cluster.application() as session:
        master = session.key(NEW)
        assert [use() for use in uses] == list(uses.values())
        cluster.order("hsm-b", "C_DigestInit 0x70", "C_DecryptInit 0x70")
        assert {outcome(use) for use in uses} == {"DEVICE_ERROR"}
        cluster.order("hsm-b", "C_DeriveKey corrupt")
        assert {outcome(use) for use in uses} == {"DEVICE_ERROR"}


@pytest.mark.cluster(vendors={"hsm-a": "", "hsm-b": "no-copy"})
def test_a_wrong_derivation_is_corrected_before_the_key_is_wrapped(cluster):
    def wrap():
        derivation, template = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), SESSION_KEY | {"ENCRYPT": False}
        key = session("C_DeriveKey", derivation, session.key(NEW), template, Words())
        assert read_with_rsa(session, key) == software_encrypt(value)

    value = create(cluster, [NEW])[NEW]
    with cluster.application() as session:
        wrap()
        cluster.order("hsm-a", "C_DeriveKey corrupt once")
        assert [outcome(wrap) for _ in range(3)] == ["OK"] * 3


def test_a_slow_hsm_stores_a_key_without_a_fingerprint(cluster):
    value = software_encrypt(create(cluster, [NEW])[NEW], SERIAL)[:24]
    reconfigure(cluster, routing={"deadline": "10s"})
    with cluster.application() as session:
        for hsm in HSMS:
            cluster.order(hsm, "C_DigestInit 0x70", "C_DeriveKey delay=1200")
        derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (SERIAL, 32))
        key = session("C_DeriveKey", derivation, session.key(NEW), SECRET | {"TOKEN": True}, Words())
        assert session.use("Sign", "SHA_1_HMAC", key) == hmac.digest(value, BLOCK, "sha1")


def test_a_proof_on_one_hsm_does_not_cover_wrapping_on_another(cluster):
    value = create(cluster, [NEW])[NEW]
    damage(cluster, ("hsm-a", NEW))
    with cluster.application() as session:
        derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
        key = session("C_DeriveKey", derivation, session.key(NEW), SESSION_KEY | {"ENCRYPT": True}, Words())
        # Only hsm-b can compute the key's fingerprint, and only hsm-a can wrap it.
        cluster.order("hsm-a", "C_Encrypt 0x68", "C_DigestInit 0x70")
        cluster.order("hsm-b", "C_WrapKey 0x30")
        assert outcome(read_with_rsa, session, key) == "DEVICE_ERROR"
        cluster.order("hsm-b")
        assert read_with_rsa(session, key) == software_encrypt(value)


@pytest.mark.parametrize("absence", ["failing", pytest.param("drained", marks=pytest.mark.long)])
def test_every_master_key_behind_a_result_is_proved(cluster, absence):
    def derive(label, template):
        return session("C_DeriveKey", Mechanism("AES_ECB_ENCRYPT_DATA", (SERIAL, 32)), keys[label], template, Words())

    def value(label, length):
        return software_encrypt(values[label], SERIAL)[:length]

    def wrap(label):
        wrapped = session.wrap(derive(OLD, SESSION_KEY | {"WRAP": True}), derive(label, SESSION_KEY))
        assert aes_key_unwrap(value(OLD, 16), wrapped) == value(label, 16)

    def check_value(label):
        assert session.get(derive(label, SECRET), "CHECK_VALUE") == hashlib.sha1(value(label, 24)).digest()[:3]

    def check_value_with_hidden_value(label):
        assert read_beside_value(session, derive(label, SECRET)) == hashlib.sha1(value(label, 24)).digest()[:3]

    def export(label):
        assert read_with_rsa(session, keys[label]) == values[label]

    def store(label):
        key = derive(label, SECRET | {"TOKEN": True, "LABEL": f"from {label}".encode()})
        assert session.use("Sign", "SHA_1_HMAC", key) == hmac.digest(value(label, 24), BLOCK, "sha1")

    slot = cluster.add_partition("cms", "--allow-export")
    values = {label: os.urandom(32) for label in [OLD, NEW, *DAMAGED]}
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        for label, secret in values.items():
            session.create(label, **AES, **USES, EXTRACTABLE=True, VALUE=secret)
    damage(cluster, *(("hsm-a", label) for label in DAMAGED))
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        keys = {label: session.key(label) for label in values}
        uses = [wrap, check_value, check_value_with_hidden_value]
        if absence == "drained":
            cluster.cli("endpoints", "drain", "hsm-b", "--yes")
            uses.append(export)
        else:
            # It can still receive a new token key.
            cluster.order("hsm-b", "C_DeriveKey 0x30")
            cluster.order("hsm-a", "C_DigestInit 0x70")
            uses.append(store)
        for use, label in zip(uses, DAMAGED, strict=False):
            use(NEW)
            assert outcome(use, label) == "DEVICE_ERROR"
