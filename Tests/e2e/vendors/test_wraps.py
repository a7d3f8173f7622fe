"""C_WrapKey with a key that only some makes can hold."""

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap, aes_key_wrap_with_padding

from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_WRAP, outcome
from e2e.vendors.cms import attempt
from e2e.vendors.test_defaults import add, serve_from
from e2e.vendors.test_own_objects import DES_CIPHERTEXT, DES_KEY, DES_PLAINTEXT, TRIPLE_DES
from e2e.vendors.test_policies import TWO, hsms

pytestmark = [pytest.mark.needs("token"), pytest.mark.short]
PADDED = Mechanism("AES_KEY_WRAP_PAD")


def one_replica(_, configuration):
    configuration["replicas"] = {"minimum": 1}


def add_model(cluster, name, rules):
    cluster.create_token(name)
    cluster.rules[name] = rules
    cluster.order(name, "firmware 7")
    cluster.json("endpoints", "add", name, *cluster.definition(name, name))
    cluster.await_service()


def triple_des_keys(cluster, session):
    cluster.json("partitions", "change", "default", "--allow-export", "true")
    template = TRIPLE_DES | {"VALUE": DES_KEY, "EXTRACTABLE": True, "DECRYPT": True}
    return [session.create("triple", **template | {"TOKEN": is_stored}) for is_stored in (True, False)]


@hsms({"hsm-a": "luna no-des3"}, change=one_replica)
def test_generated_public_key_wraps_a_key_of_another_make(cluster, capfd):
    add_model(cluster, "other", "luna")
    with cluster.application() as session:

        def pair(wraps):
            public = {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1", "WRAP": wraps}
            private = {"UNWRAP": True, "DECRYPT": True}
            return session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words())

        def wrap(public, key):
            return session("C_WrapKey", Mechanism("RSA_PKCS"), public, key, Buffer(512))

        (public, private), (restricted, _) = pair(True), pair(False)
        for key in triple_des_keys(cluster, session):
            wrapped = wrap(public, key)
            assert session.use("Decrypt", "RSA_PKCS", private, wrapped) == DES_KEY
            assert outcome(wrap, restricted, key) == "KEY_FUNCTION_NOT_PERMITTED"
        template = TRIPLE_DES | {"TOKEN": False}
        assert outcome(session, "C_UnwrapKey", Mechanism("RSA_PKCS"), private, wrapped, template, Words()) != "OK"
    assert "A session key of this call cannot leave hsm-a" in capfd.readouterr().err


@hsms({"hsm-a": "no-aes192"}, change=one_replica)
def test_keys_without_a_common_hsm_are_not_called_missing(cluster, capfd):
    add_model(cluster, "other", "no-des3")
    for name in "hsm-a", "other":
        attempt(cluster, "endpoints", "qualify", name, "--key-type=aes192", "--key-type=des-ede3")
    with cluster.application() as session:
        wrapping, key = session.aes("wrapping", VALUE_LEN=24, WRAP=True), triple_des_keys(cluster, session)[0]
        assert outcome(session, "C_WrapKey", KEY_WRAP, wrapping, key, Buffer(64)) == "KEY_NOT_WRAPPABLE"
        wrapping = session.create("created", **AES, TOKEN=False, VALUE=DES_KEY, WRAP=True)
        key = session.create("created", **TRIPLE_DES | {"TOKEN": False, "VALUE": DES_KEY, "EXTRACTABLE": True})
        assert outcome(session, "C_WrapKey", KEY_WRAP, wrapping, key, Buffer(64)) == "KEY_NOT_WRAPPABLE"
    assert "has accepted all keys of this call: they are on other; hsm-a" in capfd.readouterr().err


@hsms(dict.fromkeys(TWO, "no-aes192") | {"hsm-c": "no-rsa1024"})
def test_generated_keys_without_a_common_hsm_get_a_definite_error(cluster, capfd):
    with cluster.application() as session:
        template = {"MODULUS_BITS": 1024, "PUBLIC_EXPONENT": b"\1\0\1", "WRAP": True}
        public, _ = session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), template, {}, Words(), Words())

        def wrap(key):
            return outcome(session, "C_WrapKey", Mechanism("RSA_PKCS"), public, key, Buffer(128))

        longer, shorter = (session.aes(TOKEN=False, VALUE_LEN=length, EXTRACTABLE=True) for length in (24, 16))
        assert [wrap(longer), wrap(shorter)] == ["KEY_NOT_WRAPPABLE", "OK"]
        assert "no available HSM has accepted all keys of this call" in capfd.readouterr().err
        # The HSMs that can hold both keys are only absent.
        serve_from(cluster, "hsm-c", list(TWO))
        session.find("a search waits for the directory")
        assert wrap(shorter) == "DEVICE_ERROR"


@hsms({"hsm-a": "no-des3 no-aes192"}, change=one_replica)
def test_other_make_wraps_with_the_usual_padding(cluster):
    add(cluster, "nss")
    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, VALUE=BLOCK, WRAP=True, UNWRAP=True)
        for key in triple_des_keys(cluster, session):
            wrapped = session("C_WrapKey", PADDED, wrapping, key, Buffer(64))
            assert wrapped == aes_key_wrap_with_padding(BLOCK, DES_KEY)
        for is_stored in False, True:
            template = TRIPLE_DES | {"TOKEN": is_stored, "DECRYPT": True}
            key = session("C_UnwrapKey", PADDED, wrapping, wrapped, template, Words())
            assert session.use("Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) == DES_PLAINTEXT
        wrapping = session.create("longer", **AES, TOKEN=False, VALUE=DES_KEY, WRAP=True)
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
        assert session("C_WrapKey", PADDED, wrapping, key, Buffer(64)) == aes_key_wrap_with_padding(DES_KEY, BLOCK)


@pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True, change=one_replica)
def test_wrap_that_would_change_the_padding_names_its_cause(cluster, capfd):
    cluster.control_file(1, "hsm-a").write_text("vendor no-des3\n")
    add(cluster, "soft")
    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, VALUE=BLOCK, WRAP=True)
        for key in triple_des_keys(cluster, session):
            assert outcome(session, "C_WrapKey", PADDED, wrapping, key, Buffer(64)) == "MECHANISM_INVALID"
    assert "the format of the result would change" in capfd.readouterr().err


@hsms({"hsm-a": ""}, change=one_replica)
def test_refused_wrap_goes_to_another_hsm_whatever_gave_the_key_its_uses(cluster):
    add_model(cluster, "other", "no-export")
    with cluster.application() as session:

        def create(**template):
            return session("C_CreateObject", AES | {"VALUE": BLOCK, "EXTRACTABLE": True} | template, Words())

        cluster.order("hsm-a", "C_CreateObject busy")
        allowed = create(ALLOWED_MECHANISMS=(0x2109).to_bytes(8, "little"))
        keys = [create(), allowed, session("C_CopyObject", create(WRAP=False), {"WRAP": True}, Words())]
        restricted = create(WRAP=False)
        cluster.order("hsm-a")
        assert [session.wrap(key, key) for key in keys] == [aes_key_wrap(BLOCK, BLOCK)] * 3
        assert outcome(session.wrap, restricted, keys[0]) == "KEY_FUNCTION_NOT_PERMITTED"
