"""Key states on every interface, delayed deletion, single-key restore from an offline token, and signed histories."""

import json
import os

import pytest

from e2e.recovery.installation import (
    HSMS,
    Card,
    connected,
    enrol_recovery_key,
    error_of,
    key_states,
    rejected,
    replicas,
    token_tool,
    warns,
)
from e2e.support.commands import wait_for
from e2e.support.cryptoki import OK, SOFTHSM
from e2e.support.session import FIRST_KEY

DENIED = "CKR_KEY_FUNCTION_NOT_PERMITTED"


def await_result(expected, observe):
    wait_for(expected, lambda: observe() == expected)


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.cluster(nodes=1)
def test_keys_pass_through_every_state(cluster):
    token = rotate_to_offline_token(cluster)
    with connected(cluster) as application:
        application_key_states(cluster, application)
        delayed_deletion(cluster, application, token)
        master_key_states(cluster, application)
    history(cluster)


def rotate_to_offline_token(cluster):
    enrol_recovery_key(cluster, "old")
    rejected(cluster, "recovery-conflict", "recovery-keys", "remove", "old")
    cluster.create_token("offline")
    token_tool(
        cluster, "offline", "--login", "--pin", "env:PIN", "--keypairgen", "--key-type", "rsa:3072", "--id", "01"
    )
    token_tool(
        cluster, "offline", "--read-object", "--type", "pubkey", "--id", "01", "-o", cluster.folder / "offline.der"
    )

    cluster.json("access", "add", "approver", "--role", "custodian", "--role", "administrator")
    cluster.json("access", "token", "approver", "--to", "approver.token")
    cluster.json("policy", "require", "generate")
    with_approval(cluster, "recovery-keys", "add", "offline", "offline.der", "--yes")
    wait_for("wrapped keys", lambda: not warns(cluster, "not yet wrapped"))
    assert [key["name"] for key in with_approval(cluster, "recovery-keys", "remove", "old")] == ["offline"]
    os.environ["SOFTHSM2_CONF"] = str(cluster.folder / "offline/softhsm2.conf")
    return ["--module", SOFTHSM, "--token", "pkcs11:token=offline", "--pin-file", "secrets/offline.pin"]


def with_approval(cluster, *arguments):
    request = rejected(cluster, "approval-needed", *arguments)["requestID"]
    cluster.json("approvals", "approve", request, "--token-file", "approver.token")
    return cluster.json(*arguments, "--request-id", request)


def application_key_states(cluster, application):
    application.aes("data")
    for action, *expected in [
        ("suspend", DENIED, DENIED),
        ("activate", OK, OK),
        ("deactivate", DENIED, OK),
        ("compromise", DENIED, OK),
    ]:
        cluster.json("keys", action, "data", "--yes")
        await_result(expected, lambda: [error_of(application.cipher, "data", way) for way in ("Encrypt", "Decrypt")])
    rejected(cluster, "key-state", "keys", "activate", "data")
    assert cluster.json("keys", "activate", "data", "--force")["state"] == "active"


def delayed_deletion(cluster, application, token):
    assert cluster.json("keys", "policy")["deletionDelaySeconds"] == 7 * 86400
    application.generate_rsa("web")
    signature, label = application.sign("web"), f"HSMCluster key {key_states(cluster)['web']['number']}"
    cluster.json("backup", "cluster.backup")
    application.destroy("web")
    assert application.find("web") == []
    application.aes("web")
    rejected(cluster, "key-state", "keys", "undelete", "web")
    (successor,) = application.find("web")
    application("C_SetAttributeValue", successor, {"LABEL": b"renamed"})
    cluster.json("keys", "undelete", "web")
    assert len(application.find("web")) == 2 and application.sign("web") == signature

    absent = key_states(cluster)["web"]["sources"][0]
    cluster.script("kill", "endpoint", absent)
    wait_for("the warning", lambda: warns(cluster, "one more HSM failure"))
    application.destroy("web")
    cluster.json("keys", "purge", "web", "--yes")
    wait_for("two confirmations", lambda: key_states(cluster)["web"]["unconfirmed"] == [absent])
    rejected(cluster, "key-state", "keys", "undelete", "web")
    cluster.script("start", "endpoint", absent)
    wait_for("the last confirmation", lambda: "web" not in key_states(cluster))
    assert all(label not in dict(replicas(cluster, name)) for name in HSMS)

    cluster.json("backup", "restore", "cluster.backup", *token)
    assert application.find("web") == []
    one_key = "backup", "restore", "cluster.backup", "--only", "web", *token
    assert cluster.error(*one_key, "--partition", "other") == "usage"
    cluster.json(*one_key, "--partition", "default")
    assert application.sign("web") == signature

    cluster.json("keys", "policy", "--deletion-delay", "1s")
    application.destroy("data")
    wait_for("the expiry", lambda: "data" not in key_states(cluster))


def master_key_states(cluster, application):
    card = Card(cluster, "0A0A0A0A")
    card.update()
    unblock = ("credentials", "unblock", *card.name, "--challenge", "00" * 8)
    cluster.json("keys", "policy", "--rotation-period", "1s")
    assert warns(cluster, "due for rotation")
    rejected(cluster, "key-state", "masterkey", "destroy", FIRST_KEY, "--yes")
    successor = with_approval(cluster, "masterkey", "generate", "--algorithm", "aes256", "--yes")["label"]
    requested = json.loads(cluster.json("keys", "history", successor)["report"])["events"][0]
    assert (requested["event"], requested["actor"], requested["approvedBy"]) == ("requested", "admin", ["approver"])
    for action in ("suspend", "deactivate", "compromise"):
        cluster.json("keys", action, FIRST_KEY, "--yes", "--reason", f"test of {action}")
        await_result(DENIED, lambda: error_of(application.card_key, FIRST_KEY))
        rejected(cluster, "key-state", "diversify", "--master", FIRST_KEY, "--method", "an10922", "--input", "0102")
        assert card.authenticate() if action == "deactivate" else rejected(cluster, "key-state", *unblock)
    assert "1 registered card" in rejected(cluster, "key-state", "masterkey", "destroy", FIRST_KEY, "--yes")["detail"]
    card.update()
    cluster.json("policy", "require", "destruction")
    assert "PKCS#11" in with_approval(cluster, "masterkey", "destroy", FIRST_KEY, "--yes")["warning"]
    assert application.find(FIRST_KEY) == []
    wait_for(
        "the purge",
        lambda: not any(key_states(cluster)[FIRST_KEY][member] for member in ("undeletable", "unconfirmed")),
    )
    assert error_of(application.aes, FIRST_KEY) == "CKR_ATTRIBUTE_VALUE_INVALID"


def history(cluster):
    signed = cluster.json("keys", "history", FIRST_KEY)
    (cluster.folder / "signer.pem").write_text(signed["signer"])
    (cluster.folder / "report").write_text(json.dumps(signed))
    verify = ("keys", "verify-history", "report", "--signer", "signer.pem")
    events = cluster.json(*verify)["events"]

    def subjects(*kinds):
        return [event["subject"].split()[0] for event in events if event["event"] in kinds]

    assert sorted(subjects("generated", "copied")) == sorted(subjects("erased")) == HSMS
    assert subjects("wrapped") == ["old", "offline"]
    assert subjects("state") == ["active", "suspended", "deactivated", "compromised", "destroyed"]
    assert [(event["actor"], event["approvedBy"]) for event in events if "approvedBy" in event] == [
        ("admin", ["approver"])
    ]
    (cluster.folder / "report").write_text(json.dumps(signed).replace("compromised", "active"))
    rejected(cluster, "recovery-failed", *verify)
