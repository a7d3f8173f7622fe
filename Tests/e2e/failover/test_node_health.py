"""Nodes that are alive but cannot do their job: leadership, readiness, routing and the status follow their health."""

import time
from signal import SIGTERM

import pytest

from e2e.support.commands import send, wait_for
from e2e.support.cryptoki import PARTITION
from e2e.support.faults import faulty_disk, obsolete_node, paused, recover_by_force, together
from e2e.support.session import AES, Session, outcome, software_encrypt

pytestmark = [pytest.mark.short, pytest.mark.cluster(faults=True, shared=True)]

VALUE = bytes(range(32))


def health(cluster, seen_by):
    return {node["id"]: node.get("health") for node in cluster.call("/v1/status", node=seen_by)[1]["nodes"]}


def ready_nodes(cluster):
    return [node for node in cluster.nodes if cluster.call("/healthz/ready", node=node)[0] == 200]


def create(session, label):
    return session.create(label, **AES, ENCRYPT=True, VALUE=VALUE)


def is_right(session, label):
    return session.encrypt(session.key(label)) == software_encrypt(VALUE)


@pytest.mark.parametrize("fault", ["stalled", "full"])
def test_a_leader_with_a_bad_disk_steps_aside(cluster, fault):
    slot = cluster.add_partition(fault)
    with cluster.module() as module:
        session, leader = Session(module, slot, fault), cluster.leader()
        others = [node for node in cluster.nodes if node != leader]
        with faulty_disk(cluster, leader, fault):
            create(session, "new")
            assert is_right(session, "new")
            assert cluster.leader() in others
            wait_for("the report", lambda: health(cluster, others[0])[leader] == f"disk {fault}")
            assert any(f"the disk of node {leader}" in text for text in cluster.status(others[0])["warnings"])
            assert ready_nodes(cluster) == others
        cluster.settle()
        assert ready_nodes(cluster) == cluster.nodes


def test_a_node_that_is_behind_does_not_report_a_key_as_absent(cluster):
    behind = next(node for node in cluster.nodes if node != cluster.leader())
    with cluster.application(nodes=[behind]) as session:
        with faulty_disk(cluster, behind, "stalled"):
            options = "--type", "aes256", "--partition", PARTITION or "default"
            cluster.json("keys", "generate", "missed", *options, node=cluster.leader())
            wait_for("the stall", lambda: health(cluster, behind)[behind] == "disk stalled")
            assert outcome(session.find, "missed") == "DEVICE_ERROR"
            # Peers report their progress every 2 s, and a node is lagging after 2 s more.
            time.sleep(5)
            with together(paused(cluster, node) for node in cluster.nodes if node != behind):
                assert [outcome(session.find, "missed") for _ in range(2)] == ["DEVICE_ERROR"] * 2, "without a quorum"
        cluster.settle()
        assert len(session.find("missed")) == 1


def test_all_nodes_keep_serving_if_all_have_bad_disks(cluster):
    with cluster.application() as session:
        create(session, "before the stall")
        with together(faulty_disk(cluster, node, "stalled") for node in cluster.nodes):
            assert cluster.error("masterkey", "comment", "CMS MK 4099", "stalled", "--timeout", 1)
            wait_for("the stall", lambda: set(health(cluster, 1).values()) == {"disk stalled"})
            assert ready_nodes(cluster) == cluster.nodes
            assert is_right(session, "before the stall")
    cluster.settle()


def test_silent_nodes_do_not_count_for_the_quorum(cluster):
    with cluster.application() as session:
        create(session, "before the silence")
        cluster.settle()
        with paused(cluster, 2), paused(cluster, 3):
            wait_for("the loss of quorum", lambda: health(cluster, 1) == {1: "no quorum", 2: None, 3: None})
            assert cluster.error("masterkey", "comment", "CMS MK 4099", "silent", node=1) == "no-quorum"
            assert cluster.call("/healthz/ready", node=1)[0] == 200
            assert is_right(session, "before the silence")
    cluster.settle()


@pytest.mark.cluster(shared=False, prepare=recover_by_force)
def test_applications_ignore_an_obsolete_node(cluster):
    slot = cluster.add_partition("recovered")
    with obsolete_node(cluster, None):
        obsolete = cluster.call("/v1/status", node=cluster.servers[-1])[1]
        assert obsolete["appliedIndex"] > wait_for("a status", cluster.status)["appliedIndex"]
        with cluster.module() as module:
            session = Session(module, slot, "recovered")
            create(session, "new")
            assert all(is_right(session, "new") for _ in range(20))


@pytest.mark.cluster(shared=False, nodes=1, faults=True)
def test_a_node_with_a_stalled_disk_stops(cluster):
    with faulty_disk(cluster, 1, "stalled"):
        assert cluster.error("masterkey", "comment", "CMS MK 4099", "stalled", "--timeout", 1)
        send(SIGTERM, cluster.processes(1, "node.yaml"))
        wait_for("the node to stop", lambda: not cluster.processes(1, "node.yaml"))
    assert "the disk has not completed its writes" in cluster.read("node-1/log")
