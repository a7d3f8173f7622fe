"""The objects that the cluster creates for its own use ask no more of an HSM than the application's objects do."""

from functools import partial

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import outcome, software_encrypt
from e2e.vendors.cms import BLOCK, STORED, Application, attempt, connect, direct
from e2e.vendors.test_capabilities import P384, causes
from e2e.vendors.test_policies import THREE, TWO, hsms

pytestmark = pytest.mark.short

TRIPLE_DES = STORED | {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_DES3", "ENCRYPT": True, "DECRYPT": True}
# The first example of NIST SP 800-67, revision 1, appendix B.
DES_KEY = bytes.fromhex("0123456789abcdef23456789abcdef01456789abcdef0123")
DES_PLAINTEXT, DES_CIPHERTEXT = b"The qufc", bytes.fromhex("a826fd8ce53b855f")
ADOPT = ["keys", "adopt", "--endpoint", "hsm-a", "--all"]


def only(*uses):
    return {use: use in uses for use in ("ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE")}


def replicas(outcomes):
    return {one["object"]["type"]: one["object"].get("replicas") for one in outcomes}


def generate_triple_des(token, template):
    return token("C_GenerateKey", Mechanism("DES3_KEY_GEN"), template, Words())


def generate_on_p384(token):
    public = {"LABEL": b"pair", "TOKEN": True, "VERIFY": True, "EC_PARAMS": P384}
    private = STORED | {"LABEL": b"pair", "SIGN": True, "EXTRACTABLE": True}
    return token("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), public, private, Words(), Words())


@hsms(dict.fromkeys(TWO, "unique-id"))
def test_public_key_works_beside_an_object_with_its_id(cluster):
    cms = connect(cluster)
    public, private = cms.generate_pair("pair")
    signature = cms.sign(private)
    # This stands for an adopted original, or for the object of another application that uses the public key.
    for name in TWO:
        with direct(cluster, name) as token:
            token.generate("other", ID=b"pair")
    assert outcome(cms.verify, "ECDSA", public, signature) == "OK"
    assert cms.get(public, "ID") == b"pair"


@hsms(TWO | {"hsm-b": "no-rsa3072"})
def test_hsm_without_the_usual_size_of_transport_key_receives_keys(cluster):
    cms, secret = connect(cluster), bytes(range(32))
    key = cms.import_key("key", secret, ENCRYPT=True)
    generated = [cms.generate(f"CMS MK 0{number}", ENCRYPT=True, DERIVE=True) for number in range(1, 5)]
    blocks = list(map(cms.encrypt, generated))
    cluster.cli("endpoints", "drain", "hsm-a", "--yes")
    cluster.order("hsm-a", "C_EncryptInit 0x30")
    assert cms.encrypt(key) == software_encrypt(secret, BLOCK)
    assert list(map(cms.encrypt, generated)) == blocks


@hsms(TWO | {"hsm-b": "no-rsa3072"})
def test_qualify_names_the_transport_key_that_an_hsm_cannot_use(cluster):
    def report(name):
        return cluster.cli("endpoints", "qualify", name, "--key-type=master-aes256").text

    assert "exchange with hsm-a: restricted: no key can be copied to it directly" in report("hsm-b")
    assert "exchange with" not in report("hsm-a")
    assert outcome(connect(cluster).generate, "CMS MK 01", ENCRYPT=True, DERIVE=True) == "OK"


@hsms(TWO | {"hsm-a": "no-rsa3072"})
def test_adoption_names_the_transport_key_that_an_hsm_cannot_use(cluster):
    with direct(cluster, "hsm-a") as token:
        block = token.encrypt(token.generate("data", EXTRACTABLE=True))
    status, output = attempt(cluster, *ADOPT)
    assert status == 1
    assert "hsm-a (no-rsa3072-wrap)" in output
    assert list(replicas(cluster.json(*ADOPT, "--allow-single-replica")).values()) == [["hsm-a"]]
    cms = connect(cluster)
    assert cms.encrypt(cms.key("data")) == block


@hsms(dict.fromkeys(TWO, "no-des-encrypt"))
def test_triple_des_keys_are_replicated_between_hsms_that_only_decrypt(cluster):
    with direct(cluster, "hsm-a") as token:
        token.create("adopted", **TRIPLE_DES, VALUE=DES_KEY, EXTRACTABLE=True)
    assert list(replicas(cluster.json(*ADOPT)).values()) == [list(TWO)]
    assert [one["object"]["adopted"] for one in cluster.json(*ADOPT[:-1])] == [True]
    cms = connect(cluster)
    known = [cms.key("adopted"), cms.create("imported", **TRIPLE_DES, VALUE=DES_KEY)]
    checked = partial(cms.create, "checked", **TRIPLE_DES, VALUE=DES_KEY)
    assert outcome(checked, CHECK_VALUE=bytes(3)) == "ATTRIBUTE_VALUE_INVALID"
    assert outcome(checked, CHECK_VALUE=bytes.fromhex("4eba73")) == "OK"
    assert outcome(cms.create, "short", **TRIPLE_DES, VALUE=DES_KEY[:3]) == "ATTRIBUTE_VALUE_INVALID"
    generated = generate_triple_des(cms, TRIPLE_DES)
    results = []
    for name in TWO:
        cluster.json("endpoints", "drain", name, "--yes")
        cms.find("any")
        results.append([cms.use("Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) for key in [*known, generated]])
        cluster.json("endpoints", "enable", name)
        cluster.await_service()
    assert results[0] == results[1]
    assert results[0][:2] == [DES_PLAINTEXT] * 2


@hsms(TWO | {"hsm-b": "no-p384"})
def test_single_replica_is_adopted_before_the_other_hsm_is_known_to_lack_the_curve(cluster):
    with direct(cluster, "hsm-a") as token:
        generate_on_p384(token)
    assert ["hsm-a"] in replicas(cluster.json(*ADOPT, "--allow-single-replica")).values()


@hsms(TWO)
def test_adopted_pair_works_although_no_hsm_creates_its_curve_any_more(cluster):
    with direct(cluster, "hsm-a") as token:
        generate_on_p384(token)
    for name in TWO:
        cluster.order(name, "vendor no-p384")
    assert ["hsm-a"] in replicas(cluster.json(*ADOPT, "--allow-single-replica")).values()
    cms = connect(cluster)
    public, signature = cms.key("pair", CLASS="CKO_PUBLIC_KEY"), cms.sign(cms.key("pair", CLASS="CKO_PRIVATE_KEY"))
    assert outcome(cms.verify, "ECDSA", public, signature) == "OK"
    assert outcome(cms.verify, "ECDSA", public, signature, BLOCK[::-1]) == "SIGNATURE_INVALID"


@pytest.mark.parametrize("use", ["UNWRAP", "VERIFY"])
@hsms(dict.fromkeys(TWO, "no-des-encrypt"))
def test_triple_des_key_with_only_a_legacy_use_is_replicated(cluster, use):
    uses = only(use)
    template = TRIPLE_DES | uses
    with direct(cluster, "hsm-a") as token:
        token.create("adopted", **template, VALUE=DES_KEY, EXTRACTABLE=True)
    assert list(replicas(cluster.json(*ADOPT)).values()) == [list(TWO)]
    assert [one["object"]["adopted"] for one in cluster.json(*ADOPT[:-1])] == [True]
    cms = connect(cluster)
    original = cms.create("session", **template | {"TOKEN": False}, VALUE=DES_KEY, EXTRACTABLE=True)
    for key in (
        cms.key("adopted"),
        cms.create("imported", **template, VALUE=DES_KEY),
        generate_triple_des(cms, template),
        cms("C_CopyObject", original, {"TOKEN": True}, Words()),
    ):
        assert cms.flags(key, *uses) == list(uses.values())
        assert outcome(cms.use, "Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) == "KEY_FUNCTION_NOT_PERMITTED"


@hsms(TWO)
def test_key_that_only_wraps_is_adopted(cluster):
    uses = dict.fromkeys(["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "DERIVE"], False) | {"WRAP": True}
    with direct(cluster, "hsm-a") as token:
        original = token.import_key("wrapping", BLOCK, **uses, EXTRACTABLE=True)
        assert list(replicas(cluster.json(*ADOPT)).values()) == [list(TWO)]
        assert token.flags(original, "ENCRYPT") == [False]
    cms = connect(cluster)
    key = cms.import_key("key", BLOCK, TOKEN=False, EXTRACTABLE=True)
    assert cms.wrap(cms.key("wrapping"), key) == aes_key_wrap(BLOCK, BLOCK)
    assert cms.get(cms.key("wrapping"), "CHECK_VALUE") == software_encrypt(BLOCK, bytes(16))[:3]
    assert outcome(cms.encrypt, cms.key("wrapping")) == "KEY_FUNCTION_NOT_PERMITTED"


@hsms(dict.fromkeys(TWO, "no-des-encrypt"))
def test_triple_des_master_key_is_adopted_where_it_only_derives(cluster):
    with direct(cluster, "hsm-a") as token:
        token.create("CMS MK 4099", **TRIPLE_DES, VALUE=DES_KEY, DERIVE=True, EXTRACTABLE=True)
    cluster.json("master-keys", "adopt", "CMS MK 4099", "--endpoint=hsm-a", "--check-value=4EBA73", "--yes")
    assert cluster.holders("CMS MK 4099") == list(TWO)
    cms = connect(cluster)
    assert cms.use("Decrypt", "DES3_ECB", cms.key("CMS MK 4099"), DES_CIPHERTEXT) == DES_PLAINTEXT


@hsms(dict.fromkeys(TWO, "luna-fips no-des-encrypt"))
def test_triple_des_master_key_is_imported_where_no_hsm_computes_its_check_value(cluster):
    cms, template = connect(cluster), TRIPLE_DES | only("DERIVE", "DECRYPT")
    key = cms.create("CMS MK 10", **template, VALUE=DES_KEY)
    assert cms.get(key, "CHECK_VALUE").hex() == "4eba73"
    assert cms.use("Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) == DES_PLAINTEXT
    assert cluster.holders("CMS MK 10") == list(TWO)


@pytest.mark.parametrize(
    ("key_type", "flags"),
    [
        pytest.param("DES3", only("ENCRYPT", "SIGN", "VERIFY"), marks=hsms(dict.fromkeys(TWO, "no-des-encrypt"))),
        pytest.param("AES", only("SIGN", "WRAP", "UNWRAP"), marks=hsms(dict.fromkeys(TWO, "no-cmac"))),
    ],
    ids=["own-use", "added-use"],
)
def test_key_is_verified_with_a_use_that_the_hsms_allow(cluster, key_type, flags):
    template = TRIPLE_DES | {"KEY_TYPE": f"CKK_{key_type}"} | flags
    with direct(cluster, "hsm-a") as token:
        token.create("adopted", **template, VALUE=DES_KEY, EXTRACTABLE=True)
    assert list(replicas(cluster.json(*ADOPT)).values()) == [list(TWO)]
    assert [one["object"]["adopted"] for one in cluster.json(*ADOPT[:-1])] == [True]
    cms = connect(cluster)
    keys = [cms.key("adopted"), cms.create("imported", **template, VALUE=DES_KEY)]
    size = {"VALUE_LEN": len(DES_KEY)} if key_type == "AES" else {}
    keys.append(cms("C_GenerateKey", Mechanism(f"{key_type}_KEY_GEN"), template | size, Words()))
    for key in keys:
        assert cms.flags(key, *flags) == list(flags.values())
    if key_type == "AES":
        wrapped = cms.import_key("key", BLOCK, TOKEN=False, EXTRACTABLE=True)
        assert [cms.wrap(key, wrapped) for key in keys[:2]] == [aes_key_wrap(DES_KEY, BLOCK)] * 2
    else:
        with direct(cluster, "hsm-a") as token:
            expected = token.sign(token.key("adopted"), "DES3_CMAC")
        assert [cms.sign(key, "DES3_CMAC") for key in keys[:2]] == [expected] * 2


@pytest.mark.parametrize("way", ["generate", "import", "adopt", "adopt-after-trial"])
@hsms(TWO | {"hsm-b": "no-des-encrypt"})
def test_first_key_gets_a_proof_that_both_hsms_compute(cluster, way):
    cms, template = connect(cluster), TRIPLE_DES | only("ENCRYPT", "SIGN", "VERIFY") | {"LABEL": b"first"}
    if way == "generate":
        generate_triple_des(cms, template)
    elif way == "import":
        # The token host that receives the value proves it first. Only hsm-a passes that, and hsm-b then fails.
        cluster.order("hsm-b", "C_CreateObject 0x30 once")
        cms("C_CreateObject", template | {"VALUE": DES_KEY}, Words())
    else:
        if way == "adopt-after-trial":
            cluster.cli("endpoints", "qualify", "--key-type=des-ede3")
        with direct(cluster, "hsm-a") as token:
            token("C_CreateObject", template | {"VALUE": DES_KEY, "EXTRACTABLE": True}, Words())
        assert list(replicas(cluster.json(*ADOPT)).values()) == [list(TWO)]
    key = cms.key("first")
    expected = cms.sign(key, "DES3_CMAC")
    cluster.cli("endpoints", "drain", "hsm-a", "--yes")
    cluster.order("hsm-a", "C_SignInit 0x30")
    assert cms.sign(key, "DES3_CMAC") == expected
    if way == "adopt-after-trial":
        assert "copying" not in cluster.read("node-1/log")


@hsms(dict.fromkeys(TWO, "no-des-encrypt"))
def test_key_that_no_hsm_can_use_is_refused_with_the_cause(cluster):
    cms, template = connect(cluster), TRIPLE_DES | only("ENCRYPT")
    assert outcome(generate_triple_des, cms, template) == "ACTION_PROHIBITED"
    assert "refuses the computation that verifies its replicas" in cluster.read("node-1/log")


@hsms(TWO)
def test_unwrapped_value_of_the_wrong_length_is_invalid(cluster):
    cms = connect(cluster)
    unwrap = partial(cms, "C_UnwrapKey", Mechanism("AES_KEY_WRAP"), cms.import_key("wrapping", BLOCK, UNWRAP=True))
    results = [outcome(unwrap, aes_key_wrap(BLOCK, DES_KEY[:size]), TRIPLE_DES, Words()) for size in (16, 24)]
    assert results == ["ATTRIBUTE_VALUE_INVALID", "OK"]


@pytest.mark.parametrize(
    "uses",
    [
        pytest.param(
            ["SIGN UNWRAP", "SIGN WRAP UNWRAP", "WRAP UNWRAP"],
            marks=hsms({"hsm-a": "no-des-encrypt", "hsm-b": "no-des-encrypt no-cmac"}),
            id="decryption",
        ),
        pytest.param(
            ["SIGN WRAP UNWRAP", "WRAP UNWRAP"], marks=hsms(dict.fromkeys(TWO, "no-wrap-decrypt")), id="encryption"
        ),
        pytest.param(["WRAP UNWRAP"], marks=hsms(dict.fromkeys(TWO, "no-wrap-decrypt no-des-encrypt")), id="cmac"),
    ],
)
def test_key_is_verified_with_a_use_that_it_lacks(cluster, uses):
    cms = connect(cluster)
    for flags in (only(*names.split()) for names in uses):
        template = TRIPLE_DES | flags
        for key in cms("C_CreateObject", template | {"VALUE": DES_KEY}, Words()), generate_triple_des(cms, template):
            assert cms.flags(key, *flags) == list(flags.values())
            assert outcome(cms.use, "Decrypt", "DES3_ECB", key, DES_CIPHERTEXT) == "KEY_FUNCTION_NOT_PERMITTED"


@hsms(THREE | {"hsm-c": "derive-unlisted no-des-encrypt"})
def test_hsm_that_cannot_derive_is_not_said_to_lack_a_key_that_only_derives(cluster):
    generate_triple_des(connect(cluster), TRIPLE_DES | only("DERIVE"))
    wait_for("the condition", lambda: "verified with CKM_DES3_ECB_ENCRYPT_DATA" in causes(cluster, "keys-unsupported"))
    assert not cluster.endpoint_status("hsm-c").get("missingKeys")


@pytest.mark.parametrize(
    "generate",
    [
        pytest.param(generate_on_p384, marks=hsms(TWO | {"hsm-b": "no-p384"}), id="curve"),
        pytest.param(
            lambda cms: generate_triple_des(cms, TRIPLE_DES | only("DERIVE")),
            marks=hsms(TWO | {"hsm-b": "derive-unlisted no-des-encrypt"}),
            id="proof",
        ),
    ],
)
def test_first_key_that_cannot_be_replicated_gets_a_single_replica(cluster, generate):
    slot = cluster.add_partition("solo", "--single-replica")
    generate(Application(connect(cluster).module, slot, "solo"))
    assert "in partition solo is usable, with verified replicas on hsm-a label" in cluster.read("node-1/log")
