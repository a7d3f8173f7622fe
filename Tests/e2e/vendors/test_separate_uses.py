"""Some HSMs refuse a key that both wraps and decrypts."""

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, KEY_GENERATION, outcome, software_encrypt
from e2e.vendors.cms import BLOCK, attempt, connect
from e2e.vendors.test_capabilities import causes
from e2e.vendors.test_defaults import serve_from
from e2e.vendors.test_policies import THREE, TWO, hsms
from e2e.vendors.test_wraps import add_model

pytestmark = pytest.mark.short
RULE = "no-wrap-decrypt"


def default_keys(cluster, cms):
    cluster.json("keys", "generate", "from-cli", "--type=aes256")
    generated = cms("C_GenerateKey", KEY_GENERATION, AES | {"TOKEN": True, "VALUE_LEN": 16}, Words())
    imported = cms("C_CreateObject", AES | {"TOKEN": True, "VALUE": BLOCK}, Words())
    assert cms.encrypt(imported, BLOCK) == software_encrypt(BLOCK, BLOCK)
    return cms.key("from-cli"), generated, imported


@hsms(TWO | {"hsm-b": RULE})
def test_default_uses_omit_wrapping_if_a_replica_needs_such_an_hsm(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]
    both = AES | {"TOKEN": True, "VALUE_LEN": 16, "WRAP": True, "DECRYPT": True}
    assert outcome(cms, "C_GenerateKey", KEY_GENERATION, both, Words()) == "ACTION_PROHIBITED"
    assert "hsm-b: it refuses keys that both wrap and decrypt" in cluster.read("node-1/log")


@hsms(THREE | {"hsm-c": RULE})
def test_third_hsm_changes_no_default_and_is_said_not_to_hold_such_keys(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True] * 4
    wait_for("the condition", lambda: "refuses keys that both wrap and decrypt" in causes(cluster, "keys-unsupported"))
    assert not cluster.endpoint_status("hsm-c").get("missingKeys")
    exception = "Too few working HSMs accept secret keys that both wrap and decrypt"
    assert exception not in cluster.status()["availability"]["createKeys"]["detail"]
    cluster.json("endpoints", "drain", "hsm-b")
    assert exception in cluster.status()["availability"]["createKeys"]["detail"]


@hsms(THREE | {"hsm-b": RULE, "hsm-c": "generate-only"})
def test_hsm_that_cannot_hold_the_key_does_not_count_for_the_default(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]


@hsms(THREE | {"hsm-b": "no-des3", "hsm-c": RULE})
def test_default_omits_wrapping_only_for_the_type_that_needs_such_an_hsm(cluster):
    cms = connect(cluster)
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=des-ede3")
    cms.find("a search waits for the directory")
    key = cms("C_GenerateKey", Mechanism("DES3_KEY_GEN"), {"TOKEN": True}, Words())
    assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True] * 4


@hsms(TWO)
def test_session_keys_keep_their_default_uses_when_such_an_hsm_is_added(cluster):
    cms, everyone = connect(cluster), [*TWO, "strict"]
    master = cms.import_key("base", BLOCK, DERIVE=True)
    add_model(cluster, "strict", RULE)
    cms.aes(TOKEN=False)
    wait_for("the storage key", lambda: all(len(one["replicas"]) == 3 for one in cluster.call("/v1/key-states")[1]))

    def generate_on(origin, **template):
        for name in everyone:
            firmware = ["firmware 7"] if name == "strict" else []
            cluster.order(name, *firmware, *([] if name == origin else ["C_GenerateKey busy"]))
        return cms.aes(TOKEN=False, **template)

    keys = [generate_on("hsm-a"), generate_on("strict"), generate_on("strict", ENCRYPT=True)]
    for name in TWO:
        cluster.order(name)
    serve_from(cluster, "strict", everyone)
    cms.find("a search waits for the directory")
    sized, derivation = AES | {"VALUE_LEN": 16}, Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
    keys += [
        cms("C_DeriveKey", derivation, master, sized, Words()),
        cms("C_CreateObject", AES | {"VALUE": BLOCK}, Words()),
    ]
    target = cms("C_CreateObject", AES | {"VALUE": BLOCK, "EXTRACTABLE": True}, Words())
    for key in keys:
        assert cms.use("Decrypt", "AES_ECB", key, cms.encrypt(key)) == BLOCK
        assert cms.flags(key, "DECRYPT", "WRAP") == [True, True]
        assert outcome(cms.wrap, key, target) == "DEVICE_ERROR"
    wrapping = cms("C_CreateObject", AES | {"VALUE": BLOCK, "WRAP": True}, Words())
    assert cms.wrap(wrapping, target) == aes_key_wrap(BLOCK, BLOCK)
    for name in TWO:
        cluster.json("endpoints", "enable", name)
    cluster.await_service()
    cms.find("a search waits for the directory")
    stored = cms("C_CopyObject", keys[1], {"TOKEN": True, "LABEL": b"stored"}, Words())
    assert cms.flags(stored, "DECRYPT", "WRAP") == [True, True]
    for key in [*keys, wrapping]:
        assert len(cms.wrap(key, target)) == 24
        assert cms.use("Decrypt", "AES_ECB", key, cms.encrypt(key)) == BLOCK


@hsms({"hsm-a": RULE})
def test_added_hsm_does_not_let_a_wrapping_key_decrypt(cluster):
    cms, template = connect(cluster), AES | {"WRAP": True}
    master = cms.import_key("base", BLOCK, DERIVE=True)
    add_model(cluster, "plain", "")
    for name in "plain", "hsm-a":
        serve_from(cluster, name, ["plain", "hsm-a"])
        cms.find("a search waits for the directory")
        derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
        for key in (
            cms.aes(TOKEN=False, WRAP=True),
            cms("C_CreateObject", template | {"VALUE": BLOCK}, Words()),
            cms("C_DeriveKey", derivation, master, template | {"VALUE_LEN": 16}, Words()),
        ):
            assert cms.flags(key, "WRAP", "DECRYPT") == [True, False]
            assert outcome(cms.use, "Decrypt", "AES_ECB", key) == "KEY_FUNCTION_NOT_PERMITTED"
