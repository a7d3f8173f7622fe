"""Session keys keep the template defaults of the oldest HSM, whichever make serves them."""

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.cluster import MODULES, NSS_VARIABLES, STACK_PIN, STACKS
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, P256, check_value, outcome, software_encrypt

pytestmark = pytest.mark.needs("token")

RULES = {"other": "other-defaults", "sensitive": "other-defaults always-sensitive"}
VALUE = bytes(range(16))
PUBLIC = ("ENCRYPT", "VERIFY", "WRAP", "DERIVE")
PRIVATE = ("SENSITIVE", "EXTRACTABLE", "DECRYPT", "SIGN", "UNWRAP", "DERIVE")
PAIRS = {"EC": {"EC_PARAMS": P256}, "RSA_PKCS": {"MODULUS_BITS": 1024, "PUBLIC_EXPONENT": b"\1\0\1"}}


def add(cluster, name):
    if name == "nss":
        printed = cluster.run(STACKS / "nss", cluster.folder / name, name, **NSS_VARIABLES).stdout.strip()
        pin = cluster.pin_file(name)
        pin.touch(0o600)
        pin.write_text(STACK_PIN)
        options = ["--module", MODULES[name], "--token", f"pkcs11:token={name}", "--pin-file", pin]
        variables = [printed, *(f"{key}={value}" for key, value in NSS_VARIABLES.items())]
        options += [f"--environment={variable}" for variable in variables]
    else:
        cluster.create_token(name)
        cluster.rules[name] = RULES.get(name, "")
        cluster.order(name)
        options = cluster.definition(name, name)
    cluster.json("endpoints", "add", name, *options)
    cluster.await_service()


def create_keys(session, master):
    how, sized = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), AES | {"VALUE_LEN": 16}
    base = session("C_CreateObject", AES | {"VALUE": VALUE, "DERIVE": True, "SENSITIVE": False}, Words())
    return {
        "created": session("C_CreateObject", AES | {"VALUE": VALUE}, Words()),
        "unwrapped": session.unwrap(master, aes_key_wrap(VALUE, VALUE)),
        "derived": session("C_DeriveKey", how, master, sized, Words()),
        "derived from a readable key": session("C_DeriveKey", how, base, sized, Words()),
        "extractable": session("C_DeriveKey", how, base, sized | {"EXTRACTABLE": True}, Words()),
    }


def observe(session, keys):
    def given(key, names):
        # NSS reports no CKA_DERIVE for a key that derives by default.
        return {name for name in names if outcome(session.get, key, name) != "OK" or session.flags(key, name)[0]}

    keys = keys | {"generated": session("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16}, Words())}
    seen = {name: (given(key, PUBLIC + PRIVATE), outcome(session.get, key, "VALUE")) for name, key in keys.items()}
    for name, size in PAIRS.items():
        public, private = session("C_GenerateKeyPair", Mechanism(f"{name}_KEY_PAIR_GEN"), size, {}, Words(), Words())
        # The algorithms lack these uses, except that NSS lets every EC private key derive whatever its template says.
        ignored = {"DERIVE", "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP"} if name == "EC" else {"DERIVE"}
        seen[name] = given(public, PUBLIC) - ignored, given(private, PRIVATE) - ignored
    return seen


def check_restrictions(session):
    def key(**template):
        return session("C_CreateObject", AES | {"VALUE": VALUE, "EXTRACTABLE": True} | template, Words())

    wrapping, changed = key(WRAP=True), key()
    session("C_SetAttributeValue", changed, {"EXTRACTABLE": False})
    copy = session("C_CopyObject", changed, {"LABEL": b"copy"}, Words())
    for kept in key(EXTRACTABLE=False), session.aes(TOKEN=False, EXTRACTABLE=False), changed, copy:
        assert outcome(session.wrap, wrapping, kept) == "KEY_UNEXTRACTABLE"
        assert outcome(session.get, kept, "VALUE") == "ATTRIBUTE_SENSITIVE"
        assert outcome(session, "C_SetAttributeValue", kept, {"EXTRACTABLE": True}) == "ATTRIBUTE_READ_ONLY"
        assert outcome(session, "C_CopyObject", kept, {"EXTRACTABLE": True}, Words()) == "ATTRIBUTE_READ_ONLY"
    assert outcome(session.wrap, wrapping, key()) == "OK"
    assert outcome(session.wrap, wrapping, key(WRAP_WITH_TRUSTED=True)) == "KEY_NOT_WRAPPABLE"
    assert outcome(session.derive, key(DERIVE=False)) == "KEY_FUNCTION_NOT_PERMITTED"
    only_cbc = (0x1082).to_bytes(8, "little")
    assert outcome(session.encrypt, key(ALLOWED_MECHANISMS=only_cbc)) == "MECHANISM_INVALID"
    assert outcome(session, "C_CopyObject", key(COPYABLE=False), {"LABEL": b"copy"}, Words()) == "ACTION_PROHIBITED"


def serve_from(cluster, name, names):
    cluster.try_json("endpoints", "enable", name)
    wait_for(f"{name} to serve", lambda: cluster.endpoint(name)["state"] == "in service")
    for other in set(names) - {name}:
        cluster.json("endpoints", "drain", other, "--yes")


def check_makes(cluster, added):
    with cluster.application() as session:
        master = session.create("master", **AES, VALUE=VALUE, ENCRYPT=True, UNWRAP=True, DERIVE=True)
        old = create_keys(session, master)
        expected = observe(session, old)
        for name in added:
            add(cluster, name)
        for name in [*added, "hsm-a"]:
            serve_from(cluster, name, [*added, "hsm-a"])
            # A search waits for the new directory.
            session.key("master")
            check_restrictions(session)
            for keys in old, create_keys(session, master):
                assert observe(session, keys) == expected, name
                for origin, value in ("created", VALUE), ("unwrapped", VALUE), ("derived", software_encrypt(VALUE)):
                    assert session.get(keys[origin], "CHECK_VALUE").hex().upper() == check_value(value), (name, origin)


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": ""})
def test_added_makes_follow_softhsm(cluster):
    check_makes(cluster, ["other", "nss"])


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "no-plain-import"})
def test_added_makes_follow_an_hsm_that_imports_by_unwrapping(cluster):
    check_makes(cluster, ["other", "nss"])


@pytest.mark.short
@pytest.mark.parametrize(
    "peer",
    [
        pytest.param(None, marks=pytest.mark.cluster(nodes=1, vendors={"hsm-a": "luna"}), id="sensitive-base"),
        pytest.param(True, marks=pytest.mark.cluster(nodes=1, vendors={"hsm-a": "derive-refused"}), id="agreement"),
    ],
)
def test_added_make_follows_a_derivation_that_the_trial_could_not_measure(cluster, peer):
    def derived_flags():
        session.find("a search waits for the directory")
        if peer:
            public, base = session(
                "C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), PAIRS["EC"], uses, Words(), Words()
            )
            point = session.get(public, "EC_POINT")[2:]
            how = Mechanism("ECDH1_DERIVE", ("CKD_NULL", 0, None, len(point), point))
        else:
            base = session("C_CreateObject", AES | {"VALUE": VALUE} | uses, Words())
            how = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16))
        return session.flags(session("C_DeriveKey", how, base, AES | {"VALUE_LEN": 16}, Words()), "EXTRACTABLE", "SIGN")

    uses = {"DERIVE": True}
    with cluster.application() as session:
        assert derived_flags() == [False, True]
        add(cluster, "nss")
        serve_from(cluster, "nss", ["hsm-a"])
        assert derived_flags() == [False, True]


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": ""})
@pytest.mark.parametrize("successor", ["other", "nss"])
def test_session_keys_keep_their_defaults_when_the_oldest_hsm_is_removed(cluster, successor):
    def observe_old():
        session.key("master")
        return {
            name: (
                session.flags(key, "EXTRACTABLE", "ENCRYPT", "DECRYPT"),
                outcome(session.wrap, wrapping, key),
                outcome(session.encrypt, key),
            )
            for name, key in old.items()
        }

    with cluster.application() as session:
        master = session.create("master", **AES, VALUE=VALUE, ENCRYPT=True, UNWRAP=True, DERIVE=True)
        wrapping, old = session.create("wrapping", **AES, VALUE=VALUE, WRAP=True), create_keys(session, master)
        old["copied"] = session("C_CopyObject", old["derived"], {"LABEL": b"copy"}, Words())
        session("C_SetAttributeValue", old["derived"], {"LABEL": b"changed"})
        expected = observe_old()
        assert expected["derived"] == ([False, True, True], "KEY_UNEXTRACTABLE", "OK")
        add(cluster, successor)
        cluster.json("endpoints", "remove", "hsm-a", "--force", "--yes")
        assert observe_old() == expected
        assert outcome(session.get, old["derived"], "VALUE") == "ATTRIBUTE_SENSITIVE"
        # Token hosts reread the key policy every 100 ms.
        eventually(lambda: session.flags(create_keys(session, master)["created"], "EXTRACTABLE"), [True])


@pytest.mark.short
@pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True)
def test_added_hsm_accepts_a_protection_that_the_key_has_already(cluster):
    add(cluster, "soft")
    serve_from(cluster, "soft", ["hsm-a"])
    with cluster.application() as session:
        protection = {"SENSITIVE": True, "EXTRACTABLE": False}
        key = session("C_CreateObject", AES | {"VALUE": VALUE} | protection, Words())
        session("C_SetAttributeValue", key, protection)
        assert session.flags(session("C_CopyObject", key, protection, Words()), *protection) == [True, False]


@pytest.mark.long
@pytest.mark.cluster(nodes=1, endpoints=["hsm-a"], hsm="nss", faults=True)
def test_added_makes_follow_nss(cluster):
    check_makes(cluster, ["other", "soft"])


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": ""})
def test_forced_sensitivity_shows_only_on_extractable_keys(cluster):
    how, sized = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), AES | {"VALUE_LEN": 16}
    with cluster.application() as session:
        master = session.create("master", **AES, VALUE=VALUE, DERIVE=True)
        add(cluster, "sensitive")
        serve_from(cluster, "sensitive", ["hsm-a"])
        session.key("master")
        for key in (
            session("C_GenerateKey", KEY_GENERATION, sized, Words()),
            session("C_DeriveKey", how, master, sized, Words()),
        ):
            assert session.flags(key, "SENSITIVE", "EXTRACTABLE") == [False, False]
            copy = session("C_CopyObject", key, {"SENSITIVE": True}, Words())
            session("C_SetAttributeValue", key, {"SENSITIVE": True})
            assert session.flags(key, "SENSITIVE") == session.flags(copy, "SENSITIVE") == [True]
        extractable = session("C_DeriveKey", how, master, sized | {"EXTRACTABLE": True}, Words())
        assert session.flags(extractable, "SENSITIVE") == [True]
