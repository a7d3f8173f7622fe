"""Keys that their HSM neither exports nor copies, so that the cluster has to compute with the originals."""

import os

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.migration.estate import attempt, conditions, differences, direct, on_token, only, pair, report, secret, served
from e2e.recovery.installation import restore
from e2e.support.commands import eventually, wait_for
from e2e.support.session import software_encrypt
from e2e.vendors.cms import BLOCK, card_key

TWO = ["hsm-a", "hsm-b"]
MASTER = "CMS MK 4150"
LOCKED = {"EXTRACTABLE": False, "MODIFIABLE": False}


def hsms(rules, *marks):
    return [pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, rules)), *marks]


def references(cluster, name):
    with direct(cluster, name) as token:
        labels = [token.get(one, "LABEL") for one in token.module.find(token.handle, CLASS="CKO_SECRET_KEY")]
    return [label for label in labels if label.startswith(b"HSMCluster key") and b"|" in label]


@pytest.mark.parametrize(
    "lock",
    [
        pytest.param(LOCKED, id="unmodifiable", marks=hsms("", pytest.mark.short)),
        pytest.param({"EXTRACTABLE": False}, id="aws", marks=hsms("aws", pytest.mark.short)),
        pytest.param({"EXTRACTABLE": True}, id="no-export", marks=hsms("no-export no-copy", pytest.mark.long)),
    ],
)
def test_originals_serve_as_replicas(cluster, lock):
    master, cloned, wrapping = os.urandom(32), os.urandom(32), os.urandom(32)
    for name in TWO:
        with direct(cluster, name) as token:
            secret(token, "cloned | key ", cloned, **lock)
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, master, b"mk", **only("ENCRYPT", "DERIVE"), **lock)
        secret(token, "wrapping", wrapping, **only("DECRYPT" if lock["EXTRACTABLE"] else "WRAP"), **lock)
        pair(token, "ca", **lock)
        pair(token, "web", is_rsa=True, **lock)
    original = on_token(cluster, "hsm-a", skips_cluster=True)
    for options in (["--dry-run"], [], []):
        objects = report(cluster, "adopt", "hsm-a", "--allow-single-replica", *options)["objects"]
        keys = {one["object"]["label"]: one["object"] for one in objects if "replicas" in one["object"]}
        assert len(keys) == 5 and all("uses the original on hsm-a" in one["detail"] for one in keys.values())
        assert keys["cloned | key "]["replicas"] == TWO and "--allow-export" not in str(keys)
        assert "original on hsm-a and hsm-b" in keys["cloned | key "]["detail"]
    report(cluster, "compare", "hsm-a", *(["--ignore", "CKA_EXTRACTABLE"] if lock["EXTRACTABLE"] else []))
    if not lock["EXTRACTABLE"]:
        eventually(lambda: served(cluster), original)
        with cluster.application() as session:
            inner = secret(session, "", cloned, TOKEN=False)
            assert session.wrap(session.key("wrapping"), inner) == aes_key_wrap(wrapping, cloned)
    assert card_key(cluster, MASTER) == software_encrypt(master, BLOCK)
    assert not {"replicas-missing", "keys-at-risk", "label-conflict"} & conditions(cluster).keys()

    cluster.order("hsm-a", "operations 0x30")
    with cluster.application() as session:
        assert session.encrypt(session.key("cloned | key ")) == software_encrypt(cloned)
    cluster.order("hsm-a")
    cluster.await_service()

    # Neither a purge nor a hand-over touches an original.
    assert len(references(cluster, "hsm-a")) == 5
    cluster.json("keys", "destroy", "wrapping", "--yes")
    cluster.json("keys", "purge", "wrapping", "--yes")
    eventually(lambda: len(references(cluster, "hsm-a")), 4)
    assert on_token(cluster, "hsm-a", skips_cluster=True) == original
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key("wrapping"))
    del original["SECRET_KEY", b"wrapping"]
    report(cluster, "hand-over", "hsm-a")
    assert on_token(cluster, "hsm-a") == original


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, ""))
def test_key_that_replaces_an_original_is_never_used(cluster):
    values = dict.fromkeys([MASTER, "issuing"], os.urandom(32))

    def store(token, label, value):
        secret(token, label, value, **only("ENCRYPT", "DERIVE"), **LOCKED)

    with direct(cluster, "hsm-a") as token:
        for label, value in values.items():
            store(token, label, value)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with cluster.application() as session:
        keys = {label: session.key(label) for label in values}
        for label, key in keys.items():
            assert session.derive(key) == software_encrypt(values[label])
        assert card_key(cluster, MASTER) == software_encrypt(values[MASTER], BLOCK)
        with direct(cluster, "hsm-a") as token:
            for label in values:
                token("C_DestroyObject", token.key(label))
                store(token, label, os.urandom(32))
        assert [attempt(use, key) for key in keys.values() for use in (session.derive, session.encrypt)] == [None] * 4
    found = differences(report(cluster, "compare", "hsm-a", ok=False))
    assert found.keys() == values.keys() and all("value" in kinds for kinds in found.values())
    assert "fault" not in cluster.endpoint("hsm-a")

    # The vendor's tools restore the keys.
    with direct(cluster, "hsm-a") as token:
        for label, value in values.items():
            token("C_DestroyObject", token.key(label))
            store(token, label, value)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with cluster.application() as session:
        for label, value in values.items():
            eventually(lambda label=label: attempt(session.derive, session.key(label)), software_encrypt(value))


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_renamed_original_is_adopted_again_and_a_deleted_one_is_reported(cluster):
    value = os.urandom(32)
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, os.urandom(32), **only("ENCRYPT", "DERIVE"), **LOCKED)
        secret(token, "issuing", value, EXTRACTABLE=False, COPYABLE=False)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    assert "to be copied" not in cluster.cli("endpoints", "check", "hsm-b").text
    with direct(cluster, "hsm-a") as token, cluster.application() as session:
        for side in (token, session):
            side("C_SetAttributeValue", side.key("issuing"), {"LABEL": b"renamed"})
    assert differences(report(cluster, "compare", "hsm-a", ok=False)) == {"renamed": ["replicas"]}
    report(cluster, "adopt", "hsm-a")
    report(cluster, "compare", "hsm-a")
    with cluster.application() as session:
        eventually(lambda: attempt(session.encrypt, session.key("renamed")), software_encrypt(value))

    with direct(cluster, "hsm-a") as token:
        for label in (MASTER, "renamed"):
            token("C_DestroyObject", token.key(label))
    wait_for(
        "the loss", lambda: "renamed" in (cause := str(conditions(cluster).get("keys-unusable"))) and MASTER in cause
    )
    assert "endpoints adopt" in conditions(cluster)["keys-unusable"]["remedy"]
    plan = report(cluster, "hand-over", "hsm-a", "--dry-run", ok=False)
    assert differences(plan) == dict.fromkeys([MASTER, "renamed"], ["unexportable"])


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_clone_with_fewer_uses_is_no_replica(cluster):
    values = {MASTER: os.urandom(32), "issuing": os.urandom(32)}
    for name, uses in zip(TWO, [only("ENCRYPT", "DECRYPT", "DERIVE"), only("ENCRYPT")], strict=True):
        with direct(cluster, name) as token:
            for label, value in values.items():
                secret(token, label, value, **uses, **LOCKED)
    errors = differences(report(cluster, "adopt", "hsm-a", ok=False))
    assert errors.keys() == values.keys() and all("has fewer uses" in text for text in errors.values())
    adopted = report(cluster, "adopt", "hsm-a", "--allow-single-replica")["objects"]
    assert [one["object"]["replicas"] for one in adopted] == [["hsm-a"]] * 2

    # The scans find this complete clone after they have rejected the others.
    with direct(cluster, "hsm-a") as token:
        secret(token, "later", later := os.urandom(32), **LOCKED)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with direct(cluster, "hsm-b") as token:
        secret(token, "later", later, **LOCKED)
    wait_for("the clone", lambda: references(cluster, "hsm-b"))
    assert [b"|later|" in label for label in references(cluster, "hsm-b")] == [True]


@pytest.mark.long
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_keys_that_were_adopted_after_a_backup_are_recovered(cluster):
    cluster.json("backups", "save", "old.backup")
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, master := os.urandom(32), **only("ENCRYPT", "DERIVE"), **LOCKED)
        secret(token, "issuing", os.urandom(32), **LOCKED)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    restore(cluster, "old.backup")
    wait_for(
        "the listing", lambda: f"found: {MASTER}" in cluster.cli("master-keys", "recover", "--check", ok=None).text
    )
    result = wait_for("the recovery", lambda: cluster.try_json("master-keys", "recover", "--yes"))
    assert (len(result["recovered"]), result["left"]) == (2, [])
    assert card_key(cluster, MASTER) == software_encrypt(master, BLOCK)


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, ""))
def test_error_of_the_hsm_is_not_taken_for_an_answer(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, "issuing", os.urandom(24), KEY_TYPE="CKK_DES3", **LOCKED)
    cluster.order("hsm-a", "C_CopyObject 0x30")
    plan = report(cluster, "adopt", "hsm-a", "--dry-run", "--allow-single-replica", ok=False)
    assert "DEVICE_ERROR" in differences(plan)["issuing"]
    cluster.order("hsm-a")
    cluster.await_service()
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")

    # The comparison of the original encrypts. Only the way from the replica to a triple DES original decrypts.
    cluster.order("hsm-a", "C_Decrypt 0x30")
    assert "DEVICE_ERROR" in differences(report(cluster, "compare", "hsm-a", ok=False))["issuing"]


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, "aws"))
def test_key_that_cannot_be_compared_with_a_compromised_one(cluster):
    value = os.urandom(32)
    with direct(cluster, "hsm-a") as token:
        secret(token, MASTER, value, **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    cluster.json("keys", "compromise", MASTER, "--yes")
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key(MASTER))
        secret(token, "again", value, **only("WRAP"), EXTRACTABLE=False)
        secret(token, "unrelated", os.urandom(32), **only("WRAP"), EXTRACTABLE=False)
    again, unrelated = report(cluster, "adopt", "hsm-a", "--allow-single-replica", ok=False)["objects"]
    assert "which is compromised" in again["error"]
    assert unrelated["object"]["adopted"] and "cannot be compared" in unrelated["object"]["detail"]


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, "no-export no-copy"))
def test_dry_run_predicts_that_a_readable_original_cannot_be_the_replica(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, "readable", os.urandom(32), SENSITIVE=False)
    for options in (["--dry-run"], []):
        errors = differences(report(cluster, "adopt", "hsm-a", "--allow-single-replica", *options, ok=False))
        assert "value is readable" in errors["readable"]
