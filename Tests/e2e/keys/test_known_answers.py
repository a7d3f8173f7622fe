"""The known-answer test finds an HSM that accepts wrong input, and does not blame one for its errors."""

import json

import pytest

from e2e.keys.test_damaged_replicas import HSMS
from e2e.keys.test_second_hsm_errors import verify_in_parts
from e2e.keys.test_unchecked_results import create
from e2e.support.commands import eventually, wait_for
from e2e.support.session import BLOCK, outcome

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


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


def test_a_check_fails_only_if_device_errors_prevent_the_known_answer_test(cluster):
    def known_answers(*rules):
        cluster.order("hsm-a", *rules)
        steps = json.loads(cluster.cli("endpoints", "check", "hsm-a", "--output", "json", ok=None).stdout)[0]["steps"]
        return next(step["outcome"] for step in steps if step["name"] == "known answers")

    for code in ("0xc0", "0x5", "0x70"):
        assert known_answers(f"C_Verify {code}", f"C_VerifyFinal {code}") == "passed"
    assert known_answers("C_Encrypt 0x30") == "failed"
