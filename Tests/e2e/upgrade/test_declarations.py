"""Declared vendor mechanisms in a rolling upgrade and in a restore from a backup."""

import pytest

from e2e.recovery.installation import restore
from e2e.support.commands import eventually
from e2e.support.faults import restart

DECLARE = ["mechanisms", "declare", "0x80000B01", "--name", "CKM_ACME", "--vendor", "softhsm", "--layout", "ulong"]


def vendors(cluster, node):
    return [one.get("vendor") for one in cluster.json("mechanisms", "list", node=node)["endpoints"]]


def declared(cluster, node):
    report = cluster.try_json("mechanisms", "list", node=node) or {"mechanisms": []}
    return [(one["type"], one["layout"]) for one in report["mechanisms"] if one["declared"]]


@pytest.mark.long
@pytest.mark.limit(3600)
def test_declarations_survive_an_upgrade_and_a_restore(new_cluster, programs, previous_programs):
    cluster = new_cluster(programs=previous_programs, topology="attached")
    cluster.bin = programs
    for node in cluster.nodes:
        restart(cluster, node)
        cluster.settle()
        if node == 1:
            cluster.json(*DECLARE, node=1)
        for member in cluster.nodes:
            eventually(lambda member=member: declared(cluster, member), [("0x80000B01", "ulong")])
    assert [vendors(cluster, node) for node in cluster.nodes] == [["softhsm"] * 3] * 3

    cluster.json("backup", "cluster.backup")
    cluster.json("mechanisms", "remove", "0x80000B01")
    assert "Vendor mechanisms have their earlier layouts" in restore(cluster, "cluster.backup")
    for node in cluster.nodes:
        eventually(lambda node=node: declared(cluster, node), [("0x80000B01", "ulong")])
