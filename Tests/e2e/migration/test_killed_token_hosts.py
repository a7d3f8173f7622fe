"""The command, the node and its token hosts are killed before each kind of call that changes a token."""

import random
import time

import pytest

from e2e.migration.estate import differences, direct, fill, kill_during, on_token, only, report, secret, served
from e2e.support.commands import eventually, wait_for

TWO = ["hsm-a", "hsm-b"]


def kill_at(cluster, arguments, name, function):
    start = len(cluster.calls(name))
    cluster.order(name, f"{function} freeze")

    def is_stuck():
        # SoftHSM writes its files in the calling process, so no other call may be under way.
        counts = [len(cluster.calls(one)) for one in TWO]
        time.sleep(0.3)
        return function in cluster.calls(name)[start:] and counts == [len(cluster.calls(one)) for one in TWO]

    kill_during(cluster, arguments, is_stuck, token_hosts=True, before_start=lambda: cluster.order(name))
    assert function in cluster.calls(name)[start:]


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(TWO, ""))
def test_migration_continues_after_each_kill(cluster):
    rng = random.Random(76)
    cluster.json("partitions", "change", "default", "--allow-export", "true", "--yes")
    with direct(cluster, "hsm-a") as token:
        fill(token, rng, 20)
        secret(token, "CMS MK 4150", rng.randbytes(32), b"mk", **only("ENCRYPT", "DERIVE"))
    original = on_token(cluster, "hsm-a", skips_cluster=True)

    for name, function in ("hsm-a", "C_CopyObject"), ("hsm-a", "C_WrapKey"), ("hsm-b", "C_UnwrapKey"):
        kill_at(cluster, ["adopt", "hsm-a"], name, function)
        cluster.await_service()
    wait_for("the adoption", lambda: cluster.try_json("endpoints", "adopt", "hsm-a", "--yes"))
    assert differences(report(cluster, "compare", "hsm-a")) == {}
    eventually(lambda: served(cluster), original)
    assert on_token(cluster, "hsm-a", skips_cluster=True) == original

    for function in "C_UnwrapKey", "C_SetAttributeValue", "C_CreateObject", "C_DestroyObject":
        kill_at(cluster, ["hand-over", "hsm-b"], "hsm-b", function)
    report(cluster, "hand-over", "hsm-b")
    cluster.stop()
    assert on_token(cluster, "hsm-b") == original
