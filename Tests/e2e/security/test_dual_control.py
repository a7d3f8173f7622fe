"""What one administrator, custodian or application cannot do alone."""

import os

import pytest

from e2e.security.people import add_person, approval, assert_not_stored, audit_records, request_approval, run_approved
from e2e.support.commands import wait_for
from e2e.support.cryptoki import SOFTHSM
from e2e.support.session import check_value

RULES = ["generate", "import", "key-stores", "endpoint-removal", "accounts"]


def prepare(cluster):
    for name in ("anna", "otto", "olga"):
        add_person(cluster, name, "administrator")
    for name in ("bert", "carl", "dora"):
        add_person(cluster, name, "custodian")
    cluster.cli("policy", "require", *RULES)


pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, prepare=prepare)]


def test_one_administrator_cannot_send_keys_elsewhere(cluster):
    (cluster.folder / "own").mkdir()
    cluster.write("own.conf", f"directories.tokendir = {cluster.folder}/own\n")
    cluster.write("own.pin", "12345678")
    own = {"SOFTHSM2_CONF": str(cluster.folder / "own.conf")}
    cluster.run(
        "softhsm2-util", "--init-token", "--free", "--label", "own", "--pin", 12345678, "--so-pin", 87654321, **own
    )

    def keys():
        return cluster.run("pkcs11-tool", "--module", SOFTHSM, "--login", "--pin", 12345678, "-O", ok=None, **own).text

    pin = {"file": str(cluster.folder / "own.pin")}
    hsm = {"name": "own", "module": SOFTHSM, "token": "pkcs11:token=own", "pin": pin, "environment": own}
    for path, body in {
        "/v1/endpoints/check": hsm,
        "/v1/connections/scan": {"module": str(cluster.folder / "own.so")},
        "/v1/nodes": {"id": 4, "address": f"127.0.0.1:{cluster.port + 4}", "api": cluster.url(4)},
        "/v1/sites/east/down": {},
        "/v1/accounts": {"name": "accomplice", "roles": ["administrator"]},
        "/v1/accounts/otto/tokens": {},
        "/v1/policy": {"approvals": []},
        "/v1/endpoints": hsm,
    }.items():
        problem = cluster.call(path, body, by="anna")[1]
        assert problem.get("code") == "approval-needed", (path, problem)
    request = problem["approval"]
    assert all(part in approval(cluster, request)["subject"] for part in (SOFTHSM, "token=own", "own.conf", "own.pin"))
    for name in ("anna", "bert"):
        cluster.cli("approvals", "approve", request, by=name, ok=False)
    cluster.cli("approvals", "approve", request, by="otto")
    other = cluster.call("/v1/endpoints", hsm | {"environment": {}}, by="anna", headers={"Idempotency-Key": request})
    assert other[1]["code"] == "request-id-conflict" and "CMS MK" not in keys()
    cluster.cli("approvals", "carry-out", request, by="anna")
    wait_for("the copy of the key", lambda: "CMS MK" in keys())
    run_approved(cluster, "endpoints", "remove", "own", "--yes", by="anna", approvers=["otto"])
    assert "Re-enrol" in request_approval(cluster, "endpoints", "enable", "own", by="anna")["subject"]


def test_a_scan_with_variables_needs_approval(cluster):
    module = next(each["found"] for each in cluster.call("/v1/connections/templates")[1] if each["name"] == "softhsm")
    assert cluster.call("/v1/connections/scan", {"module": module}, by="anna")[0] == 200
    scan = {"module": module, "environment": {"OPENSSL_CONF": str(cluster.folder / "own.cnf")}}
    request = cluster.call("/v1/connections/scan", scan, by="anna")[1]["approval"]
    assert "OPENSSL_CONF" in approval(cluster, request)["subject"]


def test_one_person_cannot_grant_access_to_keys_or_destroy_them(cluster):
    key = cluster.call("/v1/keys", {"label": "payroll", "type": "aes256"}, by="bert")[1]["id"]
    assert cluster.call("/v1/partitions", {"name": "other"}, by="anna")[0] == 201
    password = {"passwordHash": cluster.run("openssl", "passwd", "-6", "-stdin", stdin="her-own").stdout.strip()}
    user = password | {"name": "mine", "partition": "default"}
    for by, path, body, shown in [
        ("anna", "/v1/users/import", {}, "app (user)"),
        ("anna", "/v1/users/app/password", password, "password of application user app"),
        ("anna", "/v1/users/app/change", {"partition": "other"}, "partition other"),
        ("anna", "/v1/users/app/enable", {}, "Enable application user app"),
        ("anna", "/v1/keys/move", {"ids": [key], "to": "other"}, "'payroll'"),
        ("anna", "/v1/partitions/default/change", {"allowExport": True}, "export on"),
        ("anna", "/v1/partitions/other/change", {"publicObjects": True}, "public objects on"),
        ("bert", "/v1/recovery/keys", {"name": "his-own", "modulus": "c1" * 256}, "his-own, fingerprint"),
        ("bert", f"/v1/keys/{key}/destroy", {}, "'payroll'"),
        ("bert", "/v1/key-states", {"key": "payroll", "action": "destroy"}, "'payroll'"),
        ("anna", "/v1/users", user, "mine: role user, partition default"),
    ]:
        problem = cluster.call(path, body, by=by)[1]
        assert problem.get("code") == "approval-needed", (path, problem)
        request = next(each for each in cluster.call("/v1/approvals")[1] if each["id"] == problem["approval"])
        assert shown in request["subject"] and password["passwordHash"] not in str(request), request
    cluster.pkcs11_tool("-O", ok=False, PIN="mine:her-own")
    cluster.cli("approvals", "approve", request["id"], by="otto")
    assert cluster.call("/v1/users", user, by="anna", headers={"Idempotency-Key": request["id"]})[0] == 201
    assert "payroll" in cluster.pkcs11_tool("-O", PIN="mine:her-own").text


def test_approvers_see_the_whole_request(cluster):
    for by, command, parts in [
        ("anna", "policy require", ["turn dual control off", "removes the rules accounts"]),
        ("anna", "access remove bert", ["Remove account bert", "custodian"]),
        ("anna", "access token bert --days 365", ["acts as account bert", "365 days"]),
        ("bert", "masterkey generate --algorithm aes128 --use encrypt --yes", ["aes128", "derive+encrypt"]),
    ]:
        subject = request_approval(cluster, *command.split(), by=by)["subject"]
        assert all(part in subject for part in parts), subject


def waiting(cluster, text):
    return [
        each for each in cluster.json("approvals", "list") if text in each["subject"] and each["state"] == "waiting"
    ]


def test_an_application_repeats_its_approved_request(cluster):
    generate = ("--keygen", "--label", "CMS MK 4100", "--key-type")
    for _ in range(2):
        cluster.pkcs11_tool(*generate, "AES:32", ok=False)
    (request,) = waiting(cluster, "CMS MK 4100")
    cluster.cli("approvals", "approve", request["id"], by="bert")
    cluster.pkcs11_tool(*generate, "AES:16", ok=False)
    cluster.pkcs11_tool(*generate, "AES:32")
    assert approval(cluster, request["id"])["state"] == "used"
    for name in ("first", "other"):
        (cluster.folder / f"{name}.bin").write_bytes(os.urandom(32))
    write = ("--type", "secrkey", "--key-type", "AES:32", "--label", "CMS MK 4101", "--write-object")
    cluster.pkcs11_tool(*write, "first.bin", ok=False)
    cluster.cli("approvals", "approve", waiting(cluster, "CMS MK 4101")[0]["id"], by="bert")
    cluster.pkcs11_tool(*write, "other.bin", ok=False)
    cluster.pkcs11_tool(*write, "first.bin")


def test_destruction_through_pkcs11_needs_approval_once_the_policy_names_it(cluster):
    for label in ("first", "second"):
        cluster.pkcs11_tool("--keygen", "--key-type", "AES:32", "--label", label)
    destroy = ("--delete-object", "--type", "secrkey", "--label")
    cluster.pkcs11_tool(*destroy, "first")
    run_approved(cluster, "policy", "require", *RULES, "destruction", by="anna", approvers=["otto"])
    cluster.pkcs11_tool(*destroy, "second", ok=False)
    cluster.cli("approvals", "approve", waiting(cluster, "'second'")[0]["id"], by="bert")
    cluster.pkcs11_tool(*destroy, "second")


def test_each_custodian_enters_their_own_component(cluster):
    parts = {name: os.urandom(32) for name in ("bert", "carl", "dora")}
    key = bytes(x ^ y ^ z for x, y, z in zip(*parts.values(), strict=True))
    start = ["ceremony", "start", "--algorithm", "aes256", "--check-value", check_value(key).lower()]
    ceremony = run_approved(cluster, *start, *(f"--custodian={name}" for name in parts), by="bert", approvers=["carl"])[
        "id"
    ]

    def enter(name, part, check=None, ok=True):
        lines = f"{part.hex(' ', 4)}\n{check or check_value(part).lower()}\n"
        return cluster.cli("ceremony", "enter", ceremony, by=name, stdin=lines, ok=ok).text

    assert "not a custodian of this" in enter("admin", parts["bert"], ok=False)
    assert "does not match" in enter("bert", parts["bert"], check_value(key), ok=False)
    for part in (parts["carl"], parts["bert"]):
        assert "waiting for carl, dora" in enter("bert", part)
    # The node that received the component gets it back from the others.
    cluster.script("kill", "node", 1)
    cluster.script("start", "node", 1)
    cluster.settle()
    wait_for(
        "the ceremony on node 1",
        lambda: "waiting for carl, dora" in cluster.cli("ceremony", "list", node=1, ok=None).text,
    )
    enter("carl", os.urandom(32))
    assert "stays open" in enter("dora", parts["dora"], ok=False)
    enter("carl", parts["carl"])
    assert "completed" in enter("dora", parts["dora"])
    assert next(each for each in cluster.json("masterkey", "list") if each["active"])["kcv"] == check_value(key)
    assert {each["actor"] for each in audit_records(cluster, "ceremony.component") if each["outcome"] == "done"} == set(
        parts
    )
    wait_for(
        "the rejection record",
        lambda: any(each["outcome"].startswith("refused") for each in audit_records(cluster, "ceremony.complete")),
    )
    for secret in (key, *parts.values()):
        assert_not_stored(cluster, secret)


def test_suspension_is_immediate_and_lowers_no_threshold(cluster):
    run_approved(cluster, "policy", "require", *RULES, "--approvals", 2, by="anna", approvers=["otto"])
    request = request_approval(cluster, "access", "add", "new", "--role", "auditor", by="anna")["id"]
    leaver = request_approval(cluster, "access", "token", "otto", by="otto")["id"]
    for _ in range(2):
        assert cluster.json("approvals", "approve", request, by="otto")[0]["state"] == "waiting"
    assert "too few" in cluster.cli("access", "suspend", "otto", by="anna").text
    assert cluster.call("/v1/status", by="otto")[0] == 401
    assert wait_for("the rejection record", lambda: audit_records(cluster, "GET /v1/status"))[0]["actor"] == "otto"
    assert approval(cluster, leaver)["state"] == "refused"
    assert cluster.json("approvals", "approve", request, by="olga")[0]["approvedBy"] == ["olga"]
    cluster.cli("approvals", "carry-out", request, by="anna", ok=False)
    assert "too few approvers" in cluster.cli("access", "remove", "olga", by="anna", ok=False).stderr
    assert "too few approvers" in waiting(cluster, "Remove account olga")[0]["warnings"][0]
    run_approved(cluster, "access", "resume", "otto", by="admin", approvers=["olga", "anna"])
    cluster.cli("approvals", "approve", request, by="otto")
    cluster.cli("approvals", "carry-out", request, by="anna")


def test_draining_the_last_hsm_needs_confirmation(cluster):
    wait_for(
        "three endpoints in service", lambda: sum(each["inService"] for each in cluster.json("endpoints", "list")) == 3
    )
    for name in ("hsm-a", "hsm-b"):
        cluster.cli("endpoints", "drain", name, "--yes")
    assert cluster.call("/v1/endpoints/hsm-c/drain", {})[1]["code"] == "confirmation-needed"
    assert "--yes" in cluster.cli("endpoints", "drain", "hsm-c", ok=False).text
    assert cluster.json("endpoints", "drain", "hsm-c", "--yes")["state"] == "drained"
