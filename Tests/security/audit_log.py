"""What the audit log records, and that an export of it can be trusted."""

import hashlib
import json
import re
import shutil
import sys
from datetime import datetime

from harness import NODES, REPOSITORY, wait_for


def prepare(c):
    c.configure("audit: { signEvery: 2s }")
    c.script("up", "--yes")


def test_records_name_actor_source_object_and_change(c):
    c.pkcs11("--keypairgen", "--key-type", "EC:prime256v1", "--label", "invoices", "--id", "01")
    c.pkcs11("--sign", "--mechanism", "ECDSA", "--id", "01", stdin="x" * 32)
    body = {"master": "CMS MK 4099", "method": "ecb-encrypt-data", "input": "ab" * 16, "reveal": True}
    key = c.call("/v1/diversifications", body)[1]
    (reveal,) = wait_for(lambda: c.records("card-key.reveal"))
    serial = c.run("openssl", "x509", "-in", "client/admin.pem", "-noout", "-serial").stdout.strip()[7:].lower()
    assert all(part in reveal["subject"] for part in ("CMS MK 4099", "ab" * 16, "127.0.0.1", serial)), reveal
    wait_for(lambda: f"audit-hash={reveal['hash']}" in c.read("node-2/log"))
    c.assert_not_stored(bytes.fromhex(key["key"]))
    wait_for(lambda: {each["actor"] for each in c.records("key.use")} == {"admin", "application app"})
    assert any("invoices" in each["subject"] for each in c.records("key.use"))
    c.pkcs11("--delete-object", "--type", "privkey", "--id", "01")
    pattern = "invoices.*partition default.*client application"
    for action in ("object.generate", "object.destroy"):
        record = c.records(action)[-1]
        assert record["actor"] == "application app" and re.search(pattern, record["subject"]), record


def test_failed_logins_are_recorded_without_the_password(c):
    c.pkcs11("-O", ok=False, PIN="app:mistyped-password")
    record = wait_for(lambda: c.records("application.login"))[0]
    assert record["actor"] == "application app" and "client application" in record["subject"], record
    c.assert_not_stored(b"mistyped-password")


def test_a_revoked_application_is_recorded(c):
    c.cli("certificates", "client", "stolen", "--authority", "ca", "--to", "client/stolen")
    c.cli("certificates", "revoke", "client/stolen.pem")
    c.write("stolen.conf", c.read("client/provider-remote.conf").replace("client/application.", "client/stolen."))
    c.pkcs11("-O", ok=False, HSMCLUSTER_PROVIDER_CONF=str(c.folder / "stolen.conf"))
    wait_for(lambda: any(re.search("revoked.*client stolen", one["subject"]) for one in c.records("application.login")))


def test_strangers_cannot_fill_the_log(c):
    for number in range(20):
        path = f"/v1/credentials/staff/{number:02}/update"
        assert c.call(path, {}, by=None, headers={"Update-Ticket": "0" * 64})[0] == 403
        assert c.call("/v1/enrolments", {"name": "x", "token": "hsmc_" + "0" * 64}, by=None)[0] == 403
    assert len(wait_for(lambda: c.records("POST /v1/enrolments"))) <= 3
    assert c.records("credential.update") == c.records("access.enrol") == []


def test_events_without_quorum_survive_a_crash(c):
    for node in (2, 3):
        c.script("kill", "node", node)
    c.cli("backup", "backup")
    c.script("kill", "node", 1)
    c.script("up", "--yes")
    assert [each["actor"] for each in wait_for(lambda: c.records("cluster.backup"))] == ["admin"]


def export(c, path="audit.jsonl"):
    c.cli("audit", "export", "--to", path)
    return list(map(json.loads, c.read(path).splitlines()))


def verify(c, records, *options, ok):
    c.write("edited.jsonl", "".join(json.dumps(each) + "\n" for each in records))
    return c.cli("audit", "verify", "--file", "edited.jsonl", *options, ok=ok).text


def rechained(records):
    previous = "00" * 32
    for number, record in enumerate(records, 1):
        texts = [record[name].encode() for name in ("actor", "action", "subject", "outcome")]
        at = int(datetime.fromisoformat(record["at"]).timestamp())
        data = bytes.fromhex(f"{previous}{number:016x}{at:016x}") + b"".join(bytes([len(t)]) + t for t in texts)
        linked = record | {"number": number, "previousHash": previous, "hash": hashlib.sha256(data).hexdigest()}
        previous = linked["hash"]
        yield linked


def test_stripped_signatures_fail_verification(c):
    wait_for(lambda: c.records("audit.sign"))
    c.write("audit.pem", c.cli("audit", "key").stdout)
    c.person("before", "auditor")
    records = export(c)
    verify(c, records, "--signer", "audit.pem", ok=True)
    c.run("openssl", "pkey", "-in", "client/admin.key", "-pubout", "-out", "other.pem")
    verify(c, records, "--signer", "other.pem", ok=False)
    assert "starts at record 2" in verify(c, records[1:], "--signer", "other.pem", "--signer", "audit.pem", ok=True)
    wait_for(lambda: c.records("audit.export"))
    stripped = list(rechained(each for each in records if each["action"] != "audit.sign"))
    verify(c, stripped, ok=True)
    assert "No record has a signature" in verify(c, stripped, "--signer", "audit.pem", ok=False)
    later = [records[0] | {"at": f"2099-01-01T0{hour}:00:00Z"} for hour in (1, 2)]
    assert "have no signature" in verify(c, rechained(records + later), "--signer", "audit.pem", ok=False)
    verify(c, rechained(records + later[:1]), "--signer", "audit.pem", "--max-unsigned", 0, ok=False)
    branch = list(rechained(records[:3] + later))[3:]
    assert "no restore" in verify(c, records + branch, ok=False)
    connection = c.connect("admin")
    connection.request("GET", "/metrics")
    unexported = re.search(rb"\nhsmcluster_audit_unexported_records (\d+)", connection.getresponse().read())[1]
    assert int(unexported) <= c.json("audit", "list")["records"][-1]["number"] - len(records)


def test_an_export_continues_after_a_restore(c):
    c.cli("backup", "signed-backup")
    for number in range(16):
        assert c.call("/v1/accounts", {"name": f"lost{number}", "roles": ["auditor"]})[0] == 201
    before = export(c)
    c.write("rotated.jsonl", json.dumps(before[-1]) + "\n")
    c.script("down")
    for path in [path for path in c.folder.glob("node-*/*") if not path.name.startswith("node.")]:
        (shutil.rmtree if path.is_dir() else type(path).unlink)(path)
    c.run(c.bin / "hsmclusterd", "restore", "signed-backup", "--config", "node-1/node.yaml")
    for node in NODES:
        c.script("start", "node", node)
    wait_for(lambda: c.cli("access", "add", "afterwards", "--role", "auditor", ok=None).returncode == 0)
    for name in ("again", "last"):
        c.cli("access", "add", name, "--role", "auditor")
        for path, kept in [("audit.jsonl", len(before)), ("rotated.jsonl", 1)]:
            added = export(c, path)[kept:]
            assert added[0]["action"] == "cluster.restore"
            assert {"afterwards", name} <= {each["subject"].partition(":")[0] for each in added}
    assert len(c.json("audit", "verify", "--file", "audit.jsonl", "--signer", "audit.pem")["restoredAfter"]) == 1
    page = (REPOSITORY / "docs/operate/audit.md").read_text()
    c.run(sys.executable, "-c", re.search("```python\n(.*?)```", page, re.DOTALL)[1])
