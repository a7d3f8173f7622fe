"""Every way to create the first key of a cluster that has no key store. No call is retried."""

import os
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.console.console import add_software_store
from e2e.security.people import add_person, run_approved
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, Session, check_value, software_encrypt
from e2e.vendors import cms

pytestmark = pytest.mark.cluster(nodes=1, key=False, prepare=lambda cluster: cluster.await_service())

LABEL = "CMS MK 00"
VALUE, OTHER = bytes(range(32)), bytes(range(32, 64))
STORED = cms.STORED | {"LABEL": LABEL.encode()}
MASTER = AES | STORED | {"ENCRYPT": True, "DERIVE": True}
GENERATE = "master-keys", "generate", "--type", "aes256", "--yes"


def stores(cluster):
    return [store["name"] for store in cluster.json("key-stores", "list")]


def master_keys(cluster):
    return {key["label"]: key["kcv"] for key in cluster.json("master-keys", "list")}


def session_key(session, value, **uses):
    return session.create("", **AES, TOKEN=False, VALUE=value, EXTRACTABLE=True, **uses)


def created(session):
    return session("C_CreateObject", MASTER | {"VALUE": VALUE}, Words()), VALUE


def generated(session):
    return session.aes(**MASTER), None


def unwrapped(session):
    return session.unwrap(session_key(session, OTHER, UNWRAP=True), aes_key_wrap(OTHER, VALUE), **MASTER), VALUE


def derived(session):
    how, base = Mechanism("AES_ECB_ENCRYPT_DATA", (VALUE, len(VALUE))), session_key(session, OTHER, DERIVE=True)
    return session("C_DeriveKey", how, base, MASTER | {"VALUE_LEN": 32}, Words()), software_encrypt(OTHER, VALUE)


def copied(session):
    return session("C_CopyObject", session_key(session, VALUE, ENCRYPT=True, DERIVE=True), STORED, Words()), VALUE


@pytest.mark.short
@pytest.mark.parametrize("create", [created, generated, unwrapped, derived, copied])
def test_an_application_creates_the_first_master_key(cluster, create):
    with cluster.application() as session:
        key, value = create(session)
        block = session.encrypt(key)
    assert value is None or block == software_encrypt(value)
    assert master_keys(cluster) == {LABEL: block[:3].hex().upper()}
    assert stores(cluster) == ["HSM Keystore"]


@pytest.mark.short
@pytest.mark.cluster(nodes=3)
def test_concurrent_imports_create_one_key_store(cluster):
    values = {LABEL: VALUE, "CMS MK 01": OTHER}
    with cluster.application(kind=cms.Application) as session, ThreadPoolExecutor() as pool:
        list(pool.map(lambda label: session.another().import_key(label, values[label]), values))
    assert master_keys(cluster) == {label: check_value(value) for label, value in values.items()}
    assert stores(cluster) == ["HSM Keystore"]


@pytest.mark.short
def test_a_partition_needs_no_key_store_and_an_operator_is_told_to_add_one(cluster):
    slot = cluster.add_partition("cms")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        assert session.encrypt(created(session)[0]) == software_encrypt(VALUE)
    with cluster.direct("hsm-a") as token:
        token.create("CMS MK 4150", **AES, VALUE=OTHER, ENCRYPT=True, DERIVE=True, EXTRACTABLE=True)
    wait_for("the key on the token", lambda: (cluster.try_json("master-keys", "discover") or {}).get("keys"))
    adopt = "master-keys", "adopt", "CMS MK 4150", "--endpoint", "hsm-a", "--check-value", check_value(OTHER)
    commands = [(*one, "--request-id", uuid.uuid4()) for one in [(*adopt, "--type", "aes256", "--yes"), GENERATE]]
    assert [cluster.error(*command) for command in commands] == ["no-key-store"] * 2
    cluster.json("key-stores", "add", "HSM")
    assert [cluster.json(*command)["label"] for command in commands] == ["CMS MK 4150", "CMS MK 4151"]


def generated_with_request_one(cluster):
    return cluster.generate("--request-id", uuid.UUID(int=1))["kcv"]


def imported(cluster):
    cms.ceremony(cluster, VALUE)
    return check_value(VALUE)


def entered_by_custodians(cluster):
    parts = {"bert": os.urandom(32), "carl": os.urandom(32)}
    for name in parts:
        add_person(cluster, name, "custodian")
    ceremony = cluster.json("ceremonies", "start", "--type", "aes256", *(f"--custodian={name}" for name in parts))["id"]
    for name, part in parts.items():
        cluster.cli("ceremonies", "enter", ceremony, by=name, stdin=f"{part.hex()}\n{check_value(part)}\n")
    return check_value(bytes(a ^ b for a, b in zip(*parts.values(), strict=True)))


@pytest.mark.short
@pytest.mark.cluster(change=add_software_store)
@pytest.mark.parametrize("create", [generated_with_request_one, imported, entered_by_custodians])
def test_an_operator_creates_the_first_key_in_software(cluster, create):
    expected = create(cluster)
    assert list(master_keys(cluster).values()) == [expected]
    assert stores(cluster) == ["System Keystore"]


@pytest.mark.short
@pytest.mark.cluster(change=add_software_store)
def test_the_first_key_and_its_store_are_approved_separately(cluster):
    for name in ("bert", "carl"):
        add_person(cluster, name, "custodian", "administrator")
    cluster.json("policy", "require", "generate", "key-stores")
    assert cluster.error(*GENERATE, by="bert") == "no-key-store"
    for command in ("key-stores", "add", "HSM"), GENERATE:
        run_approved(cluster, *command, by="bert", approvers=["carl"])
    assert list(master_keys(cluster)) == ["CMS MK 4099"]


@pytest.mark.short
def test_up_suggests_a_key_store_only_while_there_is_none(cluster):
    assert "key-stores add" in cluster.script("up", "--no-key")
    cluster.json("key-stores", "add", "HSM")
    assert "key-stores add" not in cluster.script("up", "--no-key")


@pytest.mark.short
@pytest.mark.cluster(start=False, prepare=None, vendors=dict.fromkeys(["hsm-a", "hsm-b"], "primus-import-only"))
def test_the_first_import_waits_for_an_hsm_that_is_being_enrolled(cluster):
    cluster.order("hsm-b", "C_GenerateKeyPair freeze")
    with ThreadPoolExecutor() as pool:
        started = pool.submit(cluster.script, "up", "--yes", "--no-key")
        wait_for("hsm-a", lambda: any(one["inService"] for one in cluster.try_json("endpoints", "list") or []))
        with cluster.application() as session:
            threading.Timer(1, cluster.order, ["hsm-b"]).start()
            assert session.encrypt(created(session)[0]) == software_encrypt(VALUE)
        started.result()
