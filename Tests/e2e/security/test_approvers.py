"""Who can approve, how often an approval works, and what a front end cannot do with card records."""

import hashlib
import subprocess
import uuid

import pytest

from e2e.security.people import add_person, approval, audit_records, request_approval, run_approved
from e2e.support.commands import wait_for

RULES = ["key-stores", "endpoint-removal", "accounts"]


def prepare(cluster):
    for name in ("anna", "otto"):
        add_person(cluster, name, "administrator", "custodian")
    add_person(cluster, "cms", "front-end")
    cluster.cli("policy", "require", *RULES)


pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, prepare=prepare)]


def execute_once(cluster, *arguments):
    """Returns the ID of the executed request."""
    request = request_approval(cluster, *arguments, by="anna")["id"]
    cluster.cli("approvals", "approve", request, by="otto")
    cluster.cli("approvals", "carry-out", request, by="anna")
    return request


def test_a_repeated_request_does_not_undo_a_suspension(cluster):
    assert cluster.call("/v1/keys", {"label": "payroll", "type": "aes256"})[0] == 201
    cluster.cli("keys", "suspend", "payroll")
    request = execute_once(cluster, "keys", "activate", "payroll")
    assert cluster.json("keys", "show", "payroll")["state"] == "active"
    cluster.cli("keys", "suspend", "payroll")
    for node in cluster.nodes:
        cluster.cli("approvals", "carry-out", request, by="anna", node=node)
    assert cluster.json("keys", "show", "payroll")["state"] == "suspended"
    assert audit_records(cluster, "key.activate")[-1]["subject"].startswith("repeated request")


def fingerprint(cluster, name):
    command = ["openssl", "pkey", "-in", cluster.folder / f"client/{name}.key", "-pubout", "-outform", "DER"]
    return hashlib.sha256(subprocess.check_output(command)).hexdigest()


def bound_keys(cluster, name):
    return next(each for each in cluster.json("access", "list") if each["name"] == name).get("keys")


def test_only_the_bound_key_of_an_account_approves(cluster):
    cluster.cli("access", "me", by="otto")
    wait_for("the binding", lambda: bound_keys(cluster, "otto") == [fingerprint(cluster, "otto")])
    assert fingerprint(cluster, "otto") in cluster.cli("access", "list").text
    cluster.cli("certificates", "client", "otto", "--authority", "ca", "--to", "client/second")
    rebind = ("access", "bind", "otto", "--certificate", "client/second.pem")
    request = request_approval(cluster, *rebind, by="anna")
    assert fingerprint(cluster, "second") in request["subject"]
    assert cluster.error("approvals", "approve", request["id"], by="admin") == "not-allowed"
    for command in ("approvals", "approve", request["id"]), ("access", "link", "otto"), rebind:
        assert cluster.error(*command, by="second") == "unauthorized"
    assert approval(cluster, request["id"])["approvedBy"] == []

    cluster.cli("certificates", "renew", "--authority", "ca", "client/otto.pem")
    cluster.cli("approvals", "approve", request["id"], by="otto")
    cluster.cli("approvals", "carry-out", request["id"], by="anna")
    wait_for("the new binding", lambda: cluster.error("access", "me", by="otto") == "unauthorized")
    run_approved(cluster, "access", "bind", "otto", "--certificate", "client/otto.pem", by="anna", approvers=["second"])

    cluster.cli("certificates", "client", "olga", "--authority", "ca", "--to", "client/olga")
    add = ("access", "add", "olga", "--role", "custodian", "--certificate", "client/olga.pem")
    assert run_approved(cluster, *add, by="anna", approvers=["otto"])["keys"] == [fingerprint(cluster, "olga")]
    cluster.cli("access", "bind", "olga", "--tokens-only", by="anna")
    wait_for("the removal of the key", lambda: cluster.error("access", "me", by="olga") == "unauthorized")


def test_a_front_end_gets_no_key_of_another_card(cluster):
    def credentials(*arguments):
        return cluster.error("credentials", *arguments, by="cms")

    assert credentials("types", "define", "token", "--family", "piv") is None
    assert credentials("types", "define", "staff", "--family", "minidriver") is None
    assert credentials("register", "token", "0A1B", "--card-key", "active") is None
    assert credentials("register", "staff", "0a1b", "--card-key", "factory") == "credential-conflict"

    assert credentials("register", "staff", "0C0D", "--card-key", "factory") is None
    assert credentials("update", "staff", "0C0D") is None
    assert credentials("update", "staff", "0C0D", "--challenge", "00" * 8, "--tries-left", 3) is None
    assert credentials("report", "staff", "0C0D", "--attempt", 1, "--accepted") is None
    for _ in range(2):
        assert credentials("update", "staff", "0C0D", "--new-key", 1) is None
    releases = audit_records(cluster, "credential.new-key")
    assert [(each["actor"], each["subject"].split(", ")[:2]) for each in releases] == [
        ("cms", ["staff/0C0D", "CMS MK 4099"])
    ] * 2

    run_approved(cluster, "policy", "require", *RULES, "cards", by="anna", approvers=["otto"])
    assert credentials("remove", "token", "0A1B") == "approval-needed"
    correct = ("credentials", "correct", "token", "0A1B", "--card-key", "factory")
    assert run_approved(cluster, *correct, by="cms", approvers=["otto"])["revised"] == 1
    cluster.write("cards.csv", "serial,holder\n0E01,Ann\n0E02,Bob\n")
    load = ("import", "cards.csv", "--type", "staff", "--card-key", "factory")
    assert [credentials(*load), credentials(*load)] == ["approval-needed"] * 2
    visible = cluster.json("approvals", "list", by="cms")
    assert {each["requestedBy"] for each in visible} == {"cms"}
    (request,) = (each for each in visible if "0E01 0E02" in each["subject"])
    cluster.cli("approvals", "approve", request["id"], by="otto")
    assert [credentials(*load), credentials(*load)] == [None, None]
    assert cluster.json("approvals", "carry-out", request["id"], by="cms")["added"] == 2


def test_removing_a_node_needs_approval_but_revoking_its_certificate_does_not(cluster):
    def members():
        return [node["id"] for node in cluster.call("/v1/nodes")[1]]

    node = {"id": 4, "address": f"127.0.0.1:{cluster.port + 4}", "api": cluster.url(4)}
    addition = {"Idempotency-Key": str(uuid.uuid4())}
    cluster.cli(
        "approvals", "approve", cluster.call("/v1/nodes", node, "anna", headers=addition)[1]["approval"], by="otto"
    )
    assert [cluster.call("/v1/nodes", node, "anna", headers=addition)[0] for _ in range(2)] == [201, 201]
    cluster.cli("certificates", "revoke", "--holder", "node 4", "--serial", "01", "--yes", by="anna")
    removal = cluster.call("/v1/nodes/4/remove", {}, "anna")[1]["approval"]
    assert (approval(cluster, removal)["action"], 4 in members()) == ("endpoint-removal", True)
    cluster.cli("approvals", "approve", removal, by="otto")
    for _ in range(2):
        cluster.cli("approvals", "carry-out", removal, by="anna")
    assert "already been executed" in cluster.call("/v1/nodes", node, "anna", headers=addition)[1]["detail"]
    assert 4 not in members()
