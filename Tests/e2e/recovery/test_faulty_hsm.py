"""What a faulty HSM computes for the cluster itself must spoil neither a backup nor the audit log."""

import json

import pytest

from e2e.security.people import audit_records
from e2e.security.test_audit_log import sign_often
from e2e.support.commands import wait_for

HSMS = ["hsm-a", "hsm-b", "hsm-c"]
SHARES = "--share", "vault.share-1", "--share", "vault.share-2"

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""), change=sign_often)]


def generate_keys(cluster):
    with cluster.application() as session:
        for number in range(4099, 4102):
            session.aes(f"CMS MK {number}", DERIVE=True, ENCRYPT=True)


def prepare(cluster):
    generate_keys(cluster)
    wait_for("a signature", lambda: audit_records(cluster, "audit.sign"))


def enrol(cluster):
    cluster.cli("recovery-keys", "generate", "vault", "--shares", 2, "--threshold", 2)
    cluster.cli("recovery-keys", "add", "vault", "vault.pem", "--yes")


def wrappers(cluster):
    """Takes a backup, and returns the HSMs that have wrapped each of its keys."""
    cluster.cli("backups", "save", "cluster.backup", ok=None)
    manifest = json.loads((cluster.folder / "cluster.backup").read_bytes().split(b"\n")[1])
    return [
        sorted(copy["wrappedBy"] for copy in sum(key.get("otherCopies", {}).values(), [*key["copies"].values()]))
        for key in manifest["keys"]
    ]


def recovery_key(cluster):
    return cluster.json("backups", "status")["recoveryKeys"][0]


def test_an_hsm_that_wraps_wrongly_is_not_in_the_backup(cluster):
    prepare(cluster)
    cluster.order("hsm-a", "C_WrapKey corrupt")
    enrol(cluster)
    assert "C_WrapKey" in wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))["reason"]
    wait_for("two copies of each key", lambda: wrappers(cluster) == [["hsm-b", "hsm-c"]] * 4)
    assert "never been used to verify" in cluster.cli("status").stdout

    offline = cluster.cli("backups", "verify", "cluster.backup", *SHARES, "--output", "json", "--config", "absent")
    assert "not recorded" in offline.stderr and "lastVerification" not in recovery_key(cluster)
    assert [key["result"] for key in json.loads(offline.stdout)["keys"]] == ["verified"] * 4
    # Windows PowerShell saves redirected output in this way.
    (cluster.folder / "verified.json").write_text(offline.stdout, encoding="utf-16")
    cluster.cli("backups", "record-verification", "verified.json")
    assert json.loads(offline.stdout)["verification"]["verifiedAt"] in cluster.cli("status").stdout


@pytest.mark.cluster(change=None)
def test_verification_finds_a_damaged_copy_and_has_it_replaced(cluster):
    generate_keys(cluster)
    # With secret keys only, the first call wraps a real key. The test key that follows it passes.
    cluster.order("hsm-a", "C_WrapKey corrupt once")
    enrol(cluster)
    wait_for("two copies of each key", lambda: [len(names) for names in wrappers(cluster)] == [2] * 3)
    assert "from hsm-a is damaged" in cluster.cli("backups", "verify", "cluster.backup", *SHARES).stderr
    assert recovery_key(cluster)["lastVerification"]["failedKeys"] == 0
    for number in range(4099, 4102):
        cluster.cli("backups", "restore", "cluster.backup", "--only", number, *SHARES)
    wait_for("a new copy", lambda: recovery_key(cluster)["keysWrappedTwice"] == 3)
    wrappers(cluster)
    assert cluster.cli("backups", "verify", "cluster.backup", *SHARES).stderr == ""


def test_an_invalid_audit_signature_is_not_recorded_and_keys_are_wrapped_again(cluster):
    prepare(cluster)
    enrol(cluster)
    wait_for("copies from hsm-a", lambda: any("hsm-a" in names for names in wrappers(cluster)))
    cluster.order("hsm-a", "C_Sign corrupt")
    cluster.cli("master-keys", "comment", "CMS MK 4099", "something to sign")
    wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))
    wait_for("a signature", lambda: cluster.json("audit", "verify")["unsigned"] == 0)
    assert cluster.json("audit", "verify")["invalidSignatures"] == []
    wait_for("copies from the others", lambda: wrappers(cluster) == [["hsm-b", "hsm-c"]] * 4)
