"""All nodes and SoftHSM tokens are destroyed. One file and two of three shares restore the keys onto new HSMs."""

import hashlib
import re
import shutil
import sys

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from e2e.recovery.installation import (
    HSMS,
    await_endpoints,
    card_key,
    connected,
    enrol_recovery_key,
    error_of,
    key_states,
    rejected,
    restore,
    warns,
)
from e2e.support.commands import REPOSITORY, execute
from e2e.support.cryptoki import Words
from e2e.support.session import FIRST_KEY

pytestmark = pytest.mark.needs("token")

STACKS = REPOSITORY / "Tests/Support/stacks"
LIBRARIES = "/usr/lib/x86_64-linux-gnu"


def results(cluster):
    with connected(cluster) as application:
        (wallet,) = application.find("wallet")
        return {
            "signature": application.sign("ca"),
            "ciphertext": application.cipher("data"),
            "private data": application.get(wallet, "VALUE"),
            "card keys": [card_key(cluster, label) for label in (FIRST_KEY, "CMS MK 4100")],
        }


@pytest.mark.short
@pytest.mark.cluster(nodes=1)
def test_a_backup_restores_onto_new_tokens(cluster):
    shares, expected = back_up_and_destroy(cluster)
    for name in HSMS:
        cluster.create_token(name)
    restore(cluster, "cluster.backup")
    await_endpoints(cluster, "swapped", HSMS)
    refill(cluster, HSMS, shares)
    assert results(cluster) == expected
    assert warns(cluster, "reserve-labels")
    rejected(cluster, "recovery-conflict", "masterkey", "generate", "--algorithm", "aes256", "--yes")
    cluster.json("masterkey", "reserve-labels", "CMS MK 4110", "--yes")
    with connected(cluster) as application:
        assert error_of(application.aes, "CMS MK 4101") == "CKR_ATTRIBUTE_VALUE_INVALID"
    assert cluster.generate()["label"] == "CMS MK 4111"


@pytest.mark.long
@pytest.mark.limit(600)
def test_a_backup_restores_onto_nss_and_opencryptoki(cluster):
    shares, expected = back_up_and_destroy(cluster)
    restore_onto_other_vendors(cluster)
    await_endpoints(cluster, "swapped", HSMS[:2])
    cluster.json("endpoints", "remove", "hsm-c", "--force", "--yes")
    refill(cluster, HSMS[:2], shares)
    assert all(key["sources"] == HSMS[:2] for key in key_states(cluster).values()), key_states(cluster)
    for name in HSMS[:2]:
        cluster.json("endpoints", "drain", name, "--yes")
        assert results(cluster) == expected, f"without {name}"
        cluster.json("endpoints", "enable", name)
        await_endpoints(cluster, "in service", [name])
    assert cluster.generate()["label"] == "CMS MK 4111"


def back_up_and_destroy(cluster):
    """Returns the options that name the remaining shares, and the results that a restored cluster must give."""
    assert [key["label"] for key in cluster.json("backup", "cluster.backup")["excluded"]] == [FIRST_KEY]
    shares = enrol_recovery_key(cluster, "vault")
    cluster.generate()
    with connected(cluster) as application:
        application.aes("data")
        wallet = {"CLASS": "CKO_DATA", "TOKEN": True, "PRIVATE": True, "LABEL": b"wallet", "VALUE": b"secret"}
        application("C_CreateObject", wallet, Words())
        application.generate_rsa("ca")
    assert cluster.json("backup", "cluster.backup")["excluded"] == []
    expected = results(cluster)

    cluster.script("down")
    for name in HSMS:
        shutil.rmtree(cluster.folder / name / "tokens")
    (cluster.folder / "vault.share-2").unlink()
    verify_offline(cluster, shares)
    open_without_hsmcluster(cluster, expected)
    return shares, expected


def refill(cluster, names, shares):
    cluster.json("endpoints", "refill", "--all", "--yes")
    await_endpoints(cluster, "in service", names)
    assert warns(cluster, "backups restore")
    cluster.json("backup", "restore", "cluster.backup", *shares)


def restore_onto_other_vendors(cluster):
    tokens = cluster.folder / "opencryptoki"
    execute(STACKS / "opencryptoki", "start", tokens, "hsm-b")
    cluster.callback(execute, STACKS / "opencryptoki", "stop", tokens)
    # Callbacks run in reverse order, so the nodes stop before their HSM does.
    cluster.callback(cluster.stop)
    variable, _, value = execute(STACKS / "nss", cluster.folder / "nss", "hsm-a").strip().partition("=")
    for name in HSMS[:2]:
        (cluster.folder / f"secrets/{name}.pin").write_text("12345678")

    def change(configuration):
        first, second, _ = configuration["endpoints"]
        configuration["endpoints"] = [
            first | {"module": f"{LIBRARIES}/libsoftokn3.so", "environment": {variable: value}},
            second | {"module": f"{LIBRARIES}/pkcs11/libopencryptoki.so"},
        ]

    launcher = [STACKS / "opencryptoki", "run", tokens]
    restore(cluster, "cluster.backup", "--skip-labels", 10, change=change, launcher=launcher)


def flip(content, member):
    """Changes the first digit of every hexadecimal JSON member with this name."""
    return re.sub(rb'("%s" ?: ?")(.)' % member, lambda found: found[1] + (b"1" if found[2] == b"0" else b"0"), content)


def verify_offline(cluster, shares):
    verified = cluster.json("backup", "verify", "cluster.backup", *shares)["keys"]
    assert {key["result"] for key in verified} == {"verified"}
    assert {key["label"] for key in verified} >= {FIRST_KEY, "CMS MK 4100", "data", "ca", "storage key"}
    rejected(cluster, "recovery-failed", "backup", "verify", "cluster.backup", *shares[:2], *shares[:2])
    damaged = cluster.folder / "damaged"
    damaged.write_bytes(flip((cluster.folder / "vault.share-1").read_bytes(), b"data"))
    rejected(cluster, "recovery-failed", "backup", "verify", "cluster.backup", *shares[:2], "--share", damaged)
    for member in (b"encryptedKey", b"kcv"):
        content = flip((cluster.folder / "cluster.backup").read_bytes(), member)
        damaged.write_bytes(content)
        rejected(cluster, "recovery-failed", "backup", "verify", damaged)
        damaged.write_bytes(content[:-32] + hashlib.sha256(content[:-32]).digest())
        cluster.json("backup", "verify", damaged)
        assert cluster.cli("backup", "verify", damaged, *shares, "--output", "json", ok=False).returncode == 1


def open_without_hsmcluster(cluster, expected):
    """Runs the program from the format's reference page."""
    page = (REPOSITORY / "docs/reference/backup-format.md").read_text()
    program = re.search(r"```python\n(.*?)```", page, re.S)[1]
    files = [cluster.folder / name for name in ("cluster.backup", "vault.share-1", "vault.share-3")]
    lines = execute(sys.executable, "-c", program, *files).splitlines()
    keys = {label: bytes.fromhex(value) for label, value in (line.rsplit(" ", 1) for line in lines)}
    private = serialization.load_der_private_key(keys["ca"], None)
    assert private.sign(b"message", padding.PKCS1v15(), hashes.SHA256()) == expected["signature"]
    assert Cipher(algorithms.AES(keys["data"]), modes.ECB()).encryptor().update(bytes(16)) == expected["ciphertext"]
    for path in [files[0], *cluster.folder.glob("node-*/*.sqlite*"), *cluster.folder.glob("node-*/log")]:
        content = path.read_bytes()
        assert keys[FIRST_KEY] not in content and keys[FIRST_KEY].hex().encode() not in content.lower(), path
