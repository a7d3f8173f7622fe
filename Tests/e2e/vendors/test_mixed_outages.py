"""The failure of one HSM in a cluster of several makes causes no permanent error, and no lasting loss of function."""

import os
import threading
import time

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.makes.calls import compute
from e2e.makes.scenario import ROTATION_SECONDS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, P256, outcome, software_encrypt
from e2e.vendors.cms import await_storage_key, connect, connect_with_storage_key, destroy_transport_key
from e2e.vendors.test_capabilities import check_macs_of_generated_keys, only_first_endpoint
from e2e.vendors.test_policies import THREE, TWO, hsms

READABLE = AES | {"VALUE_LEN": 16, "ENCRYPT": True, "SENSITIVE": False, "EXTRACTABLE": True}


def add_younger(cluster, *names):
    # HSMs are ranked by their first trial.
    cluster.cli("endpoints", "check", "hsm-a", ok=None)
    for name in names:
        cluster.json("endpoints", "add", name, *cluster.definition(name, name))
    cluster.await_service()


def derive_readable_key(cms):
    """A base key, and a key from it that an HSM with only sensitive keys does not accept."""
    base = cms.create("base", **AES, TOKEN=False, VALUE=BLOCK, DERIVE=True)
    derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, len(BLOCK)))
    return base, cms("C_DeriveKey", derivation, base, READABLE | {"LABEL": b"card"}, Words())


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"}, change=only_first_endpoint)
def test_readable_session_key_is_not_called_sensitive_during_an_outage(cluster):
    add_younger(cluster, "hsm-b")
    cms, template = connect(cluster), AES | {"VALUE_LEN": 16, "ENCRYPT": True, "EXTRACTABLE": True}
    # The first key makes the cluster create the storage key, which the fault would keep from hsm-b.
    cms("C_GenerateKey", KEY_GENERATION, template, Words())
    await_storage_key(cluster, TWO)
    cluster.order("hsm-b", "C_GenerateKey 0x32")
    key = cms("C_GenerateKey", KEY_GENERATION, template, Words())
    cluster.order("hsm-b")
    value = cms.get(key, "VALUE")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: outcome(cms.get, key, "VALUE") != "OK")
    for _ in range(20):
        assert outcome(cms.get, key, "VALUE") == "DEVICE_ERROR"
        assert cms.encrypt(key, BLOCK) == software_encrypt(value, BLOCK)
    cluster.json("endpoints", "enable", "hsm-a")
    wait_for("the value", lambda: outcome(cms.get, key, "VALUE") == "OK")
    assert cms.get(key, "VALUE") == value
    cms("C_SetAttributeValue", key, {"SENSITIVE": True})
    assert outcome(cms.get, key, "VALUE") == "ATTRIBUTE_SENSITIVE"


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "no-plain-export"})
def test_card_key_is_not_called_sensitive_during_an_outage(cluster):
    cms = connect(cluster)
    master = cms.generate("CMS MK 01", DERIVE=True, ENCRYPT=True)
    cms.derive(master)
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: outcome(cms.derive, master) != "OK")
    assert outcome(cms.derive, master) == "DEVICE_ERROR"


@pytest.mark.long
@hsms({"hsm-a": "no-plain-export no-plain-import", "hsm-b": "no-plain-export"})
def test_card_key_that_no_hsm_reveals_stays_sensitive_during_an_outage(cluster):
    cms = connect(cluster)
    master = cms.generate("CMS MK 01", DERIVE=True, ENCRYPT=True)
    assert outcome(cms.derive, master) == "ATTRIBUTE_SENSITIVE"
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: not cluster.endpoint_status("hsm-a")["inService"])
    for _ in range(10):
        assert outcome(cms.derive, master) == "ATTRIBUTE_SENSITIVE"
        time.sleep(ROTATION_SECONDS)


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"})
def test_attributes_of_a_key_that_only_the_failed_hsm_accepts(cluster):
    cms = connect(cluster)
    base, key = derive_readable_key(cms)
    # Only an HSM knows this attribute.
    assert cms.find("card", LOCAL=False) == [key]
    for _ in range(10):
        assert outcome(cms, "C_SetAttributeValue", key, {"KEY_TYPE": "CKK_DES3"}) == "ATTRIBUTE_READ_ONLY"
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: outcome(cms.encrypt, key) == "DEVICE_ERROR")
    assert {
        "read": outcome(cms.get, key, "VALUE"),
        "change": outcome(cms, "C_SetAttributeValue", key, {"ID": b"1"}),
        "copy": outcome(cms, "C_CopyObject", key, {"LABEL": b"copy"}, Words()),
        "size": outcome(cms, "C_GetObjectSize", key, Words()),
        "search": outcome(cms.find, "card", LOCAL=False),
    } == dict.fromkeys(["read", "change", "copy", "size", "search"], "DEVICE_ERROR")
    assert cms.find("card") == [key]
    assert cms.find("base", LOCAL=False) == [base]
    # The base key matches, but it may not be the only one.
    assert outcome(cms.module.find, cms.handle, LOCAL=False) == "DEVICE_ERROR"
    assert cms.module.find(cms.handle, ID=b"absent") == []
    assert cms.module.find(cms.handle, LOCAL=False, LABEL=b"absent") == []
    cluster.json("endpoints", "enable", "hsm-a")
    wait_for("the return of hsm-a", lambda: outcome(cms.encrypt, key) == "OK")
    assert cms.find("card", LOCAL=False) == [key]


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"})
def test_failing_hsm_is_not_hidden_by_the_refusal_of_its_key_elsewhere(cluster):
    cms = connect(cluster)
    _, key = derive_readable_key(cms)
    expected = cms.encrypt(key)
    cluster.order("hsm-a", "C_Encrypt 0x30")
    assert [outcome(cms.encrypt, key) for _ in range(3)] == ["DEVICE_ERROR"] * 3
    cluster.order("hsm-a")
    wait_for("the return of hsm-a", lambda: outcome(cms.encrypt, key) == "OK")
    assert cms.encrypt(key) == expected


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"}, change=only_first_endpoint)
def test_key_from_outside_is_read_where_its_value_is_revealed(cluster):
    add_younger(cluster, "hsm-b")
    cms, template = connect(cluster), {"EXTRACTABLE": True, "ENCRYPT": True}
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    # With hsm-a drained, each key is placed on hsm-b.
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.key("wrapping")
    keys = [
        cms.unwrap(wrapping, aes_key_wrap(BLOCK, BLOCK), **template),
        cms.create("created", **AES | template, TOKEN=False, VALUE=BLOCK),
    ]
    keys.append(cms("C_CopyObject", keys[0], {"LABEL": b"copy"}, Words()))
    assert [outcome(cms.get, key, "VALUE") for key in keys] == ["DEVICE_ERROR"] * 3
    cluster.json("endpoints", "enable", "hsm-a")
    wait_for("the value", lambda: outcome(cms.get, keys[0], "VALUE") == "OK")
    assert [cms.get(key, "VALUE") for key in keys] == [BLOCK] * 3
    hidden = cms("C_CopyObject", keys[0], {"SENSITIVE": True}, Words())
    for key in hidden, cms("C_CopyObject", hidden, {"LABEL": b"copy"}, Words()):
        assert outcome(cms.get, key, "VALUE") == "ATTRIBUTE_SENSITIVE"


@pytest.mark.long
@hsms({"hsm-a": "always-private", "hsm-b": ""})
def test_public_key_from_an_hsm_with_only_private_objects_is_copied_elsewhere(cluster):
    cms = connect(cluster)

    def pair():
        public = {"EC_PARAMS": P256, "VERIFY": True}
        return cms("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), public, {"SIGN": True}, Words(), Words())

    # The first pair makes the cluster create the storage key.
    pair()
    await_storage_key(cluster, TWO)
    cluster.order("hsm-b", "C_GenerateKeyPair 0x32")
    public, private = pair()
    cluster.order("hsm-b")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.find("any")
    copy = cms("C_CopyObject", public, {"LABEL": b"copy"}, Words())
    assert cms.flags(copy, "PRIVATE") == [False]
    cms.verify("ECDSA", copy, cms.sign(private))


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"})
def test_session_key_does_not_take_the_rules_of_another_after_a_restart(cluster):
    cms = connect(cluster)

    def create(count, encrypts):
        # Only hsm-a accepts these keys. A restarted token host numbers its objects from the start.
        template = AES | {"TOKEN": False, "VALUE": BLOCK, "SENSITIVE": False, "ENCRYPT": encrypts}
        return [cms.create("key", **template) for _ in range(count)]

    keys = create(10, encrypts=True)
    cluster.script("kill", "tokenhost", "hsm-a")
    cluster.await_service()
    wait_for("the return of hsm-a", lambda: outcome(create, 40, encrypts=False) == "OK")
    assert [cms.encrypt(key, BLOCK) for key in keys] == [software_encrypt(BLOCK)] * 10


@pytest.mark.long
@hsms(TWO)
def test_check_value_is_not_empty_during_an_outage(cluster):
    cms = connect(cluster)
    key = cms.generate("data", ENCRYPT=True)
    expected = cms.encrypt(key, bytes(16))[:3]
    for name in TWO:
        cluster.json("endpoints", "drain", name, "--yes")
    wait_for("the outage", lambda: outcome(cms.encrypt, key) == "DEVICE_ERROR")
    assert outcome(cms.get, key, "CHECK_VALUE") == "DEVICE_ERROR"
    assert outcome(cms.find, "data", CHECK_VALUE=expected) == "DEVICE_ERROR"
    assert cms.find("data") == [key]
    cluster.json("endpoints", "enable", "hsm-a")
    wait_for("the return of hsm-a", lambda: outcome(cms.encrypt, key) == "OK")
    assert cms.get(key, "CHECK_VALUE") == expected
    assert cms.find("data", CHECK_VALUE=expected) == [key]


@pytest.mark.long
@hsms({"hsm-a": "always-sensitive", "hsm-b": "", "hsm-c": "generate-only"})
def test_later_keys_do_not_follow_to_an_hsm_that_cannot_combine_keys(cluster):
    cms = connect(cluster)
    cluster.order("hsm-b", "C_GenerateKey 0x32")
    assert outcome(cms.encrypt, cms("C_GenerateKey", KEY_GENERATION, READABLE, Words())) == "MECHANISM_INVALID"
    cluster.order("hsm-b")
    check_macs_of_generated_keys(cms)


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "no-export no-cmac"}, change=only_first_endpoint)
def test_later_keys_do_not_follow_to_an_hsm_that_could_receive_them(cluster):
    add_younger(cluster, "hsm-b")
    cms = connect(cluster)
    check_macs_of_generated_keys(cms, count=1)
    cluster.order("hsm-a", "C_GenerateKey 0x32")
    first = cms.generate("first", TOKEN=False, SIGN=True, ENCRYPT=True)
    assert outcome(cms.sign, first, "AES_CMAC") == "MECHANISM_INVALID"
    cluster.order("hsm-a")

    def has_mac():
        key = cms.generate("mac", TOKEN=False, SIGN=True)
        result = outcome(cms.sign, key, "AES_CMAC")
        cms("C_DestroyObject", key)
        return result == "OK"

    wait_for("the return of hsm-a", has_mac)
    check_macs_of_generated_keys(cms)
    assert outcome(cms.encrypt, first) == "OK"


@pytest.mark.short
@hsms(dict.fromkeys(THREE, ""))
def test_key_is_created_without_an_hsm_whose_export_fails(cluster):
    cms = connect(cluster)
    cluster.order("hsm-a", "C_WrapKey 0x30")
    # The origin depends on the key's number.
    for number in range(3):
        public, private = cms.pair(f"signer-{number}", VERIFY=True)
        cms.verify("ECDSA", public, cms.sign(private))
    assert "export: C_WrapKey: CKR_DEVICE_ERROR" in cluster.read("node-1/log")


@pytest.mark.long
@hsms(TWO | {"hsm-a": "generate-only"})
def test_import_that_too_few_hsms_can_hold_is_prohibited(cluster):
    cms = connect(cluster)
    assert outcome(cms.create, "imported", **AES, VALUE=os.urandom(32), ENCRYPT=True) == "ACTION_PROHIBITED"


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "no-gcm"})
def test_policy_that_no_trial_finds_is_learned_from_calls(cluster):
    cms = connect(cluster)
    value, gcm = os.urandom(32), Mechanism("AES_GCM", (BLOCK[:12], 12, 96, None, 0, 128))
    key = cms.import_key("data", value, ENCRYPT=True)
    refused = cluster.calls("hsm-b").count("C_EncryptInit")

    def has_reached_both():
        assert compute(cms, "Encrypt", gcm, key, BLOCK) == AESGCM(value).encrypt(BLOCK[:12], BLOCK, None)
        return cluster.calls("hsm-b").count("C_EncryptInit") > refused

    wait_for("a refusal", has_reached_both)
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: outcome(compute, cms, "Encrypt", gcm, key) != "OK")
    assert outcome(compute, cms, "Encrypt", gcm, key) == "DEVICE_ERROR"


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "no-cmac"})
def test_hsms_whose_trials_differ_are_different_makes(cluster):
    for name in TWO:
        cluster.cli("endpoints", "qualify", name, "--key-type=aes256")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms = connect(cluster)
    key = cms.create("mac", **AES, TOKEN=False, VALUE=BLOCK, SIGN=True)
    wait_for("the outage", lambda: outcome(cms.sign, key, "AES_CMAC") != "OK")
    assert outcome(cms.sign, key, "AES_CMAC") == "DEVICE_ERROR"


@pytest.mark.long
@hsms(TWO)
def test_session_keys_are_not_generated_on_an_hsm_that_has_lost_its_transport_key(cluster):
    cms = connect_with_storage_key(cluster, TWO)
    destroy_transport_key(cluster, "hsm-a")
    keys = []
    for _ in range(10):
        keys.append(cms.aes(TOKEN=False, ENCRYPT=True))
        time.sleep(ROTATION_SECONDS)
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.find("any")
    assert [outcome(cms.encrypt, key) for key in keys] == ["OK"] * 10


@pytest.mark.long
@hsms(TWO)
def test_session_key_waits_for_the_busy_hsm_that_can_package_it(cluster):
    cms = connect_with_storage_key(cluster, TWO)
    # The application's wait for the storage key ends five seconds after its first key.
    time.sleep(5)
    destroy_transport_key(cluster, "hsm-a")
    keys = []
    for _ in range(5):
        cluster.order("hsm-b", "C_WrapKey busy")
        (recovery := threading.Timer(0.5, cluster.order, ["hsm-b"])).start()
        keys.append(cms.aes(TOKEN=False, ENCRYPT=True))
        recovery.join()
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.find("any")
    assert [outcome(cms.encrypt, key) for key in keys] == ["OK"] * 5


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "no-plain-import"}, change=only_first_endpoint)
def test_session_keys_are_not_drawn_to_an_oldest_hsm_that_has_lost_its_transport_key(cluster):
    add_younger(cluster, "hsm-b")
    cms = connect_with_storage_key(cluster, TWO)
    destroy_transport_key(cluster, "hsm-a")
    assert "lost its transport key" in cluster.cli("endpoints", "check", "hsm-a", ok=None).text
    cms.find("any")
    keys = [cms.aes(TOKEN=False, ENCRYPT=True) for _ in range(5)]
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.find("any")
    assert [outcome(cms.encrypt, key) for key in keys] == ["OK"] * 5


@pytest.mark.short
@hsms({"hsm-a": "", "hsm-b": "no-export no-import no-cmac"}, change=only_first_endpoint)
def test_later_keys_stop_following_to_an_hsm_that_has_lacked_a_mechanism(cluster):
    add_younger(cluster, "hsm-b")
    cms = connect(cluster)
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    cms.find("any")
    held = cms.generate("held", TOKEN=False, SIGN=True, ENCRYPT=True)
    cluster.json("endpoints", "enable", "hsm-a")
    cluster.await_service()
    cms.find("any")
    assert outcome(cms.sign, held, "AES_CMAC") == "MECHANISM_INVALID"
    check_macs_of_generated_keys(cms, count=5)
    assert outcome(cms.encrypt, held) == "OK"


@pytest.mark.short
@hsms({"hsm-a": "no-des3", "hsm-b": "no-export no-import no-cmac"}, change=only_first_endpoint)
def test_later_keys_do_not_follow_a_key_that_only_the_added_hsm_generates(cluster):
    add_younger(cluster, "hsm-b")
    cms = connect(cluster)
    held = cms("C_GenerateKey", Mechanism("DES3_KEY_GEN"), {"ENCRYPT": True}, Words())
    check_macs_of_generated_keys(cms, count=5)
    assert outcome(cms.use, "Encrypt", "DES3_ECB", held) == "OK"


@pytest.mark.short
@hsms(TWO)
def test_session_keys_are_not_drawn_to_an_hsm_that_fails_to_wrap(cluster):
    cms = connect_with_storage_key(cluster, TWO)
    wrapping = cms.import_key("wrapping", BLOCK, WRAP=True)
    # A new kind of template has never been packaged, so the token host takes the error for a refusal.
    template = AES | {"VALUE_LEN": 24, "ENCRYPT": True, "EXTRACTABLE": True, "SENSITIVE": False}
    cluster.order("hsm-b", "C_WrapKey 0x6")
    cluster.order("hsm-a", "C_GenerateKey 0x32")
    stuck = cms("C_GenerateKey", KEY_GENERATION, template, Words())
    cluster.order("hsm-a")
    assert outcome(cms.wrap, wrapping, stuck) != "OK"

    def wraps():
        key = cms("C_GenerateKey", KEY_GENERATION, template, Words())
        return outcome(cms.wrap, wrapping, key) == "OK"

    wait_for("hsm-a to serve again", wraps)
    assert all(wraps() for _ in range(10))
