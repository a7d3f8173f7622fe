"""The hand-over of a partition: what it refuses, what it leaves out, and the way to it after the loss of all nodes."""

import os
import re
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.migration.estate import (
    conditions,
    data,
    differences,
    direct,
    has_audited,
    metrics,
    observe,
    on_token,
    only,
    pair,
    report,
    secret,
    served,
)
from e2e.recovery.installation import restore
from e2e.security.test_sealing import seal
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import SOFTHSM
from e2e.support.session import FIRST_KEY, Session, check_value, software_encrypt
from e2e.vendors import cms

TWO = ["hsm-a", "hsm-b"]
# Faults that stop a hand-over while it replaces the replica of a master key.
STOPS = {"before the replacement": "C_DestroyObject 0x5", "after the destruction": "C_UnwrapKey 0x6"}


def empty_token(cluster, name):
    """The options that define a new SoftHSM token."""
    variables = [f"--environment={key}={value}" for key, value in cluster.create_token(name).items()]
    return "--module", SOFTHSM, "--token", f"pkcs11:token={name}", "--pin-file", cluster.pin_file(name), *variables


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_partition_leaves_on_an_empty_token(cluster):
    slot, value = cluster.add_partition("cms", "--allow-export"), os.urandom(32)
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        # The default partition has another key with this label.
        secret(session, FIRST_KEY, value, **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
        for label in ("suspended", "compromised", "retired", "escrow"):
            secret(session, label, os.urandom(32), EXTRACTABLE=label == "escrow")
        pair(session, "ca", EXTRACTABLE=False)
        data(session, "settings", b"secret")
        expected = observe(session)
    for command, label in (("suspend", "suspended"), ("compromise", "compromised"), ("deactivate", "retired")):
        cluster.json("keys", command, label, "--yes")

    refused = report(cluster, "hand-over", "hsm-a", "--partition", "cms", ok=False)
    assert "keys of other partitions" in refused["problems"][0] and FIRST_KEY in refused["problems"][0]
    assert cluster.call("/v1/endpoints/hsm-a/hand-over", {"partition": "cms"})[1]["code"] == "hand-over-refused"
    assert cluster.endpoint("hsm-a")["inService"]

    command = "hand-over", "spare", "--partition", "cms", *empty_token(cluster, "spare")
    assert report(cluster, *command, "--dry-run")["passed"]
    assert [one["name"] for one in cluster.json("endpoints", "list")] == TWO
    with direct(cluster, "spare") as token:
        secret(token, "escrow", os.urandom(32), b"other")
    assert "ambiguous" in report(cluster, *command, ok=False)["problems"][0]
    assert "being handed over" in cluster.cli("status", ok=None).text
    assert "endpoints remove" in cluster.cli("endpoints", "enable", "spare", ok=False).text
    with direct(cluster, "spare") as token:
        token("C_SetAttributeValue", token.key("escrow"), {"ID": b"escrow"})
    assert differences(report(cluster, *command, ok=False)) == {"escrow": ["value"]}
    with direct(cluster, "spare") as token:
        token("C_DestroyObject", token.key("escrow"))
    result = report(cluster, *command)
    assert {one["label"]: one["detail"] for one in result["leftOut"]} == {
        "suspended": "it is suspended",
        "compromised": "it is compromised",
    }

    found = on_token(cluster, "spare")
    (retired,) = found.pop(("SECRET_KEY", b"retired"))
    assert (retired["ECB"], retired["DECRYPT"]) == (None, b"\1")
    left = {b"suspended", b"compromised", b"retired"}
    assert found == {name: objects for name, objects in expected.items() if name[1] not in left}
    with direct(cluster, "spare") as token:
        assert token.derive(token.key(FIRST_KEY)) == software_encrypt(value)
        assert token.flags(token.key(FIRST_KEY), "EXTRACTABLE") == [False]
        assert token.get(token.key(FIRST_KEY), "CHECK_VALUE").hex().upper() == check_value(value)
    assert cluster.holders(FIRST_KEY) == TWO

    # The other partition's keys may be destroyed on the target, but only while they work elsewhere.
    command = "hand-over", "hsm-a", "--ignore", "other-partitions"
    cluster.script("kill", "endpoint", "hsm-b")
    wait_for("the outage", lambda: not cluster.endpoint("hsm-b")["inService"])
    keys, private_data = report(cluster, *command, ok=False)["problems"]
    assert "'escrow' in partition cms" in keys and "the data of other partitions" in private_data
    cluster.script("start", "endpoint", "hsm-b")
    wait_for("the HSM", lambda: cluster.endpoint("hsm-b")["inService"])
    report(cluster, *command)
    assert list(on_token(cluster, "hsm-a")) == [("SECRET_KEY", FIRST_KEY.encode())]
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        assert session.get(session.key("settings"), "VALUE") == b"secret"


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO[:1])
def test_only_hsm_leaves_and_returns(cluster):
    with cluster.application() as session:
        secret(session, "issuing", os.urandom(32), EXTRACTABLE=False)
        session.aes("CMS MK 4150", ID=b"mk", **only("ENCRYPT", "DERIVE"))
        pair(session, "ca", EXTRACTABLE=False)
        data(session, "settings", b"secret")
    expected = served(cluster)

    assert "the cluster uses itself" in cluster.cli("keys", "destroy", "storage key", "--yes", ok=False).text

    # Nothing is irreversible before the comparison has succeeded.
    assert cluster.call("/v1/endpoints/hsm-a/hand-over", {"partition": "default"})[0] == 200
    with direct(cluster, "hsm-a") as token:
        own = {"type": "secret-key", "label": FIRST_KEY, "id": token.get(token.key(FIRST_KEY), "ID").hex()}
        assert cluster.call("/v1/endpoints/hsm-a/hand-over/objects", own)[0] == 200
        assert token.flags(token.key(FIRST_KEY), "EXTRACTABLE") == [True]
    assert any("stays on the token" in text for text in report(cluster, "hand-over", "hsm-a")["warnings"])
    with direct(cluster, "hsm-a") as token:
        assert token.flags(token.key(FIRST_KEY), "EXTRACTABLE") == [False]
    assert on_token(cluster, "hsm-a", skips_cluster=True) == expected

    cluster.json("endpoints", "enable", "hsm-a")
    cluster.await_service()
    lost = dict.fromkeys(["issuing", "CMS MK 4150", "ca"], ["replicas"])
    eventually(lambda: differences(report(cluster, "compare", "hsm-a", ok=False)), lost)
    report(cluster, "adopt", "hsm-a")
    report(cluster, "compare", "hsm-a")
    eventually(lambda: served(cluster), expected)


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=[*TWO, "hsm-c"])
def test_keys_of_one_hsm_leave_with_it(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, "CMS MK 4150", os.urandom(32), b"mk", **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
        secret(token, "issuing", os.urandom(32), EXTRACTABLE=False)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with cluster.application() as session:
        # The application has renamed this key, so its replica has to be copied under the new name.
        session("C_SetAttributeValue", session.key("issuing"), {"LABEL": b"renamed"})
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key("issuing"))
    assert report(cluster, "hand-over", "hsm-a", "--dry-run")["passed"]
    report(cluster, "hand-over", "hsm-a")

    eventually(lambda: {"keys-unusable", "replicas-missing", "keys-at-risk"} & conditions(cluster).keys(), set())
    found = conditions(cluster)
    assert "CMS MK 4150" in found["keys-handed-over"]["cause"] and "renamed" in found["keys-handed-over"]["cause"]
    assert "critical" not in {one["severity"] for one in found.values()}
    assert {"hsmcluster_master_keys_lacking_replicas 0", "hsmcluster_keys_stranded 0"} <= set(
        metrics(cluster).splitlines()
    )

    # A key that is lost in another way is still a fault.
    with direct(cluster, "hsm-b") as token:
        secret(token, "lost", os.urandom(32), EXTRACTABLE=False)
    report(cluster, "adopt", "hsm-b", "--allow-single-replica")
    cluster.json("endpoints", "remove", "hsm-b", "--force", "--yes")
    cause = conditions(cluster)["keys-unusable"]["cause"]
    assert "lost" in cause and "renamed" not in cause


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, ""), awkward=False)
def test_dry_run_finds_a_replica_that_cannot_be_renamed(cluster):
    with direct(cluster, "hsm-a") as token:
        secret(token, "issuing", os.urandom(32), EXTRACTABLE=False)
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key("issuing"))
    cluster.order("hsm-a", "vendor no-copy")
    for options in (["--dry-run"], ["--ignore", "partition-only"]):
        errors = differences(report(cluster, "hand-over", "hsm-a", *options, ok=False))
        assert list(errors) == ["issuing"] and "does not copy its replica" in errors["issuing"]
    assert cluster.endpoint("hsm-a")["inService"]

    # Two requests finish it, as when an interrupted command is repeated at once.
    cluster.order("hsm-a", "C_DestroyObject delay=100")
    assert cluster.call("/v1/endpoints/hsm-a/hand-over", {"partition": "default"})[0] == 200
    written = {"type": "secret-key", "label": "issuing", "id": b"issuing".hex()}
    assert cluster.call("/v1/endpoints/hsm-a/hand-over/objects", written)[0] == 200

    def finish(_):
        step = {"listing": str(uuid.uuid4())}
        return wait_for("the end", lambda: cluster.call("/v1/endpoints/hsm-a/hand-over/finish", step)[1]["finished"])

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(finish, range(2))) == [True, True]
    assert list(on_token(cluster, "hsm-a")) == [("SECRET_KEY", b"issuing")]


@pytest.mark.parametrize(
    "interruption",
    [pytest.param("none", marks=pytest.mark.short), *(pytest.param(one, marks=pytest.mark.long) for one in STOPS)],
)
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, "aws"))
def test_master_key_leaves_on_an_hsm_that_modifies_nothing(cluster, interruption):
    label = cluster.generate()["label"]
    expected = cms.card_key(cluster, label)
    report(cluster, "compare", "hsm-a")
    if interruption != "none":
        cluster.order("hsm-a", STOPS[interruption])
        cluster.cli("endpoints", "hand-over", "hsm-a", "--yes", ok=False)
        assert has_audited(cluster, "endpoint.hand-over-erase")
        cluster.order("hsm-a")
    report(cluster, "hand-over", "hsm-a")
    with cms.direct(cluster, "hsm-a") as token:
        assert token.flags(token.key(label), "EXTRACTABLE") == [False]
        assert token.derive(token.key(label), cms.BLOCK) == expected

    # The last HSM cannot get the key from another one.
    assert differences(report(cluster, "hand-over", "hsm-b", ok=False)) == {label: ["CKA_EXTRACTABLE"]}
    assert cluster.endpoint("hsm-b")["inService"]
    report(cluster, "hand-over", "hsm-b", "--ignore", "CKA_EXTRACTABLE")


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys([*TWO, "hsm-c"], "aws"))
def test_abandoned_hand_over_returns_an_hsm_that_modifies_nothing(cluster):
    label = cluster.generate()["label"]
    eventually(lambda: len(cluster.holders(label)), 3)
    (key,) = cluster.json("master-keys", "list")
    source = next(one["endpoint"] for one in key["replicas"] if one.get("source"))
    cluster.order(source, STOPS["before the replacement"])
    cluster.cli("endpoints", "hand-over", source, "--yes", ok=False)
    assert source not in cluster.holders(label)
    cluster.order(source)
    cluster.json("endpoints", "enable", source)
    eventually(lambda: len(cluster.holders(label)), 3)


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_sealed_key_leaves_from_a_backup_and_one_machine(cluster):
    with cluster.application() as session:
        session.aes("CMS MK 4150", ID=b"mk", **only("ENCRYPT", "DERIVE"))
        data(session, "settings", b"secret")
    seal(cluster, TWO)
    cluster.json("backups", "save", "cluster.backup")
    with cluster.application() as session:
        secret(session, "newer", os.urandom(32), EXTRACTABLE=False)
    expected = served(cluster)
    restore(cluster, "cluster.backup")
    wait_for("the refusal", lambda: "take-over" in cluster.cli("endpoints", "hand-over", "hsm-b", ok=False).text)
    cluster.script("kill", "endpoint", "hsm-a")

    cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
    wait_for("the recovery", lambda: cluster.try_json("master-keys", "recover", "--yes"))
    wait_for("the take-over", lambda: cluster.try_json("endpoints", "take-over", "--all", "--yes"))
    assert "Recovered keys" in report(cluster, "hand-over", "hsm-b", ok=False)["problems"][0]
    with cluster.application() as session:
        (label,) = [label for _, label in observe(session) if label.startswith(b"HSMCluster ")]
        session("C_SetAttributeValue", session.key(label.decode()), {"LABEL": b"newer", "ID": b"newer"})
    report(cluster, "hand-over", "hsm-b")
    cluster.stop()
    assert on_token(cluster, "hsm-b", skips_cluster=True) == expected
    with direct(cluster, "hsm-b") as token:
        for label in (FIRST_KEY, "CMS MK 4150"):
            assert token.flags(token.key(label), "WRAP_WITH_TRUSTED", "EXTRACTABLE") == [True, False]


@pytest.mark.parametrize(
    "preset",
    [pytest.param(one, marks=pytest.mark.short if one == cms.PRESETS[0] else pytest.mark.long) for one in cms.PRESETS],
)
def test_distant_strict_hsms(new_cluster, preset):
    paths = {"hsm-b": "hsm-a"} if preset == "primus-cluster" else {}
    cluster = new_cluster(nodes=1, vendors=dict.fromkeys(TWO, preset), paths=paths)
    with direct(cluster, "hsm-a") as token:
        secret(token, "CMS MK 4150", os.urandom(32), b"mk", **only("ENCRYPT", "DERIVE"))
        pair(token, "ca")
    for name in TWO:
        cluster.order(name, "distance 20")
    report(cluster, "adopt", "hsm-a", "--allow-single-replica")
    report(cluster, "compare", "hsm-a", "--ignore", "CKA_EXTRACTABLE")
    new, value = ("escrow", "CMS MK 4151"), os.urandom(32)
    with cluster.application(kind=cms.Application) as session:
        for label in new:
            session.import_key(label, value, ID=label.encode(), ENCRYPT=True)
    report(cluster, "hand-over", "hsm-a")
    with cms.direct(cluster, "hsm-a") as token:
        for label in new:
            assert token.encrypt(token.key(label, ID=label.encode())) == software_encrypt(value, cms.BLOCK)
        assert [len(token.find(label)) for label in ("CMS MK 4150", "ca", *new)] == [1, 2, 1, 1]


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=TWO)
def test_restored_partition_leaves_on_an_empty_token_once_all_keys_are_placed(cluster):
    cluster.add_partition("cms")
    cluster.json("backups", "save", "cluster.backup")
    with cluster.application() as session:
        secret(session, "newer", os.urandom(32), EXTRACTABLE=False)
    restore(cluster, "cluster.backup")
    wait_for("the take-over", lambda: cluster.try_json("endpoints", "take-over", "--all", "--yes"))
    command = "hand-over", "spare", *empty_token(cluster, "spare")
    (problem,) = report(cluster, *command, ok=False)["problems"]
    assert "quarantine" in problem
    wait_for("the recovery", lambda: cluster.try_json("master-keys", "recover", "--yes"))
    (problem,) = report(cluster, *command, ok=False)["problems"]
    cluster.json(
        "keys", "move", re.search(r"no partition: .*?(HSMCluster key \d+)", problem)[1], "--to", "cms", "--yes"
    )
    expected = served(cluster)
    report(cluster, *command)
    assert on_token(cluster, "spare") == expected


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": "always-private"})
def test_token_without_public_objects_gets_private_ones_with_consent(cluster):
    with cluster.application() as session:
        data(session, "settings", b"value", private=False)
        pair(session, "retired", EXTRACTABLE=False)
    cluster.json("keys", "deactivate", "retired", "--yes")
    errors = differences(report(cluster, "hand-over", "hsm-b", ok=False))
    assert errors.keys() == {"settings", "retired"} and all("CKA_PRIVATE" in text for text in errors.values())
    report(cluster, "hand-over", "hsm-b", "--ignore", "CKA_PRIVATE")
    found = on_token(cluster, "hsm-b", signs=False)
    assert found["DATA", b"settings"] == [{"PRIVATE": b"\1", "APPLICATION": b"cms", "VALUE": b"value"}]
    assert found["PRIVATE_KEY", b"retired"][0]["SIGN"] == b"\0"
