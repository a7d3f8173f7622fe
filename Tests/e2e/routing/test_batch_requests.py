"""Every kind of batch costs fewer HSM requests for each key than single requests, and has the same checks."""

import itertools
import os
from functools import partial

import pytest
from cryptography.hazmat.primitives import cmac
from cryptography.hazmat.primitives.ciphers import algorithms

from e2e.makes.tokens import session_objects
from e2e.routing.costs import assert_within
from e2e.routing.test_requests import HSMS, counted
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import words
from e2e.support.session import AES, check_value, software_encrypt
from e2e.vendors.cms import connect

# The first card goes alone, and the others fill four groups.
CARDS = 65
MASTERS = {
    "derives": {"DERIVE": True, "ENCRYPT": False, "SIGN": False},
    "encrypts": {"DERIVE": True, "ENCRYPT": True, "SIGN": False},
    "only signs": {"DERIVE": False, "ENCRYPT": False, "SIGN": True},
    "restricted": {"DERIVE": True, "ENCRYPT": False, "SIGN": True, "ALLOWED_MECHANISMS": words("CKM_AES_CMAC")},
    "signs": {"DERIVE": True, "ENCRYPT": True, "SIGN": True},
}
LABELS = {name: f"CMS MK {number}" for number, name in enumerate(MASTERS, 4099)}
VALUES = {name: bytes([number] * 32) for number, name in enumerate(MASTERS, 1)}
MAC = {"method": "sp800-108-cmac", "bits": 128}
BLOCK = {"method": "ecb-encrypt-data"}

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def create_masters(cluster):
    cms = connect(cluster)
    for name, uses in MASTERS.items():
        cms.create(LABELS[name], **AES | uses, VALUE=VALUES[name])
    order_all(cluster, "distance 1")
    return cms


def order_all(cluster, *rules):
    for name in HSMS:
        cluster.order(name, *rules)


def software_key(master, how, data):
    if how["method"] == BLOCK["method"]:
        return software_encrypt(VALUES[master], data)
    macs = [cmac.CMAC(algorithms.AES(VALUES[master])) for _ in range(how["bits"] // 128)]
    for counter, mac in enumerate(macs, 1):
        mac.update(bytes([counter]) + data)
    return b"".join(mac.finalize() for mac in macs)


def derive(cluster, *kinds, cards=CARDS):
    """Derives a batch whose cards have these master keys and methods in turn, and compares it with software."""
    items = [(*kinds[number % len(kinds)], os.urandom(16)) for number in range(cards)]
    body = [how | {"master": LABELS[master], "input": data.hex()} for master, how, data in items]
    status, replies = cluster.call("/v1/diversifications", body)
    assert status == 200, replies
    for (master, how, data), reply in zip(items, replies, strict=True):
        key = software_key(master, how, data)
        assert "result" in reply, reply
        assert reply["result"]["kcv"] == check_value(key)
        assert reply["result"].get("key") == (key.hex().upper() if how.get("reveal") else None)


def rotate(cluster, cms, number):
    """Registers cards of a new type, and replaces their master key. Returns the type and the cards' paths."""
    name = f"type-{number}"
    cards = [{"serial": os.urandom(8).hex().upper()} for _ in range(CARDS)]
    assert cluster.call("/v1/credential-types", {"name": name, "family": "minidriver"})[0] == 201
    assert cluster.call("/v1/credentials", {"type": name, "key": "active", "credentials": cards})[0] == 200
    cms.create(f"CMS MK {4099 + len(MASTERS) + number}", **AES | MASTERS["signs"], VALUE=os.urandom(32))
    cluster.settle()
    return name, [f"/v1/credentials/{name}/{card['serial']}" for card in cards]


def run_campaign(cluster, name):
    def progress():
        (campaign,) = (one for one in cluster.call("/v1/credential-campaigns")[1] if one["type"] == name)
        return campaign["state"], campaign["done"], campaign["failed"]

    assert cluster.call("/v1/credential-campaigns", {"type": name})[0] == 201
    eventually(progress, ("finished", CARDS, 0))


def test_every_kind_of_batch_stays_within_its_requests(cluster):
    # The limits are requests for each key on both HSMs together. They allow for the smaller groups of a busy machine.
    kinds = {
        "chained by derivation, 16 singly": ("derives", MAC, 1.5),
        "chained by encryption, 4 singly": ("encrypts", MAC, 0.5),
        "revealed block, 2 singly": ("encrypts", BLOCK | {"reveal": True}, 0.3),
        "one MAC, 4 singly": ("signs", MAC, 2.6),
        "two MACs, 6 singly": ("signs", MAC | {"bits": 256}, 4.8),
        "master key that only signs, 4 singly": ("only signs", MAC, 2.6),
        "restricted master key, 4 singly": ("restricted", MAC, 2.6),
        "key that stays inside, 10 singly": ("signs", BLOCK, 7.8),
    }

    def cost(master, how):
        return round(counted(cluster, partial(derive, cluster, (master, how))).total() / CARDS, 2)

    create_masters(cluster)
    for name, (master, how, limit) in kinds.items():
        assert_within({name: limit}, lambda name=name, master=master, how=how: {name: cost(master, how)})

    # Both HSMs compute every MAC and every key that stays inside, although these master keys may also encrypt.
    calls = counted(cluster, partial(derive, cluster, ("signs", MAC), ("encrypts", BLOCK), cards=2 * CARDS))
    assert min(calls[function] for function in ("C_Sign", "C_DeriveKey", "C_Encrypt")) >= len(HSMS) * CARDS
    wait_for("the end of the derived keys", lambda: not any(session_objects(cluster, HSMS).values()))


def test_a_campaign_shares_its_requests(cluster):
    def measure():
        name, paths[:] = rotate(cluster, cms, next(numbers))
        return {"card": counted(cluster, partial(run_campaign, cluster, name)).total() / CARDS}

    cms, numbers, paths = create_masters(cluster), itertools.count(), []
    # A triple DES key takes two MACs, which cost 6 requests singly.
    assert_within({"card": 5.2}, measure)
    # The new key is released only if it has the check value that the campaign has recorded.
    for path in paths[::8]:
        assert cluster.call(f"{path}/update", {})[0] == 200
        attempt = cluster.call(f"{path}/challenges", {"challenge": "00" * 8})[1]["attempt"]
        assert cluster.call(f"{path}/outcomes", {"attempt": attempt, "accepted": True})[0] == 200
        assert cluster.call(f"{path}/keys", {"attempt": attempt})[0] == 200


def test_a_group_has_the_right_keys_despite_faults(cluster):
    create_masters(cluster)
    faults = [
        # Both HSMs agree on the wrong master key from the middle of the group.
        (MAC, "C_SignInit renumber every=12"),
        (BLOCK, "C_DeriveKey renumber every=12"),
        (BLOCK, "C_DeriveKey busy every=12"),
        (BLOCK, "C_OpenSession 0xB1"),
        (MAC, "vendor no-cmac"),
    ]
    for how, fault in faults:
        order_all(cluster, "distance 1")
        derive(cluster, ("signs", how))
        order_all(cluster, "distance 1", fault)
        derive(cluster, ("signs", how), cards=17)


def test_a_slow_hsm_checks_every_card(cluster):
    create_masters(cluster)
    # One group of these cards would outlast the deadline.
    cluster.order("hsm-b", "distance 100")
    before = cluster.calls("hsm-b").count("C_DeriveKey")
    derive(cluster, ("signs", BLOCK), cards=17)
    assert cluster.calls("hsm-b").count("C_DeriveKey") - before >= 17


def test_every_unchecked_card_of_a_group_is_recorded(cluster):
    def unchecked():
        return [record for record in cluster.audit() if record["action"] == "result.unchecked"]

    name, paths = rotate(cluster, create_masters(cluster), 0)
    cluster.cli("endpoints", "drain", "hsm-b")
    wait_for("the drain", lambda: not cluster.endpoint("hsm-b")["inService"])
    derive(cluster, ("signs", MAC))
    run_campaign(cluster, name)
    serials = [path.rsplit("/", 1)[1] for path in paths]
    eventually(lambda: cluster.endpoint("hsm-a")["uncheckedResults"], 2 * CARDS)
    eventually(
        lambda: {serial for record in unchecked() for serial in serials if serial in record["subject"]}, {*serials}
    )
