"""Some HSMs refuse a key that both wraps and decrypts."""

import pytest

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, KEY_GENERATION, outcome, software_encrypt
from e2e.vendors.cms import BLOCK, attempt, connect
from e2e.vendors.test_capabilities import causes
from e2e.vendors.test_policies import THREE, TWO, hsms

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
