"""HSMs that lack a basic ability, beside others that have it."""

import os

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_WRAP, P256, outcome, software_encrypt
from e2e.vendors.cms import STORED, connect
from e2e.vendors.test_defaults import add, serve_from
from e2e.vendors.test_policies import TWO, hsms
from e2e.vendors.test_wraps import add_model, one_replica

pytestmark = [pytest.mark.needs("token"), pytest.mark.short]
EC_GENERATION = Mechanism("EC_KEY_PAIR_GEN")


@hsms({"hsm-a": "wolf"}, change=one_replica)
def test_hsm_that_exchanges_no_keys_keeps_its_mechanisms_and_defaults(cluster):
    def check():
        cms.find("a search waits for the directory")
        for _ in range(4):
            public, private = cms("C_GenerateKeyPair", EC_GENERATION, {"EC_PARAMS": P256}, {}, Words(), Words())
            cms("C_VerifyInit", Mechanism("ECDSA"), public)
            cms("C_Verify", BLOCK * 2, cms.use("Sign", "ECDSA", private, BLOCK * 2))
            cms("C_DestroyObject", public)
            cms("C_DestroyObject", private)
        return cms.flags(cms("C_CreateObject", AES | {"VALUE": BLOCK}, Words()), "EXTRACTABLE", "SIGN")

    cms = connect(cluster)
    assert check() == [False, True]
    add_model(cluster, "strict", "luna-fips")
    add(cluster, "nss")
    assert check() == [False, True]
    serve_from(cluster, "nss", ["hsm-a", "strict"])
    assert check() == [False, True]


@pytest.mark.parametrize(
    "label",
    [
        pytest.param(b"CMS MK 1", marks=hsms(dict.fromkeys(TWO, "no-plain-export")), id="hidden-values"),
        pytest.param(b"key", marks=hsms({"hsm-a": "no-export", "hsm-b": "always-sensitive"}), id="one-exporter"),
    ],
)
def test_token_key_is_unwrapped_without_its_length(cluster, label):
    cms = connect(cluster)
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    # Successive calls take different routes.
    for number, length in enumerate([16, 24, 32] * 2):
        value, template = os.urandom(length), AES | STORED | {"ENCRYPT": True, "LABEL": label + b"%d" % number}
        key = cms("C_UnwrapKey", KEY_WRAP, wrapping, aes_key_wrap(BLOCK, value), template, Words())
        assert (cms.get(key, "VALUE_LEN")[0], cms.encrypt(key, BLOCK)) == (length, software_encrypt(value, BLOCK))


@hsms(TWO | {"hsm-b": "derive-unlisted"})
def test_status_names_the_only_hsm_that_derives(cluster):
    def answer(question):
        return cluster.status()["availability"][question]["detail"]

    cluster.json("master-keys", "generate", "--type=aes256", "--yes")
    assert "losing hsm-a would stop calls with master-aes256 keys" in answer("nextFailure")
    assert "However" not in answer("useKeys")
    cluster.json("endpoints", "drain", "hsm-a", "--yes")
    wait_for("the exception", lambda: "derive with CKM_AES_ECB_ENCRYPT_DATA" in answer("useKeys"))


@hsms(TWO)
def test_invalid_curve_raises_no_doubt_about_key_creation(cluster):
    public, private = {"EC_PARAMS": b"\6\3\1\2\3", "TOKEN": True}, {"TOKEN": True, "SIGN": True}
    assert outcome(connect(cluster), "C_GenerateKeyPair", EC_GENERATION, public, private, Words(), Words()) != "OK"
    assert cluster.status()["availability"]["createKeys"]["state"] == "yes"
