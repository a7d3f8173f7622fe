"""HSMs that pass their health checks while calls fail: the status must agree with a remote application."""

import secrets

import pytest

from e2e.support import faults
from e2e.support.commands import eventually, wait_for
from e2e.support.session import outcome
from e2e.visibility.prometheus import scrape

pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, topology="attached", faults=True, awkward=False),
]


def everywhere(cluster, *rules):
    routes = [route for name in cluster.endpoints for route in cluster.routes_to(name)]
    return faults.module_rules(cluster, routes, list(rules))


def answers(cluster):
    availability = cluster.status(1)["availability"]
    return availability["useKeys"]["state"], availability["createKeys"]["state"]


def create(session):
    return outcome(session.aes, secrets.token_hex(4))


def replicated_key(cluster, session, label):
    """A key is usable before its last replica exists, and a fault would keep that replica from arriving."""
    key = session.aes(label)
    eventually(lambda: [cluster.status(node)["warnings"] for node in cluster.nodes], [[], [], []])
    return key


def await_recovery(cluster, session, key):
    def state():
        outcome(session.encrypt, key)
        create(session)
        status = cluster.status(1)
        return answers(cluster), {one["state"] for one in status["endpoints"]}, status["warnings"]

    eventually(state, (("yes", "yes"), {"in service"}, []))


def test_hsms_that_are_always_busy_do_not_count_as_working(cluster):
    with cluster.application() as session:
        key = replicated_key(cluster, session, "busy")
        with everywhere(cluster, "C_Encrypt busy"):
            eventually(lambda: (outcome(session.encrypt, key), answers(cluster)), ("DEVICE_MEMORY", ("no", "unknown")))
            endpoints = cluster.status(1)["endpoints"] + cluster.json("endpoints", "list")
            assert {(one["state"], one["inService"]) for one in endpoints} == {("failing", True)}
            assert all("CKR_DEVICE_MEMORY" in one["error"] for one in endpoints)
            assert scrape(cluster, 1)['hsmcluster_endpoint_in_service{endpoint="hsm-a"}'] == 0
        await_recovery(cluster, session, key)


def test_full_hsms_stop_key_creation_only(cluster):
    with cluster.application() as session:
        key = replicated_key(cluster, session, "full")
        with everywhere(cluster, "vendor full"):
            assert create(session) == "DEVICE_MEMORY"
            eventually(lambda: answers(cluster), ("yes", "no"))
            assert outcome(session.encrypt, key) == "OK"
            (condition,) = (one for one in cluster.status(1)["conditions"] if one["severity"] == "critical")
            assert condition["code"] == "hsm-full"
            assert "key-creation-blocked" in [one["code"] for one in condition["consequences"]]
        await_recovery(cluster, session, key)


def test_failed_generations_make_key_creation_unknown(cluster):
    with cluster.application() as session:
        key = replicated_key(cluster, session, "generation")
        with everywhere(cluster, "C_GenerateKey 0x30"):
            cluster.cli("keys", "generate", "never", "--type", "aes256", "--timeout", "5s", ok=False)
            eventually(lambda: answers(cluster), ("yes", "unknown"))
            assert any("create a key has failed on" in text for text in cluster.status(1)["warnings"])
        await_recovery(cluster, session, key)


def test_the_metric_counts_conditions_by_severity(cluster):
    for name in ("hsm-b", "hsm-c"):
        cluster.json("endpoints", "drain", name, "--yes")
    series = 'hsmcluster_conditions{code="endpoint-drained",severity="%s"}'
    wait_for(
        "both severities", lambda: [scrape(cluster, 1).get(series % one) for one in ("critical", "info")] == [1, 1]
    )
    for name in ("hsm-b", "hsm-c"):
        cluster.json("endpoints", "enable", name)
