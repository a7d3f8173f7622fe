"""Requests that NSS answers unlike other modules."""

import pytest

from e2e.support.cryptoki import Buffer, Mechanism, Query, Words
from e2e.support.session import AES, BLOCK, outcome

pytestmark = [
    pytest.mark.needs("token"),
    pytest.mark.short,
    pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True),
]


def test_invalid_tag_and_counter_lengths_do_not_make_the_hsm_look_full(cluster):
    def gcm(bits):
        return Mechanism("AES_GCM", (bytes(12), 12, 96, None, 0, bits))

    def counter(bits):
        return Mechanism("AES_CTR", bits.to_bytes(8, "little") + bytes(16))

    with cluster.application() as session:
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, ENCRYPT=True)

        def encrypt(mechanism):
            session("C_EncryptInit", mechanism, key)
            session("C_Encrypt", BLOCK, Buffer(512))

        for mechanism in gcm(136), counter(0), counter(129):
            assert outcome(encrypt, mechanism) == "MECHANISM_PARAM_INVALID", mechanism
        for mechanism in gcm(128), counter(128):
            encrypt(mechanism)


def test_session_data_object_is_private(cluster):
    with cluster.application() as session:
        data = session.create("note", CLASS="CKO_DATA", TOKEN=False, VALUE=b"text")
        copy = session("C_CopyObject", data, {"LABEL": b"copy"}, Words())
        for handle in data, copy:
            assert session.get(handle, "VALUE") == b"text"
            assert session.flags(handle, "PRIVATE") == [True]
        session("C_Logout")
        assert session.find("note") == session.find("copy") == []


def test_token_pair_whose_public_key_has_fewer_uses_is_generated(cluster):
    public = {"TOKEN": True, "MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1", "VERIFY": True}
    private = {"TOKEN": True, "SIGN": True, "DECRYPT": True}
    with cluster.application() as session:
        mechanism = Mechanism("RSA_PKCS_KEY_PAIR_GEN")
        public, private = session("C_GenerateKeyPair", mechanism, public, private, Words(), Words())
        session.verify("SHA256_RSA_PKCS", public, session.use("Sign", "SHA256_RSA_PKCS", private))
        assert session.flags(public, "ENCRYPT") == [False]


def test_a_long_value_is_read_whole_although_nss_ignores_the_room_for_it(cluster):
    with cluster.application() as session:
        for length in 16, 1024, 1025, 30_000:
            value = bytes(index % 251 for index in range(length))
            stored = session.create("long", TOKEN=False, CLASS="CKO_DATA", VALUE=value)
            assert session("C_GetAttributeValue", stored, Query(["VALUE"], 32_768))["VALUE"] == value
