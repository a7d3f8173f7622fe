"""A withdrawal of access is confirmed by every node, and a node that has missed it is not used."""

from contextlib import closing
from signal import SIGKILL

import pytest

from e2e.support.commands import eventually, send, wait_for
from e2e.support.faults import faulty_disk, isolated, paused, restart, together
from e2e.support.session import AES, Session, outcome, software_encrypt

pytestmark = pytest.mark.cluster(faults=True, shared=True)

VALUE = bytes(range(32))
DENIED = "KEY_FUNCTION_NOT_PERMITTED"


def create(session, label):
    return session.create(label, **AES, ENCRYPT=True, VALUE=VALUE)


def unconfirmed(cluster, seen_by):
    return [node["id"] for node in cluster.status(seen_by)["nodes"] if node.get("unconfirmed")]


def is_ready(cluster, node):
    return cluster.call("/healthz/ready", node=node)[0] == 200


def random_status(cluster, node):
    return cluster.call("/v1/random", {"bytes": 8}, node=node)[0]


def local_only(cluster):
    """The environment of an application on the machine of node 1 that knows no other node."""
    cluster.write("client/local-only.conf", f"run-directory = {cluster.folder}/node-1/run\n")
    return {"HSMCLUSTER_PROVIDER_CONF": str(cluster.folder / "client/local-only.conf")}


def limit_staleness(_, configuration):
    configuration["keyProtection"] = {"maxStaleness": "6s"}


@pytest.mark.short
def test_a_confirmed_withdrawal_applies_to_the_next_call(cluster):
    slot = cluster.add_partition("prompt")
    with cluster.module(local=True) as module:
        session = Session(module, slot, "prompt")
        key = create(session, "prompt")
        assert session.encrypt(key) == software_encrypt(VALUE)
        assert "unconfirmedNodes" not in cluster.json("keys", "suspend", "prompt", "--partition", "prompt", node=2)
        assert outcome(session.encrypt, key) == DENIED
        other = create(session, "other")
        assert session.encrypt(other) == software_encrypt(VALUE)
        assert "unconfirmedNodes" not in cluster.json("users", "disable", "prompt", node=3)
        assert outcome(session.encrypt, other) == "USER_NOT_LOGGED_IN"


@pytest.mark.parametrize(
    "fault", [pytest.param("full", marks=pytest.mark.short), pytest.param("stalled", marks=pytest.mark.long)]
)
def test_a_node_that_cannot_apply_a_withdrawal_serves_nothing(cluster, fault):
    name = f"disk-{fault}"
    slot = cluster.add_partition(name)
    with cluster.module(local_only(cluster)) as module:
        session = Session(module, slot, name)
        stolen, kept = create(session, "stolen"), create(session, "kept")
        cluster.settle()
        with faulty_disk(cluster, 1, fault):
            cluster.json("masterkey", "comment", "CMS MK 4099", name, node=2)
            wait_for("the fault", lambda: cluster.status(2)["nodes"][0].get("health") == f"disk {fault}")
            assert random_status(cluster, 1) == 200, "nothing has been withdrawn yet"

            suspend = "keys", "suspend", "stolen", "--partition", name
            assert cluster.json(*suspend, node=2)["unconfirmedNodes"] == [1]
            assert "node 1 has not confirmed" in str(cluster.cli(*suspend, node=3).stderr)
            eventually(lambda: random_status(cluster, 1), 503)
            assert cluster.call("/v1/accounts", node=1)[0] == 503
            assert not is_ready(cluster, 1)
            assert [outcome(session.encrypt, stolen) for _ in range(10)] == [DENIED] * 10
            assert [session.encrypt(kept) for _ in range(10)] == [software_encrypt(VALUE)] * 10

            cluster.json("nodes", "transfer-leadership", node=2)
            assert [unconfirmed(cluster, node) for node in cluster.nodes] == [[1]] * 3
        cluster.settle()
        eventually(lambda: [unconfirmed(cluster, node) for node in cluster.nodes], [[]] * 3)
        eventually(lambda: random_status(cluster, 1), 200)
        assert outcome(session.encrypt, stolen) == DENIED


@pytest.mark.short
def test_a_frozen_node_has_not_confirmed(cluster):
    cluster.add_user("frozen", "--partition", "default")
    with closing(cluster.connect(node=2)) as connection, paused(cluster, 1):
        connection.request("POST", "/v1/users/frozen/disable")
        response = connection.getresponse()
        assert (response.status, response.getheader("HSMCluster-Unconfirmed-Nodes")) == (200, "1")
    cluster.settle()
    eventually(lambda: unconfirmed(cluster, 2), [])


@pytest.mark.parametrize(
    "local", [pytest.param(False, marks=pytest.mark.short), pytest.param(True, marks=pytest.mark.long)]
)
def test_a_provider_does_not_fall_back_to_a_node_that_is_cut_off(cluster, local):
    name = f"leaver-{local}".lower()
    slot = cluster.add_partition(name)
    with cluster.module(local=local) as module:
        session = Session(module, slot, name)
        stolen, kept = create(session, "stolen"), create(session, "kept")
        cluster.settle()
        with isolated(cluster, [1]):
            wait_for("a leader", lambda: cluster.status(2)["leader"] in (2, 3))
            assert cluster.json("keys", "suspend", "stolen", "--partition", name, node=2)["unconfirmedNodes"] == [1]
            # A local application asks other nodes only when its own cannot confirm a search.
            session.find("kept")
            assert [outcome(session.encrypt, stolen) for _ in range(10)] == [DENIED] * 10
            assert [session.encrypt(kept) for _ in range(10)] == [software_encrypt(VALUE)] * 10
            assert random_status(cluster, 1) == 200, "the node itself knows nothing"
            with together(paused(cluster, node) for node in (2, 3)):
                assert outcome(session.encrypt, stolen) == "DEVICE_ERROR"
    cluster.settle()


@pytest.mark.short
@pytest.mark.cluster(shared=False)
def test_a_removed_node_serves_nothing_even_after_a_restart(cluster):
    with cluster.application(local_only(cluster)) as session:
        key = create(session, "before the removal")
        assert "not confirmed" not in str(cluster.cli("nodes", "remove", 1, node=2).stderr)
        assert outcome(session.encrypt, key) == "DEVICE_ERROR"
        assert random_status(cluster, 1) == 503
        with together(paused(cluster, node) for node in (2, 3)):
            restart(cluster, 1)
            eventually(lambda: random_status(cluster, 1), 503)
            assert cluster.call("/v1/backup")[1]["code"] == "node-removed"
            assert "was removed" in cluster.call("/healthz/ready", node=1)[1]["detail"]
            assert outcome(session.encrypt, key) == "DEVICE_ERROR"


@pytest.mark.short
@pytest.mark.cluster(shared=False, faults=True, change=limit_staleness)
def test_service_ends_without_confirmation_from_a_quorum(cluster):
    with cluster.application(local_only(cluster)) as session:
        key = create(session, "leased")
        with isolated(cluster, [1]):
            eventually(lambda: outcome(session.encrypt, key), "DEVICE_ERROR")
            assert [random_status(cluster, node) for node in cluster.nodes] == [503, 200, 200]
            assert "maxStaleness" in cluster.call("/healthz/ready", node=1)[1]["detail"]
        eventually(lambda: is_ready(cluster, 1), True)
        eventually(lambda: outcome(session.encrypt, key), "OK")

        daemon, *hosts = cluster.processes(1)
        send(SIGKILL, [daemon])
        eventually(lambda: outcome(session.encrypt, key), "DEVICE_ERROR")
        assert cluster.processes(1) == hosts
