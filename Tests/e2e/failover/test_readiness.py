"""When a restarted node reports to systemd that it has started. A socket of the test receives the notifications."""

import socket
import time

import pytest

from e2e.support.commands import PATIENCE_SECONDS
from e2e.support.faults import HOLD_SECONDS

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True)]

WARNING = "started without a connection to"


def start_until_ready(cluster, node):
    """Returns what the node has logged from its start until it reported readiness."""
    log, path = f"node-{node}/log", cluster.folder / "notify"
    before = len(cluster.read(log))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(path))
        manager.settimeout(PATIENCE_SECONDS)
        cluster.script("start", "node", node, NOTIFY_SOCKET=path)
        while b"READY=1" not in manager.recv(4096):
            pass
    path.unlink()
    return cluster.read(log)[before:]


def test_a_node_is_ready_when_its_peers_have_connected(cluster):
    # Node 3 dials no peer. While it is down, the others reach their longest wait between two attempts.
    cluster.script("kill", "node", 3, "--process-only")
    time.sleep(HOLD_SECONDS)
    logged = start_until_ready(cluster, 3)
    # On an overloaded machine, the node may reach its deadline first. It must then say so.
    assert logged.count("link up") >= 2 or WARNING in logged
    cluster.settle()


def test_a_node_without_a_quorum_becomes_ready_and_names_the_missing_peers(cluster):
    for node in cluster.nodes:
        cluster.script("kill", "node", node, "--process-only")
    assert f"{WARNING} nodes 1 and 3;" in start_until_ready(cluster, 2)
    for node in (1, 3):
        cluster.script("start", "node", node)
    cluster.settle()
