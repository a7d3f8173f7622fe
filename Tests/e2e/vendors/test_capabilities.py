"""Placement, filling, routing and the status follow what each HSM can do."""

import os
import time

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.makes.scenario import ROTATION_SECONDS
from e2e.makes.variants import RSA1024, RSA2048
from e2e.support.commands import rounds, wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, outcome, software_encrypt
from e2e.vendors.cms import attempt, ceremony, connect, destroy_transport_key, direct
from e2e.vendors.test_defaults import add
from e2e.vendors.test_hsm_differences import await_replicas
from e2e.vendors.test_policies import THREE, TWO, hsms, without_last_endpoint

BRAINPOOL = bytes.fromhex("06092b2403030208010107")
P384 = bytes.fromhex("06052b81040022")
UNKNOWN_CURVE = bytes.fromhex("06052b8104007f")


def causes(cluster, code):
    return " ".join(one["cause"] for one in cluster.status()["conditions"] if one["code"] == code)


def creation(cluster):
    return cluster.status()["availability"]["createKeys"]


@pytest.mark.short
@hsms(TWO | {"hsm-c": "no-brainpool no-cmac"}, change=without_last_endpoint)
def test_new_hsm_serves_what_it_can(cluster):
    cms = connect(cluster)
    public, private = cms.pair("signer", BRAINPOOL, VERIFY=True)
    key = cms.generate("mac", SIGN=True, ENCRYPT=True)
    mac = cms.sign(key, "AES_CMAC")
    with direct(cluster, "hsm-a") as token:
        assert outcome(cms.pair, "typo", UNKNOWN_CURVE) == outcome(token.pair, "typo", UNKNOWN_CURVE) != "OK"
    cluster.json("endpoints", "add", "hsm-c", *cluster.definition("hsm-c", "hsm-c"))
    cluster.await_service()
    cause = wait_for("the condition", lambda: causes(cluster, "keys-unsupported"))
    assert "hsm-c" in cause and "signer" in cause and "damaged" not in cause
    assert not causes(cluster, "replicas-missing")
    cms.verify("ECDSA", public, cms.sign(private))
    assert {cms.sign(key, "AES_CMAC") for _ in range(30)} == {mac}

    # Once the record has the refusal, the lack of a capable HSM is an outage and not a wrong mechanism.
    for name in TWO:
        cluster.json("endpoints", "drain", name, "--yes")
    wait_for("the trial", lambda: outcome(cms.sign, key, "AES_CMAC") == "DEVICE_ERROR")
    assert outcome(cms.encrypt, key) == "OK"

    cluster.rules["hsm-c"] = ""
    cluster.order("hsm-c", "firmware 9")
    assert cms.sign(key, "AES_CMAC") == mac, "an outdated record prevents no call"
    cluster.script("kill", "tokenhost", "hsm-c")
    await_replicas(cluster, "signer", THREE)
    assert not causes(cluster, "keys-unsupported")


@pytest.mark.short
@pytest.mark.needs("token")
@hsms(TWO)
def test_nss_serves_without_a_curve_that_it_imports_but_cannot_use(cluster):
    cms = connect(cluster)
    public, private = cms.pair("signer", BRAINPOOL, VERIFY=True)
    add(cluster, "nss")
    assert "signer" in wait_for("the condition", lambda: causes(cluster, "keys-unsupported"))
    for _ in range(10):
        cms.verify("ECDSA", public, cms.sign(private))


@pytest.mark.long
@hsms(TWO | {"hsm-b": "no-digest-verify"})
def test_public_key_waits_for_the_only_capable_hsm(cluster):
    cms = connect(cluster)
    public, private = cms.pair("signer", P384, VERIFY=True)
    signature = cms.sign(private)
    # About one call in a hundred is compared, and is then refused by hsm-b long before hsm-a answers.
    cluster.order("hsm-a", "C_Verify delay=150")
    for _ in range(220):
        cms.verify("ECDSA", public, signature)

    cluster.json("endpoints", "qualify", "hsm-b", "--key-type=p384")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the outage", lambda: outcome(cms.verify, "ECDSA", public, signature) == "DEVICE_ERROR")


@pytest.mark.long
@hsms(TWO | {"hsm-b": "no-sha512"})
def test_refused_call_does_not_make_an_hsm_generate_an_rsa_key(cluster):
    cms = connect(cluster)
    key = RSA2048.generate(cms, TOKEN=True, LABEL=b"signer")
    before = cluster.calls("hsm-b").count("C_GenerateKeyPair")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the trial", lambda: outcome(cms.sign, key.handle, "SHA512_RSA_PKCS") == "DEVICE_ERROR")
    assert cluster.calls("hsm-b").count("C_GenerateKeyPair") == before


@pytest.mark.short
@hsms(TWO)
def test_slow_rsa_generation_occupies_only_one_hsm(cluster):
    def generations():
        return sum(cluster.calls(name).count("C_GenerateKeyPair") for name in TWO)

    cms = connect(cluster)
    # This creates the storage key, for which a token host would defer the request.
    RSA1024.generate(cms, TOKEN=False)
    for name in TWO:
        cluster.order(name, "prime-search 1000")
    before = generations()
    RSA1024.generate(cms, TOKEN=False)
    assert generations() == before + 1


@pytest.mark.long
@hsms(TWO | {"hsm-b": "derive-refused"})
def test_card_keys_do_not_wait_for_an_hsm_that_cannot_derive_them(cluster):
    cms = connect(cluster)
    master = cms.generate("CMS MK 01", DERIVE=True, ENCRYPT=True)
    cluster.json("endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
    expected = cms.derive(master)

    def derivations_on_hsm_b():
        before = cluster.calls("hsm-b").count("C_DeriveKey")
        assert [cms.derive(master) for _ in range(5)] == [expected] * 5
        return cluster.calls("hsm-b").count("C_DeriveKey") - before

    wait_for("the record in the directory", lambda: derivations_on_hsm_b() == 0)


@pytest.mark.long
@hsms(TWO | {"hsm-c": "no-export no-import"})
def test_policy_error_names_the_hsm_that_would_have_helped(cluster):
    cluster.order("hsm-b", "operations 0x32", "C_GetSessionInfo 0x32", "C_GetTokenInfo 0x32")
    wait_for("the outage", lambda: not cluster.endpoint_status("hsm-b")["inService"])
    assert "while hsm-b cannot be used" in attempt(cluster, "keys", "generate", "signer", "--type=p256")[1]


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "no-p384"})
def test_impossible_keys_are_refused_and_predicted(cluster):
    cms = connect(cluster)
    assert outcome(cms.pair, "signer", P384) == "ACTION_PROHIBITED"
    wait_for("the prediction", lambda: "p384" in creation(cluster)["detail"])
    assert outcome(cms.pair, "signer", P384) == "ACTION_PROHIBITED"
    cluster.rules["hsm-b"] = ""
    cluster.order("hsm-b")
    cluster.json("endpoints", "check", "hsm-b")
    assert outcome(cms.pair, "signer", P384) == "OK"

    # A policy that has changed unnoticed: only hsm-b can be the origin.
    cluster.order("hsm-b", "vendor no-import")
    for _ in TWO:
        assert cluster.holders(cluster.generate()["label"]) == list(TWO)


@pytest.mark.long
@hsms(TWO)
def test_status_knows_that_the_transport_keys_are_lost(cluster):
    for name in TWO:
        destroy_transport_key(cluster, name)
    status, output = attempt(cluster, "master-keys", "generate", "--type", "aes256", "--yes")
    assert status != 0 and "transport key" in output
    attempt(cluster, "endpoints", "check")
    assert creation(cluster)["state"] == "no"
    assert "no-transport-key" in causes(cluster, "key-creation-blocked")


@pytest.mark.long
@hsms({"hsm-a": "no-export no-cmac", "hsm-b": ""})
def test_session_keys_are_generated_where_they_can_be_wrapped(cluster):
    check_macs_of_generated_keys(connect(cluster))


@pytest.mark.short
@hsms(TWO | {"hsm-b": "des-unlisted"})
def test_key_type_that_one_hsm_lacks_is_derived_from_a_session_key(cluster):
    cms, derivation = connect(cluster), Mechanism("AES_ECB_ENCRYPT_DATA", (2 * BLOCK, 32))
    cluster.order("hsm-a", "distance 5")
    for _ in range(20):
        base = cms.create("base", **AES, TOKEN=False, VALUE=BLOCK, DERIVE=True)
        assert cms.code("C_DeriveKey", derivation, base, AES | {"KEY_TYPE": "CKK_DES3"}, Words()) == "CKR_OK"
        time.sleep(ROTATION_SECONDS)


@pytest.mark.short
@hsms(TWO | {"hsm-b": "session-local-objects"})
def test_keys_of_several_sessions_work_beside_an_hsm_that_hides_them(cluster):
    first = connect(cluster)
    second, secret = first.another(), bytes(range(32))
    cluster.order("hsm-a", "distance 5")
    for _ in range(10):
        wrapping = first.create("wrapping", **AES, TOKEN=False, VALUE=secret, WRAP=True, ENCRYPT=True)
        key = second.create("key", **AES, TOKEN=False, VALUE=BLOCK, EXTRACTABLE=True)
        assert first.wrap(wrapping, key) == aes_key_wrap(secret, BLOCK)
        for session in first, second:
            session("C_EncryptInit", Mechanism("AES_ECB"), wrapping)
            assert session("C_EncryptUpdate", BLOCK, Buffer(16)) == software_encrypt(secret)
        for session in first, second:
            session("C_EncryptFinal", Buffer(16))
        time.sleep(ROTATION_SECONDS)


def only_first_endpoint(_, configuration):
    del configuration["endpoints"][1:]
    configuration["replicas"] = {"minimum": 1}


def check_macs_of_generated_keys(cms, count=12):
    for _ in range(count):
        key = cms.generate("mac", TOKEN=False, SIGN=True)
        assert outcome(cms.sign, key, "AES_CMAC") == "OK"
        # A key that still exists would draw the next one to its HSM.
        cms("C_DestroyObject", key)
        time.sleep(ROTATION_SECONDS)


@pytest.mark.short
@hsms(dict.fromkeys(TWO, "no-export") | {"hsm-c": "no-export no-import no-cmac"}, change=without_last_endpoint)
def test_added_make_takes_no_mechanism_from_unwrappable_session_keys(cluster):
    cluster.json("endpoints", "add", "hsm-c", *cluster.definition("hsm-c", "hsm-c"))
    cluster.await_service()
    cms = connect(cluster)
    check_macs_of_generated_keys(cms)
    for name in TWO:
        cluster.order(name, "C_GenerateKey delay=400")
    check_macs_of_generated_keys(cms, count=2)
    for name in TWO:
        cluster.order(name, "operations 0x32")
    assert outcome(cms.encrypt, cms.generate("cipher", TOKEN=False, ENCRYPT=True)) == "OK"


@pytest.mark.long
@hsms({"hsm-a": "no-import", "hsm-b": "no-cmac", "hsm-c": "no-cmac"}, change=only_first_endpoint)
def test_session_keys_are_generated_on_an_oldest_hsm_that_imports_none(cluster):
    # HSMs are ranked by their first trial.
    cluster.cli("endpoints", "check", "hsm-a", ok=None)
    for name in "hsm-b", "hsm-c":
        cluster.json("endpoints", "add", name, *cluster.definition(name, name))
    cluster.await_service()
    check_macs_of_generated_keys(connect(cluster))


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "always-sensitive"})
def test_generated_session_key_reaches_an_hsm_that_allows_only_sensitive_keys(cluster):
    cms = connect(cluster)
    template = AES | {"VALUE_LEN": 16, "ENCRYPT": True}
    keys = [cms("C_GenerateKey", KEY_GENERATION, template, Words()) for _ in range(4)]
    expected = [cms.encrypt(key) for key in keys]
    for name in TWO:
        cluster.script("kill", "tokenhost", name)
        assert [cms.encrypt(key) for key in keys] == expected
        cluster.await_service()


@pytest.mark.long
@hsms({"hsm-a": "no-cmac", "hsm-b": "always-sensitive"})
def test_extractable_session_key_is_used_on_one_make_and_read_on_the_other(cluster):
    cms = connect(cluster)
    template = AES | {"VALUE_LEN": 16, "SIGN": True, "ENCRYPT": True, "EXTRACTABLE": True}
    for _ in range(6):
        key = cms("C_GenerateKey", KEY_GENERATION, template, Words())
        for _ in TWO:
            assert outcome(cms.sign, key, "AES_CMAC") == "OK"
            assert software_encrypt(cms.get(key, "VALUE"), BLOCK) == cms.encrypt(key, BLOCK)
            assert cms.flags(key, "SENSITIVE") == [False]
            time.sleep(ROTATION_SECONDS)


@pytest.mark.long
@hsms({"hsm-a": "", "hsm-b": "no-private-wrap"})
def test_status_names_the_lack_of_a_second_exporter(cluster):
    cluster.json("keys", "generate", "signer", "--type=p256")
    wait_for("the warning", lambda: "only one HSM with a replica can export" in causes(cluster, "keys-at-risk"))


@pytest.mark.long
@hsms(dict.fromkeys(TWO, "no-export"))
def test_unwrappable_session_keys_stay_together_on_a_slow_hsm(cluster):
    def generate():
        return cms("C_GenerateKey", KEY_GENERATION, AES | {"VALUE_LEN": 16, "ENCRYPT": True}, Words())

    def encryptions():
        return [cluster.calls(name).count("C_Encrypt") for name in TWO]

    def home(key):
        before = encryptions()
        for _ in range(10):
            cms.encrypt(key)
        return [name for name, old, new in zip(TWO, before, encryptions(), strict=True) if new >= old + 10]

    cms = connect(cluster)
    (first,) = home(generate())
    cluster.order(first, "C_GenerateKey delay=500")
    assert home(generate()) == [first]


@pytest.mark.long
@hsms(dict.fromkeys(TWO, "luna-fips"))
def test_distant_hsm_has_time_to_import_a_session_key_by_unwrapping(cluster):
    cms, value = connect(cluster), os.urandom(16)
    for name in TWO:
        cluster.order(name, "distance 30")
    key = cms("C_CreateObject", AES | {"VALUE": value, "ENCRYPT": True}, Words())
    assert cms.encrypt(key, BLOCK) == software_encrypt(value, BLOCK)


def sign_often(_, configuration):
    configuration["audit"] = {"signEvery": "1s"}


@pytest.mark.short
@hsms(dict.fromkeys(THREE, "no-export"), change=sign_often)
def test_import_only_hsms_are_healthy_and_replace_the_audit_key(cluster):
    def audit_key():
        return (cluster.try_json("audit", "key") or {}).get("publicKey")

    def holds_audit_key(name):
        with direct(cluster, name) as token:
            return token.module.find(token.handle, CLASS="CKO_PRIVATE_KEY", KEY_TYPE="CKK_EC")

    def await_signature():
        wait_for("a signature", lambda: cluster.json("audit", "verify").get("unsigned") == 0)

    ceremony(cluster, os.urandom(32))
    first = wait_for("the audit key", audit_key)
    await_signature()
    assert creation(cluster)["state"] == "partly"
    assert "can be imported but not generated" in causes(cluster, "key-creation-limited")
    assert not [text for text in cluster.status().get("warnings", []) if "key" in text]

    (home,) = filter(holds_audit_key, THREE)
    cluster.json("endpoints", "remove", home, "--yes")
    wait_for("its successor", lambda: audit_key() not in (None, first))
    await_signature()
    assert cluster.json("audit", "verify")["invalidSignatures"] == []
    assert not [text for text in cluster.status().get("warnings", []) if "key" in text]


@pytest.mark.long
@hsms(dict.fromkeys(TWO, "no-export") | {"hsm-c": ""}, change=without_last_endpoint)
def test_storage_key_that_cannot_reach_a_new_hsm_is_no_warning(cluster):
    cms = connect(cluster)
    template = {"CLASS": "CKO_DATA", "TOKEN": True, "PRIVATE": True, "LABEL": b"note", "VALUE": b"secret"}
    note = cms("C_CreateObject", template, Words())
    cluster.json("endpoints", "add", "hsm-c", *cluster.definition("hsm-c", "hsm-c"))
    cluster.await_service()
    assert "hsm-c cannot get the storage key" in causes(cluster, "keys-unsupported")
    assert not [text for text in cluster.status().get("warnings", []) if "storage key" in text]
    assert cms.get(note, "VALUE") == b"secret"


@pytest.mark.long
@hsms(TWO)
def test_a_policy_that_changes_in_service_renews_the_status(cluster):
    for name in TWO:
        cluster.order(name, "vendor no-export")
    assert attempt(cluster, "master-keys", "generate", "--type", "aes256", "--yes")[0] != 0
    assert any(creation(cluster)["state"] == "partly" for _ in rounds(120))


@pytest.mark.long
@hsms(TWO)
def test_refusal_soon_after_a_trial_still_renews_the_record(cluster):
    cms = connect(cluster)
    for name in TWO:
        cluster.order(name, "vendor no-aes192")
    wait_for("the record", lambda: outcome(cms.aes, "early", VALUE_LEN=24) == "ACTION_PROHIBITED")
    for name in TWO:
        cluster.order(name)
    assert outcome(cms.aes, "early", VALUE_LEN=24) == "ACTION_PROHIBITED"
    # The trials are due after a minute. Any earlier request would ask for them again.
    time.sleep(80)
    assert outcome(cms.aes, "late", VALUE_LEN=24) == "OK"


@pytest.mark.short
@hsms(TWO | {"hsm-c": "primus-import-only"})
def test_hsm_that_hides_the_length_of_an_unwrapped_key_fails_no_call(cluster):
    cms, value = connect(cluster), os.urandom(24)
    wrapping = cms.create("wrapping", **AES, VALUE=BLOCK, UNWRAP=True)
    await_replicas(cluster, "wrapping", THREE)
    for number in range(9):
        key = cms.unwrap(wrapping, aes_key_wrap(BLOCK, value), TOKEN=True, LABEL=b"%d" % number, ENCRYPT=True)
        assert cms.encrypt(key, BLOCK) == software_encrypt(value, BLOCK)
        time.sleep(ROTATION_SECONDS)
