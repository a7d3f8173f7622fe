"""Side routes to a key's value or to its loss: wrapped imports, removed uses, copies and exports."""

import json
import os
import uuid

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.recovery.installation import enrol_recovery_key, key_states, rejected
from e2e.security.people import add_person, approval, audit_records
from e2e.support.cluster import Cluster
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Mechanism, Words, words
from e2e.support.session import AES, BLOCK, P256, check_value, outcome

pytestmark = pytest.mark.cluster(nodes=1, prepare=Cluster.settle)


def events(cluster, key, kind):
    report = json.loads(cluster.json("keys", "history", key)["report"])
    return [event for event in report["events"] if event["event"] == kind]


@pytest.mark.short
def test_api_calls_that_a_restriction_forbids_are_recorded(cluster):
    with cluster.application() as session:
        session.aes("ecb", SIGN=True, ENCRYPT=True, ALLOWED_MECHANISMS=words("CKM_AES_ECB"))
        session.aes("cmac", SIGN=True, ALLOWED_MECHANISMS=words("CKM_AES_CMAC"))
        session.aes("CMS MK 4200", SIGN=True, ALLOWED_MECHANISMS=words("CKM_AES_CMAC"))
        private = {"TOKEN": True, "LABEL": b"guarded", "SIGN": True, "ALWAYS_AUTHENTICATE": True}
        session("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), {"EC_PARAMS": P256}, private, Words(), Words())

    def sign(key, mechanism):
        return cluster.call("/v1/keys/sign", {"key": key, "mechanism": mechanism, "data": bytes(32).hex()})[0]

    assert [sign("cmac", "AES_CMAC"), sign("ecb", "AES_CMAC"), sign("guarded", "ECDSA")] == [200, 400, 400]
    derivation = {"master": "CMS MK 4200", "method": "ecb-encrypt-data", "input": BLOCK.hex(), "bits": 128}
    assert cluster.call("/v1/diversifications", derivation)[0] == 400
    for key in "ecb", "guarded", "CMS MK 4200":
        eventually(lambda key=key: [each["actor"] for each in events(cluster, key, "denied")], ["admin"])


@pytest.mark.short
@pytest.mark.cluster(prepare=Cluster.settle)
def test_every_node_signs_with_a_key_that_has_just_been_generated(cluster):
    for number in range(12):
        label, node = f"new {number}", cluster.nodes[number % len(cluster.nodes)]
        assert cluster.call("/v1/keys", {"label": label, "type": "p256"})[0] == 201
        request = {"key": label, "mechanism": "ECDSA", "data": bytes(32).hex()}
        status, answer = cluster.call("/v1/keys/sign", request, node=node)
        assert status == 200, answer
    assert cluster.call("/v1/keys/sign", request | {"key": "absent"})[1]["code"] == "key-unknown"


@pytest.mark.short
def test_a_wrapped_import_checks_and_names_the_wrapping_key(cluster):
    kek, value = os.urandom(32), os.urandom(32)
    (cluster.folder / "wrapped").write_bytes(aes_key_wrap(kek, value))
    restrictions = {
        "plain": {},
        "moved": {},
        "removed": {},
        "mechanisms": {"ALLOWED_MECHANISMS": words("CKM_AES_ECB")},
    }
    with cluster.application() as session:
        for label, extra in restrictions.items():
            session.create(label, **AES, VALUE=kek, ENCRYPT=True, UNWRAP=True, **extra)
        session("C_SetAttributeValue", session.key("removed"), {"UNWRAP": False})
    numbers = {label: cluster.json("keys", "show", label)["id"] for label in restrictions}
    cluster.json("partitions", "create", "other")
    assert cluster.call("/v1/keys/move", {"ids": [numbers["moved"]], "to": "other"})[0] == 200
    # Signing a history creates the audit key.
    events(cluster, "plain", "requested")
    add_person(cluster, "second", "custodian")
    cluster.json("policy", "require", "import")

    def command(key, check=None):
        label = f"HSMCluster key {numbers[key]}" if key in numbers else key
        source = ("--wrapped", "wrapped", "--wrapping", "aes-kw", "--wrapping-key", label)
        return (
            "masterkey",
            "import",
            "--algorithm",
            "aes256",
            *source,
            "--check-value",
            check or check_value(value),
            "--yes",
        )

    for key, reason in [
        ("moved", "another partition"),
        ("removed", "CKA_UNWRAP"),
        ("mechanisms", "CKA_ALLOWED_MECHANISMS"),
        ("HSMCluster transport", "reserved"),
        (f"HSMCluster key {key_states(cluster)['audit key']['number']}", "reserved"),
    ]:
        assert reason in rejected(cluster, "key-unknown", *command(key))["detail"]
    # Only an HSM that had unwrapped the key could tell that the check value is wrong.
    rejected(cluster, "approval-needed", *command("plain", "000000"))

    request = ("--request-id", str(uuid.uuid4()))
    rejected(cluster, "approval-needed", *command("plain"), *request)
    assert "'plain'" in approval(cluster, request[1])["subject"]
    cluster.cli("approvals", "approve", request[1], by="second")
    cluster.json("keys", "suspend", "plain")
    rejected(cluster, "key-state", *command("plain"), *request)
    cluster.json("keys", "activate", "plain")
    label = cluster.json(*command("plain"), *request)["label"]
    assert "'plain'" in audit_records(cluster, "master-key.import")[-1]["subject"]
    (requested,) = events(cluster, label, "requested")
    assert requested["approvedBy"] == ["second"] and "'plain'" in requested["reason"]
    cluster.json("keys", "suspend", "plain")
    assert cluster.json(*command("plain"), *request)["label"] == label


@pytest.mark.short
def test_removed_uses_need_approval_and_return_with_the_key(cluster):
    shares = enrol_recovery_key(cluster, "vault")
    add_person(cluster, "second", "custodian")
    with cluster.application() as session:
        key = session.aes("database", ENCRYPT=True, DECRYPT=True)
        secret = session.encrypt(key)
        wait_for("the wrapped key", lambda: key_states(cluster)["database"]["recoveryKeys"])
        cluster.json("backup", "cluster.backup")

        def remove():
            return session.code("C_SetAttributeValue", key, {"DECRYPT": False})

        def await_decryption():
            wait_for("the use", lambda: outcome(session.use, "Decrypt", "AES_ECB", key, secret) == "OK")
            assert session.use("Decrypt", "AES_ECB", key, secret) == BLOCK

        assert remove() == "CKR_OK"
        cluster.json("keys", "destroy", "database", "--yes")
        assert "CKA_DECRYPT" in cluster.json("keys", "undelete", "database")["warning"]
        await_decryption()

        cluster.json("policy", "require", "destruction")
        assert remove() == "CKR_ACTION_PROHIBITED"
        (request,) = cluster.json("approvals", "list")
        assert "Remove CKA_DECRYPT" in request["subject"]
        cluster.cli("approvals", "approve", request["id"], by="second")
        assert remove() == "CKR_OK"
        cluster.json("backup", "restore", "cluster.backup", *shares)
        assert outcome(session.use, "Decrypt", "AES_ECB", key, secret) == "KEY_FUNCTION_NOT_PERMITTED"
        cluster.json("backup", "restore", "cluster.backup", "--only", "database", *shares)
        await_decryption()


@pytest.mark.short
def test_copies_are_linked_and_activity_is_recorded(cluster):
    cluster.json("partitions", "change", "default", "--allow-export", "true")
    with cluster.application() as session:

        def copy(key, label):
            return session("C_CopyObject", key, {"TOKEN": True, "LABEL": label.encode()}, Words())

        def session_pair():
            templates = {"EC_PARAMS": P256}, {"SIGN": True, "EXTRACTABLE": True}
            return session("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), *templates, Words(), Words())[1]

        original = session.aes("original", ENCRYPT=True, EXTRACTABLE=True)
        copy(copy(original, "child"), "CMS MK 5000")
        for kind, generate in [("aes", lambda: session.aes(TOKEN=False, EXTRACTABLE=True)), ("ec", session_pair)]:
            key = generate()
            for source, name in [(key, "first"), (key, "second"), (generate(), "unrelated")]:
                copy(source, f"{kind} {name}")
        wrapping = session.aes(TOKEN=False, WRAP=True)
        for _ in range(3):
            session.wrap(wrapping, original)

        assert "same value" in cluster.json("keys", "compromise", "child", "--yes")["warning"]
        for label in ("aes first", "ec second"):
            cluster.json("keys", "compromise", label, "--yes")
        compromised = {label for label, key in key_states(cluster).items() if key["state"] == "compromised"}
        assert compromised == {"original", "child", "CMS MK 5000", "aes first", "aes second", "ec first", "ec second"}
        wait_for("the state", lambda: outcome(session.encrypt, original) == "KEY_FUNCTION_NOT_PERMITTED")
        assert outcome(session.wrap, wrapping, original) == "KEY_UNEXTRACTABLE"
    rejected(cluster, "key-state", "diversify", "--master", "CMS MK 5000", "--method", "an10922", "--input", "0102")

    wait_for(
        "denials", lambda: {each["subject"] for each in events(cluster, "original", "denied")} == {"encrypt", "export"}
    )
    wait_for(
        "the API's denial", lambda: [each["actor"] for each in events(cluster, "CMS MK 5000", "denied")] == ["admin"]
    )
    assert [(each["actor"], each["count"]) for each in events(cluster, "original", "exported")] == [
        ("application app", 3)
    ]
    assert "'child'" in events(cluster, "original", "duplicated")[0]["subject"]
    for action in ("key.export", "key.denied", "object.import"):
        wait_for(
            action,
            lambda action=action: any("'original'" in each["subject"] for each in audit_records(cluster, action)),
        )


@pytest.mark.long
def test_a_supplier_key_cannot_be_diversified(cluster):
    value = bytes(range(16))
    component = cluster.write("component", f"{value.hex()}\n{check_value(value)}\n")
    cluster.cli("masterkey", "import", "--algorithm", "aes128", "--component", component, "--supplier", "ACME", "--yes")
    rejected(cluster, "master-key-unknown", "diversify", "--master", "ACME", "--method", "an10922", "--input", "0102")
