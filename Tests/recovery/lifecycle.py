"""Key states on every interface, delayed deletion, single-key restore from an offline token, and signed histories."""

import json
import os

from cryptoki import OK, SOFTHSM, TokenError
from installation import HSMS, MASTER, Card

from cluster import wait_for

DENIED = "CKR_KEY_FUNCTION_NOT_PERMITTED"


def error_of(function, *arguments):
    try:
        function(*arguments)
    except TokenError as error:
        return error.code
    return OK


def await_result(expected, observe):
    wait_for(expected, lambda: observe() == expected)


def run(site):
    site.start(1)
    token = rotate_to_offline_token(site)
    with site.application() as application:
        application_key_states(site, application)
        delayed_deletion(site, application, token)
        master_key_states(site, application)
    history(site)


def rotate_to_offline_token(site):
    site.enrol_recovery_key("old")
    site.refused("recovery-conflict", "recovery-keys", "remove", "old")
    site.create_token("offline")
    site.tool("offline", "--login", "--pin", "env:PIN", "--keypairgen", "--key-type", "rsa:3072", "--id", "01")
    site.tool("offline", "--read-object", "--type", "pubkey", "--id", "01", "-o", site.folder / "offline.der")

    site.ask("access", "add", "approver", "--role", "custodian", "--role", "administrator")
    site.ask("access", "token", "approver", "--to", "approver.token")
    site.ask("policy", "require", "generate")
    with_approval(site, "recovery-keys", "add", "offline", "offline.der", "--yes")
    wait_for("wrapped keys", lambda: not site.warns("not yet wrapped"))
    assert [key["name"] for key in with_approval(site, "recovery-keys", "remove", "old")] == ["offline"]
    os.environ["SOFTHSM2_CONF"] = str(site.folder / "offline/softhsm2.conf")
    return ["--module", SOFTHSM, "--token", "pkcs11:token=offline", "--pin-file", "secrets/offline.pin"]


def with_approval(site, *arguments):
    request = site.refused("approval-needed", *arguments)["requestID"]
    site.ask("approvals", "approve", request, "--token-file", "approver.token")
    return site.ask(*arguments, "--request-id", request)


def application_key_states(site, application):
    application.generate_aes("data")
    for action, *expected in [
        ("suspend", DENIED, DENIED),
        ("activate", OK, OK),
        ("deactivate", DENIED, OK),
        ("compromise", DENIED, OK),
    ]:
        site.ask("keys", action, "data", "--yes")
        await_result(expected, lambda: [error_of(application.cipher, "data", way) for way in ("Encrypt", "Decrypt")])
    site.refused("key-state", "keys", "activate", "data")
    assert site.ask("keys", "activate", "data", "--force")["state"] == "active"


def delayed_deletion(site, application, token):
    assert site.ask("keys", "policy")["deletionDelaySeconds"] == 7 * 86400
    application.generate_rsa("web")
    signature, label = application.sign("web"), f"HSMCluster key {site.key_states()['web']['number']}"
    site.ask("backup", "cluster.backup")
    application.destroy("web")
    assert application.find("web") == []
    application.generate_aes("web")
    site.refused("key-state", "keys", "undelete", "web")
    (successor,) = application.find("web")
    application.call("C_SetAttributeValue", successor, {"LABEL": b"renamed"})
    site.ask("keys", "undelete", "web")
    assert len(application.find("web")) == 2 and application.sign("web") == signature

    absent = site.key_states()["web"]["sources"][0]
    site.script("kill", "endpoint", absent)
    wait_for("the warning", lambda: site.warns("one more HSM failure"))
    application.destroy("web")
    site.ask("keys", "purge", "web", "--yes")
    wait_for("two confirmations", lambda: site.key_states()["web"]["unconfirmed"] == [absent])
    site.refused("key-state", "keys", "undelete", "web")
    site.script("start", "endpoint", absent)
    wait_for("the last confirmation", lambda: "web" not in site.key_states())
    assert all(label not in dict(site.replicas(name)) for name in HSMS)

    site.ask("backup", "restore", "cluster.backup", *token)
    assert application.find("web") == []
    site.ask("backup", "restore", "cluster.backup", "--only", "web", *token)
    assert application.sign("web") == signature

    site.ask("keys", "policy", "--deletion-delay", "1s")
    application.destroy("data")
    wait_for("the expiry", lambda: "data" not in site.key_states())


def master_key_states(site, application):
    card = Card(site, "0A0A0A0A")
    card.update()
    unblock = ("credentials", "unblock", *card.name, "--challenge", "00" * 8)
    site.ask("keys", "policy", "--rotation-period", "1s")
    assert site.warns("due for rotation")
    site.refused("key-state", "masterkey", "destroy", MASTER, "--yes")
    successor = with_approval(site, "masterkey", "generate", "--algorithm", "aes256", "--yes")["label"]
    requested = json.loads(site.ask("keys", "history", successor)["report"])["events"][0]
    assert (requested["event"], requested["actor"], requested["approvedBy"]) == ("requested", "admin", ["approver"])
    for action in ("suspend", "deactivate", "compromise"):
        site.ask("keys", action, MASTER, "--yes", "--reason", f"test of {action}")
        await_result(DENIED, lambda: error_of(application.derive, MASTER))
        site.refused("key-state", "diversify", "--master", MASTER, "--method", "an10922", "--input", "0102")
        assert card.authenticate() if action == "deactivate" else site.refused("key-state", *unblock)
    assert "1 registered card" in site.refused("key-state", "masterkey", "destroy", MASTER, "--yes")["detail"]
    card.update()
    site.ask("policy", "require", "destruction")
    assert "PKCS#11" in with_approval(site, "masterkey", "destroy", MASTER, "--yes")["warning"]
    assert application.find(MASTER) == []
    wait_for(
        "the purge", lambda: not any(site.key_states()[MASTER][member] for member in ("undeletable", "unconfirmed"))
    )
    assert error_of(application.generate_aes, MASTER) == "CKR_ATTRIBUTE_VALUE_INVALID"


def history(site):
    signed = site.ask("keys", "history", MASTER)
    (site.folder / "signer.pem").write_text(signed["signer"])
    (site.folder / "report").write_text(json.dumps(signed))
    verify = ("keys", "verify-history", "report", "--signer", "signer.pem")
    events = site.ask(*verify)["events"]

    def subjects(*kinds):
        return [event["subject"].split()[0] for event in events if event["event"] in kinds]

    assert sorted(subjects("generated", "copied")) == sorted(subjects("erased")) == HSMS
    assert subjects("wrapped") == ["old", "offline"]
    assert subjects("state") == ["active", "suspended", "deactivated", "compromised", "destroyed"]
    assert [(event["actor"], event["approvedBy"]) for event in events if "approvedBy" in event] == [
        ("admin", ["approver"])
    ]
    (site.folder / "report").write_text(json.dumps(signed).replace("compromised", "active"))
    site.refused("recovery-failed", *verify)
