"""The habits of opencryptoki's software token."""

import time

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from e2e.makes.calls import compute
from e2e.makes.scenario import ROTATION_SECONDS
from e2e.makes.variants import PAIRS, RSA1024
from e2e.support.cryptoki import SOFTHSM, Buffer, Mechanism, Words
from e2e.support.session import AES, BLOCK, outcome
from e2e.vendors.test_qualification import qualify

pytestmark = [
    pytest.mark.short,
    pytest.mark.needs("token"),
    pytest.mark.cluster(shared=True, nodes=1, endpoints=["hsm-a"], hsm="opencryptoki", key=False),
]

VALUE = bytes(range(16))
CBC = Mechanism("AES_CBC_PAD", VALUE)


def decrypt_at_once(session, key, text):
    return compute(session, "Decrypt", CBC, key, text)


def decrypt_in_parts(session, key, text):
    session("C_DecryptInit", CBC, key)
    return session("C_DecryptUpdate", text, Buffer(512)) + session("C_DecryptFinal", Buffer(512))


@pytest.mark.parametrize("decrypt", [decrypt_at_once, decrypt_in_parts])
def test_padding_of_an_impossible_length_is_invalid(cluster, decrypt):
    def ending_with(byte):
        return Cipher(algorithms.AES(VALUE), modes.CBC(VALUE)).encryptor().update(BLOCK * 3 + bytes([byte]) * 16)

    cluster.await_service()
    with cluster.application() as session:
        key = session("C_CreateObject", AES | {"VALUE": VALUE, "DECRYPT": True}, Words())
        for byte in 0, 17, 48, 0x77:
            assert outcome(decrypt, session, key, ending_with(byte)) == "ENCRYPTED_DATA_INVALID", byte
        for byte in 1, 15, 16:
            assert decrypt(session, key, ending_with(byte)) == BLOCK * 3 + bytes([byte]) * (16 - byte)


@pytest.mark.parametrize("extractable", [False, True])
def test_generated_key_stays_unmodifiable(cluster, extractable):
    cluster.await_service()
    with cluster.application() as session:
        template = {"TOKEN": False, "SENSITIVE": True, "EXTRACTABLE": extractable, "DECRYPT": False}
        # The first generation creates the storage key, without which a key is not restored from its package.
        for _ in range(2):
            key = session.aes(**template, ENCRYPT=True, MODIFIABLE=False)
            for change in {"DECRYPT": True}, {"LABEL": b"other"}:
                assert outcome(session, "C_SetAttributeValue", key, change) == "ATTRIBUTE_READ_ONLY"
            assert len(session.encrypt(key)) == len(BLOCK)


def test_imported_session_key_can_become_a_token_key(cluster):
    cluster.await_service()
    with cluster.application() as session:
        key = session("C_CreateObject", AES | {"VALUE": VALUE, "ENCRYPT": True}, Words())
        stored = session("C_CopyObject", key, {"TOKEN": True, "LABEL": b"stored"}, Words())
        assert session.encrypt(stored) == session.encrypt(key)


def test_oaep_label_is_still_there_when_the_module_reads_it(cluster):
    label = b"label" * 8
    mechanism = Mechanism("RSA_PKCS_OAEP", ("CKM_SHA_1", "CKG_MGF1_SHA1", 1, label, len(label)))
    cluster.await_service()
    with cluster.application() as session:
        key = RSA1024.supply(session, TOKEN=False)
        text = key.public.encrypt(BLOCK, padding.OAEP(padding.MGF1(hashes.SHA1()), hashes.SHA1(), label))
        assert compute(session, "Decrypt", mechanism, key.handle, text) == BLOCK


def softhsm_options(cluster):
    variables = [f"--environment={name}={value}" for name, value in cluster.create_token("soft").items()]
    return ["--module", SOFTHSM, "--token", "pkcs11:token=soft", "--pin-file", cluster.pin_file("soft"), *variables]


def test_qualify_predicts_that_softhsm_cannot_send_it_private_keys(cluster):
    cluster.await_service()
    steps = {step["name"]: step for step in qualify(cluster, *softhsm_options(cluster), types=["aes128"])["steps"]}
    assert steps["exchange with hsm-a"]["outcome"] == "restricted"
    assert "private keys cannot be copied" in steps["exchange with hsm-a"]["detail"]


@pytest.mark.long
@pytest.mark.cluster(shared=False, endpoints=["hsm-a", "hsm-b"])
def test_added_softhsm_takes_no_hash_from_generated_pairs(cluster):
    mechanism = Mechanism("RSA_PKCS_OAEP", ("CKM_SHA256", "CKG_MGF1_SHA256", 1, None, 0))
    scheme = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
    cluster.await_service()
    cluster.json("endpoints", "add", "soft", *softhsm_options(cluster))
    cluster.await_service()
    with cluster.application() as session:
        for _ in range(30):
            key = RSA1024.generate(session, TOKEN=False)
            assert compute(session, "Decrypt", mechanism, key.handle, key.public.encrypt(BLOCK, scheme)) == BLOCK
            key.destroy(session)
            time.sleep(ROTATION_SECONDS)


@pytest.mark.long
@pytest.mark.cluster(shared=False, endpoints=["hsm-a", "hsm-b"])
def test_key_with_which_no_hsm_signs_is_not_called_unextractable(cluster):
    cluster.await_service()
    with cluster.application() as session:
        p256 = next(pair for pair in PAIRS if pair.name == "p256")
        assert outcome(p256.supply, session, TOKEN=True) == "MECHANISM_INVALID"
