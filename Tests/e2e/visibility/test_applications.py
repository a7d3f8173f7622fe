"""A remote application in a partition, on strict HSMs: its load, its entry in the list, and why its calls fail."""

import os
from pathlib import Path

import pytest

from e2e.console.console import add_account
from e2e.security.people import add_person, request_approval
from e2e.support.commands import eventually, wait_for
from e2e.support.session import PASSWORD, Session, outcome
from e2e.visibility.prometheus import scrape


def prepare(cluster):
    slot = cluster.add_partition("web", "--quota", 1)
    cluster.add_user("server", "--partition", "web", "--role", "use-only")
    cluster.json("keys", "generate", "payroll", "--partition", "web", "--type", "aes256", "--use", "encrypt")
    return slot


VENDORS = {"hsm-a": "luna", "hsm-b": "luna", "hsm-c": "aws"}
pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, vendors=VENDORS, prepare=prepare),
]


def listed(cluster, node=1):
    return [
        one for one in cluster.call("/v1/applications", node=node)[1]["applications"] if one["process"] == os.getpid()
    ]


def total(cluster, series):
    return sum(scrape(cluster, node).get(f"hsmcluster_{series}", 0) for node in cluster.nodes)


def test_every_node_knows_the_load_and_the_application(cluster):
    count = 'application_call_duration_seconds_count{application="server"}'
    with cluster.module(nodes=[2]) as module:
        session = Session(module, cluster.prepared, "server")
        key = session.key("payroll")
        for _ in range(50):
            session.encrypt(key)
        # A slow call is also sent to a second HSM.
        wait_for("the metrics", lambda: 50 <= total(cluster, count) < 100)
        assert total(cluster, 'partition_call_duration_seconds_count{partition="web"}') >= 50
        for node in cluster.nodes:
            (entry,) = wait_for(
                "the entry", lambda node=node: [one for one in listed(cluster, node) if "certificateExpiresAt" in one]
            )
            assert (entry["user"], entry["partition"], entry["address"]) == ("server", "web", "127.0.0.1")
            assert entry["providerVersion"] == cluster.status()["version"]
            assert 2 in {route["node"] for route in entry["routes"]}
    eventually(lambda: [one for one in listed(cluster) if one["connected"]], [])
    (series,) = wait_for(
        "the history",
        lambda: [one for one in cluster.json("usage", node=3)["series"] if one["name"] == "server" and one["history"]],
    )
    assert 0 < series["history"][0]["p50Microseconds"] <= series["history"][0]["p99Microseconds"]


def test_a_rejection_has_its_reason_in_the_log_and_the_list(cluster):
    environment, log = cluster.client("logging"), cluster.folder / "provider.log"
    with Path(environment["HSMCLUSTER_PROVIDER_CONF"]).open("a") as file:
        file.write(f"log-file = {log}\n")

    def explained(words):
        assert words in log.read_text().splitlines()[-1]
        wait_for(words, lambda: any(words in error["reason"] for one in listed(cluster) for error in one["lastErrors"]))

    with cluster.module(environment) as module:
        session = Session(module, cluster.prepared)
        assert session.code("C_Login", "CKU_USER", PASSWORD.encode()) == "CKR_PIN_INCORRECT"
        explained("USER:PASSWORD")
        for user, password in [("nobody", PASSWORD), ("web", "wrong"), ("app", PASSWORD)]:
            assert session.login(user, password) == "CKR_PIN_INCORRECT"
            explained("the user or the password is wrong")
        session.login("server")
        assert outcome(session.aes, "second") == "ACTION_PROHIBITED"
        explained("use-only")
        assert outcome(session.use, "Sign", "AES_CMAC", session.key("payroll")) == "KEY_FUNCTION_NOT_PERMITTED"
        explained("'payroll'")
        session("C_Logout")
        session.login("web")
        assert outcome(session.aes, "second") == "DEVICE_MEMORY"
    explained("quota")
    assert PASSWORD not in log.read_text() + str(listed(cluster))
    eventually(lambda: total(cluster, 'application_errors_total{application="server"}'), 2)
    for cause in ("unknown user", "wrong password", "user belongs to slot 1"):
        wait_for(cause, lambda cause=cause: cause in str(cluster.json("audit", "list", "--action", "application")))


def test_the_audit_log_is_filtered(cluster):
    def found(*options):
        return [record["number"] for record in cluster.json("audit", "list", *options)["records"]]

    for label in ("tls", "tls-2"):
        cluster.json("keys", "generate", label, "--type", "aes256")
    key = cluster.json("keys", "suspend", "tls")
    records = cluster.audit()
    (suspension,) = (one for one in records if one["action"] == "key.suspend")
    wanted = [one["number"] for one in records if "'tls'" in one["subject"] or str(key["number"]) in one["subject"]]
    assert found("--key-name", "tls") == wanted and len(wanted) >= 2
    assert found("--key-name", key["number"], "--action", "key.suspend") == [suspension["number"]]
    assert found("--key-name", key["number"]) == wanted
    assert found("--key-name", "web") == []
    assert found("--since", "2999-01-01T00:00:00+01:00") == []
    assert found("--key-name", "tls", "--before", wanted[-1], "--limit", 1) == [wanted[-2]]
    assert found("--key-name", "tls", "--after", wanted[0], "--limit", 1) == [wanted[1]]
    assert suspension["number"] in found("--actor", "admin", "--since", suspension["at"], "--until", suspension["at"])
    assert found("--actor", "adm") == found("--until", "1d") == []
    assert cluster.call("/v1/audit?since=yesterday")[0] == 400


def test_only_readers_of_the_inventory_learn_labels_and_users(cluster):
    token = add_account(cluster, "cms", "front-end")
    for name in VENDORS:
        cluster.json("endpoints", "drain", name, "--yes")
    affected = [item for one in cluster.json("status")["conditions"] for item in one["affected"]]
    assert {"kind": "key", "name": "payroll", "partition": "web"} in affected
    status = cluster.call("/v1/status", token=token)[1]
    assert status["availability"]["useKeys"]["state"] == "no" and "payroll" not in str(status)
    assert {one["by"] for one in cluster.call("/v1/usage", token=token)[1]["series"]} == {"cluster", "endpoint"}
    assert cluster.call("/v1/applications", token=token)[0] == 403
    for name in VENDORS:
        cluster.json("endpoints", "enable", name)


def test_an_approver_sees_the_partition_of_a_key(cluster):
    add_person(cluster, "anna", "administrator", "custodian")
    cluster.json("policy", "require", "destruction")
    request = request_approval(cluster, "keys", "compromise", "payroll", "--partition", "web", "--yes", by="anna")
    assert "'payroll'" in request["subject"] and "in partition web" in request["subject"]
