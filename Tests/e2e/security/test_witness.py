"""What a witness cannot do, and what is recorded about relayed and forwarded requests."""

import socket

import pytest

from e2e.security.people import add_person, audit_records, run_approved
from e2e.support.commands import wait_for
from e2e.support.faults import faulty_disk, powered_off, restart, routes_cut
from e2e.support.proxy import HOST

WITNESS = 3
MASTER = "CMS MK 4099"

pytestmark = pytest.mark.cluster(topology="two-sites", faults=True)


def lead(cluster, node):
    wait_for(f"node {node} to lead", lambda: cluster.try_json("nodes", "transfer-leadership", node))


def assert_is_witness(cluster):
    for path in ("/v1/random", "/v1/master-keys/import", "/v1/diversifications", "/v1/users"):
        status, problem = cluster.call(path, {"unreadable": True}, node=WITNESS)
        assert (status, problem["code"]) == (503, "not-ready"), (path, problem)
        assert "witness" in problem["detail"]
    assert cluster.call("/healthz/ready", node=WITNESS)[0] == 503
    assert cluster.error("nodes", "transfer-leadership", WITNESS) == "transfer-failed"
    assert [node.get("witness") for node in cluster.status()["nodes"]] == [None, None, True]
    assert not cluster.processes(WITNESS, "endpoints/")


@pytest.mark.short
def test_witness_handles_no_keys_until_it_is_converted(cluster):
    assert_is_witness(cluster)
    assert cluster.call("/v1/master-keys", node=WITNESS)[0] == 200
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((HOST, cluster.port + 200 + WITNESS)).close()
    # The command line goes on to the next node.
    cluster.json("masterkey", "comment", MASTER, "through the next node", "--node", cluster.url(WITNESS), node=1)
    assert "witness" not in cluster.cli("doctor", ok=None).stdout
    cluster.cli("endpoints", "check", cluster.endpoints[0])
    assert cluster.error("nodes", "convert", WITNESS) == "membership-conflict"

    for name in ("anna", "otto"):
        add_person(cluster, name, "administrator")
    cluster.cli("policy", "require", "endpoint-addition")
    with cluster.editing(1) as full, cluster.editing(WITNESS) as configuration:
        del configuration["witness"]
        configuration["endpoints"] = full["endpoints"]
    restart(cluster, WITNESS)
    wait_for("the warning", lambda: "nodes convert 3" in str((cluster.status() or {}).get("warnings")))
    assert_is_witness(cluster)

    run_approved(cluster, "nodes", "convert", WITNESS, by="anna", approvers=["otto"])
    wait_for("the node to use keys", lambda: cluster.call("/v1/random", {"bytes": 8}, node=WITNESS)[0] == 200)
    lead(cluster, WITNESS)


@pytest.mark.short
def test_relayed_requests_name_the_relay_and_survive_a_full_disk(cluster):
    lead(cluster, 1)
    cluster.json("masterkey", "comment", MASTER, "forwarded", node=2)
    assert audit_records(cluster, "master-key.comment")[-1]["subject"].endswith("via node 2")

    with cluster.direct("hsm-a") as session:
        expected = session.derive(session.key(MASTER))
    with routes_cut(cluster, [route for route in cluster.routes if route[0] == 1], silent=False):
        with cluster.application(nodes=[1]) as session:
            assert session.derive(session.key(MASTER)) == expected
        wait_for(
            "the record of the use",
            lambda: any("via node 1" in each["subject"] for each in audit_records(cluster, "key.use")),
        )

        # Only node 2 can wrap the key, and its catalog cannot learn of the recovery key.
        cluster.json("recovery-keys", "create", "vault", "--shares", 2, "--threshold", 2)
        with faulty_disk(cluster, 2, "full"):
            cluster.json("masterkey", "comment", MASTER, "disk full")
            wait_for("the full disk", lambda: cluster.status(1)["nodes"][1].get("health") == "disk full")
            cluster.json("recovery-keys", "add", "vault", "vault.pem", "--yes")
            wait_for("a complete backup", lambda: (cluster.try_json("backup", "backup") or {}).get("excluded") == [])


@pytest.mark.long
@pytest.mark.needs("control_plane")
@pytest.mark.parametrize("control_plane", ["builtin", "etcd"])
def test_full_member_takes_over_when_only_the_witness_is_up_to_date(new_cluster, control_plane):
    cluster = new_cluster(topology="two-sites", control_plane=control_plane)
    lead(cluster, 1)
    cluster.script("kill", "node", 2)
    cluster.json("masterkey", "comment", MASTER, "without node 2")
    with powered_off(cluster, [1]):
        cluster.script("start", "node", 2)
        wait_for("a change", lambda: cluster.try_json("sites", "down", "east"))
        assert cluster.leader() == 2
        assert cluster.json("masterkey", "list")[0]["comment"] == "without node 2"
        assert cluster.holders(cluster.generate()["label"]) == ["hsm-c", "hsm-d"]


@pytest.mark.long
@pytest.mark.limit(3600)
def test_upgrade_with_a_witness(new_cluster, programs, previous_programs):
    cluster = new_cluster(programs=previous_programs, topology="two-sites", faults=True)
    older, cluster.bin = cluster.provider, programs
    with cluster.direct("hsm-a") as session:
        expected = session.derive(session.key(MASTER))
    for node in cluster.nodes:
        restart(cluster, node)
        cluster.settle()
        wait_for("a full member to lead", lambda: cluster.leader() != WITNESS)
        label = cluster.generate()["label"]
        wait_for("all replicas", lambda label=label: cluster.holders(label) == cluster.endpoints)
    assert_is_witness(cluster)
    with (
        routes_cut(cluster, [route for route in cluster.routes if route[0] == 1], silent=False),
        cluster.application(nodes=[1, WITNESS], library=older) as session,
    ):
        assert session.derive(session.key(MASTER)) == expected
