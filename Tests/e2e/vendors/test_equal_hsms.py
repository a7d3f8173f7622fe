"""HSMs with equal firmware, of which one has a lower limit, refuses keys for a moment, or fails."""

import hashlib
import hmac
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import pytest

from e2e.makes.calls import compute
from e2e.makes.scenario import ROTATION_SECONDS
from e2e.support.commands import rounds, wait_for
from e2e.support.cryptoki import Mechanism, TokenError, Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, Session, outcome
from e2e.vendors.cms import attempt, await_storage_key, connect
from e2e.vendors.test_policies import TWO, hsms


@pytest.mark.short
@hsms(TWO)
def test_input_beyond_the_limit_of_one_hsm_goes_to_the_other(cluster):
    cms, value, data = connect(cluster), BLOCK * 2, bytes(20_000)
    key = cms.import_key("mac", value, KEY_TYPE="CKK_GENERIC_SECRET", SIGN=True)
    cluster.order("hsm-a", "input-limit 16384")
    for _ in range(10):
        assert cms.use("Sign", "SHA256_HMAC", key, data) == hmac.digest(value, data, hashlib.sha256)
        time.sleep(ROTATION_SECONDS)
    cluster.order("hsm-b", "input-limit 16384")
    assert outcome(cms.use, "Sign", "SHA256_HMAC", key, data) == "DATA_LEN_RANGE"


@pytest.mark.short
@hsms(TWO)
def test_brief_refusal_does_not_stay_in_the_record(cluster):
    def profile():
        return cluster.endpoint_status("hsm-a")["profile"]

    cms, before = connect(cluster), profile()
    cluster.order("hsm-a", "C_GenerateKey 0xd1", "C_UnwrapKey 0xd1")
    outcome(cms.generate, "first", ENCRYPT=True)
    wait_for("the restriction", lambda: profile() != before)
    cluster.order("hsm-a")
    wait_for("its end", lambda: profile() == before)
    cms.generate("second", ENCRYPT=True)


@pytest.mark.short
@hsms(TWO)
def test_invalid_template_is_not_repeated_on_a_failing_hsm(cluster):
    cms = connect(cluster)
    cms.aes(TOKEN=False)
    await_storage_key(cluster, TWO)
    cluster.order("hsm-a", "operations 0x30")
    for _ in range(3):
        before = cluster.calls("hsm-a").count("C_GenerateKey")
        assert outcome(cms, "C_GenerateKey", KEY_GENERATION, AES, Words()) == "TEMPLATE_INCOMPLETE"
        assert cluster.calls("hsm-a").count("C_GenerateKey") - before <= 4


@pytest.mark.long
@hsms(TWO)
def test_check_passes_on_every_session_of_a_token_that_cannot_describe_itself(cluster):
    connect(cluster)
    cluster.order("hsm-a", "C_GetTokenInfo 0x5")
    assert [attempt(cluster, "endpoints", "check", "hsm-a")[0] for _ in range(5)] == [0] * 5


@pytest.mark.long
@hsms(TWO)
def test_failed_trial_is_not_called_a_missing_connection(cluster):
    connect(cluster)
    cluster.order("hsm-a", "C_GenerateKey 0x30")
    assert "hsm-a: connected, but a later step FAILED" in cluster.cli("endpoints", "check", ok=None).stdout


@pytest.mark.short
@hsms(TWO)
def test_occasional_refusal_of_a_use_is_not_recorded(cluster):
    connect(cluster)
    cluster.order("hsm-b", "C_SignInit 0x68 every=2")
    report = cluster.folder / "report.json"
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=generic512", "--report", report)
    (entry,) = json.loads(report.read_text())[0]["keyTypes"]
    assert entry["generate"] and [use for use in entry["refusedUses"] if use["function"] == "sign"] == []


@pytest.mark.short
@hsms(TWO)
@pytest.mark.parametrize("refusal", ["C_SignInit 0x68", "C_DeriveKey 0x70", "C_DeriveKey 0x6"])
def test_outdated_record_does_not_switch_result_checks_off(cluster, refusal):
    cms, function = connect(cluster), refusal.split()[0]
    master = cms.generate("CMS MK 01", SIGN=True, ENCRYPT=True, DERIVE=True)
    use = partial(cms.derive, master) if function == "C_DeriveKey" else partial(cms.sign, master, "AES_CMAC")
    expected = use()

    def requests():
        before = cluster.calls("hsm-b").count(function)
        assert [use() for _ in range(5)] == [expected] * 5
        return cluster.calls("hsm-b").count(function) - before

    def is_recorded():
        attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
        return any(requests() == 0 for _ in rounds(1))

    cluster.order("hsm-b", refusal)
    wait_for("the record in the directory", is_recorded)
    cluster.order("hsm-b")
    # Longer than the interval of the probes, and shorter than that of the leader's trials.
    time.sleep(3)
    assert requests() >= 5
    cluster.order("hsm-a", "C_Sign corrupt", "C_DeriveKey corrupt")
    try:
        assert use() == expected
    except TokenError as error:
        assert "DEVICE_ERROR" in str(error)


@pytest.mark.short
@hsms(TWO)
def test_restriction_that_an_operator_has_recorded_is_tried_again(cluster):
    def profile():
        return cluster.endpoint_status("hsm-a")["profile"]

    connect(cluster)
    before = profile()
    cluster.order("hsm-a", "vendor derive-refused")
    attempt(cluster, "endpoints", "qualify", "hsm-a", "--key-type=master-aes256")
    wait_for("the restriction", lambda: profile() != before)
    cluster.order("hsm-a")
    wait_for("its end", lambda: profile() == before)


@pytest.mark.long
@hsms(TWO)
def test_refusal_that_an_operator_has_recorded_is_tried_again(cluster):
    cms = connect(cluster)
    cms.generate_pair("first")
    cluster.order("hsm-b", "vendor no-ecdh")
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=p256")
    cluster.order("hsm-b")
    before = cluster.calls("hsm-b").count("C_DeriveKey")
    pairs = cluster.calls("hsm-b").count("C_GenerateKeyPair")
    wait_for(
        "the trial",
        lambda: (
            cluster.calls("hsm-b").count("C_GenerateKeyPair") > pairs
            and cluster.calls("hsm-b").count("C_DeriveKey") > before
        ),
    )


@pytest.mark.short
@hsms(TWO)
def test_session_keys_keep_their_labels(cluster):
    cms, template = connect(cluster), {"TOKEN": False, "ENCRYPT": True}
    named, unnamed = cms.aes("mine", **template), cms("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16}, Words())
    assert [cms.get(key, "LABEL") for key in (named, unnamed)] == [b"mine", b""]
    cms("C_SetAttributeValue", named, {"LABEL": b"renamed", "ID": b"7"})
    copies = [cms("C_CopyObject", named, changes, Words()) for changes in ({"DECRYPT": False}, {"LABEL": b"copy"})]
    names = [(cms.get(key, "LABEL"), cms.get(key, "ID")) for key in [named, *copies]]
    assert names == [(b"renamed", b"7"), (b"renamed", b"7"), (b"copy", b"7")]
    copies.append(cms("C_CopyObject", named, {"MODIFIABLE": False}, Words()))
    copies.append(cms("C_CopyObject", copies[-1], {}, Words()))
    assert (cms.get(copies[-1], "LABEL"), cms.get(copies[-1], "MODIFIABLE")) == (b"renamed", b"\0")
    assert len({cms.encrypt(key) for key in [named, *copies]}) == 1


@pytest.mark.short
@hsms(TWO)
def test_calls_beside_a_probe_are_compared_too(cluster):
    cms = connect(cluster)
    master = cms.generate("CMS MK 01", SIGN=True, ENCRYPT=True)
    expected, sessions = cms.sign(master, "AES_CMAC"), [Session(cms.module, 1) for _ in range(4)]

    def is_left_out():
        before = cluster.calls("hsm-b").count("C_SignInit")
        cms.sign(master, "AES_CMAC")
        return cluster.calls("hsm-b").count("C_SignInit") == before

    def is_wrong(session):
        with suppress(TokenError):
            return session.use("Sign", "AES_CMAC", master) != expected

    cluster.order("hsm-b", "vendor no-cmac")
    wait_for("the record in the directory", is_left_out)
    cluster.order("hsm-b", "distance 30")
    time.sleep(3)
    cluster.order("hsm-a", "C_Sign corrupt")
    with ThreadPoolExecutor(len(sessions)) as pool:
        assert not any(pool.map(is_wrong, sessions))


@pytest.mark.short
@hsms(TWO | {"hsm-b": "no-cmac no-gcm"})
@pytest.mark.parametrize("function", ["Encrypt", "Sign"])
def test_busy_hsm_that_lacks_the_mechanism_fails_no_call(cluster, function):
    cms = connect(cluster)
    key = cms.generate("CMS MK 01", SIGN=True, ENCRYPT=True, DERIVE=True)
    mechanism = Mechanism("AES_GCM", (BLOCK[:12], 12, 96, None, 0, 128))
    if function == "Sign":
        derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, len(BLOCK)))
        key = cms("C_DeriveKey", derivation, key, AES | {"VALUE_LEN": 16, "SIGN": True}, Words())
        mechanism = Mechanism("AES_CMAC")
    use = partial(compute, cms, function, mechanism, key, BLOCK)
    expected = use()

    def is_left_out():
        before = cluster.calls("hsm-b").count(f"C_{function}Init")
        use()
        return cluster.calls("hsm-b").count(f"C_{function}Init") == before

    wait_for("the record in the directory", is_left_out)
    cluster.order("hsm-b", f"C_{function}Init busy")
    time.sleep(2)
    assert [use() for _ in range(3)] == [expected] * 3


@pytest.mark.short
@pytest.mark.parametrize(
    "error",
    [
        pytest.param("ACTION_PROHIBITED", marks=hsms({"hsm-a": "wolf"}, key=False)),
        pytest.param("FUNCTION_NOT_SUPPORTED", marks=hsms({"hsm-a": "aws"})),
    ],
)
def test_impossible_copy_into_a_token_key_is_no_device_error(cluster, error):
    cluster.await_service()
    with cluster.application() as session:
        key = session("C_CreateObject", AES | {"VALUE": BLOCK, "ENCRYPT": True, "EXTRACTABLE": True}, Words())
        assert outcome(session, "C_CopyObject", key, {"TOKEN": True}, Words()) == error
