"""All nodes and SoftHSM tokens are destroyed. One file and two of three shares restore onto NSS and opencryptoki."""

import hashlib
import re
import shutil
import sys

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptoki import Words
from installation import HSMS, MASTER

from cluster import REPOSITORY, execute

STACKS = REPOSITORY / "Tests/Support/stacks"
LIBRARIES = "/usr/lib/x86_64-linux-gnu"


def results(site):
    with site.application() as application:
        (wallet,) = application.find("wallet")
        return {
            "signature": application.sign("ca"),
            "ciphertext": application.cipher("data"),
            "private data": application.module.attribute(application.session, wallet, "VALUE"),
            "card keys": [site.card_key(label) for label in (MASTER, "CMS MK 4100")],
        }


def run(site):
    site.start(3)
    assert [key["label"] for key in site.ask("backup", "cluster.backup")["excluded"]] == [MASTER]
    shares = site.enrol_recovery_key("vault")
    site.rotate()
    with site.application() as application:
        application.generate_aes("data")
        wallet = {"CLASS": "CKO_DATA", "TOKEN": True, "PRIVATE": True, "LABEL": b"wallet", "VALUE": b"secret"}
        application.call("C_CreateObject", wallet, Words())
        application.generate_rsa("ca")
    assert site.ask("backup", "cluster.backup")["excluded"] == []
    expected = results(site)

    site.script("down")
    for name in HSMS:
        shutil.rmtree(site.folder / name / "tokens")
    (site.folder / "vault.share-2").unlink()
    verify_offline(site, shares)
    open_without_hsmcluster(site, expected)

    site.restore(site.folder / "cluster.backup", other_vendors(site), ("--skip-labels", "10"))
    site.await_endpoints("swapped", HSMS[:2])
    site.ask("endpoints", "remove", "hsm-c", "--force", "--yes")
    site.ask("endpoints", "refill", "--all", "--yes")
    site.await_endpoints("in service", HSMS[:2])
    assert site.warns("backup restore")
    site.ask("backup", "restore", "cluster.backup", *shares)
    assert all(key["sources"] == HSMS[:2] for key in site.key_states().values()), site.key_states()
    for name in HSMS[:2]:
        site.ask("endpoints", "drain", name)
        assert results(site) == expected, f"without {name}"
        site.ask("endpoints", "enable", name)
        site.await_endpoints("in service", [name])
    assert site.rotate() == "CMS MK 4111"


def other_vendors(site):
    tokens = site.folder / "opencryptoki"
    execute(STACKS / "opencryptoki", "start", tokens, "hsm-b")
    site.callback(execute, STACKS / "opencryptoki", "stop", tokens)
    site.launcher = [STACKS / "opencryptoki", "run", tokens]
    variable, _, value = execute(STACKS / "nss", site.folder / "nss", "hsm-a").strip().partition("=")
    for name in HSMS[:2]:
        (site.folder / f"secrets/{name}.pin").write_text("12345678")

    def change(configuration):
        first, second, _ = configuration["endpoints"]
        configuration["endpoints"] = [
            first | {"module": f"{LIBRARIES}/libsoftokn3.so", "environment": {variable: value}},
            second | {"module": f"{LIBRARIES}/pkcs11/libopencryptoki.so"},
        ]

    return change


def flip(content, member):
    """Changes the first digit of a hexadecimal JSON member."""
    start = re.search(rb'"%s" ?: ?"' % member, content).end()
    return content[:start] + (b"1" if content[start] == ord("0") else b"0") + content[start + 1 :]


def verify_offline(site, shares):
    verified = site.ask("backup", "verify", "cluster.backup", *shares)["keys"]
    assert {key["result"] for key in verified} == {"verified"}
    assert {key["label"] for key in verified} >= {MASTER, "CMS MK 4100", "data", "ca", "storage key"}
    site.refused("recovery-failed", "backup", "verify", "cluster.backup", *shares[:2], *shares[:2])
    damaged = site.folder / "damaged"
    damaged.write_bytes(flip((site.folder / "vault.share-1").read_bytes(), b"data"))
    site.refused("recovery-failed", "backup", "verify", "cluster.backup", *shares[:2], "--share", damaged)
    for member in (b"encryptedKey", b"kcv"):
        content = flip((site.folder / "cluster.backup").read_bytes(), member)
        damaged.write_bytes(content)
        site.refused("recovery-failed", "backup", "verify", damaged)
        damaged.write_bytes(content[:-32] + hashlib.sha256(content[:-32]).digest())
        site.ask("backup", "verify", damaged)
        assert site.attempt("backup", "verify", damaged, *shares).returncode == 1


def open_without_hsmcluster(site, expected):
    """Runs the program from the format's reference page."""
    page = (REPOSITORY / "docs/reference/backup-format.md").read_text()
    program = re.search(r"```python\n(.*?)```", page, re.S)[1]
    files = [site.folder / name for name in ("cluster.backup", "vault.share-1", "vault.share-3")]
    lines = execute(sys.executable, "-c", program, *files).splitlines()
    keys = {label: bytes.fromhex(value) for label, value in (line.rsplit(" ", 1) for line in lines)}
    private = serialization.load_der_private_key(keys["ca"], None)
    assert private.sign(b"message", padding.PKCS1v15(), hashes.SHA256()) == expected["signature"]
    assert Cipher(algorithms.AES(keys["data"]), modes.ECB()).encryptor().update(bytes(16)) == expected["ciphertext"]
    for path in [files[0], *site.folder.glob("node-*/*.sqlite*"), *site.folder.glob("node-*/log")]:
        content = path.read_bytes()
        assert keys[MASTER] not in content and keys[MASTER].hex().encode() not in content.lower(), path
