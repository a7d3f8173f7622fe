"""HSMs with equal firmware, of which one has a lower limit, refuses keys for a moment, or fails."""

import hashlib
import hmac
import time

import pytest

from e2e.makes.scenario import ROTATION_SECONDS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, outcome
from e2e.vendors.cms import attempt, connect, connect_with_storage_key, destroy_transport_key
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
    cms = connect_with_storage_key(cluster, TWO)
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


@pytest.mark.short
@hsms(TWO)
def test_status_says_why_an_hsm_cannot_be_enrolled(cluster):
    connect(cluster)
    cluster.json("endpoints", "remove", "hsm-b", "--force", "--yes")
    destroy_transport_key(cluster, "hsm-b")
    cluster.order("hsm-b", "C_GenerateKeyPair 0x5")
    attempt(cluster, "endpoints", "enable", "hsm-b")
    wait_for("the cause", lambda: "C_GenerateKeyPair" in cluster.endpoint_status("hsm-b").get("error", ""))
    assert "C_GenerateKeyPair" in attempt(cluster, "endpoints", "check", "hsm-b")[1]
    cluster.order("hsm-b")
    wait_for("its return", lambda: cluster.endpoint_status("hsm-b")["state"] == "in service")
