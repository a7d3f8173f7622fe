"""A SoftHSM token that joins an NSS token receives its keys, and changes none of its results."""

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils

from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, P256, outcome, software_encrypt
from e2e.vendors.test_capabilities import causes
from e2e.vendors.test_defaults import add, serve_from

pytestmark = [pytest.mark.needs("token"), pytest.mark.short]
NSS = pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True)
DIGEST = bytes(range(32))
PADDED = Mechanism("AES_KEY_WRAP_PAD")


def with_two_sources(_, configuration):
    configuration["replicas"] = {"minimum": 1, "sources": 2}


@pytest.mark.cluster(nodes=1, vendors={"hsm-a": ""}, change=with_two_sources)
def test_ec_key_that_nss_has_received_is_passed_on(cluster):
    private = ec.generate_private_key(ec.SECP256R1())
    value = private.private_numbers().private_value.to_bytes(32, "big")
    add(cluster, "nss")
    with cluster.application() as session:
        template = {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_EC", "EC_PARAMS": P256, "VALUE": value, "SIGN": True}
        key = session.create("signer", **template)
        cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
        cluster.create_token("soft")
        cluster.json("endpoints", "add", "soft", *cluster.definition("soft", "soft"))
        serve_from(cluster, "soft", ["nss"])
        session.key("signer")
        signature = session.use("Sign", "ECDSA", key, DIGEST)
    halves = (int.from_bytes(half, "big") for half in (signature[:32], signature[32:]))
    algorithm = ec.ECDSA(utils.Prehashed(hashes.SHA256()))
    private.public_key().verify(utils.encode_dss_signature(*halves), DIGEST, algorithm)


@NSS
@pytest.mark.parametrize("is_stored", [True, False], ids=["token", "session"])
def test_added_hsm_does_not_change_the_padding_of_wrapped_keys(cluster, is_stored):
    def answer(question):
        return cluster.status()["availability"][question]["detail"]

    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, TOKEN=is_stored, VALUE=BLOCK, WRAP=True, UNWRAP=True)

        def wrap():
            key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
            return session("C_WrapKey", PADDED, wrapping, key, Buffer(64))

        before = wrap()
        add(cluster, "soft")
        session.find("wrapping")
        assert [wrap() for _ in range(5)] == [before] * 5
        key = session("C_UnwrapKey", PADDED, wrapping, before, AES | {"ENCRYPT": True}, Words())
        assert session.encrypt(key) == software_encrypt(BLOCK)
        assert "CKM_AES_KEY_WRAP_PAD depend on hsm-a, because soft" in causes(cluster, "uses-refused")
        assert "losing hsm-a would stop calls with CKM_AES_KEY_WRAP_PAD" in answer("nextFailure")
        serve_from(cluster, "soft", ["hsm-a"])
        session.find("wrapping")
        assert outcome(wrap) == "DEVICE_ERROR"
        assert "no working HSM serves calls with CKM_AES_KEY_WRAP_PAD" in answer("useKeys")


@NSS
def test_default_of_derivation_is_read_on_every_route(cluster):
    add(cluster, "soft")
    with cluster.application() as session:
        for name in "hsm-a", "soft":
            serve_from(cluster, name, ["hsm-a", "soft"])
            session.find("any")
            key = session("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16}, Words())
            assert session.flags(key, "DERIVE") == [True], name
