"""A restore onto HSMs that are ahead of the backup: ownership, quarantined keys, and cards with newer keys."""

import json
import shutil

import pytest

from e2e.recovery.installation import (
    HSMS,
    Card,
    await_endpoints,
    await_ownership,
    card_key,
    connected,
    enrol_recovery_key,
    error_of,
    key_states,
    rejected,
    replicas,
    restore,
    token_tool,
    warns,
)
from e2e.support.cluster import Cluster
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Words
from e2e.support.session import FIRST_KEY, Session, outcome


@pytest.mark.short
@pytest.mark.cluster(nodes=1)
def test_a_lost_label_in_a_partition_gets_no_second_key(cluster):
    kept, lost, following = "CMS MK 4099", "CMS MK 4100", "CMS MK 4101"
    slot = cluster.add_partition("cms")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        session.aes(kept)
        cluster.json("backup", "old.backup")
        card = session.encrypt(session.aes(lost))

    restore(cluster, cluster.folder / "old.backup")
    await_ownership(cluster, "read-only")
    recovered = wait_for("the recovery", lambda: cluster.try_json("masterkey", "recover", "--yes"))["recovered"]
    cluster.json("endpoints", "take-over", "--all", "--yes")
    await_endpoints(cluster, "in service", HSMS)
    assert warns(cluster, "reserve-labels LABEL --partition cms")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        other = session.aes("other")

        def rename(key):
            session("C_SetAttributeValue", key, {"LABEL": lost.encode()})

        attempts = {outcome(session.aes, lost), outcome(session.aes, following), outcome(rename, other)}
        assert attempts == {"ACTION_PROHIBITED"}
        cluster.json("masterkey", "reserve-labels", lost, "--partition", "cms", "--yes")
        assert not warns(cluster, "reserve-labels")
        assert {outcome(session.aes, lost), outcome(rename, other)} == {"ATTRIBUTE_VALUE_INVALID"}
        session.aes(following)

        (name,) = (label for label in recovered if label.startswith("HSMCluster key"))
        cluster.json("keys", "move", name, "--to", "cms")
        rename(session.key(name))
        assert session.encrypt(session.key(lost)) == card


@pytest.mark.short
@pytest.mark.cluster(nodes=1, key=False)
def test_check_says_that_a_master_key_needs_a_key_store(cluster):
    def reason():
        left = (cluster.try_json("master-keys", "recover", "--check") or {}).get("left", [])
        return "".join(key["reason"] for key in left if key["label"] == label)

    cluster.json("backups", "save", "old.backup")
    cluster.json("key-stores", "add", "HSM")
    label = cluster.json("master-keys", "generate", "--type=aes256", "--yes")["label"]
    restore(cluster, cluster.folder / "old.backup")
    await_ownership(cluster, "read-only")
    wait_for("the advice", lambda: "needs an active key store" in reason())
    cluster.json("key-stores", "add", "HSM")
    assert "can be recovered" in reason()
    assert label in cluster.json("master-keys", "recover", "--yes")["recovered"]


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.cluster(nodes=1)
def test_an_old_backup_loses_nothing_that_the_hsms_have(cluster):
    cluster.json("keys", "policy", "--deletion-delay", "off")
    shares = enrol_recovery_key(cluster, "vault")
    cluster.json("access", "add", "leaver", "--role", "auditor")
    cards = [Card(cluster, serial) for serial in ("0A0A0A0A", "0B0B0B0B", "0C0C0C0C")]
    for card in cards:
        card.update()
    with connected(cluster) as application:
        application.generate_rsa("web")
        cluster.json("backup", "old.backup")
        application.generate_rsa("newer")
        signatures = application.sign("web"), application.sign("newer")
        application("C_CreateObject", {"CLASS": "CKO_DATA", "TOKEN": True, "PRIVATE": True, "VALUE": b"1"}, Words())
    signer = cluster.json("keys", "history", "web")["signer"]
    (cluster.folder / "supplier.txt").write_text("000102030405060708090a0b0c0d0e0f\nC6A13B\n")
    cluster.json(
        "masterkey", "import", "--algorithm", "aes128", "--component", "supplier.txt", "--supplier", "ACME", "--yes"
    )
    newer, storage, audit = (
        f"HSMCluster key {key_states(cluster)[name]['number']}" for name in ("newer", "storage key", "audit key")
    )
    for card in cards[1:]:
        cluster.generate()
        card.update()
    before = [replicas(cluster, name) for name in HSMS]

    assert "leaver" in restore(cluster, cluster.folder / "old.backup")
    await_endpoints(cluster, "in service", HSMS)
    await_ownership(cluster, "read-only")
    rejected(cluster, "endpoint-read-only", "masterkey", "generate", "--algorithm", "aes256", "--yes")
    hide_the_owner_of_an_unreachable_hsm(cluster, HSMS[0])
    lost = ["ACME", "CMS MK 4100", "CMS MK 4101", newer]
    wait_for(
        "the quarantine",
        lambda: (
            [key["label"] for key in (cluster.try_json("masterkey", "recover", "--check") or {}).get("left", [])]
            == [*lost, storage, audit]
        ),
    )
    assert warns(cluster, "quarantined")
    assert cluster.json("masterkey", "recover", "--yes")["recovered"] == [*lost, "storage key", "audit key"]
    assert cluster.json("keys", "history", "web")["signer"] == signer
    assert {key["label"]: key["kcv"] for key in cluster.json("masterkey", "list")}["ACME"] == "C6A13B"
    assert not warns(cluster, "quarantined")
    with connected(cluster) as application:
        assert error_of(application.destroy, newer) == "CKR_TOKEN_WRITE_PROTECTED"
        assert (application.sign("web"), application.sign(newer)) == signatures
    assert "not been confirmed" in rejected(cluster, "key-state", "masterkey", "destroy", lost[1], "--yes")["detail"]
    find_card_keys(cluster, *cards)
    assert [replicas(cluster, name) for name in HSMS] == before

    cluster.json("endpoints", "take-over", "--all", "--yes")
    assert cluster.generate()["label"] == "CMS MK 4102"
    with connected(cluster) as application:
        application.destroy(newer)
    wait_for("the destruction", lambda: all(newer not in dict(replicas(cluster, name)) for name in HSMS))
    report_a_second_key_under_a_label(cluster, HSMS[1])
    share_hsms_with_another_cluster(cluster, shares)


def report_a_second_key_under_a_label(cluster, name):
    key = ("--login", "--pin", "env:PIN", "--label", FIRST_KEY, "--id", "01")
    token_tool(cluster, name, *key, "--keygen", "--key-type", "AES:32")
    wait_for("the alarm", lambda: warns(cluster, f"two keys have one label: {name}"))
    assert cluster.json("status")["recovery"]["labelConflicts"] == 1
    token_tool(cluster, name, *key, "--delete-object", "--type", "secrkey")
    wait_for("the end of the alarm", lambda: not warns(cluster, "two keys have one label"))


def hide_the_owner_of_an_unreachable_hsm(cluster, name):
    """Taking it over cannot work, so the status must show why it is unreachable."""
    assert warns(cluster, f"take-over {name}")
    cluster.script("kill", "endpoint", name)
    wait_for("the connection error", lambda: not warns(cluster, f"take-over {name}"))
    cluster.script("start", "endpoint", name)
    wait_for("the owner", lambda: warns(cluster, f"take-over {name}"))
    await_endpoints(cluster, "in service", HSMS)


def find_card_keys(cluster, unchanged, middle, newest):
    assert unchanged.authenticate()
    assert not newest.authenticate() and newest.authenticate()
    assert not middle.authenticate() and not middle.authenticate()
    last_try = cluster.cli("credentials", "unblock", *middle.name, "--challenge", "00" * 8, ok=False)
    assert last_try.returncode == 2, last_try
    middle.tries = 3
    cluster.json("credentials", "try-again", *middle.name, "--tries-left", 3)
    assert middle.authenticate()


def share_hsms_with_another_cluster(cluster, shares):
    with Cluster(cluster.bin, cluster.port + 5, nodes=1, start=False, key=False) as other:
        other.create()
        for name in HSMS:
            for file in (f"{name}/softhsm2.conf", f"secrets/{name}.pin"):
                shutil.copy(cluster.folder / file, other.folder / file)
        other.start()
        await_ownership(other, "read-only")
        rejected(other, "recovery-failed", "backup", "restore", cluster.folder / "old.backup", *shares)
        other.json("keystore", "add", "HSM Keystore")
        other.json("endpoints", "take-over", "--all", "--yes")
        result = json.loads(other.cli("masterkey", "recover", "--yes", "--output", "json", ok=False).stdout)
        assert result["recovered"] == [] and FIRST_KEY in [key["label"] for key in result["left"]]

        # The first cluster has not necessarily noticed yet, so its token hosts must refuse.
        before = [replicas(cluster, name) for name in HSMS]
        with connected(cluster) as application:
            error_of(application.destroy, "web")
        await_ownership(cluster, "read-only")
        assert [replicas(cluster, name) for name in HSMS] == before
        assert FIRST_KEY in other.json("masterkey", "recover", "--yes", "--from-cluster", "local")["recovered"]
        assert card_key(other) == card_key(cluster)
