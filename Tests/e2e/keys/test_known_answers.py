"""The known-answer test finds an HSM that accepts wrong input, and does not blame one for its errors."""

import hmac
import json

import pytest

from e2e.keys.test_damaged_replicas import HSMS
from e2e.keys.test_second_hsm_errors import verify_in_parts
from e2e.keys.test_unchecked_results import VALUE, create
from e2e.support.commands import eventually, wait_for
from e2e.support.faults import module_rules
from e2e.support.session import AES, BLOCK, outcome

pytestmark = pytest.mark.short
two_hsms = pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))


@two_hsms
@pytest.mark.parametrize("function", ["C_Verify", "C_VerifyFinal"])
def test_an_hsm_that_accepts_every_mac_leaves_service(cluster, function):
    def verify():
        return session.verify("AES_CMAC", key, BLOCK) if function == "C_Verify" else verify_in_parts(session, key)

    with cluster.application() as session:
        key = create(session)
        cluster.order("hsm-a", f"{function} 0x0")
        assert outcome(verify) != "OK"
        assert function in wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))["reason"]
        eventually(lambda: outcome(verify), "SIGNATURE_INVALID")
    cluster.cli("endpoints", "enable", "hsm-a", ok=False)
    cluster.order("hsm-a")
    assert cluster.json("endpoints", "enable", "hsm-a")["inService"]


@two_hsms
def test_a_check_fails_if_the_hsm_rejects_correct_macs_or_cannot_be_tested(cluster):
    def known_answers(*rules):
        cluster.order("hsm-a", *rules)
        steps = json.loads(cluster.cli("endpoints", "check", "hsm-a", "--output", "json", ok=None).stdout)[0]["steps"]
        return next(step["outcome"] for step in steps if step["name"] == "known answers")

    for code in ("0x5", "0x70"):
        assert known_answers(f"C_Verify {code}", f"C_VerifyFinal {code}") == "passed"
    for rule in ("C_Encrypt 0x30", "C_Verify 0xc0", "C_VerifyFinal 0xc0"):
        assert known_answers(rule) == "failed"
    assert "established; the known-answer test FAILED" in cluster.cli("endpoints", "check", ok=False).text
    assert cluster.endpoint("hsm-a")["inService"]


@pytest.mark.needs("token")
@pytest.mark.cluster(hsm="nss", nodes=1, endpoints=HSMS, faults=True, awkward=False, key=False)
def test_a_token_that_verifies_no_cmac_is_tested_with_hmac(cluster):
    right = hmac.digest(VALUE, BLOCK, "sha256")
    with cluster.application() as session:
        key = session.create("mac", **AES | {"KEY_TYPE": "CKK_GENERIC_SECRET"}, SIGN=True, VERIFY=True, VALUE=VALUE)
        assert outcome(session.verify, "SHA256_HMAC", key, right) == "OK"
        assert outcome(session.verify, "SHA256_HMAC", key, bytes(32)) == "SIGNATURE_INVALID"
        with module_rules(cluster, cluster.routes, ["C_Verify 0xc0"]):
            assert outcome(session.verify, "SHA256_HMAC", key, right) == "DEVICE_ERROR"
    with module_rules(cluster, cluster.routes_to("hsm-a"), ["C_Verify 0x0"]):
        assert "C_Verify with HMAC" in cluster.cli("endpoints", "check", "hsm-a", ok=False).text
        wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))
    assert cluster.json("endpoints", "enable", "hsm-a")["inService"]


@two_hsms
def test_a_rejection_is_an_error_if_device_errors_prevent_the_test_with_valid_input(cluster):
    def verify(mac, *rules):
        for hsm in HSMS:
            cluster.order(hsm, *rules)
        return outcome(session.verify, "AES_CMAC", key, mac)

    with cluster.application() as session:
        key = session.create("mac", **AES, SIGN=True, VERIFY=True, VALUE=VALUE)
        right = session.use("Sign", "AES_CMAC", key)
        assert verify(right, "C_Verify 0xc0", "C_GenerateKey 0x6") == "DEVICE_ERROR"
        assert verify(BLOCK, "vendor no-session-objects") == "SIGNATURE_INVALID"
