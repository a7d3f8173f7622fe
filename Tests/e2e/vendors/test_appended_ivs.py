"""HSMs that append an IV of their own to AES-GCM output, as a Luna in FIPS mode does, are not faulty."""

import os

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from e2e.support.cryptoki import Buffer, Mechanism
from e2e.support.session import AES, FIRST_KEY, Session, software_encrypt

WITHOUT_IV = Mechanism("AES_GCM", (None, 0, 96, None, 0, 128))
# Nothing in this parameter says that the HSM will replace the IV.
IGNORED_IV = Mechanism("AES_GCM", (b"thirteen byte", 13, 104, None, 0, 128))
ROOM = Buffer(128)


def encrypt(session, how, key, data):
    session("C_EncryptInit", how, key)
    return session("C_Encrypt", data, ROOM)


def encrypt_in_parts(session, how, key, data):
    session("C_EncryptInit", how, key)
    return session("C_EncryptUpdate", data, ROOM) + session("C_EncryptFinal", ROOM)


def wrap(session, how, key, data):
    inner = session.create("", **AES, TOKEN=False, SENSITIVE=False, EXTRACTABLE=True, VALUE=data)
    wrapped = session("C_WrapKey", how, key, inner, ROOM)
    session("C_DestroyObject", inner)
    return wrapped


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""}, module_variables={"FAULTY_MODULE_GENERATES_IVS": "1"})
@pytest.mark.parametrize("how", [WITHOUT_IV, IGNORED_IV], ids=["without-iv", "ignored-iv"])
def test_every_call_succeeds_and_no_hsm_is_faulty(cluster, how):
    slot, value = cluster.add_partition("records"), os.urandom(32)
    with cluster.module() as module:
        session = Session(module, slot, "records")
        for label in "records", FIRST_KEY:
            key = session.create(label, **AES, VALUE=value, ENCRYPT=True, WRAP=True)
            # Every hundredth call is in the sample.
            for use in [encrypt] * 101 + [encrypt_in_parts] * 101 + [wrap] * 101:
                data = os.urandom(32)
                output = use(session, how, key, data)
                assert AESGCM(value).decrypt(output[-12:], output[:-12], None) == data
            assert session.encrypt(key) == software_encrypt(value)
    assert [endpoint["state"] for endpoint in cluster.json("endpoints", "list")] == ["in service"] * 2
