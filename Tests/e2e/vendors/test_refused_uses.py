"""Mechanisms that an HSM lists and refuses: their trials, the probes of outdated records, and the status."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import pytest

from e2e.makes.calls import compute
from e2e.support.commands import rounds, wait_for
from e2e.support.cryptoki import Mechanism, TokenError, Words
from e2e.support.session import AES, BLOCK, Session, outcome
from e2e.vendors.cms import attempt, await_exclusion, connect, requests
from e2e.vendors.test_capabilities import causes
from e2e.vendors.test_policies import TWO, hsms

COUNTER = Mechanism("AES_CTR", (128).to_bytes(8, "little") + BLOCK)
GCM = Mechanism("AES_GCM", (BLOCK[:12], 12, 96, None, 0, 128))
CBC_DERIVATION = Mechanism("AES_CBC_ENCRYPT_DATA", (0, 0, BLOCK, len(BLOCK)))


def master_key(cms):
    return cms.generate("CMS MK 01", SIGN=True, ENCRYPT=True, DERIVE=True)


def card_key(cms, master, **template):
    derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(range(64)), 64))
    return cms("C_DeriveKey", derivation, master, AES | template, Words())


def derived_value(cms, master):
    template = AES | {"VALUE_LEN": 16, "SENSITIVE": False, "EXTRACTABLE": True}
    return cms.get(cms("C_DeriveKey", CBC_DERIVATION, master, template, Words()), "VALUE")


# For each rule, the function that is refused, and a call given the master key.
REFUSED_CALLS = {
    "no-gcm": ("C_EncryptInit", lambda cms, key: partial(compute, cms, "Encrypt", GCM, key, BLOCK)),
    "no-ctr": ("C_EncryptInit", lambda cms, key: partial(compute, cms, "Encrypt", COUNTER, key, BLOCK)),
    "no-cbc-derive": ("C_DeriveKey", lambda cms, key: partial(derived_value, cms, key)),
    "no-cmac": (
        "C_SignInit",
        lambda cms, key: partial(cms.sign, card_key(cms, key, VALUE_LEN=16, SIGN=True), "AES_CMAC"),
    ),
    "no-des-encrypt": (
        "C_EncryptInit",
        lambda cms, key: partial(cms.use, "Encrypt", "DES3_ECB", card_key(cms, key, KEY_TYPE="CKK_DES3", ENCRYPT=True)),
    ),
    "no-sha512": (
        "C_SignInit",
        lambda cms, key: partial(
            cms.sign, card_key(cms, key, KEY_TYPE="CKK_GENERIC_SECRET", VALUE_LEN=64, SIGN=True), "SHA512_HMAC"
        ),
    ),
}


@pytest.mark.short
@pytest.mark.parametrize("rule", [pytest.param(rule, marks=hsms(TWO | {"hsm-b": rule})) for rule in REFUSED_CALLS])
def test_busy_hsm_that_lacks_the_mechanism_fails_no_call(cluster, rule):
    cms, (function, prepare) = connect(cluster), REFUSED_CALLS[rule]
    use = prepare(cms, master_key(cms))
    expected = use()
    await_exclusion(cluster, function, use)
    assert "they depend on hsm-a," in causes(cluster, "uses-refused")
    cluster.order("hsm-b", f"{function} busy")
    time.sleep(2)
    assert [use() for _ in range(3)] == [expected] * 3


@pytest.mark.short
@hsms(TWO | {"hsm-b": "no-ctr no-cbc-derive"})
def test_status_names_each_refused_use_until_it_is_allowed(cluster):
    cms = connect(cluster)
    master = master_key(cms)
    compute(cms, "Encrypt", COUNTER, master, BLOCK)
    assert "they depend on hsm-a," in wait_for("the condition", lambda: causes(cluster, "uses-refused"))
    derived_value(cms, master)
    keys = "master-aes256 keys or derived keys of their type"
    both = f"hsm-b refused calls with {keys} that derive with CKM_AES_CBC_ENCRYPT_DATA or encrypt with"
    wait_for("the second trial", lambda: both in causes(cluster, "uses-refused"))
    assert "losing hsm-a would stop calls" in cluster.status()["availability"]["nextFailure"]["detail"]
    cluster.rules["hsm-b"] = "no-ctr"
    cluster.order("hsm-b")
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
    wait_for("the renewed record", lambda: "type that encrypt with CKM_AES_CTR;" in causes(cluster, "uses-refused"))


def require_checks(_, configuration):
    configuration["resultChecks"] = {"masterKeys": "required"}


@pytest.mark.short
@hsms(TWO | {"hsm-b": "no-ctr"}, change=require_checks)
def test_status_names_the_calls_that_cannot_be_confirmed(cluster):
    cms = connect(cluster)
    assert outcome(compute, cms, "Encrypt", COUNTER, master_key(cms), BLOCK) == "DEVICE_ERROR"
    assert "requires a second HSM" in wait_for("the condition", lambda: causes(cluster, "uses-refused"))
    assert "too few working HSMs allow calls" in cluster.status()["availability"]["useKeys"]["detail"]


@pytest.mark.short
@hsms(TWO)
def test_occasional_refusal_of_a_use_is_not_recorded(cluster):
    connect(cluster)
    cluster.order("hsm-b", "C_SignInit 0x68 every=2")
    report = cluster.folder / "report.json"
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=generic512", "--report", report)
    (entry,) = json.loads(report.read_text())[0]["keyTypes"]
    assert entry["generate"] and [use for use in entry["refusedUses"] if use["function"] == "sign"] == []


@pytest.mark.short
@hsms(TWO)
@pytest.mark.parametrize("refusal", ["C_SignInit 0x68", "C_DeriveKey 0x70", "C_DeriveKey 0x6"])
def test_outdated_record_does_not_switch_result_checks_off(cluster, refusal):
    cms, function = connect(cluster), refusal.split()[0]
    master = master_key(cms)
    use = partial(cms.derive, master) if function == "C_DeriveKey" else partial(cms.sign, master, "AES_CMAC")
    expected = use()

    def use_repeatedly():
        assert [use() for _ in range(5)] == [expected] * 5

    def is_recorded():
        attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
        return any(requests(cluster, function, use_repeatedly) == 0 for _ in rounds(1))

    cluster.order("hsm-b", refusal)
    wait_for("the record in the directory", is_recorded)
    cluster.order("hsm-b")
    # Longer than the interval of the probes, and shorter than that of the leader's trials.
    time.sleep(3)
    assert requests(cluster, function, use_repeatedly) >= 5
    cluster.order("hsm-a", "C_Sign corrupt", "C_DeriveKey corrupt")
    try:
        assert use() == expected
    except TokenError as error:
        assert "DEVICE_ERROR" in str(error)


@pytest.mark.long
@hsms(TWO)
def test_refusal_that_an_operator_has_recorded_is_tried_again(cluster):
    cms = connect(cluster)
    cms.generate_pair("first")
    cluster.order("hsm-b", "vendor no-ecdh")
    for name in TWO:
        attempt(cluster, "endpoints", "qualify", name, "--key-type=p256")
    assert "CKM_ECDH1_DERIVE" in wait_for("the condition", lambda: causes(cluster, "uses-refused"))
    cluster.order("hsm-b")
    wait_for("its end", lambda: not causes(cluster, "uses-refused"))


@pytest.mark.short
@hsms(TWO)
def test_calls_beside_a_probe_are_compared_too(cluster):
    cms = connect(cluster)
    master = cms.generate("CMS MK 01", SIGN=True, ENCRYPT=True)
    expected, sessions = cms.sign(master, "AES_CMAC"), [Session(cms.module, 1) for _ in range(4)]

    def is_wrong(session):
        with suppress(TokenError):
            return session.use("Sign", "AES_CMAC", master) != expected

    cluster.order("hsm-b", "vendor no-cmac")
    await_exclusion(cluster, "C_SignInit", partial(cms.sign, master, "AES_CMAC"))
    cluster.order("hsm-b", "distance 30")
    time.sleep(3)
    cluster.order("hsm-a", "C_Sign corrupt")
    with ThreadPoolExecutor(len(sessions)) as pool:
        assert not any(pool.map(is_wrong, sessions))


@pytest.mark.short
@hsms(dict.fromkeys(TWO, "no-ctr"))
def test_status_names_a_use_that_every_hsm_refuses(cluster):
    cms = connect(cluster)
    assert outcome(compute, cms, "Encrypt", COUNTER, master_key(cms), BLOCK) == "MECHANISM_INVALID"
    wait_for("both trials", lambda: "CKM_AES_CTR; they fail" in causes(cluster, "uses-refused"))
    assert "too few working HSMs allow calls" in cluster.status()["availability"]["useKeys"]["detail"]


@pytest.mark.short
@hsms({"hsm-a": "aws", "hsm-b": "no-cmac"})
def test_status_says_where_a_refused_use_has_not_been_tried(cluster):
    master_key(connect(cluster))
    untried = "no trial on hsm-a has covered them"
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
    assert untried in wait_for("the condition", lambda: causes(cluster, "uses-refused"))
    attempt(cluster, "endpoints", "qualify", "hsm-a", "--key-type=master-aes256")
    wait_for("the second record", lambda: untried not in causes(cluster, "uses-refused"))
    assert "they depend on hsm-a" in causes(cluster, "uses-refused")


@pytest.mark.short
@pytest.mark.parametrize(
    "effect",
    [
        pytest.param("they fail", marks=hsms(dict.fromkeys(TWO, "no-cmac")), id="equal"),
        pytest.param("they depend on hsm-a", marks=hsms(TWO | {"hsm-b": "no-cmac"}), id="unequal"),
    ],
)
def test_refusal_is_tried_on_the_other_hsm_with_that_firmware(cluster, effect):
    def is_settled():
        found = causes(cluster, "uses-refused")
        return f"CKM_AES_CMAC; {effect}" in found and "no trial" not in found

    master_key(connect(cluster))
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=master-aes256")
    wait_for("the trial on hsm-a", is_settled)
