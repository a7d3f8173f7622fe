"""A migration succeeds if and only if its job can be done, also on HSMs that are faulty, saturated or unusual."""

import json
import os
import re

import pytest

from e2e.migration.estate import attempt, data, differences, direct, encrypt_cbc, on_token, only, pair, report, secret
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import words
from e2e.support.session import Session, check_value, software_encrypt

TWO = ["hsm-a", "hsm-b"]
MASTER = "CMS MK 4150"

pytestmark = pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, ""))


@pytest.mark.short
def test_no_key_is_adopted_from_an_hsm_that_miscalculates(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, value := os.urandom(32), **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica", "--dry-run")
    cluster.order("hsm-a", "results corrupt")
    request = {"type": "secret-key", "label": MASTER, "id": MASTER.encode().hex(), "partition": "default"}
    _, refusal = cluster.call("/v1/endpoints/hsm-a/adopt", request | {"allowSingleReplica": True})
    assert "computes wrong results" in refusal["detail"]
    assert "computes wrong results" in str(report(cluster, "adopt", "hsm-a", "--allow-single-replica", ok=False))
    wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))

    cluster.order("hsm-a")
    cluster.json("endpoints", "enable", "hsm-a")
    cluster.await_service()
    (adopted,) = report(cluster, "adopt", "hsm-a", "--allow-single-replica")["objects"]
    assert check_value(value) in adopted["object"]["detail"]


@pytest.mark.short
def test_no_object_is_skipped_when_handles_change(cluster):
    labels = {f"object {number}" for number in range(8)}
    with direct(cluster, "hsm-a") as token:
        for label in labels:
            data(token, label, b"value", private=False)
    complete = 0
    for rule in ["0x82 once", "0x82 every=3", "0x82", "renumber every=7", "renumber every=13", "renumber every=31"]:
        cluster.order("hsm-a", f"C_GetAttributeValue {rule}")
        done = cluster.cli("endpoints", "adopt", "hsm-a", "--dry-run", "--output", "json", ok=None)
        assert "No progress" not in done.text, rule
        if done.returncode == 0:
            complete, plan = complete + 1, json.loads(done.stdout)
            assert [(one["object"]["label"], one["object"].get("count")) for one in plan["objects"]] == [
                (label, None) for label in sorted(labels)
            ], rule
    assert complete > 0


@pytest.mark.parametrize(
    "fault",
    [
        pytest.param("deleted", marks=pytest.mark.short),
        pytest.param("results corrupt", marks=pytest.mark.long),
        pytest.param("C_Encrypt 0x30", marks=pytest.mark.long),
    ],
)
def test_hand_over_destroys_no_last_good_replica_of_another_partition(cluster, fault):
    slot, value = cluster.add_partition("cms"), os.urandom(32)
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        secret(session, "issuing", value, EXTRACTABLE=False)
        pair(session, "ca", EXTRACTABLE=False)
    if fault == "deleted":
        # Keeps the leader from replacing the replica.
        cluster.order("hsm-a", "vendor full")
        with direct(cluster, "hsm-a") as token:
            for key in token.module.find(token.handle, CLASS="CKO_SECRET_KEY", ENCRYPT=True, DECRYPT=True):
                if token.get(key, "LABEL").startswith(b"HSMCluster key"):
                    token("C_DestroyObject", key)
    else:
        cluster.order("hsm-a", fault)
    refusal = cluster.cli("endpoints", "hand-over", "hsm-b", "--ignore", "other-partitions", "--yes", ok=False).text
    if fault == "deleted":
        assert re.search("last (working )?replica", refusal), refusal
        cluster.json("endpoints", "enable", "hsm-b")
    else:
        assert "hsm-a" in refusal and cluster.endpoint("hsm-b")["inService"], refusal
    cluster.order("hsm-a", "operations 0x30")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        eventually(lambda: attempt(session.encrypt, session.key("issuing")), software_encrypt(value))


@pytest.mark.short
def test_consent_to_leave_objects_out_hides_no_failed_write(cluster):
    with cluster.application() as session:
        secret(session, "issuing", os.urandom(32), EXTRACTABLE=False)
        data(session, "settings", b"value", private=False)
    command = "hand-over", "hsm-b", "--ignore", "partition-only"
    cluster.order("hsm-b", "C_CreateObject 0x30")
    assert "DEVICE_ERROR" in differences(report(cluster, *command, ok=False))["settings"]

    # A refusal would recur, so the object is left out, with the reason.
    cluster.order("hsm-b", "vendor always-private")
    text = wait_for(
        "the hand-over",
        lambda: (done := cluster.cli("endpoints", *command, "--yes", ok=None)).returncode == 0 and done.text,
    )
    assert re.search("settings .* left out: .*CKA_PRIVATE", text) and "Objects that are left out: 1." in text
    assert ("SECRET_KEY", b"issuing") in on_token(cluster, "hsm-b")


@pytest.mark.short
def test_migration_waits_for_saturated_hsms(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, os.urandom(32), **only("ENCRYPT", "DERIVE"))
        for number in range(4):
            secret(token, f"key {number}", os.urandom(32), EXTRACTABLE=False)
        data(token, "settings", b"value", private=False)
    original = on_token(cluster, "hsm-a", skips_cluster=True)
    # The command's own concurrent requests overflow this queue.
    for name in TWO:
        cluster.order(name, "capacity 200 1 2")
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    report(cluster, "compare", "hsm-a")
    report(cluster, "hand-over", "hsm-a")
    assert on_token(cluster, "hsm-a") == original


@pytest.mark.short
@pytest.mark.cluster(vendors=dict.fromkeys(TWO, "nshield"))
def test_restricted_key_is_adopted_on_an_hsm_that_stores_no_extractable_copy(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, "cbc", value := os.urandom(32), ALLOWED_MECHANISMS=words("CKM_AES_CBC"))
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    report(cluster, "compare", "hsm-a", "--ignore", "CKA_EXTRACTABLE")
    with cluster.application() as session:
        assert encrypt_cbc(session, session.key("cbc")) == software_encrypt(value, bytes(16))
        assert attempt(session.encrypt, session.key("cbc")) is None
