"""On distant HSMs, handles are verified beside later calls, and session keys are destroyed together."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.makes.tokens import session_objects
from e2e.routing.costs import assert_within
from e2e.routing.test_requests import HSMS, VALUE, card_key, challenge, counted, master_key
from e2e.support.commands import eventually
from e2e.support.session import AES, BLOCK, software_encrypt
from e2e.vendors.cms import connect

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def order(cluster, *faults):
    for name in HSMS:
        cluster.order(name, "distance 1", *faults)


def test_no_key_is_derived_from_another_master_key_when_both_hsms_renumber_alike(cluster):
    cms = connect(cluster)
    values = [os.urandom(32) for _ in range(3)]
    uses = AES | {"ENCRYPT": True, "DERIVE": True}
    masters = {cms.create(f"CMS MK {4099 + n}", **uses, VALUE=value): value for n, value in enumerate(values)}
    for turn in range(6):
        order(cluster)
        for master, value in list(masters.items()) * 4:
            challenge(cms, master, value)
            assert cms.derive(master) == software_encrypt(value, BLOCK)
        order(cluster, f"C_DeriveKey renumber once # {turn}")
        for master, value in masters.items():
            if turn % 2:
                challenge(cms, master, value)
            else:
                assert cms.derive(master) == software_encrypt(value, BLOCK)


def test_cards_are_served_while_the_hsms_reject_some_reads(cluster):
    cms = connect(cluster)
    master = master_key(cms)
    order(cluster)
    for _ in range(12):
        challenge(cms, master)
    order(cluster, "C_GetAttributeValue busy every=7")
    for _ in range(40):
        challenge(cms, master)
        assert cms.derive(master) == software_encrypt(VALUE, BLOCK)


@pytest.mark.parametrize("keeps_one", [False, True])
def test_destroyed_keys_leave_the_hsms_and_others_stay(cluster, keeps_one):
    def secret_keys():
        found = session_objects(cluster, HSMS)
        return [sum(count for line, count in found[name].items() if line.startswith("class 4")) for name in HSMS]

    cms = connect(cluster)
    master = master_key(cms)
    order(cluster)
    kept = [card_key(cms, master, BLOCK)] if keeps_one else []
    for _ in range(29):
        challenge(cms, master)
    eventually(secret_keys, [len(kept)] * len(HSMS))
    for key in kept:
        assert counted(cluster, lambda key=key: cms.encrypt(key))["C_Encrypt"] >= len(HSMS)
        assert cms.encrypt(key, BLOCK) == software_encrypt(software_encrypt(VALUE, BLOCK), BLOCK)


def test_concurrent_calls_share_their_reads_on_a_busy_hsm(cluster):
    def measure():
        calls = counted(cluster, lambda: list(pool.map(work, sessions)))
        return {"reads for 100 MACs": 100 * calls["C_GetAttributeValue"] // calls["C_Sign"]}

    def work(session):
        assert {session.sign(key, "AES_CMAC") for _ in range(20)} == {expected}

    cms = connect(cluster)
    key = cms.generate("mac", SIGN=True)
    order(cluster, "capacity 500 1")
    (expected,) = {cms.sign(key, "AES_CMAC") for _ in range(60)}
    sessions = [cms.another() for _ in range(16)]
    with ThreadPoolExecutor(len(sessions)) as pool:
        assert_within({"reads for 100 MACs": 80}, measure)
