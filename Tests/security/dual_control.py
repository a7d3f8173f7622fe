"""What one administrator, custodian or application cannot do alone."""

import os
import subprocess

from harness import RULES, SOFTHSM, wait_for


def prepare(c):
    c.script("up", "--yes")
    for name in ("anna", "otto", "olga"):
        c.person(name, "administrator")
    for name in ("bert", "carl", "dora"):
        c.person(name, "custodian")
    c.cli("policy", "require", *RULES)


def test_one_administrator_cannot_send_keys_elsewhere(c):
    (c.folder / "own").mkdir()
    c.write("own.conf", f"directories.tokendir = {c.folder}/own\n")
    c.write("own.pin", "12345678")
    own = {"SOFTHSM2_CONF": str(c.folder / "own.conf")}
    c.run("softhsm2-util", "--init-token", "--free", "--label", "own", "--pin", 12345678, "--so-pin", 87654321, **own)

    def keys():
        return c.run("pkcs11-tool", "--module", SOFTHSM, "--login", "--pin", 12345678, "-O", ok=None, **own).text

    pin = {"file": str(c.folder / "own.pin")}
    hsm = {"name": "own", "module": SOFTHSM, "token": "pkcs11:token=own", "pin": pin, "environment": own}
    for path, body in {
        "/v1/endpoints/check": hsm,
        "/v1/connections/scan": {"module": str(c.folder / "own.so")},
        "/v1/nodes": {"id": 4, "address": f"127.0.0.1:{c.port + 4}", "api": c.url(4)},
        "/v1/sites/east/down": {},
        "/v1/accounts": {"name": "accomplice", "roles": ["administrator"]},
        "/v1/accounts/otto/tokens": {},
        "/v1/policy": {"approvals": []},
        "/v1/endpoints": hsm,
    }.items():
        problem = c.call(path, body, by="anna")[1]
        assert problem.get("code") == "approval-needed", (path, problem)
    request = problem["approval"]
    assert all(part in c.approval(request)["subject"] for part in (SOFTHSM, "token=own", "own.conf", "own.pin"))
    for name in ("anna", "bert"):
        c.cli("approvals", "approve", request, by=name, ok=False)
    c.cli("approvals", "approve", request, by="otto")
    other = c.call("/v1/endpoints", hsm | {"environment": {}}, by="anna", headers={"Idempotency-Key": request})
    assert other[1]["code"] == "request-id-conflict" and "CMS MK" not in keys()
    c.cli("approvals", "carry-out", request, by="anna")
    wait_for(lambda: "CMS MK" in keys())
    c.approved("endpoints", "remove", "own", "--yes", by="anna", approvers=["otto"])
    assert "Re-enrol" in c.request("endpoints", "enable", "own", by="anna")["subject"]


def test_a_scan_with_variables_needs_approval(c):
    module = next(each["found"] for each in c.call("/v1/connections/templates")[1] if each["name"] == "softhsm")
    assert c.call("/v1/connections/scan", {"module": module}, by="anna")[0] == 200
    scan = {"module": module, "environment": {"OPENSSL_CONF": str(c.folder / "own.cnf")}}
    request = c.call("/v1/connections/scan", scan, by="anna")[1]["approval"]
    assert "OPENSSL_CONF" in c.approval(request)["subject"]


def test_one_person_cannot_grant_access_to_keys_or_destroy_them(c):
    key = c.call("/v1/keys", {"label": "payroll", "type": "aes256"}, by="bert")[1]["id"]
    assert c.call("/v1/partitions", {"name": "other"}, by="anna")[0] == 201
    password = {"passwordHash": c.run("openssl", "passwd", "-6", "-stdin", stdin="her-own").stdout.strip()}
    user = password | {"name": "mine", "partition": "default"}
    for by, path, body, shown in [
        ("anna", "/v1/users/import", {}, "app (user)"),
        ("anna", "/v1/users/app/password", password, "password of application user app"),
        ("anna", "/v1/users/app/change", {"partition": "other"}, "partition other"),
        ("anna", "/v1/users/app/enable", {}, "Enable application user app"),
        ("anna", "/v1/keys/move", {"ids": [key], "to": "other"}, "'payroll'"),
        ("anna", "/v1/partitions/default/change", {"allowExport": True}, "export on"),
        ("bert", "/v1/recovery/keys", {"name": "his-own", "modulus": "c1" * 256}, "his-own, fingerprint"),
        ("bert", f"/v1/keys/{key}/destroy", {}, "'payroll'"),
        ("bert", "/v1/key-states", {"key": "payroll", "action": "destroy"}, "'payroll'"),
        ("anna", "/v1/users", user, "mine: role user, partition default"),
    ]:
        problem = c.call(path, body, by=by)[1]
        assert problem.get("code") == "approval-needed", (path, problem)
        request = next(each for each in c.call("/v1/approvals")[1] if each["id"] == problem["approval"])
        assert shown in request["subject"] and password["passwordHash"] not in str(request), request
    c.pkcs11("-O", ok=False, PIN="mine:her-own")
    c.cli("approvals", "approve", request["id"], by="otto")
    assert c.call("/v1/users", user, by="anna", headers={"Idempotency-Key": request["id"]})[0] == 201
    assert "payroll" in c.pkcs11("-O", PIN="mine:her-own").text


def test_approvers_see_the_whole_request(c):
    for by, command, parts in [
        ("anna", "policy require", ["turn dual control off", "removes the rules accounts"]),
        ("anna", "access remove bert", ["Remove account bert", "custodian"]),
        ("anna", "access token bert --days 365", ["acts as account bert", "365 days"]),
        ("bert", "masterkey generate --algorithm aes128 --use encrypt --yes", ["aes128", "derive+encrypt"]),
    ]:
        subject = c.request(*command.split(), by=by)["subject"]
        assert all(part in subject for part in parts), subject


def waiting(c, text):
    return [each for each in c.json("approvals", "list") if text in each["subject"] and each["state"] == "waiting"]


def test_an_application_repeats_its_approved_request(c):
    generate = ("--keygen", "--label", "CMS MK 4100", "--key-type")
    for _ in range(2):
        c.pkcs11(*generate, "AES:32", ok=False)
    (request,) = waiting(c, "CMS MK 4100")
    c.cli("approvals", "approve", request["id"], by="bert")
    c.pkcs11(*generate, "AES:16", ok=False)
    c.pkcs11(*generate, "AES:32")
    assert c.approval(request["id"])["state"] == "used"
    for name in ("first", "other"):
        (c.folder / f"{name}.bin").write_bytes(os.urandom(32))
    write = ("--type", "secrkey", "--key-type", "AES:32", "--label", "CMS MK 4101", "--write-object")
    c.pkcs11(*write, "first.bin", ok=False)
    c.cli("approvals", "approve", waiting(c, "CMS MK 4101")[0]["id"], by="bert")
    c.pkcs11(*write, "other.bin", ok=False)
    c.pkcs11(*write, "first.bin")


def test_destruction_through_pkcs11_needs_approval_once_the_policy_names_it(c):
    for label in ("first", "second"):
        c.pkcs11("--keygen", "--key-type", "AES:32", "--label", label)
    destroy = ("--delete-object", "--type", "secrkey", "--label")
    c.pkcs11(*destroy, "first")
    c.approved("policy", "require", *RULES, "destruction", by="anna", approvers=["otto"])
    c.pkcs11(*destroy, "second", ok=False)
    c.cli("approvals", "approve", waiting(c, "'second'")[0]["id"], by="bert")
    c.pkcs11(*destroy, "second")


def check_value(key):
    return subprocess.check_output(["openssl", "enc", "-aes-256-ecb", "-K", key.hex()], input=bytes(16))[:3].hex()


def test_each_custodian_enters_their_own_component(c):
    parts = {name: os.urandom(32) for name in ("bert", "carl", "dora")}
    key = bytes(x ^ y ^ z for x, y, z in zip(*parts.values(), strict=True))
    start = ["ceremony", "start", "--algorithm", "aes256", "--check-value", check_value(key)]
    ceremony = c.approved(*start, *(f"--custodian={name}" for name in parts), by="bert", approvers=["carl"])["id"]

    def enter(name, part, check=None, ok=True):
        lines = f"{part.hex(' ', 4)}\n{check or check_value(part)}\n"
        return c.cli("ceremony", "enter", ceremony, by=name, stdin=lines, ok=ok).text

    assert "not a custodian of this" in enter("admin", parts["bert"], ok=False)
    assert "does not match" in enter("bert", parts["bert"], check_value(key), ok=False)
    for part in (parts["carl"], parts["bert"]):
        assert "waiting for carl, dora" in enter("bert", part)
    # The node that received the component gets it back from the others.
    c.script("kill", "node", 1)
    c.script("start", "node", 1)
    wait_for(lambda: "waiting for carl, dora" in c.cli("ceremony", "list", "--node", c.url(1), ok=None).text)
    enter("carl", os.urandom(32))
    assert "stays open" in enter("dora", parts["dora"], ok=False)
    enter("carl", parts["carl"])
    assert "completed" in enter("dora", parts["dora"])
    assert next(each for each in c.json("masterkey", "list") if each["active"])["kcv"].lower() == check_value(key)
    assert {each["actor"] for each in c.records("ceremony.component") if each["outcome"] == "done"} == set(parts)
    wait_for(lambda: any(each["outcome"].startswith("refused") for each in c.records("ceremony.complete")))
    for secret in (key, *parts.values()):
        c.assert_not_stored(secret)


def test_suspension_is_immediate_and_lowers_no_threshold(c):
    c.approved("policy", "require", *RULES, "--approvals", 2, by="anna", approvers=["otto"])
    request = c.request("access", "add", "new", "--role", "auditor", by="anna")["id"]
    leaver = c.request("access", "token", "otto", by="otto")["id"]
    for _ in range(2):
        assert c.json("approvals", "approve", request, by="otto")[0]["state"] == "waiting"
    assert "too few" not in c.cli("access", "suspend", "otto", by="anna").text
    assert c.call("/v1/status", by="otto")[0] == 401
    assert wait_for(lambda: c.records("GET /v1/status"))[0]["actor"] == "otto"
    assert c.approval(leaver)["state"] == "refused"
    assert c.json("approvals", "approve", request, by="olga")[0]["approvedBy"] == ["olga"]
    c.cli("approvals", "carry-out", request, by="anna", ok=False)
    assert "too few approvers" in c.cli("access", "remove", "olga", by="anna", ok=False).stderr
    assert "too few approvers" in waiting(c, "Remove account olga")[0]["warnings"][0]
    c.approved("access", "resume", "otto", by="anna", approvers=["olga", "admin"])
    c.cli("approvals", "approve", request, by="otto")
    c.cli("approvals", "carry-out", request, by="anna")


def test_draining_the_last_hsm_needs_confirmation(c):
    wait_for(lambda: sum(each["inService"] for each in c.json("endpoints", "list")) == 3)
    for name in ("hsm-a", "hsm-b"):
        c.cli("endpoints", "drain", name)
    assert c.call("/v1/endpoints/hsm-c/drain", {})[1]["code"] == "confirmation-needed"
    assert "--yes" in c.cli("endpoints", "drain", "hsm-c", ok=False).text
    assert c.json("endpoints", "drain", "hsm-c", "--yes")["state"] == "drained"
