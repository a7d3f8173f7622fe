"""What the audit log records, and that an export of it can be trusted."""

import hashlib
import json
import re
import shutil
import sys
from datetime import datetime

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

from e2e.security.people import add_person, assert_not_stored, audit_records
from e2e.support.commands import REPOSITORY, wait_for


def sign_often(cluster, configuration):
    configuration["audit"] = {"signEvery": "2s"}


pytestmark = pytest.mark.cluster(shared=True, change=sign_often)


@pytest.mark.short
def test_records_name_actor_source_object_and_change(cluster):
    cluster.pkcs11_tool("--keypairgen", "--key-type", "EC:prime256v1", "--label", "invoices", "--id", "01")
    cluster.pkcs11_tool("--sign", "--mechanism", "ECDSA", "--id", "01", stdin="x" * 32)
    body = {"master": "CMS MK 4099", "method": "ecb-encrypt-data", "input": "ab" * 16, "reveal": True}
    key = cluster.call("/v1/diversifications", body)[1]
    (reveal,) = wait_for("the reveal record", lambda: audit_records(cluster, "card-key.reveal"))
    serial = cluster.run("openssl", "x509", "-in", "client/admin.pem", "-noout", "-serial").stdout.strip()[7:].lower()
    assert all(part in reveal["subject"] for part in ("CMS MK 4099", "ab" * 16, "127.0.0.1", serial)), reveal
    wait_for("the hash in a node's log", lambda: f"audit-hash={reveal['hash']}" in cluster.read("node-2/log"))
    assert_not_stored(cluster, bytes.fromhex(key["key"]))
    wait_for(
        "the usage records",
        lambda: {each["actor"] for each in audit_records(cluster, "key.use")} == {"admin", "application app"},
    )
    assert any("invoices" in each["subject"] for each in audit_records(cluster, "key.use"))
    cluster.pkcs11_tool("--delete-object", "--type", "privkey", "--id", "01")
    pattern = "invoices.*partition default.*client application"
    for action in ("object.generate", "object.destroy"):
        record = audit_records(cluster, action)[-1]
        assert record["actor"] == "application app" and re.search(pattern, record["subject"]), record


@pytest.mark.short
def test_failed_logins_are_recorded_without_the_password(cluster):
    cluster.pkcs11_tool("-O", ok=False, PIN="app:mistyped-password")
    record = wait_for("the login record", lambda: audit_records(cluster, "application.login"))[0]
    assert record["actor"] == "application app" and "client application" in record["subject"], record
    assert_not_stored(cluster, b"mistyped-password")


@pytest.mark.long
def test_a_revoked_application_is_recorded(cluster):
    cluster.cli("certificates", "client", "stolen", "--authority", "ca", "--to", "client/stolen")
    cluster.cli("certificates", "revoke", "client/stolen.pem")
    cluster.write(
        "stolen.conf", cluster.read("client/provider-remote.conf").replace("client/application.", "client/stolen.")
    )
    cluster.pkcs11_tool("-O", ok=False, HSMCLUSTER_PROVIDER_CONF=str(cluster.folder / "stolen.conf"))
    wait_for(
        "the revocation record",
        lambda: any(
            re.search("revoked.*client stolen", one["subject"]) for one in audit_records(cluster, "application.login")
        ),
    )


@pytest.mark.long
def test_strangers_cannot_fill_the_log(cluster):
    for number in range(20):
        path = f"/v1/credentials/staff/{number:02}/update"
        assert cluster.call(path, {}, by=None, headers={"Update-Ticket": "0" * 64})[0] == 403
        assert cluster.call("/v1/enrolments", {"name": "x", "token": "hsmc_" + "0" * 64}, by=None)[0] == 403
    assert len(wait_for("the enrolment record", lambda: audit_records(cluster, "POST /v1/enrolments"))) <= 3
    assert audit_records(cluster, "credential.update") == audit_records(cluster, "access.enrol") == []


@pytest.mark.long
def test_events_without_quorum_survive_a_crash(cluster):
    for node in (2, 3):
        cluster.script("kill", "node", node)
    cluster.cli("backup", "backup", "--allow-stale")
    cluster.script("kill", "node", 1)
    cluster.start()
    assert [
        each["actor"] for each in wait_for("the backup record", lambda: audit_records(cluster, "cluster.backup"))
    ] == ["admin"]


def save_signer(cluster):
    wait_for("a signature", lambda: audit_records(cluster, "audit.sign"))
    cluster.write("audit.pem", cluster.cli("audit", "key").stdout)


def export(cluster, path="audit.jsonl"):
    cluster.cli("audit", "export", "--to", path)
    return list(map(json.loads, cluster.read(path).splitlines()))


def verify(cluster, records, *options, ok):
    cluster.write("edited.jsonl", "".join(json.dumps(each) + "\n" for each in records))
    return cluster.cli("audit", "verify", "--file", "edited.jsonl", *options, ok=ok).text


def rechained(records):
    previous = "00" * 32
    for number, record in enumerate(records, 1):
        texts = [record[name].encode() for name in ("actor", "action", "subject", "outcome")]
        at = int(datetime.fromisoformat(record["at"]).timestamp())
        data = bytes.fromhex(f"{previous}{number:016x}{at:016x}") + b"".join(bytes([len(t)]) + t for t in texts)
        linked = record | {"number": number, "previousHash": previous, "hash": hashlib.sha256(data).hexdigest()}
        previous = linked["hash"]
        yield linked


@pytest.mark.short
def test_stripped_signatures_fail_verification(cluster):
    save_signer(cluster)
    add_person(cluster, "before", "auditor")
    records = export(cluster)
    verify(cluster, records, "--signer", "audit.pem", ok=True)
    cluster.run("openssl", "pkey", "-in", "client/admin.key", "-pubout", "-out", "other.pem")
    verify(cluster, records, "--signer", "other.pem", ok=False)
    assert "starts at record 2" in verify(
        cluster, records[1:], "--signer", "other.pem", "--signer", "audit.pem", ok=True
    )
    wait_for("the export record", lambda: audit_records(cluster, "audit.export"))
    stripped = list(rechained(each for each in records if each["action"] != "audit.sign"))
    verify(cluster, stripped, ok=True)
    assert "No record has a signature" in verify(cluster, stripped, "--signer", "audit.pem", ok=False)
    later = [records[0] | {"at": f"2099-01-01T0{hour}:00:00Z"} for hour in (1, 2)]
    assert "have no signature" in verify(cluster, rechained(records + later), "--signer", "audit.pem", ok=False)
    verify(cluster, rechained(records + later[:1]), "--signer", "audit.pem", "--max-unsigned", 0, ok=False)
    branch = list(rechained(records[:3] + later))[3:]
    assert "no restore" in verify(cluster, records + branch, ok=False)
    connection = cluster.connect("admin")
    connection.request("GET", "/metrics")
    unexported = re.search(rb"\nhsmcluster_audit_unexported_records (\d+)", connection.getresponse().read())[1]
    assert int(unexported) <= cluster.json("audit", "list")["records"][-1]["number"] - len(records)


@pytest.mark.short
def test_a_later_signature_covers_an_invalid_one(cluster):
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    cluster.write("own.pem", pem.decode())

    def signed(records, last, error=0):
        message = last["number"].to_bytes(8, "big") + bytes.fromhex(last["hash"])
        r, s = utils.decode_dss_signature(key.sign(message, ec.ECDSA(hashes.SHA256())))
        parts = {"subject": f"{last['number']} {last['hash']}", "outcome": f"{r:064x}{s ^ error:064x}"}
        return list(rechained([*records, last | parts | {"actor": "cluster", "action": "audit.sign"}]))

    first = export(cluster)[0]
    spoiled = signed([first], first, error=1)
    for records in spoiled, signed(spoiled, first):
        assert "no later signature covers it" in verify(cluster, records, "--signer", "own.pem", ok=False)
    text = verify(cluster, signed(spoiled, spoiled[-1]), "--signer", "own.pem", ok=True)
    assert "record 2 has an invalid signature; the valid one in record 3 covers it" in text


@pytest.mark.long
def test_an_export_continues_after_a_restore(cluster):
    save_signer(cluster)
    cluster.cli("backup", "signed-backup")
    for number in range(16):
        assert cluster.call("/v1/accounts", {"name": f"lost{number}", "roles": ["auditor"]})[0] == 201
    before = export(cluster)
    cluster.write("rotated.jsonl", json.dumps(before[-1]) + "\n")
    cluster.script("down")
    for path in [path for path in cluster.folder.glob("node-*/*") if not path.name.startswith("node.")]:
        (shutil.rmtree if path.is_dir() else type(path).unlink)(path)
    cluster.run(cluster.bin / "hsmclusterd", "restore", "signed-backup", "--config", "node-1/node.yaml")
    for node in cluster.nodes:
        cluster.script("start", "node", node)
    wait_for(
        "the restored cluster",
        lambda: cluster.cli("access", "add", "afterwards", "--role", "auditor", ok=None).returncode == 0,
    )
    for name in ("again", "last"):
        cluster.cli("access", "add", name, "--role", "auditor")
        for path, kept in [("audit.jsonl", len(before)), ("rotated.jsonl", 1)]:
            added = export(cluster, path)[kept:]
            assert added[0]["action"] == "cluster.restore"
            assert {"afterwards", name} <= {each["subject"].partition(":")[0] for each in added}
    assert len(cluster.json("audit", "verify", "--file", "audit.jsonl", "--signer", "audit.pem")["restoredAfter"]) == 1
    page = (REPOSITORY / "docs/operate/audit.md").read_text()
    cluster.run(sys.executable, "-c", re.search("```python\n(.*?)```", page, re.DOTALL)[1])


@pytest.mark.long
@pytest.mark.cluster(shared=False, nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_records_that_are_added_while_an_hsm_signs_are_signed_too(cluster):
    def is_signed():
        return (cluster.try_json("audit", "verify") or {}).get("unsigned") == 0

    def signings():
        return sum(cluster.calls(name).count("C_SignInit") for name in cluster.endpoints)

    wait_for("the first signature", is_signed)
    for name in cluster.endpoints:
        cluster.order(name, "C_Sign delay=3000")
    before = signings()
    cluster.json("endpoints", "drain", "hsm-b", "--yes")
    wait_for("an HSM to sign", lambda: signings() > before)
    cluster.json("endpoints", "enable", "hsm-b")
    wait_for("the last signature", is_signed)
