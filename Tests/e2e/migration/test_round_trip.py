"""An application moves from its token into the cluster and out again, and sees the same objects at each stage."""

import os
import random

import pytest

from e2e.migration.estate import (
    differences,
    direct,
    fill,
    has_audited,
    kill_during,
    on_token,
    only,
    report,
    secret,
    served,
)
from e2e.support.commands import eventually

SEED = int(os.environ.get("MIGRATION_SEED", "76"))
THREE = ["hsm-a", "hsm-b", "hsm-c"]


def allow_export(cluster):
    cluster.await_service()
    cluster.json("partitions", "change", "default", "--allow-export", "true", "--yes")


def on(hsm, *marks, nodes=1):
    settings = pytest.mark.cluster(nodes=nodes, endpoints=THREE, key=False, hsm=hsm, prepare=allow_export)
    return [settings, *marks]


def change(session, rng, is_softhsm):
    session("C_SetAttributeValue", session.key("object 0"), {"LABEL": b"renamed", "ID": b"other"})
    session("C_DestroyObject", session.key("object 1"))
    session("C_DestroyObject", session.key("object 8"))
    fill(session, rng, 10, prefix="new ", is_softhsm=is_softhsm)
    session.aes("CMS MK 4151", ID=b"next", **only("ENCRYPT", "DERIVE"))


@pytest.mark.limit(900)
@pytest.mark.parametrize(
    "count",
    [
        pytest.param(20, id="softhsm", marks=on("softhsm", pytest.mark.short)),
        pytest.param(10, id="nss", marks=on("nss", pytest.mark.short, pytest.mark.needs("token"))),
        pytest.param(240, id="three-nodes", marks=on("softhsm", pytest.mark.long, nodes=3)),
    ],
)
def test_application_moves_in_and_out(cluster, count):
    rng, is_softhsm = random.Random(SEED), cluster.settings.hsm == "softhsm"
    cloned = rng.randbytes(32)
    with direct(cluster, "hsm-a") as token:
        fill(token, rng, count, is_softhsm=is_softhsm)
        secret(token, "CMS MK 4150", rng.randbytes(32), b"mk", **only("ENCRYPT", "DERIVE"))
    for name in THREE[:2]:
        with direct(cluster, name) as token:
            secret(token, "cloned", cloned, EXTRACTABLE=False)
    original = on_token(cluster, "hsm-a", skips_cluster=True)

    plan = report(cluster, "adopt", "hsm-a", "--dry-run")
    assert (differences(plan), served(cluster)) == ({}, {})
    kill_during(cluster, ["adopt", "hsm-a"], lambda: has_audited(cluster, "object.adopt"))
    cluster.await_service()
    assert len(report(cluster, "adopt", "hsm-a")["objects"]) == len(original)
    assert differences(report(cluster, "compare", "hsm-a")) == {}
    eventually(lambda: served(cluster), original)
    assert on_token(cluster, "hsm-a", skips_cluster=True) == original

    with cluster.application() as session:
        change(session, rng, is_softhsm)
    changed = served(cluster)
    assert {"object 0", "renamed", "object 1", "new object 9"} <= differences(
        report(cluster, "compare", "hsm-a", ok=False)
    ).keys()
    assert "would make a label or CKA_ID" not in (problems := str(report(cluster, "hand-over", "hsm-a", ok=False)))
    assert "renamed, withdrawn, destroyed" in problems

    cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
    eventually(lambda: served(cluster), changed)

    assert report(cluster, "hand-over", "hsm-b", "--dry-run")["passed"]
    assert cluster.endpoint("hsm-b")["inService"]
    for step in ("endpoint.hand-over", "endpoint.hand-over-erase"):
        kill_during(cluster, ["hand-over", "hsm-b"], lambda step=step: has_audited(cluster, step))
    if not has_audited(cluster, "endpoint.handed-over"):
        report(cluster, "hand-over", "hsm-b")
    assert cluster.endpoint("hsm-b")["state"] == "removed"
    cluster.stop()
    assert on_token(cluster, "hsm-b") == changed


@pytest.mark.long
@pytest.mark.limit(3600)
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(THREE[:2], ""), awkward=False)
def test_requests_grow_in_proportion_to_the_objects(cluster):
    rng = random.Random(SEED)

    def requests(count, prefix):
        with direct(cluster, "hsm-a") as token:
            for handle in token.module.find(token.handle):
                if not token.get(handle, "LABEL").startswith(b"HSMCluster "):
                    token("C_DestroyObject", handle)
            fill(token, rng, count, prefix)
        cluster.json("partitions", "create", prefix, "--quota", count, "--allow-export")
        before = sum(len(cluster.calls(name)) for name in THREE[:2])
        for command in ("adopt", "compare"):
            assert len(report(cluster, command, "hsm-a", "--partition", prefix, timeout=3000)["objects"]) == count
        return sum(len(cluster.calls(name)) for name in THREE[:2]) - before

    few, many = requests(200, "few"), requests(2000, "many")
    print(f"200 objects: {few} requests; 2,000 objects: {many} requests")
    assert many <= 12 * few
