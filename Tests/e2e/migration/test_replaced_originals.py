"""An application replaces an original that serves as a replica, and the HSM gives the new key the same handle."""

import os
from collections import Counter

import pytest
from cryptography.hazmat.primitives import hmac
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from e2e.migration.estate import CBC, KEY, attempt, differences, direct, encrypt_cbc, only, report, secret
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import BLOCK, P256, outcome, software_encrypt

LOCKED = {"EXTRACTABLE": False, "MODIFIABLE": False}
PEER = ec.generate_private_key(ec.SECP256R1())

pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(["hsm-a", "hsm-b"], "no-check-value")),
]


def point_of(key):
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def agree(session, key):
    point = point_of(PEER)
    how = Mechanism("ECDH1_DERIVE", ("CKD_NULL", 0, None, len(point), point))
    template = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_GENERIC_SECRET", "VALUE_LEN": 32, "TOKEN": False}
    derived = session("C_DeriveKey", how, key, template | {"SENSITIVE": False, "EXTRACTABLE": True}, Words())
    value = session.get(derived, "VALUE")
    session("C_DestroyObject", derived)
    return value


def encrypt_in_parts(session, key):
    session("C_EncryptInit", CBC, key)
    return session("C_EncryptUpdate", BLOCK, Buffer(64)) + session("C_EncryptFinal", Buffer(64))


def mac(session, key):
    return session.use("Sign", "SHA256_HMAC", key)


USES = {
    "ecdh": agree,
    "ecb": lambda session, key: session.encrypt(key),
    "cbc": encrypt_cbc,
    "parts": encrypt_in_parts,
    "derive": lambda session, key: session.derive(key),
    "hmac": mac,
}


def store(token, label, has_public_half=True, attributes=LOCKED):
    """Creates a new key for the use with this name, and returns the right result."""
    value = os.urandom(32)
    if label == "ecdh":
        key = ec.generate_private_key(ec.SECP256R1())
        common = {"KEY_TYPE": "CKK_EC", "EC_PARAMS": P256, "ID": b"ecdh"}
        if has_public_half and not token.find(label):
            token.create(label, CLASS="CKO_PUBLIC_KEY", EC_POINT=b"\4\x41" + point_of(key), **common)
        private = {"VALUE": key.private_numbers().private_value.to_bytes(32), "SIGN": False, "DERIVE": True}
        token.create(label, CLASS="CKO_PRIVATE_KEY", **common | private | KEY | attributes)
        return PEER.exchange(ec.ECDH(), key.public_key())
    if label == "hmac":
        secret(token, label, value, KEY_TYPE="CKK_GENERIC_SECRET", **only("SIGN", "VERIFY"), **LOCKED)
        (expected := hmac.HMAC(value, SHA256())).update(BLOCK)
        return expected.finalize()
    secret(token, label, value, **only("ENCRYPT", "DERIVE"), **LOCKED)
    return software_encrypt(value, bytes(16) if label in ("cbc", "parts") else BLOCK)


def find(session, label):
    return session.key(label, CLASS="CKO_PRIVATE_KEY" if label == "ecdh" else "CKO_SECRET_KEY")


def test_key_without_a_check_value_is_proved_after_each_call(cluster):
    with direct(cluster, "hsm-a") as token:
        right = {label: store(token, label) for label in USES}
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with cluster.application() as session:
        keys = {label: find(session, label) for label in USES}
        for label, use in USES.items():
            assert use(session, keys[label]) == right[label], label
        assert outcome(session.verify, "SHA256_HMAC", keys["hmac"], bytes(32)) == "SIGNATURE_INVALID"

        # A round takes two derivations and four encryptions, and no search. The rest is room for routine checks.
        before = len(cluster.calls("hsm-a"))
        for label in ("ecb", "cbc", "ecdh") * 50:
            assert USES[label](session, keys[label]) == right[label], label
        calls = Counter(cluster.calls("hsm-a")[before:])
        assert calls["C_FindObjectsInit"] < 50 and calls["C_DeriveKey"] < 150 and calls["C_Encrypt"] < 250, calls

        results = {}
        for label, use in USES.items():
            with direct(cluster, "hsm-a") as token:
                token("C_DestroyObject", find(token, label))
                store(token, label)
            # The comparison uses the new key in the token host, which must not make it pass for the old one.
            if label == "ecb":
                cluster.json("keys", "adopt", "--endpoint", "hsm-a")
            results[label] = [attempt(use, session, keys[label]) for _ in range(3)]
        assert results == dict.fromkeys(USES, [None] * 3)
        assert outcome(session.verify, "SHA256_HMAC", keys["hmac"], right["hmac"]) not in ("OK", "SIGNATURE_INVALID")
    assert "fault" not in cluster.endpoint("hsm-a")


@pytest.mark.parametrize("attributes", [LOCKED, {"EXTRACTABLE": True}], ids=["locked", "extractable"])
def test_key_that_only_derives_needs_no_public_half(cluster, attributes):
    with direct(cluster, "hsm-a") as token:
        right = store(token, "ecdh", has_public_half=False, attributes=attributes)
    (adopted,) = report(cluster, "adopt", "hsm-a", "--allow-single-replica")["objects"]
    assert len(adopted["object"]["replicas"]) == 1 + attributes["EXTRACTABLE"]
    report(cluster, "compare", "hsm-a", "--ignore", "CKA_EXTRACTABLE")
    with cluster.application() as session:
        key = find(session, "ecdh")
        assert agree(session, key) == right
        with direct(cluster, "hsm-a") as token:
            token("C_DestroyObject", find(token, "ecdh"))
            store(token, "ecdh", has_public_half=False, attributes=attributes)
        assert attempt(agree, session, key) == (right if attributes["EXTRACTABLE"] else None)
    found = differences(report(cluster, "compare", "hsm-a", "--ignore", "CKA_EXTRACTABLE", ok=False))
    assert found == {"ecdh": ["value"]}


@pytest.mark.cluster(nodes=1, vendors=None, endpoints=["hsm-a", "hsm-b"])
def test_drain_knows_of_an_original_that_has_just_been_replaced(cluster):
    value = os.urandom(32)
    for name in cluster.tokens:
        with direct(cluster, name) as token:
            secret(token, "cloned", value, **LOCKED)
    report(cluster, "adopt", "hsm-a")
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key("cloned"))
        secret(token, "cloned", os.urandom(32), **LOCKED)
    assert "last working replica of" in (refusal := cluster.cli("endpoints", "drain", "hsm-b", ok=False).text)
    assert "cloned" in refusal
