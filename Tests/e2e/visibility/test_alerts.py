"""Every alert fires under the fault that it describes, and none on a healthy cluster."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from e2e.support import faults
from e2e.support.cluster import has_condition
from e2e.support.commands import eventually, wait_for
from e2e.support.session import outcome
from e2e.visibility.prometheus import RULES, firing

MASTER = "CMS MK 4099"


def sign_promptly(_, configuration):
    configuration["audit"] = {"signEvery": "1s"}


pytestmark = [pytest.mark.cluster(faults=True, awkward=False, change=sign_promptly), pytest.mark.needs("prometheus")]


def fires(cluster, *alerts, work=lambda: None, unless=()):
    eventually(lambda: firing(cluster, work) & {*alerts, *unless}, set(alerts))


@pytest.mark.short
def test_every_rule_is_tested():
    tested = " ".join(re.findall(r'fires\(cluster((?:, "\w+")+)', Path(__file__).read_text()))
    # This one needs a second cluster; see test_several_clusters.py.
    tested += " TargetsMixed"
    assert set(re.findall(r"\w+", tested)) == set(re.findall(r"alert: HSMCluster(\w+)", RULES.read_text()))


@pytest.mark.long
@pytest.mark.limit(600)
def test_alerts_of_an_outage(cluster):
    fires(cluster, "BackupOverdue")
    cluster.json("backups", "save", "first.backup")
    with cluster.application() as session:
        master = session.key(MASTER)

        def work(calls=20):
            for _ in range(calls):
                outcome(session.derive, master)

        eventually(lambda: firing(cluster, work), set())
        routes = [route for name in cluster.endpoints for route in cluster.routes_to(name)]
        with faults.module_rules(cluster, routes, ["C_DeriveKey delay=1100"]):
            fires(cluster, "CallsSlow", work=lambda: work(1))
        with faults.failing(cluster, "hsm-a", ["C_DeriveKey"], share=1000):
            fires(cluster, "CallsFail", work=work)
        with faults.module_rules(cluster, routes, ["C_DeriveKey 0x30"]):
            fires(cluster, "KeysUnusable", work=lambda: work(2), unless=["NoLeader"])
            assert has_condition(cluster.call("/v1/status")[1], "calls-failing")
        with faults.peers_cut(cluster, [1], [3], silent=False):
            fires(cluster, "Condition", unless=["NodeDown", "KeysUnusable", "NoLeader"])
        with faults.corrupt(cluster, "hsm-a"):
            fires(cluster, "EndpointFaulty", work=work, unless=["KeyCreationBlocked"])
        cluster.script("kill", "endpoint", "hsm-b")
        fires(cluster, "EndpointOut", "OneEndpointLeft", "KeyCreationBlocked", unless=["KeysUnusable"])

        def unchecked():
            count = cluster.endpoint_status("hsm-c")["uncheckedResults"]
            work(1)
            wait_for("the count", lambda: cluster.endpoint_status("hsm-c")["uncheckedResults"] > count)

        fires(cluster, "ResultsUnchecked", work=unchecked)
    cluster.script("kill", "endpoint", "hsm-c")
    fires(cluster, "KeysUnusable", "KeysAtRisk", "AuditUnsigned", work=lambda: comment(cluster, 1))
    for node in (2, 3):
        cluster.script("kill", "node", node)
    fires(cluster, "NodeDown", "NoLeader", "KeysUnusable", "OneEndpointLeft")
    fires(cluster, "RequestsFail", work=lambda: cluster.call("/v1/partitions"))


@pytest.mark.long
@pytest.mark.limit(1800)
def test_alerts_of_neglect(cluster):
    fires(cluster, "LeaderUnstable", work=lambda: [cluster.json("nodes", "transfer-leadership") for _ in range(6)])
    with faults.faulty_disk(cluster, 3, "full"):
        fires(cluster, "DiskFillsUp")
    cluster.json("accounts", "add", "reader", "--role", "auditor")
    cluster.json("accounts", "token", "reader", "--days", 10)
    fires(cluster, "CredentialExpires", unless=["CertificateExpires"])
    with cluster.editing(2) as configuration:
        certificate = cluster.folder / "node-2" / configuration["tls"]["certificate"]
    cluster.cli("certificates", "renew", certificate, "--authority", "ca", "--days", 10)
    fires(cluster, "CertificateExpires")
    cluster.json("keys", "policy", "--rotation-period", "1s")
    fires(cluster, "RotationDue")
    with cluster.direct("hsm-b") as token:
        token.aes(MASTER, ID=b"other")
    cluster.script("kill", "node", 3)
    comment(cluster, 1_100)
    fires(cluster, "MemberBehind", unless=["AuditUnexported"])
    comment(cluster, 40_000)
    fires(cluster, "AuditUnexported", "LabelConflict")
    assert has_condition(cluster.call("/v1/status")[1], "audit-unexported")
    fires(cluster, "ManyRefused", work=lambda: [cluster.call("/v1/me", token="hsmc_" + "0" * 64) for _ in range(120)])


@pytest.mark.long
@pytest.mark.limit(900)
def test_alerts_of_lost_keys(cluster):
    cluster.json("recovery-keys", "generate", "vault", "--shares", 2, "--threshold", 2)
    with cluster.direct("hsm-a") as token:
        while objects := token.module.find(token.handle):
            token("C_DestroyObject", objects[0])
    fires(cluster, "EndpointReadOnly")
    for name in ("hsm-b", "hsm-c"):
        cluster.json("endpoints", "remove", name, "--force", "--yes")
    fires(cluster, "KeysLackReplicas", unless=["KeysNotInBackups"])
    cluster.json("recovery-keys", "add", "vault", "vault.pem", "--yes")
    fires(cluster, "KeysNotInBackups")


def comment(cluster, count):
    """Writes this many log entries and audit records."""

    def send(numbers):
        with closing(cluster.connect()) as connection:
            for number in numbers:
                body = json.dumps({"label": MASTER, "comment": str(number)})
                connection.request("POST", "/v1/master-keys/comment", body, {"Content-Type": "application/json"})
                response = connection.getresponse()
                assert response.read() and response.status == 200

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(send, [range(start, count, 16) for start in range(16)]))
