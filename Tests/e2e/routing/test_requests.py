"""Counts the requests that transactions send to the HSMs, with default settings over TLS."""

import os
import random
import resource
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography.hazmat.primitives import cmac
from cryptography.hazmat.primitives.ciphers import algorithms

from e2e.makes.tokens import session_objects
from e2e.routing.costs import assert_within
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, P256, outcome, software_encrypt
from e2e.vendors.cms import BLOCK, Application, connect

HSMS = ("hsm-a", "hsm-b")
LABEL = "CMS MK 4099"
VALUE = bytes(range(32))
REPETITIONS = 24
# The client of a network HSM answers these by itself.
LOCAL = {"C_FindObjects", "C_FindObjectsFinal", "C_GetInfo", "C_GetSessionInfo", "C_GetSlotList"}
LOCAL |= {f"C_{function}Init" for function in ("Encrypt", "Decrypt", "Digest", "Sign", "Verify")}

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def counted(cluster, action):
    before = {name: len(cluster.calls(name)) for name in cluster.settings.vendors}
    action()
    # The provider does not wait for the destruction of session keys.
    time.sleep(0.1)
    return Counter(call for name in before for call in cluster.calls(name)[before[name] :] if call not in LOCAL)


def master_key(cms):
    return cms.create(LABEL, **AES, ENCRYPT=True, DERIVE=True, SIGN=True, VERIFY=True, VALUE=VALUE)


def card_key(session, master, serial, **attributes):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (serial, 16))
    template = AES | {"TOKEN": False, "VALUE_LEN": 16, "SENSITIVE": True, "ENCRYPT": True} | attributes
    return session("C_DeriveKey", how, master, template, Words())


def challenge(session, master, value=VALUE):
    key = card_key(session, master, serial := os.urandom(16))
    assert session.encrypt(key) == software_encrypt(software_encrypt(value, serial), BLOCK)
    session("C_DestroyObject", key)


def export_key_set(session, master, wrapper):
    keys = [card_key(session, master, os.urandom(16), EXTRACTABLE=True) for _ in range(3)]
    for key in keys:
        session.wrap(wrapper, key)
    for key in keys:
        session("C_DestroyObject", key)


def escrow(cms, wrapper):
    templates = {"TOKEN": False, "EC_PARAMS": P256}, {"TOKEN": False, "SIGN": True, "EXTRACTABLE": True}
    pair = cms("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), *templates, Words(), Words())
    cms.get(pair[0], "EC_POINT")
    cms("C_WrapKey", Mechanism("AES_KEY_WRAP_PAD"), wrapper, pair[1], Buffer(512))
    for key in pair:
        cms("C_DestroyObject", key)


def test_transactions_stay_within_their_requests(cluster):
    def card():
        session = cms.another()
        challenge(session, master)
        session("C_CloseSession")

    def measure():
        totals = {}
        for name, (action, _) in transactions.items():
            calls = counted(cluster, lambda action=action: [action() for _ in range(REPETITIONS)])
            totals[name] = round(calls.total() / REPETITIONS)
        return totals

    cms = connect(cluster)
    master, wrapper, (_, signer) = master_key(cms), cms.generate("wrapper", WRAP=True), cms.generate_pair("signer")
    body = {"master": LABEL, "method": "an10922", "input": "04112233445566"}
    transactions = {
        "sign": (lambda: cms.sign(signer), 1),
        "encrypt": (lambda: cms.encrypt(master), 2),
        "read a card key": (lambda: cms.derive(master), 8),
        "challenge": (lambda: challenge(cms, master), 10),
        "challenge in a new session": (card, 10),
        "export a key set": (lambda: export_key_set(cms, master, wrapper), 36),
        "escrow": (lambda: escrow(cms, wrapper), 11),
        "diversify": (lambda: cluster.call("/v1/diversifications", body), 4),
    }
    for name in HSMS:
        cluster.order(name, "distance 1")
    assert_within({name: limit for name, (_, limit) in transactions.items()}, measure)
    closed = sum(cluster.calls(name).count("C_CloseSession") for name in HSMS)
    card()
    wait_for("a closed session", lambda: sum(cluster.calls(name).count("C_CloseSession") for name in HSMS) > closed)


@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys((*HSMS, "hsm-c"), ""))
def test_a_series_of_token_keys_stays_within_its_requests(cluster):
    def generate(count):
        keys.extend(cms.generate(f"key {len(keys)}", ENCRYPT=True) for _ in range(count))

    cms, keys = connect(cluster), []
    generate(8)
    assert_within({"key": 40}, lambda: {"key": counted(cluster, lambda: generate(12)).total() // 12})
    assert len({cms.encrypt(key) for key in keys}) == len(keys)
    names = cluster.settings.vendors
    wait_for("the end of the wrapping keys", lambda: not any(session_objects(cluster, names).values()))


@pytest.mark.cluster(nodes=3, vendors=dict.fromkeys((*HSMS, "hsm-c"), ""))
def test_a_short_series_of_token_keys_on_three_nodes_stays_within_its_requests(cluster):
    def generate(count):
        keys.extend(cms.generate(f"key {len(keys)}", ENCRYPT=True) for _ in range(count))

    def measure():
        # A further measurement must not use the wrapping keys of the previous one.
        time.sleep(10 if keys else 0)
        # Each HSM is the origin of one key before the count begins.
        generate(3)
        return {"key": round(counted(cluster, lambda: generate(6)).total() / 6)}

    cms, keys = connect(cluster), []
    for name in cluster.settings.vendors:
        cluster.order(name, "distance 1")
    assert_within({"key": 40}, measure)
    assert len({cms.encrypt(key) for key in keys}) == len(keys)


def test_the_cards_of_a_batch_share_their_requests(cluster):
    def derive(cards):
        status, keys = cluster.call("/v1/diversifications", cards)
        assert status == 200
        return keys

    connect(cluster).create(LABEL, **AES, DERIVE=True, VALUE=VALUE)
    cards = [{"master": LABEL, "method": "an10922", "input": f"{number:014x}"} for number in range(64)]
    singly = [derive([card])[0] for card in cards]
    assert len({key["result"]["kcv"] for key in singly}) == len(cards)
    assert derive(cards) == singly
    assert_within({"batch": 2 * len(cards)}, lambda: {"batch": counted(cluster, lambda: derive(cards)).total()})


def test_a_token_host_searches_once_for_each_key(cluster):
    def work(session):
        for key, value in random.sample(list(keys.items()) * 3, 3 * len(keys)):
            mac = cmac.CMAC(algorithms.AES(value))
            mac.update(BLOCK)
            assert session.sign(key, "AES_CMAC") == mac.finalize()

    cms = connect(cluster)
    values = [os.urandom(32) for _ in range(10)]
    keys = {cms.import_key(f"key {number}", value, SIGN=True): value for number, value in enumerate(values)}
    for name in HSMS:
        cluster.order(name, "latency 10")
    sessions = [cms.another() for _ in range(16)]
    with ThreadPoolExecutor(len(sessions)) as pool:
        calls = counted(cluster, lambda: list(pool.map(work, sessions)))
    # A search by each worker would make up to eight times as many. Routine scans and races add a few.
    assert calls["C_FindObjectsInit"] <= 3 * len(HSMS) * len(keys)


@pytest.mark.cluster(nodes=3, topology="attached", vendors=dict.fromkeys((*HSMS, "hsm-c"), ""))
def test_a_caller_sleeps_while_hsms_on_two_nodes_compute(cluster):
    def measure():
        before = resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw
        assert cms.encrypt(master) == software_encrypt(VALUE, BLOCK)
        return {"switches": resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw - before}

    cms = cluster.enter_context(cluster.application(kind=Application))
    master = master_key(cms)
    for name in cluster.settings.vendors:
        cluster.order(name, "latency 200")
    # Polling every 200 µs takes about 500.
    assert_within({"switches": 150}, measure)


def test_no_corrupt_signature_is_returned(cluster):
    cms = connect(cluster)
    public, private = cms.generate_pair("signer")
    cluster.order("hsm-a", "C_Sign corrupt")
    signatures = []
    while not cluster.corruptions("hsm-a") or len(signatures) < 50:
        signatures.append(cms.sign(private))
    cluster.order("hsm-a")
    assert {outcome(cms.verify, "ECDSA", public, signature) for signature in signatures} == {"OK"}


@pytest.mark.parametrize("fault", ["C_EncryptInit renumber once", "C_Encrypt corrupt once"])
def test_a_known_block_does_not_hide_another_key(cluster, fault):
    cms = connect(cluster)
    values = [os.urandom(32) for _ in range(3)]
    labels = [f"CMS MK {number}" for number in (4099, 4100, 4101)]
    keys = {cms.import_key(label, value, ENCRYPT=True): value for label, value in zip(labels, values, strict=True)}
    for faulty in [], HSMS[:1], HSMS if "renumber" in fault else []:
        for name in HSMS:
            cluster.order(name, *[fault] * (name in faulty))
        for key, value in list(keys.items()) * 3:
            data = os.urandom(64)
            assert cms.encrypt(key, data) == software_encrypt(value, data)
