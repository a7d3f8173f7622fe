"""Recovery on HSMs that export nothing or lack an algorithm."""

import pytest

from e2e.recovery.installation import (
    await_endpoints,
    await_ownership,
    connected,
    enrol_recovery_key,
    restore,
)
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Words
from e2e.support.session import FIRST_KEY

NAMES = ["hsm-a", "hsm-b"]
TRIPLE_DES = bytes.fromhex("0123456789abcdef23456789abcdef01456789abcdef0123")


def encrypt(application):
    (key,) = application.find(FIRST_KEY)
    return application.use("Encrypt", "DES3_ECB", key, bytes(8))


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(NAMES, "primus-import-only"))
def test_keys_that_no_backup_contains_are_recovered_from_the_hsms(cluster):
    enrol_recovery_key(cluster, "vault")
    cluster.json("backup", "old.backup")
    with connected(cluster) as application:
        stored = {"TOKEN": True, "PRIVATE": True}
        # SoftHSM reports no length for an unwrapped AES key, which recovery needs where it cannot wrap the key.
        master = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_DES3", "LABEL": FIRST_KEY.encode(), "VALUE": TRIPLE_DES}
        application("C_CreateObject", master | stored | {"ENCRYPT": True}, Words())
        application("C_CreateObject", {"CLASS": "CKO_DATA", "VALUE": b"secret"} | stored, Words())
        ciphertext = encrypt(application)
    assert {FIRST_KEY, "storage key"} <= {key["label"] for key in cluster.json("backup", "new.backup")["excluded"]}

    restore(cluster, cluster.folder / "old.backup")
    await_endpoints(cluster, "in service", NAMES)
    await_ownership(cluster, "read-only")
    result = cluster.json("masterkey", "recover", "--yes")
    assert (result["recovered"], result["left"]) == ([FIRST_KEY, "storage key"], []), result
    with connected(cluster) as application:
        assert encrypt(application) == ciphertext


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys([*NAMES, "hsm-c"], ""))
def test_restore_skips_an_hsm_without_the_curve(cluster):
    shares = enrol_recovery_key(cluster, "vault")
    cluster.json("keys", "generate", "signer", "--type=p384")
    wait_for("the wrapped key", lambda: not cluster.json("backup", "cluster.backup")["excluded"])
    with connected(cluster) as application:
        application.destroy("signer")
    cluster.json("keys", "purge", "signer", "--yes")
    wait_for("the destruction", lambda: cluster.call("/v1/key-states")[1] == [])
    cluster.order("hsm-c", "vendor no-p384")
    (key,) = cluster.json("backups", "restore", "cluster.backup", "--only", "signer", *shares)["keys"]
    assert (key["failed"], key["result"]) == (False, "verified on hsm-a, hsm-b")


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(NAMES, ""))
def test_restore_repeats_an_import_that_fails_once(cluster):
    shares = enrol_recovery_key(cluster, "vault")
    cluster.json("keys", "generate", "escrow", "--type=aes256")
    wait_for("the wrapped key", lambda: not cluster.json("backup", "cluster.backup")["excluded"])
    with connected(cluster) as application:
        application.destroy("escrow")
    cluster.json("keys", "purge", "escrow", "--yes")
    wait_for("the destruction", lambda: cluster.call("/v1/key-states")[1] == [])
    cluster.order("hsm-b", "C_UnwrapKey 0x5 once")
    (key,) = cluster.json("backups", "restore", "cluster.backup", "--only", "escrow", *shares)["keys"]
    assert (key["failed"], key["result"]) == (False, "verified on hsm-a, hsm-b")
