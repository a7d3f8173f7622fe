"""Sealed replication: the HSMs keep master keys from whoever has their user PINs, and recovery keeps working."""

import json
import os

import pytest

from e2e.recovery.installation import (
    HSMS,
    await_endpoints,
    enrol_recovery_key,
    key_states,
    read,
    rejected,
    restore,
    warns,
)
from e2e.security.key_reading import ways_to_read
from e2e.support.commands import wait_for
from e2e.support.cryptoki import OK, SOFTHSM, Words
from e2e.support.session import AES, FIRST_KEY, Session, check_value, software_encrypt

PARTITION_KEY = "CMS MK 5000"


def trust(cluster, name, *options, officer_pin=None, ok=True):
    pins = f"{cluster.pin(name).decode()}\n{officer_pin or cluster.read(f'secrets/{name}.so-pin')}\n"
    return cluster.cli(
        *("sealing", "trust", name, "--module", SOFTHSM, "--output", "json", *(options or ["--yes"])),
        stdin=pins,
        ok=ok,
        SOFTHSM2_CONF=cluster.folder / name / "softhsm2.conf",
    )


def sealing(cluster):
    return read(cluster, "/v1/sealing")


def fingerprint_of(cluster, name):
    return bytes.fromhex(next(one["fingerprint"] for one in sealing(cluster)["endpoints"] if one["endpoint"] == name))


def await_sealed(cluster):
    def keys():
        found = sealing(cluster)["keys"]
        return all("sealedSince" in key for key in found) and {key["label"]: key for key in found}

    return wait_for("all keys to be sealed", keys)


def seal(cluster, names=HSMS):
    cluster.json("sealing", "enable", "--yes")
    for name in names:
        trust(cluster, name)
    return await_sealed(cluster)


def objects(cluster, name, label):
    """CKA_WRAP_WITH_TRUSTED and CKA_EXTRACTABLE of each object with this label."""
    with cluster.direct(name) as token:
        return [token.flags(key, "WRAP_WITH_TRUSTED", "EXTRACTABLE") for key in token.find(label)]


def card_keys(cluster, slot=None):
    """The derivation from a zero block under each master key, over TLS. It identifies the key."""
    with cluster.application() as session:
        found = {label: session.derive(session.key(label)) for label in session.labels() if label.startswith("CMS")}
        if slot:
            tenant = Session(session.module, slot, "tenant")
            found[PARTITION_KEY] = tenant.derive(tenant.key(PARTITION_KEY))
        return found


def add_hsm(cluster, name):
    environment = cluster.create_token(name)
    cluster.json(
        *("endpoints", "add", name, "--template", "softhsm", "--label", name, "--pin-file", cluster.pin_file(name)),
        *("--environment", f"SOFTHSM2_CONF={environment['SOFTHSM2_CONF']}"),
    )


@pytest.mark.short
def test_user_pins_and_node_files_reveal_no_sealed_key(cluster):
    slot, value = cluster.add_partition("tenant"), os.urandom(32)
    with cluster.module() as module:
        Session(module, slot, "tenant").create(PARTITION_KEY, **AES, VALUE=value, DERIVE=True)
    shares = enrol_recovery_key(cluster, "vault")
    expected = card_keys(cluster, slot)
    assert expected[PARTITION_KEY] == software_encrypt(value)
    # The same attempts succeed before sealing, so they would notice a key that is not protected.
    assert "replica: wrap with RSA_PKCS_OAEP" in ways_to_read(cluster, HSMS, FIRST_KEY, expected[FIRST_KEY])[0]

    status = cluster.json("sealing", "enable", "--yes")
    assert status["state"] == "waiting"
    assert warns(cluster, "sealing trust hsm-a")
    shown = json.loads(trust(cluster, "hsm-a", "--check").stdout)
    assert [key["name"] for key in shown["keys"] if not key["trusted"]] == [*HSMS, "vault"]
    assert shown["fingerprint"] == status["endpoints"][0]["fingerprint"]
    assert "PIN" in trust(cluster, "hsm-a", officer_pin="not the PIN", ok=False).stderr
    for name in HSMS:
        assert not any("sealedSince" in key or "problem" in key for key in sealing(cluster)["keys"])
        trust(cluster, name)
    await_sealed(cluster)
    new = cluster.generate()["label"]
    keys = await_sealed(cluster)
    assert {label: key["sealedAtCreation"] for label, key in keys.items()} == {
        FIRST_KEY: False,
        PARTITION_KEY: False,
        new: True,
    }
    results = card_keys(cluster, slot)
    assert results.items() > expected.items()
    assert f"{FIRST_KEY} in partition default: sealed since {keys[FIRST_KEY]['sealedSince']}" in (
        cluster.cli("doctor", ok=None).stdout
    )
    events = json.loads(cluster.json("keys", "history", FIRST_KEY)["report"])["events"]
    assert [event["at"] for event in events if event["event"] == "sealed"] == [keys[FIRST_KEY]["sealedSince"]]

    number = key_states(cluster)[PARTITION_KEY]["number"]
    for label, on_tokens in [(FIRST_KEY, FIRST_KEY), (new, new), (PARTITION_KEY, f"HSMCluster key {number}")]:
        ways, unwrapped = ways_to_read(cluster, HSMS, on_tokens, results[label])
        assert ways == set()
        # The holder of the PINs can still move the key between the HSMs, where it stays sealed.
        assert unwrapped > 0
    cluster.json("backup", "cluster.backup")
    secrets = [value, value.hex().encode(), *(cluster.read(f"secrets/{name}.so-pin").encode() for name in HSMS)]
    for path in [cluster.folder / "cluster.backup", *cluster.folder.glob("node-*/**/*")]:
        assert not (path.is_file() and any(secret in path.read_bytes() for secret in secrets)), path

    # A lost replica is repaired, and a purged key is restored, without an officer.
    with cluster.direct("hsm-b") as token:
        token("C_DestroyObject", token.key(new))
    cluster.json("keys", "destroy", PARTITION_KEY, "--partition", "tenant", "--yes")
    cluster.json("keys", "purge", PARTITION_KEY, "--partition", "tenant", "--yes")
    command = "backup", "restore", "cluster.backup", "--only", PARTITION_KEY, *shares
    assert shown["fingerprint"] in cluster.cli(*command, ok=False).stderr
    cluster.json(*command, "--yes")
    assert PARTITION_KEY in await_sealed(cluster)
    assert wait_for("the repair", lambda: objects(cluster, "hsm-b", new))[0][0]
    assert card_keys(cluster, slot) == results


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_a_new_hsm_or_recovery_key_needs_the_officers(cluster):
    seal(cluster)
    expected = card_keys(cluster)
    add_hsm(cluster, "hsm-d")
    await_endpoints(cluster, "in service", ["hsm-d"])
    cluster.json("recovery-keys", "create", "vault", "--shares", 2, "--threshold", 2)
    cluster.cli("recovery-keys", "add", "vault", "vault.pem", "--yes", ok=None)
    assert warns(cluster, "hsm-a does not trust hsm-d, vault")
    new = cluster.generate()["label"]
    assert cluster.holders(FIRST_KEY) == cluster.holders(new) == HSMS
    assert key_states(cluster)[new]["recoveryKeys"] == []

    for name in [*HSMS, "hsm-d"]:
        trust(cluster, name)
    wait_for("the copies", lambda: all("hsm-d" in cluster.holders(label) for label in (FIRST_KEY, new)))
    wait_for("the backup copies", lambda: cluster.json("backup", "status")["excluded"] == [])
    for name in HSMS[:2]:
        cluster.json("endpoints", "remove", name, "--yes")
        wait_for("two sources", lambda: all(len(key["sources"]) == 2 for key in key_states(cluster).values()))
    assert [objects(cluster, name, FIRST_KEY) for name in ("hsm-c", "hsm-d")] == [[[True, True]]] * 2
    assert card_keys(cluster).items() > expected.items()

    assert warns(cluster, "which the cluster does not use")
    for name in ("hsm-c", "hsm-d"):
        assert [key["name"] for key in json.loads(trust(cluster, name).stdout)["keys"]] == ["hsm-c", "hsm-d", "vault"]
    assert not warns(cluster, "trust")


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_sealed_keys_survive_the_loss_of_the_nodes_or_the_hsms(cluster):
    shares = enrol_recovery_key(cluster, "vault")
    seal(cluster)
    cluster.json("backup", "old.backup")
    cluster.generate()
    expected = card_keys(cluster)
    restore(cluster, "old.backup")
    await_endpoints(cluster, "in service", HSMS)
    wait_for("the recovery", lambda: cluster.try_json("masterkey", "recover", "--yes"))
    cluster.json("endpoints", "take-over", "--all", "--yes")
    assert list(await_sealed(cluster)) == list(expected)
    wait_for("wrapped keys", lambda: not warns(cluster, "not yet wrapped"))

    cluster.json("backup", "new.backup")
    cluster.script("down")
    for name in HSMS:
        cluster.create_token(name)
    restore(cluster, "new.backup")
    await_endpoints(cluster, "swapped", HSMS)
    cluster.json("endpoints", "refill", "--all", "--yes")
    cluster.json("backup", "restore", "new.backup", *shares, "--yes")
    assert card_keys(cluster) == expected
    assert all(objects(cluster, name, label)[0][0] for name in HSMS for label in expected)


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_an_adopted_key_is_not_sealed_while_its_original_exists(cluster):
    seal(cluster)
    label, value = "CMS MK 4200", os.urandom(32)
    with cluster.direct("hsm-a") as token:
        token.create(label, **AES, VALUE=value, ID=b"old", SENSITIVE=True, EXTRACTABLE=True, DERIVE=True)
    cluster.json("masterkey", "adopt", label, "--endpoint", "hsm-a", "--check-value", check_value(value), "--yes")
    wait_for("the reason", lambda: "adopted" in sealing(cluster)["keys"][-1].get("problem", ""))
    with cluster.direct("hsm-a") as token:
        token("C_SetAttributeValue", token.key(label, ID=b"old"), {"LABEL": b"renamed"})
    cluster.json("sealing", "status", "--check")
    wait_for("the search", lambda: "the original 'renamed'" in cluster.read("node-1/log"))
    assert "sealedSince" not in sealing(cluster)["keys"][-1]
    with cluster.direct("hsm-a") as token:
        token("C_DestroyObject", token.key("renamed"))
    cluster.json("sealing", "status", "--check")
    assert not await_sealed(cluster)[label]["sealedAtCreation"]
    assert card_keys(cluster)[label] == software_encrypt(value)


@pytest.mark.short
@pytest.mark.cluster(nodes=1)
def test_a_key_is_not_sealed_while_it_has_an_unsealed_copy(cluster):
    slot = cluster.add_partition("tenant")
    seal(cluster)
    with cluster.module() as module:
        tenant = Session(module, slot, "tenant")
        copy = tenant("C_CopyObject", tenant.aes("plain"), {"LABEL": PARTITION_KEY.encode()}, Words())
        wait_for("the reason", lambda: "has the same value" in sealing(cluster)["keys"][-1].get("problem", ""))
        for step in ("destroy", "purge"):
            cluster.json("keys", step, "plain", "--partition", "tenant", "--yes")
        assert not await_sealed(cluster)[PARTITION_KEY]["sealedAtCreation"]
        assert tenant.code("C_CopyObject", copy, {"LABEL": b"again"}, Words()) != OK

    # A trusted key that was destroyed is noticed when a key needs it.
    for name in HSMS:
        with cluster.direct(name) as token:
            token("C_DestroyObject", token.key("HSMCluster trusted key", ID=fingerprint_of(cluster, "hsm-c")))
    # The HSMs take turns to generate keys, so at least one of these must be copied to hsm-c.
    for _ in range(2):
        cluster.generate()
    wait_for("the warning", lambda: warns(cluster, "does not trust hsm-c"))


@pytest.mark.parametrize(
    "hsm",
    [
        pytest.param("nss", marks=[pytest.mark.short, pytest.mark.cluster(nodes=1, hsm="nss")]),
        pytest.param("opencryptoki", marks=[pytest.mark.long, pytest.mark.cluster(nodes=1, hsm="opencryptoki")]),
    ],
)
@pytest.mark.needs("token")
def test_hsms_that_do_not_enforce_the_attributes_are_never_sealed(cluster, hsm):
    (report,) = cluster.json("endpoints", "qualify", "hsm-a", "--key-type=aes256")
    assert [step["outcome"] for step in report["steps"] if step["name"] == "sealed replication"] == ["restricted"], hsm
    assert "cannot hold sealed keys" in cluster.cli("sealing", "enable", "--yes", ok=False).stdout
    cluster.generate()
    assert not any("sealedSince" in key for key in sealing(cluster)["keys"])
    assert cluster.json("sealing", "disable", "--yes")["endpoints"] == []
    assert not warns(cluster, "sealed")
    rejected(cluster, "recovery-conflict", "sealing", "status", "--check")
