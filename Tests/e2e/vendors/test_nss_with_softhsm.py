"""A SoftHSM token that joins an NSS token receives its keys, and changes none of its results."""

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.keywrap import aes_key_wrap, aes_key_wrap_with_padding

from e2e.support.commands import wait_for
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


@pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True, change=with_two_sources)
def test_keys_that_were_wrapped_with_either_padding_can_be_unwrapped(cluster):
    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, VALUE=BLOCK, WRAP=True, UNWRAP=True)

        def wrap():
            session.find("wrapping")
            key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
            return session("C_WrapKey", PADDED, wrapping, key, Buffer(64))

        def use(wrapped, **more):
            key = session("C_UnwrapKey", PADDED, wrapping, wrapped, AES | {"ENCRYPT": True} | more, Words())
            assert session.encrypt(key) == software_encrypt(BLOCK)

        usual, other, invalid = wrap(), aes_key_wrap_with_padding(BLOCK, BLOCK), bytes(32)
        add(cluster, "soft")
        # An HSM that has never wrapped a key for the cluster is not needed to reject one.
        serve_from(cluster, "hsm-a", ["soft"])
        session.find("wrapping")
        assert outcome(use, invalid) == "WRAPPED_KEY_INVALID"
        serve_from(cluster, "soft", [])
        assert "removalWarning" not in cluster.endpoint("soft")
        removal = cluster.cli("endpoints", "remove", "hsm-a", "--force", "--yes")
        assert "warning: Without hsm-a, CKM_AES_KEY_WRAP_PAD moves to soft" in removal.stderr
        assert wrap() == other != usual
        add(cluster, "nss")
        assert wrap() == usual
        for wrapped in usual, other:
            use(wrapped)
            use(wrapped, TOKEN=True, VALUE_LEN=len(BLOCK))
        assert outcome(use, invalid) == "WRAPPED_KEY_INVALID"
        assert {cluster.endpoint(name)["state"] for name in ("soft", "nss")} == {"in service"}
        serve_from(cluster, "soft", ["nss"])
        session.find("wrapping")
        assert [outcome(use, wrapped) for wrapped in (usual, other)] == ["DEVICE_ERROR", "OK"]
        serve_from(cluster, "nss", ["soft"])
        session.find("wrapping")
        assert [outcome(use, wrapped) for wrapped in (usual, other)] == ["OK", "DEVICE_ERROR"]


@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": "no-aes192"}, change=with_two_sources)
def test_removal_names_the_keys_whose_padding_it_changes(cluster):
    def wrap(wrapping):
        session.find("a search waits for the directory")
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
        return session("C_WrapKey", PADDED, wrapping, key, Buffer(64))

    add(cluster, "nss")
    cluster.cli("endpoints", "qualify", "hsm-b", "--key-type=aes192", ok=None)
    with cluster.application() as session:
        keys = [session.aes(label, VALUE_LEN=length, WRAP=True) for label, length in [("kept", 16), ("moved", 24)]]
        session.aes("cipher", VALUE_LEN=24, ENCRYPT=True)
        before = [*map(wrap, keys)]
        assert [name for name in ("hsm-a", "hsm-b", "nss") if "removalWarning" in cluster.endpoint(name)] == ["hsm-a"]
        warning = "Without hsm-a, CKM_AES_KEY_WRAP_PAD may pad keys differently under 'moved' in partition default."
        assert warning in cluster.cli("endpoints", "drain", "hsm-a", "--yes").stderr
        assert warning in cluster.json("endpoints", "remove", "hsm-a", "--yes")["removalWarning"]
        assert [wrap(key) == wrapped for key, wrapped in zip(keys, before, strict=True)] == [True, False]
        cluster.json("endpoints", "enable", "hsm-a")
        wait_for("the usual padding", lambda: outcome(wrap, keys[1]) == "OK" and wrap(keys[1]) == before[1])


@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "primus-import-only"}, change=with_two_sources)
def test_hsm_that_wraps_no_keys_does_not_choose_the_padding(cluster):
    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, TOKEN=False, VALUE=BLOCK, WRAP=True, UNWRAP=True)
        add(cluster, "nss")
        session.find("a search waits for the directory")
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
        for wrapped in session("C_WrapKey", PADDED, wrapping, key, Buffer(64)), aes_key_wrap_with_padding(BLOCK, BLOCK):
            copy = session("C_UnwrapKey", PADDED, wrapping, wrapped, AES | {"ENCRYPT": True}, Words())
            assert session.encrypt(copy) == software_encrypt(BLOCK)
    assert "CKM_AES_KEY_WRAP_PAD depend on nss" in causes(cluster, "uses-refused")


@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": "no-export"}, change=with_two_sources)
def test_status_knows_that_the_remaining_hsm_with_the_padding_wraps_no_keys(cluster):
    def answer(question):
        return cluster.status()["availability"][question]["detail"]

    add(cluster, "nss")
    assert "losing hsm-a would stop calls with CKM_AES_KEY_WRAP_PAD" in answer("nextFailure")
    cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
    assert "serves calls with CKM_AES_KEY_WRAP_PAD that wrap" in answer("useKeys")
    with cluster.application() as session:
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, WRAP=True, EXTRACTABLE=True)
        assert outcome(session, "C_WrapKey", PADDED, key, key, Buffer(64)) == "KEY_NOT_WRAPPABLE"


@NSS
def test_key_that_cannot_reach_the_usual_hsms_wraps_with_the_padding_of_its_own(cluster):
    with cluster.application() as session:
        base = session.create("base", **AES, VALUE=BLOCK, WRAP=True, UNWRAP=True, DERIVE=True)
        add(cluster, "soft")
        # The only replica that could be copied is lost.
        cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
        add(cluster, "nss")
        assert [one["endpoint"] for one in cluster.json("keys", "show", "base")["replicas"]] == ["soft"]
        assert "under 'base' in partition default may give another format" in causes(cluster, "uses-refused")
        session.find("base")
        key = session.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
        how, template = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), AES | {"WRAP": True, "UNWRAP": True}
        derived = session("C_DeriveKey", how, base, template | {"VALUE_LEN": 16}, Words())
        for wrapping, value in (base, BLOCK), (derived, software_encrypt(BLOCK)):
            wrapped = session("C_WrapKey", PADDED, wrapping, key, Buffer(64))
            assert wrapped == aes_key_wrap_with_padding(value, BLOCK)
            copy = session("C_UnwrapKey", PADDED, wrapping, wrapped, AES | {"ENCRYPT": True}, Words())
            assert session.encrypt(copy) == software_encrypt(BLOCK)
            assert outcome(session, "C_UnwrapKey", PADDED, wrapping, bytes(32), AES, Words()) == "WRAPPED_KEY_INVALID"


@NSS
def test_unwrapped_key_is_not_truncated(cluster):
    with cluster.application() as session:
        wrapping = session.create("wrapping", **AES, VALUE=BLOCK, UNWRAP=True)

        def unwrap(length, is_stored):
            template = AES | {"TOKEN": is_stored, "ENCRYPT": True, "VALUE_LEN": length}
            wrapped = aes_key_wrap(BLOCK, DIGEST)
            return session("C_UnwrapKey", Mechanism("AES_KEY_WRAP"), wrapping, wrapped, template, Words())

        for is_stored in False, True:
            assert session.encrypt(unwrap(32, is_stored)) == software_encrypt(DIGEST)
            assert [outcome(unwrap, length, is_stored) for length in (16, 24)] == ["WRAPPED_KEY_LEN_RANGE"] * 2


@NSS
def test_default_of_derivation_is_read_on_every_route(cluster):
    add(cluster, "soft")
    with cluster.application() as session:
        for name in "hsm-a", "soft":
            serve_from(cluster, name, ["hsm-a", "soft"])
            session.find("any")
            key = session("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16}, Words())
            assert session.flags(key, "DERIVE") == [True], name
