"""Mechanisms that an HSM performs without listing them, and those that it neither lists nor performs."""

import hashlib
import time
from contextlib import suppress
from functools import partial

import pytest
from cryptography.hazmat.primitives.ciphers import algorithms, modes
from cryptography.hazmat.primitives.cmac import CMAC

from e2e.makes.calls import compute, encrypted
from e2e.pkcs11 import table
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism, TokenError, Words
from e2e.support.session import AES, BLOCK, outcome, software_encrypt
from e2e.vendors.cms import connect, requests
from e2e.vendors.test_policies import TWO, hsms
from e2e.vendors.test_refused_uses import CBC_DERIVATION, COUNTER, derived_value, master_key, require_checks

pytestmark = pytest.mark.short

SECRET = bytes(range(32, 64))
COUNTER_TEXT = encrypted(algorithms.AES(SECRET), modes.CTR(BLOCK), BLOCK)


def count(cms, key):
    return compute(cms, "Encrypt", COUNTER, key, BLOCK)


def digest(session):
    session("C_DigestInit", Mechanism("SHA256"))
    return session("C_Digest", BLOCK, Buffer(32))


@pytest.mark.cluster(hsm="nss", nodes=1, endpoints=list(TWO), key=False)
def test_nss_serves_what_it_does_not_list(cluster):
    with cluster.application() as session:
        assert not {"SHA256", "AES_CBC_ENCRYPT_DATA"} & set(table.listed(session.module, session.slot))
        assert digest(session) == hashlib.sha256(BLOCK).digest()
        key = session.create("base", **AES, VALUE=SECRET, DERIVE=True)
        card = session("C_DeriveKey", CBC_DERIVATION, key, AES | {"VALUE_LEN": 16, "ENCRYPT": True}, Words())
        assert session.encrypt(card) == software_encrypt(software_encrypt(SECRET))
        assert session.code("C_DigestInit", Mechanism("RIPEMD160")) == "CKR_MECHANISM_INVALID"


@hsms(dict.fromkeys(TWO, "short-list"))
def test_mechanism_that_no_hsm_lists_fails_over(cluster):
    cms = connect(cluster)
    key = cms.import_key("key", SECRET, ENCRYPT=True)
    assert count(cms, key) == COUNTER_TEXT
    for name in TWO:
        cluster.order(name, "C_EncryptInit 0x30")
        assert [count(cms, key) for _ in range(5)] == [COUNTER_TEXT] * 5
        cluster.order(name)


@hsms(dict.fromkeys(TWO, "short-list"))
def test_session_key_derives_with_a_mechanism_that_no_hsm_lists(cluster):
    cms = connect(cluster)
    base = cms.create("base", **AES, TOKEN=False, VALUE=SECRET, DERIVE=True)
    card = cms("C_DeriveKey", CBC_DERIVATION, base, AES | {"VALUE_LEN": 16, "ENCRYPT": True}, Words())
    assert cms.encrypt(card, BLOCK) == software_encrypt(software_encrypt(SECRET))


@hsms({"hsm-a": "no-cmac", "hsm-b": "short-list"})
def test_derived_key_reaches_the_hsm_that_can_use_it(cluster):
    cms = connect(cluster)
    key = cms.import_key("key", SECRET, DERIVE=True)
    card = cms("C_DeriveKey", CBC_DERIVATION, key, AES | {"VALUE_LEN": 16, "SIGN": True}, Words())
    mac = CMAC(algorithms.AES(software_encrypt(SECRET)))
    mac.update(BLOCK)
    assert cms.use("Sign", "AES_CMAC", card, BLOCK) == mac.finalize()


@hsms({"hsm-a": "no-ctr", "hsm-b": "no-ctr", "hsm-c": "short-list"})
def test_master_key_call_reaches_the_hsm_that_does_not_list_it(cluster):
    cms = connect(cluster)
    assert count(cms, cms.import_key("CMS MK 01", SECRET, ENCRYPT=True, DERIVE=True)) == COUNTER_TEXT


@hsms(TWO | {"hsm-b": "short-list"})
def test_hsm_stands_in_for_one_that_lists_the_mechanism(cluster):
    cms = connect(cluster)
    key = cms.import_key("key", SECRET, ENCRYPT=True, DERIVE=True)
    card = cms("C_DeriveKey", CBC_DERIVATION, key, AES | {"VALUE_LEN": 16, "ENCRYPT": True}, Words())
    cluster.order("hsm-a", "C_EncryptInit 0x30")
    assert count(cms, key) == COUNTER_TEXT
    cluster.order("hsm-a")
    cluster.cli("endpoints", "drain", "hsm-a", "--yes")
    cluster.order("hsm-a", "C_EncryptInit 0x30", "C_DigestInit 0x30")
    assert digest(cms) == hashlib.sha256(BLOCK).digest()
    wait_for("the drain", lambda: outcome(cms.encrypt, card) == "OK")
    assert cms.encrypt(card, BLOCK) == software_encrypt(software_encrypt(SECRET))


@pytest.mark.parametrize(
    "rules",
    [
        pytest.param(rules, marks=hsms({"hsm-a": rules, "hsm-b": "short-list"}, change=require_checks))
        for rules in ("", "short-list")
    ],
)
def test_unlisted_mechanism_confirms_results(cluster, rules):
    cms = connect(cluster)
    master = master_key(cms)
    expected = derived_value(cms, master)
    assert [derived_value(cms, master) for _ in range(5)] == [expected] * 5
    cluster.order("hsm-a", "C_DeriveKey corrupt")
    with suppress(TokenError):
        assert derived_value(cms, master) == expected


@hsms(TWO | {"hsm-b": "derive-unlisted"})
def test_hsm_without_the_mechanism_is_asked_once(cluster):
    cms = connect(cluster)
    derive = partial(cms.derive, master_key(cms))
    expected = derive()

    def derive_for_a_while():
        for _ in range(6):
            assert derive() == expected
            time.sleep(0.5)

    wait_for("the refusal", lambda: derive() and requests(cluster, "C_DeriveKey", derive_for_a_while) == 0)
    cluster.order("hsm-a", "C_DeriveKey 0x30")
    assert outcome(derive) == "DEVICE_ERROR"


@hsms(TWO | {"hsm-b": "aws"})
def test_unknown_mechanism_is_invalid_while_an_hsm_is_down(cluster):
    cms = connect(cluster)
    cluster.order("hsm-a", "operations 0x32", "C_GetTokenInfo 0x32", "C_GetSessionInfo 0x32", "C_DigestInit 0x32")
    wait_for("the outage", lambda: cluster.endpoint_status("hsm-a")["state"] != "in service")
    unknown = Mechanism("RIPEMD160")
    wait_for("the refusal", lambda: cms.code("C_DigestInit", unknown) == "CKR_MECHANISM_INVALID")
