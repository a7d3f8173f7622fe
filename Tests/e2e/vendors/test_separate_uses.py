"""Some HSMs refuse a key that both wraps and decrypts."""

from itertools import product

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, KEY_GENERATION, outcome, software_encrypt
from e2e.vendors.cms import BLOCK, attempt, connect
from e2e.vendors.test_capabilities import causes
from e2e.vendors.test_defaults import serve_from
from e2e.vendors.test_policies import THREE, TWO, hsms
from e2e.vendors.test_wraps import add_model

pytestmark = pytest.mark.short
RULE = "no-wrap-decrypt"


def default_keys(cluster, cms):
    cluster.json("keys", "generate", "from-cli", "--type=aes256")
    generated = cms("C_GenerateKey", KEY_GENERATION, AES | {"TOKEN": True, "VALUE_LEN": 16}, Words())
    imported = cms("C_CreateObject", AES | {"TOKEN": True, "VALUE": BLOCK}, Words())
    assert cms.encrypt(imported, BLOCK) == software_encrypt(BLOCK, BLOCK)
    return cms.key("from-cli"), generated, imported


@hsms(TWO | {"hsm-b": RULE})
def test_default_uses_omit_wrapping_if_a_replica_needs_such_an_hsm(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]
    both = AES | {"TOKEN": True, "VALUE_LEN": 16, "WRAP": True, "DECRYPT": True}
    assert outcome(cms, "C_GenerateKey", KEY_GENERATION, both, Words()) == "ACTION_PROHIBITED"
    assert "hsm-b: it refuses keys that both wrap and decrypt" in cluster.read("node-1/log")


@hsms(THREE | {"hsm-c": RULE})
def test_third_hsm_changes_no_default_and_is_said_not_to_hold_such_keys(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True] * 4
    wait_for("the condition", lambda: "refuses keys that both wrap and decrypt" in causes(cluster, "keys-unsupported"))
    assert not cluster.endpoint_status("hsm-c").get("missingKeys")
    exception = "Too few working HSMs accept secret keys that both wrap and decrypt"
    assert exception not in cluster.status()["availability"]["createKeys"]["detail"]
    cluster.json("endpoints", "drain", "hsm-b", "--yes")
    assert exception in cluster.status()["availability"]["createKeys"]["detail"]


@hsms(THREE | {"hsm-b": RULE, "hsm-c": "generate-only"})
def test_hsm_that_cannot_hold_the_key_does_not_count_for_the_default(cluster):
    cms = connect(cluster)
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]


@hsms(THREE | {"hsm-b": "no-des3", "hsm-c": RULE})
def test_default_omits_wrapping_only_for_the_type_that_needs_such_an_hsm(cluster):
    cms = connect(cluster)
    attempt(cluster, "endpoints", "qualify", "hsm-b", "--key-type=des-ede3")
    cms.find("a search waits for the directory")
    key = cms("C_GenerateKey", Mechanism("DES3_KEY_GEN"), {"TOKEN": True}, Words())
    assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True, True, False, False]
    for key in default_keys(cluster, cms):
        assert cms.flags(key, "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP") == [True] * 4


@hsms(THREE | {"hsm-a": "no-des-encrypt", "hsm-c": RULE})
def test_refused_use_is_reported_for_each_group_of_replicas(cluster):
    cms, template = connect(cluster), {"TOKEN": True, "ENCRYPT": True, "DECRYPT": True}
    for wraps in False, True:
        cms("C_GenerateKey", Mechanism("DES3_KEY_GEN"), template | {"WRAP": wraps}, Words())
    attempt(cluster, "endpoints", "qualify", "hsm-a", "--key-type=des-ede3")
    groups = "(for the keys on hsm-a and hsm-b)", "(for the keys on hsm-a, hsm-b and hsm-c)"
    wait_for("both groups", lambda: all(group in causes(cluster, "uses-refused") for group in groups))


@hsms(TWO)
def test_session_keys_keep_their_default_uses_when_such_an_hsm_is_added(cluster):
    (cms, master), everyone = with_strict_hsm(cluster), [*TWO, "strict"]

    def generate_on(origin, **template):
        for name in everyone:
            firmware = ["firmware 7"] if name == "strict" else []
            cluster.order(name, *firmware, *([] if name == origin else ["C_GenerateKey busy"]))
        return cms.aes(TOKEN=False, **template)

    keys = [generate_on("hsm-a"), generate_on("strict"), generate_on("strict", ENCRYPT=True)]
    for name in TWO:
        cluster.order(name)
    serve_from(cluster, "strict", everyone)
    cms.find("a search waits for the directory")
    sized, derivation = AES | {"VALUE_LEN": 16}, Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
    keys += [
        cms("C_DeriveKey", derivation, master, sized, Words()),
        cms("C_CreateObject", AES | {"VALUE": BLOCK}, Words()),
    ]
    target = cms("C_CreateObject", AES | {"VALUE": BLOCK, "EXTRACTABLE": True}, Words())
    for key in keys:
        assert cms.use("Decrypt", "AES_ECB", key, cms.encrypt(key)) == BLOCK
        assert cms.flags(key, "DECRYPT", "WRAP") == [True, True]
        assert outcome(cms.wrap, key, target) == "DEVICE_ERROR"
    wrapping = cms("C_CreateObject", AES | {"VALUE": BLOCK, "WRAP": True}, Words())
    assert cms.wrap(wrapping, target) == aes_key_wrap(BLOCK, BLOCK)
    for name in TWO:
        cluster.json("endpoints", "enable", name)
    cluster.await_service()
    cms.find("a search waits for the directory")
    stored = cms("C_CopyObject", keys[1], {"TOKEN": True, "LABEL": b"stored"}, Words())
    assert cms.flags(stored, "DECRYPT", "WRAP") == [True, True]
    for key in [*keys, wrapping]:
        assert len(cms.wrap(key, target)) == 24
        assert cms.use("Decrypt", "AES_ECB", key, cms.encrypt(key)) == BLOCK


@hsms({"hsm-a": RULE})
def test_added_hsm_does_not_let_a_wrapping_key_decrypt(cluster):
    cms, template = connect(cluster), AES | {"WRAP": True}
    master = cms.import_key("base", BLOCK, DERIVE=True)
    add_model(cluster, "plain", "")
    for name in "plain", "hsm-a":
        serve_from(cluster, name, ["plain", "hsm-a"])
        cms.find("a search waits for the directory")
        derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
        for key in (
            cms.aes(TOKEN=False, WRAP=True),
            cms("C_CreateObject", template | {"VALUE": BLOCK}, Words()),
            cms("C_DeriveKey", derivation, master, template | {"VALUE_LEN": 16}, Words()),
        ):
            assert cms.flags(key, "WRAP", "DECRYPT") == [True, False]
            assert outcome(cms.use, "Decrypt", "AES_ECB", key) == "KEY_FUNCTION_NOT_PERMITTED"


def changed_keys(cms, master, templates):
    """Session keys of each origin after each change, with the uses that they have on an ordinary HSM."""
    derivation = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
    origins = {
        "generated": lambda template: cms("C_GenerateKey", KEY_GENERATION, template | {"VALUE_LEN": 16}, Words()),
        "created": lambda template: cms("C_CreateObject", template | {"VALUE": BLOCK}, Words()),
        "derived": lambda template: cms("C_DeriveKey", derivation, master, template | {"VALUE_LEN": 16}, Words()),
    }
    for (origin, create), (template, *changes), copies in product(origins.items(), templates, (False, True)):
        key, uses = create(AES | template), {"WRAP": True, "DECRYPT": True} | template
        for change in changes:
            if copies:
                key = cms("C_CopyObject", key, change, Words())
            else:
                cms("C_SetAttributeValue", key, change)
            uses |= change
        yield f"{origin} {template}, then {'copied' if copies else 'set'} {changes}", key, uses


def check_uses(cms, keys, is_strict=False):
    target, seen, expected = cms("C_CreateObject", AES | {"VALUE": BLOCK, "EXTRACTABLE": True}, Words()), {}, {}
    for name, key, uses in keys:
        codes = [outcome(cms.wrap, key, target), outcome(cms.use, "Decrypt", "AES_ECB", key)]
        # Which of two uses such an HSM lacks depends on the template.
        if is_strict and all(uses.values()) and sorted(codes) == ["DEVICE_ERROR", "OK"]:
            codes = ["OK", "OK"]
        seen[name] = cms.flags(key, *uses), codes
        expected[name] = [*uses.values()], ["OK" if use else "KEY_FUNCTION_NOT_PERMITTED" for use in uses.values()]
    assert seen == expected


def create_on(cluster, *origins):
    busy = [f"{function} busy" for function in ("C_CreateObject", "C_GenerateKey")]
    for name in *TWO, "strict":
        cluster.order(name, *(["firmware 7"] if name == "strict" else []), *([] if name in origins else busy))


def with_strict_hsm(cluster):
    cms = connect(cluster)
    master = cms.import_key("base", BLOCK, DERIVE=True)
    add_model(cluster, "strict", RULE)
    cms.aes(TOKEN=False)
    wait_for("the storage key", lambda: all(len(one["replicas"]) == 3 for one in cluster.call("/v1/key-states")[1]))
    return cms, master


@hsms(TWO)
def test_session_key_gets_its_default_use_back_when_it_loses_the_other(cluster):
    def use(name):
        serve_from(cluster, name, [*TWO, "strict"])
        cms.find("a search waits for the directory")

    (cms, master), no_wrap, no_decrypt = with_strict_hsm(cluster), {"WRAP": False}, {"DECRYPT": False}
    templates = [
        ({}, no_decrypt),
        ({}, no_wrap),
        ({}, no_decrypt | {"WRAP": True}),
        ({}, no_decrypt, {"DECRYPT": True}),
        ({}, no_wrap, no_decrypt, {"WRAP": True}),
        ({"WRAP": True}, no_wrap),
        ({"WRAP": True}, no_decrypt),
        ({"DECRYPT": True}, no_decrypt),
        (no_decrypt, {"DECRYPT": True}),
    ]
    keys = []
    for origin in "hsm-a", "strict":
        create_on(cluster, origin)
        keys += [(f"{origin}: {name}", *rest) for name, *rest in changed_keys(cms, master, templates)]
    create_on(cluster, *TWO, "strict")
    check_uses(cms, keys)
    use("strict")
    # A key that is generated now cannot get to the others, so it has only the defaults of this HSM.
    later = [key for key in changed_keys(cms, master, templates) if not key[0].startswith("generated")]
    check_uses(cms, keys + later, is_strict=True)
    use("hsm-a")
    check_uses(cms, keys + later)


@hsms(TWO)
def test_change_that_gives_a_key_both_uses_goes_to_another_hsm(cluster):
    cms, master = with_strict_hsm(cluster)
    create_on(cluster, "strict")
    both = {"WRAP": True, "DECRYPT": True}
    templates = [both | {"WRAP": False}, both | {"DECRYPT": False}, {"WRAP": False}, {}]
    keys = [cms("C_CreateObject", AES | {"VALUE": BLOCK} | template, Words()) for template in templates]
    create_on(cluster, *TWO, "strict")
    copies = [cms("C_CopyObject", key, both, Words()) for key in keys]
    for key in keys:
        cms("C_SetAttributeValue", key, both)
    check_uses(cms, [(key, key, both) for key in keys + copies])
    check_uses(cms, changed_keys(cms, master, [(template, both) for template in templates]))


@hsms(dict.fromkeys(TWO, RULE))
def test_recreated_key_does_not_gain_decryption_by_losing_wrapping(cluster):
    cms = connect(cluster)
    key = cms("C_CreateObject", AES | {"VALUE": BLOCK, "WRAP": True}, Words())
    cms("C_SetAttributeValue", key, {"WRAP": False})
    for name in TWO:
        serve_from(cluster, name, list(TWO))
        cms.find("a search waits for the directory")
        check_uses(cms, [(name, key, {"WRAP": False, "DECRYPT": False})])
