"""Adoption and comparison of a whole token, with keys that no HSM can export."""

import os
import re
import uuid

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_unwrap, aes_key_wrap

from e2e.migration.estate import (
    attempt,
    certificate,
    conditions,
    data,
    differences,
    direct,
    encrypt_cbc,
    metrics,
    on_token,
    only,
    pair,
    report,
    secret,
)
from e2e.security.people import add_person, request_approval
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Frame, Words, words
from e2e.support.session import BLOCK, Session, check_value, outcome, software_encrypt

THREE = ["hsm-a", "hsm-b", "hsm-c"]
pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(nodes=1, endpoints=THREE, key=False, prepare=lambda cluster: cluster.await_service()),
]


def holders(cluster, label):
    return [one["endpoint"] for one in cluster.json("keys", "show", label)["replicas"] if one["verified"]]


def test_keys_that_cannot_be_exported_are_normal(cluster):
    master, issuing = os.urandom(32), os.urandom(32)
    with direct(cluster, "hsm-a") as token:
        secret(token, "CMS MK 4150", master, b"mk", **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
        secret(token, "issuing", issuing, EXTRACTABLE=False, ALLOWED_MECHANISMS=words("CKM_AES_CBC"))
    with direct(cluster, "hsm-c") as token:
        secret(token, "issuing", os.urandom(32), EXTRACTABLE=False)
    errors = differences(report(cluster, "adopt", "hsm-a", ok=False))
    assert [("--allow-single-replica" in text, "another key" in text) for text in errors.values()] == [
        (True, False),
        (True, True),
    ]
    adopted = report(cluster, "adopt", "hsm-a", "--allow-single-replica")["objects"]
    assert [one["object"]["replicas"] for one in adopted] == [["hsm-a"]] * 2
    assert check_value(master) in adopted[0]["object"]["detail"]
    assert differences(report(cluster, "compare", "hsm-a")) == {}

    # Other keys keep their minimum, and nothing asks for a source.
    cluster.json("recovery-keys", "create", "safe", "--shares", 2, "--threshold", 2)
    cluster.json("recovery-keys", "add", "safe", "safe.pem", "--yes")
    assert len(cluster.generate()["replicas"]) >= 2
    eventually(lambda: [cluster.status()["recovery"][name] for name in ("keysNotInBackups", "keysStranded")], [0, 0])
    found = conditions(cluster)
    assert "CMS MK 4150" in found["keys-not-redundant"]["cause"]
    assert not {"replicas-missing", "keys-at-risk", "keys-unsupported"} & found.keys()
    assert "hsmcluster_master_keys_lacking_replicas 0" in metrics(cluster)
    assert "destroy" not in cluster.cli("doctor", ok=None).text

    refused = cluster.cli("endpoints", "drain", "hsm-a", ok=False).text
    assert "CMS MK 4150" in refused and "issuing" in refused
    cluster.json("endpoints", "drain", "hsm-c")
    cluster.json("endpoints", "enable", "hsm-c")

    # The vendor's tools copy both keys later.
    with direct(cluster, "hsm-b") as token:
        secret(token, "CMS MK 4150", master, b"mk", **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
        secret(token, "issuing", issuing, EXTRACTABLE=False, ALLOWED_MECHANISMS=words("CKM_AES_CBC"))
    wait_for("the copies", lambda: holders(cluster, "issuing") == cluster.holders("CMS MK 4150") == THREE[:2])
    assert "keys-not-redundant" not in conditions(cluster)
    cluster.await_service()
    cluster.json("endpoints", "remove", "hsm-a", "--yes")
    with cluster.application() as session:
        assert session.encrypt(session.key("CMS MK 4150", ID=b"mk")) == software_encrypt(master)
        assert encrypt_cbc(session, session.key("issuing")) == software_encrypt(issuing, BLOCK)
        assert outcome(session.encrypt, session.key("issuing")) != "OK"
        assert session.get(session.key("issuing"), "CHECK_VALUE").hex().upper() == check_value(issuing)

    # Another partition gets no second record of a key, which would escape the state of the first.
    cluster.json("partitions", "create", "other")
    cluster.json("keys", "compromise", "CMS MK 4150", "--yes")
    errors = differences(report(cluster, "adopt", "hsm-b", "--partition", "other", "--allow-single-replica", ok=False))
    assert "compromised" in errors["CMS MK 4150"] and "in partition default" in errors["issuing"]


def test_comparison_finds_every_difference_and_a_repeated_adoption_mends_them(cluster):
    slot = cluster.add_partition("cms")
    into = "hsm-a", "--partition", "cms"
    with direct(cluster, "hsm-a") as token:
        secret(token, "CMS MK 4150", master := os.urandom(32), **only("ENCRYPT", "DERIVE"), EXTRACTABLE=False)
        secret(token, "escrow", escrow := os.urandom(32))
        secret(token, "replaced", os.urandom(32))
        required = (frame := Frame([])).attribute(("EXTRACTABLE", False))
        secret(token, "unwrapping", os.urandom(32), **only("UNWRAP"), UNWRAP_TEMPLATE=required)
        del frame
        pair(token, "ca")
        pair(token, "qualified", ALWAYS_AUTHENTICATE=True)
        certificate(token, "hidden", 1, PRIVATE=True, START_DATE=b"20270101")
        for value in (b"one", b"two", b"two"):
            data(token, "settings", value)
    before = on_token(cluster, "hsm-a", skips_cluster=True, signs=False)
    plan = differences(report(cluster, "adopt", *into, "--dry-run", "--allow-single-replica", ok=False))
    assert "CKA_ALWAYS_AUTHENTICATE" in plan.pop("qualified")
    assert plan == dict.fromkeys(["ca", "escrow", "replaced", "unwrapping"], ["CKA_EXTRACTABLE"])
    assert cluster.json("keys", "list", "--all") == []

    report(cluster, "adopt", *into, "--allow-single-replica", ok=False)
    assert differences(report(cluster, "compare", *into, ok=False)) == plan | {"qualified": ["token-only"]}
    report(cluster, "compare", *into, "--ignore", "CKA_EXTRACTABLE", "--ignore", "token-only")
    assert on_token(cluster, "hsm-a", skips_cluster=True, signs=False) == before

    cluster.json("partitions", "change", "cms", "--allow-export", "true", "--yes")
    with direct(cluster, "hsm-a") as token:
        for handle in token.find("qualified") + token.find("replaced"):
            token("C_DestroyObject", handle)
        secret(token, "replaced", os.urandom(32))
        token("C_SetAttributeValue", token.key("ca", CLASS="CKO_PRIVATE_KEY"), {"SUBJECT": b"0\1\0"})
        token("C_SetAttributeValue", token.key("escrow"), {"DECRYPT": False})
    assert "another value" in differences(report(cluster, "adopt", *into, ok=False))["replaced"]
    found = differences(report(cluster, "compare", *into, ok=False))
    assert found == {"replaced": ["value"], "qualified": ["partition-only"]}

    with cluster.module() as module:
        session = Session(module, slot, "cms")
        assert session.derive(session.key("CMS MK 4150")) == software_encrypt(master)
        assert sorted(session.get(one, "VALUE") for one in session.find("settings")) == [b"one", b"two", b"two"]
        assert session.flags(session.key("hidden"), "PRIVATE") == [True]
        half = session.key("ca", CLASS="CKO_PUBLIC_KEY")
        assert session.get(half, "KEY_GEN_MECHANISM") == words("CKM_EC_KEY_PAIR_GEN")
        assert session.get(half, "ALLOWED_MECHANISMS") == b""
        assert len(session.get(session.key("unwrapping"), "UNWRAP_TEMPLATE")) == len(required)
        assert session.key("ca", CLASS="CKO_PRIVATE_KEY", SUBJECT=b"0\1\0", LOCAL=True)
        under = secret(session, "", escrow, TOKEN=False, WRAP=True, UNWRAP=True)
        eventually(lambda: attempt(session.wrap, under, session.key("escrow")), aes_key_wrap(escrow, escrow))
        assert session.flags(session.key("escrow"), "DECRYPT") == [False]
        copy = session("C_CopyObject", session.key("hidden"), {"LABEL": b"copy"}, Words())
        assert session.flags(copy, "PRIVATE") == [True]
        session("C_Logout")
        assert session.find("hidden") == []


def test_comparison_accepts_the_history_of_replicas_but_not_that_of_originals(cluster):
    cluster.json("key-stores", "add", "HSM Keystore")
    cluster.generate()
    for name in THREE:
        report(cluster, "compare", name)
    under = os.urandom(32)
    with direct(cluster, "hsm-a") as token:
        key = token.aes("generated", ID=b"generated", SENSITIVE=True, EXTRACTABLE=True, **only("ENCRYPT", "DECRYPT"))
        value = aes_key_unwrap(under, token.wrap(secret(token, "", under, TOKEN=False, WRAP=True), key))
        for _ in range(3):
            data(token, "settings", b"same")
    assert "4 of 4 objects can be" in cluster.cli("endpoints", "adopt", "hsm-a", "--dry-run").stdout
    cluster.json("partitions", "change", "default", "--allow-export", "true", "--yes")
    report(cluster, "adopt", "hsm-a")
    assert "agree in 5 objects" in cluster.cli("endpoints", "compare", "hsm-a").stdout
    with direct(cluster, "hsm-a") as token:
        token("C_DestroyObject", token.key("generated"))
        secret(token, "generated", value)
    found = differences(report(cluster, "compare", "hsm-a", ok=False))
    assert found == {"generated": ["CKA_LOCAL", "CKA_ALWAYS_SENSITIVE"]}


def test_distrusted_key_is_not_adopted_under_another_name(cluster):
    values = {label: os.urandom(32) for label in ("CMS MK 4150", "suspended", "purged")}
    with direct(cluster, "hsm-a") as token:
        for label, value in values.items():
            secret(token, label, value, **only("ENCRYPT", "DERIVE"))
        pair(token, "ca")
    report(cluster, "adopt", "hsm-a")
    steps = [("compromise", label) for label in ("CMS MK 4150", "purged", "ca")]
    for command, label in [*steps, ("suspend", "suspended"), ("destroy", "purged"), ("purge", "purged")]:
        cluster.json("keys", command, label, "--yes")
    with direct(cluster, "hsm-a") as token:
        for label, new in (("CMS MK 4150", "CMS MK 4160"), ("suspended", "other"), ("purged", "third")):
            token("C_DestroyObject", token.key(label))
            secret(token, new, values[label], **only("ENCRYPT", "DERIVE"))
        for handle in token.find("ca"):
            token("C_SetAttributeValue", handle, {"LABEL": b"new ca", "ID": b"new"})
        secret(token, "unrelated", os.urandom(32))
    objects = report(cluster, "adopt", "hsm-a", ok=False)["objects"]
    states = {
        one["object"]["label"]: re.search(r"which is (\w+)", one["error"])[1] for one in objects if "error" in one
    }
    assert states == dict.fromkeys(["CMS MK 4160", "third", "new ca"], "compromised") | {"other": "suspended"}
    command = "master-keys", "adopt", "CMS MK 4160", "--endpoint", "hsm-a", "--yes"
    assert "compromised" in cluster.cli(*command, "--check-value", check_value(values["CMS MK 4150"]), ok=False).text


def test_one_approval_covers_the_token_and_one_the_hand_over(cluster):
    for name in ("anna", "ben"):
        add_person(cluster, name, "administrator", "custodian")
    cluster.json("policy", "require", "import", "endpoint-removal")
    with direct(cluster, "hsm-a") as token:
        for label in ("one", "two"):
            secret(token, label, os.urandom(32))
    for command in (("endpoints", "adopt", "hsm-a", "--yes"), ("endpoints", "hand-over", "hsm-b", "--yes")):
        approval = request_approval(cluster, *command, by="anna")
        assert "partition default" in approval["subject"]
        assert cluster.endpoint("hsm-b")["inService"]
        write = {"type": "secret-key", "label": "one", "id": b"one".hex()}
        assert cluster.call("/v1/endpoints/hsm-b/hand-over/objects", write)[1]["code"] == "hand-over-refused"
        cluster.cli("approvals", "approve", approval["id"], by="ben")
        assert len(cluster.json(*command, "--request-id", approval["id"], by="anna")["objects"]) == 2
    with direct(cluster, "hsm-a") as token:
        secret(token, "three", os.urandom(32))
    forged = {"type": "secret-key", "label": "three", "id": b"three".hex(), "adoption": str(uuid.uuid4())}
    assert cluster.call("/v1/endpoints/hsm-a/adopt", forged)[0] == 409
    actions = {record["action"] for record in cluster.audit() if record["actor"] == "anna"}
    assert {"endpoint.adopt", "object.adopt", "endpoint.hand-over", "endpoint.handed-over"} <= actions
