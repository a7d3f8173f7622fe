"""Master keys whose check value no HSM can tell are identified by their proofs alone."""

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.recovery.installation import await_ownership, restore
from e2e.recovery.test_faulty_hsm import SHARES, enrol
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, KEY_WRAP, Session, outcome
from e2e.vendors.cms import BLOCK, STORED, attempt, connect, direct
from e2e.vendors.test_defaults import add, serve_from
from e2e.vendors.test_own_objects import DES_CIPHERTEXT, DES_KEY, DES_PLAINTEXT, TRIPLE_DES, only
from e2e.vendors.test_policies import TWO, hsms

pytestmark = pytest.mark.short
FIPS = "luna-fips no-des-encrypt no-check-value"
LABEL = "CMS MK 10"
REJECTED = "ACTION_PROHIBITED"


def unwrap(cms, wrapping, label, value=DES_KEY):
    template = TRIPLE_DES | STORED | only("DERIVE", "DECRYPT") | {"LABEL": label.encode()}
    return cms("C_UnwrapKey", KEY_WRAP, wrapping, aes_key_wrap(BLOCK, value), template, Words())


def reported(cluster, label):
    return cluster.json("master-keys", "show", label).get("kcv")


@hsms(dict.fromkeys(TWO, FIPS))
def test_unwrapped_master_key_is_replicated_without_a_check_value(cluster):
    cms = connect(cluster)
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    key = unwrap(cms, wrapping, LABEL)
    assert cms.use("Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) == DES_PLAINTEXT
    assert cluster.holders(LABEL) == list(TWO)
    assert (reported(cluster, LABEL), cms.get(key, "CHECK_VALUE")) == (None, b"")
    assert outcome(unwrap, cms, wrapping, "CMS MK 11") == REJECTED
    assert f"The cluster has this key already: {LABEL}" in cluster.read("node-1/log")
    assert outcome(unwrap, cms, wrapping, "CMS MK 11", b"\1" * 24) == REJECTED
    assert "The key consists of zeros" in cluster.read("node-1/log")
    unwrap(cms, wrapping, "CMS MK 12", DES_KEY[::-1])
    # This HSM computes the check value, which must not make its replica look damaged.
    add(cluster, "soft")
    serve_from(cluster, "soft", list(TWO))
    assert cms.use("Decrypt", "DES3_ECB", cms.key(LABEL), DES_CIPHERTEXT) == DES_PLAINTEXT
    assert {one["outcome"] for one in cluster.json("endpoints", "check", "soft")[0]["masterKeys"]} == {"verified"}


@pytest.mark.parametrize(
    "label",
    [
        pytest.param(LABEL, marks=hsms(TWO | {"hsm-a": FIPS}), id="encryption"),
        pytest.param(LABEL, marks=hsms({"hsm-a": FIPS, "hsm-b": "no-des-encrypt"}), id="derivation"),
    ],
)
def test_check_value_comes_from_any_hsm_that_can_tell_it(cluster, label):
    cms = connect(cluster)
    unwrap(cms, cms.import_key("wrapping", BLOCK, UNWRAP=True), label)
    assert reported(cluster, label) == "4EBA73"
    cms.generate("CMS MK 11", **only("DERIVE"))
    assert len(reported(cluster, "CMS MK 11")) == 6


@hsms(dict.fromkeys(TWO, FIPS))
def test_duplicate_is_recognized_if_only_one_of_the_keys_has_a_check_value(cluster):
    def create(label, value):
        return cms("C_CreateObject", TRIPLE_DES | STORED | only("DERIVE") | {"LABEL": label, "VALUE": value}, Words())

    cms, other = connect(cluster), DES_KEY[::-1]
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    unwrap(cms, wrapping, LABEL)
    create(b"CMS MK 11", other)
    assert outcome(create, b"CMS MK 12", DES_KEY) == outcome(unwrap, cms, wrapping, "CMS MK 13", other) == REJECTED
    for label in LABEL, "CMS MK 11":
        assert f"The cluster has this key already: {label}" in cluster.read("node-1/log")
    assert [key["label"] for key in cluster.json("master-keys", "list") if key.get("active")] == ["CMS MK 11"]


@hsms({"hsm-a": FIPS, "hsm-b": "no-des-encrypt"})
def test_duplicate_is_recognized_once_an_hsm_has_told_its_check_value(cluster):
    cms = connect(cluster)
    cms("C_CreateObject", TRIPLE_DES | STORED | only("DERIVE") | {"LABEL": LABEL.encode(), "VALUE": DES_KEY}, Words())
    # The key is unwrapped on the HSM that cannot tell the check value, and then proved on the other.
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    assert outcome(unwrap, cms, wrapping, "CMS MK 11") == REJECTED
    assert f"The cluster has this key already: {LABEL}, with the check value 4EBA73" in cluster.read("node-1/log")


@hsms(dict.fromkeys(TWO, FIPS))
def test_generated_master_key_may_only_derive(cluster):
    cms = connect(cluster)
    master = cms.generate(LABEL, **only("DERIVE"))
    assert (cluster.holders(LABEL), reported(cluster, LABEL)) == (list(TWO), None)
    results = set()
    for name in TWO:
        serve_from(cluster, name, list(TWO))
        cms.find("a search waits for the directory")
        how, template = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), AES | {"VALUE_LEN": 16, "ENCRYPT": True}
        results.add(cms.encrypt(cms("C_DeriveKey", how, master, template, Words())))
    assert len(results) == 1


@hsms(dict.fromkeys(TWO, FIPS))
def test_master_key_without_a_check_value_is_restored_from_a_backup(cluster):
    cms = connect(cluster)
    unwrap(cms, cms.import_key("wrapping", BLOCK, UNWRAP=True), LABEL)
    later = cluster.json("master-keys", "generate", "--type=des-ede3", "--use=derive,encrypt", "--yes")
    assert later.get("kcv") is None
    enrol(cluster)
    cluster.cli("backups", "save", "cluster.backup")
    cluster.cli("backups", "verify", "cluster.backup", *SHARES)
    cluster.cli("master-keys", "destroy", LABEL, "--yes")
    cluster.cli("keys", "purge", LABEL, "--yes")
    cluster.cli("backups", "restore", "cluster.backup", "--only", LABEL, *SHARES)
    assert cms.use("Decrypt", "DES3_ECB", cms.key(LABEL), DES_CIPHERTEXT) == DES_PLAINTEXT


@hsms(dict.fromkeys(TWO, FIPS))
def test_master_key_is_adopted_by_its_fingerprint(cluster):
    def adopt(value):
        return attempt(cluster, "master-keys", "adopt", LABEL, "--endpoint=hsm-a", f"--check-value={value}", "--yes")

    def discovered():
        (key,) = cluster.json("master-keys", "discover")["keys"]
        return key

    with direct(cluster, "hsm-a") as token:
        token.create(LABEL, **TRIPLE_DES, VALUE=DES_KEY, DERIVE=True, EXTRACTABLE=True)
    fingerprint = discovered()["kcv"]
    for value in "4EBA73", "?00000":
        status, text = adopt(value)
        assert status != 0 and f"give its fingerprint '{fingerprint}'" in text
    assert [adopt(fingerprint)[0] for _ in range(2)] == [0, 0]
    assert (cluster.holders(LABEL), reported(cluster, LABEL), discovered()["reading"]) == (list(TWO), None, "adopted")
    cms = connect(cluster)
    assert cms.use("Decrypt", "DES3_ECB", cms.key(LABEL), DES_CIPHERTEXT) == DES_PLAINTEXT
    assert outcome(unwrap, cms, cms.import_key("wrapping", BLOCK, UNWRAP=True), "CMS MK 11") == REJECTED


@hsms(dict.fromkeys(TWO, FIPS))
def test_recovered_master_key_reaches_an_hsm_that_computes_check_values(cluster):
    def quarantined():
        return [key["label"] for key in (cluster.try_json("master-keys", "recover", "--check") or {}).get("left", [])]

    cluster.json("backups", "save", "old.backup")
    enrol(cluster)
    with cluster.application() as session:
        unwrap(session, session.create("wrapping", **AES, VALUE=BLOCK, UNWRAP=True), LABEL)
    cluster.json("backups", "save", "new.backup")
    restore(cluster, cluster.folder / "old.backup")
    await_ownership(cluster, "read-only")
    wait_for("the quarantine", lambda: LABEL in quarantined())
    assert LABEL in cluster.json("master-keys", "recover", "--yes")["recovered"]
    cluster.json("endpoints", "take-over", "--all", "--yes")
    cluster.cli("backups", "restore", "new.backup", "--only", LABEL, *SHARES)
    add(cluster, "soft")
    assert cluster.holders(LABEL) == [*TWO, "soft"]
    with cluster.application() as session:
        wrapping = session.create("other", **AES, VALUE=BLOCK, UNWRAP=True)
        assert outcome(unwrap, session, wrapping, "CMS MK 11") == REJECTED


@hsms(dict.fromkeys(TWO, FIPS))
def test_drained_hsm_that_could_tell_the_check_value_prevents_no_import(cluster):
    cms = connect(cluster)
    wrapping = cms.import_key("wrapping", BLOCK, UNWRAP=True)
    add(cluster, "soft")
    cluster.json("endpoints", "drain", "soft", "--yes")
    cms.find("a search waits for the directory")
    assert cms.use("Decrypt", "DES3_ECB", unwrap(cms, wrapping, LABEL), DES_CIPHERTEXT) == DES_PLAINTEXT


@hsms(dict.fromkeys(TWO, "no-des-encrypt"))
def test_partition_gets_triple_des_master_keys_where_they_only_derive(cluster):
    slot, template = cluster.add_partition("cms"), TRIPLE_DES | STORED | {"ENCRYPT": True, "DERIVE": True}
    with cluster.module() as module:
        cms = Session(module, slot, "cms")
        wrapping = cms.create("wrapping", **AES, VALUE=BLOCK, UNWRAP=True)
        wrapped, names = aes_key_wrap(BLOCK, DES_KEY), [{"LABEL": f"CMS MK 1{n}".encode()} for n in range(2)]
        imported = cms("C_UnwrapKey", KEY_WRAP, wrapping, wrapped, template | names[0], Words())
        generated = cms("C_GenerateKey", Mechanism("DES3_KEY_GEN"), template | names[1], Words())
        how = Mechanism("DES3_ECB_ENCRYPT_DATA", (DES_PLAINTEXT[:8] * 2, 16))
        readable = AES | {"VALUE_LEN": 16, "SENSITIVE": False, "EXTRACTABLE": True}
        values = [cms.get(cms("C_DeriveKey", how, key, readable, Words()), "VALUE") for key in (imported, generated)]
    assert values[0] == DES_CIPHERTEXT[:8] * 2 != values[1]


@hsms(TWO)
def test_adoption_beside_a_different_key_is_not_left_to_time_out(cluster):
    for name, value in zip(TWO, (DES_KEY, DES_KEY[::-1]), strict=True):
        with direct(cluster, name) as token:
            token.create(LABEL, **TRIPLE_DES, VALUE=value, DERIVE=True, EXTRACTABLE=False)
    status, text = attempt(cluster, "master-keys", "adopt", LABEL, "--endpoint=hsm-a", "--check-value=4EBA73", "--yes")
    assert status != 0 and "is another key" in text and "hsm-policy" in text
