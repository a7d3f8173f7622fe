"""ML-DSA keys through PKCS#11, the API and the command line, on the fault module's model and on NSS."""

import base64
from contextlib import contextmanager

import pytest

from e2e.keys.ml_dsa import (
    CONTEXT,
    DETERMINISTIC,
    MESSAGE,
    NAMES,
    PRIVATE_KEY,
    PUBLIC_BYTES,
    SIGNATURE_BYTES,
    Application,
    Model,
    tokens_of,
    with_context,
)
from e2e.recovery.installation import HSMS, await_endpoints, enrol_recovery_key, restore
from e2e.support.commands import wait_for
from e2e.support.cryptoki import OK, Buffer, Mechanism, Query, Words, words
from e2e.support.faults import routes_cut
from e2e.support.session import outcome

pytestmark = pytest.mark.needs("token")

SEED = bytes(range(32))


@pytest.fixture(params=[pytest.param("model", marks=pytest.mark.short), pytest.param("nss", marks=pytest.mark.long)])
def tokens(request, tmp_path_factory):
    return tokens_of(request.param, tmp_path_factory.getbasetemp() / "nss-testing")


def start(new_cluster, tokens, **settings):
    return new_cluster(nodes=1, faults=True, **tokens.settings(), **settings)


def holders(cluster, label):
    return [replica["endpoint"] for replica in cluster.json("keys", "show", label)["replicas"] if replica["verified"]]


def await_replicas(cluster, label, names=HSMS):
    wait_for(f"replicas of {label} on {names}", lambda: holders(cluster, label) == names)


@contextmanager
def only(cluster, name):
    """All other HSMs are lost."""
    with routes_cut(cluster, [route for route in cluster.routes if route[1] != name], silent=False):
        yield
    cluster.settle()


def test_keys_sign_through_the_loss_of_each_hsm_and_after_a_restore(new_cluster, tokens):
    cluster = start(new_cluster, tokens)
    shares = enrol_recovery_key(cluster, "vault")
    with cluster.application(kind=Application) as session:
        pairs = {f"ca-{each}": session.generate(f"ca-{each}", each) for each in NAMES}
        stored = {label: session.value(public) for label, (public, _) in pairs.items()}
        assert list(map(len, stored.values())) == list(PUBLIC_BYTES.values())
        imported = session.create("imported", **PRIVATE_KEY, PARAMETER_SET=2, SEED=SEED, SIGN=True)
        stored["imported"] = tokens.public_key(2, SEED)
        keys = {stored[label]: private for label, (_, private) in pairs.items()} | {stored["imported"]: imported}
        for each in NAMES:
            public, private = session.generate("temporary", each, token=False)
            keys[session.value(public)] = private
        for label in stored:
            await_replicas(cluster, label)
        for name in HSMS:
            with only(cluster, name):
                for public_key, private in keys.items():
                    assert tokens.verifies(public_key, session.sign(private)), name
                public, private = pairs["ca-3"]
                assert session.check(public, session.sign(private)) == OK

        check_signing(session, tokens, *pairs["ca-3"])
        check_attributes(session, *pairs["ca-3"])
        check_copies(session, tokens, stored["ca-3"], pairs["ca-3"][1])
    check_management(cluster, tokens)

    wait_for("a complete backup", lambda: cluster.json("backup", "cluster.backup")["excluded"] == [])
    assert {key["result"] for key in cluster.json("backup", "verify", "cluster.backup", *shares)["keys"]} == {
        "verified"
    }
    cluster.script("down")
    for name in HSMS:
        tokens.replace_token(cluster, name)
    restore(cluster, "cluster.backup")
    await_endpoints(cluster, tokens.replaced_state, HSMS)
    cluster.json("endpoints", "refill", "--all", "--yes")
    await_endpoints(cluster, "in service", HSMS)
    cluster.json("backup", "restore", "cluster.backup", *shares)
    with cluster.application(kind=Application) as session:
        for label, public_key in stored.items():
            await_replicas(cluster, label)
            assert tokens.verifies(public_key, session.sign(session.key(label, **PRIVATE_KEY))), label


def check_signing(session, tokens, public, private):
    public_key = session.value(public)
    for context in b"", bytes(255):
        signature = session.sign(private, context)
        assert len(signature) == SIGNATURE_BYTES[3]
        assert tokens.verifies(public_key, signature, context)
        assert not tokens.verifies(public_key, signature)
        assert session.check(public, signature, context) == OK
        assert session.check(public, signature) == "CKR_SIGNATURE_INVALID"
    assert outcome(session.sign, private, bytes(256)) == "MECHANISM_PARAM_INVALID"
    assert session.sign(private) != session.sign(private)
    assert session.sign(private, mechanism=DETERMINISTIC) == session.sign(private, mechanism=DETERMINISTIC)

    # Unlike on the token itself, a short buffer does not end the operation.
    session("C_SignInit", with_context(CONTEXT), private)
    answer = session.module.call("C_Sign", session.handle, MESSAGE, Buffer(512))
    assert answer == ("CKR_BUFFER_TOO_SMALL", SIGNATURE_BYTES[3])
    assert tokens.verifies(public_key, session("C_Sign", MESSAGE, Buffer(SIGNATURE_BYTES[3])))

    # The provider sends the short message at once, and the long one in parts.
    for part in b"part", bytes(100_000):
        session("C_SignInit", with_context(CONTEXT), private)
        session("C_VerifyInit", with_context(CONTEXT), public)
        for _ in range(3):
            session("C_SignUpdate", part)
            session("C_VerifyUpdate", part)
        signature = session("C_SignFinal", Buffer(session("C_SignFinal", Buffer(None))))
        session("C_VerifyFinal", signature)
        assert tokens.verifies(public_key, signature, message=3 * part)


def check_attributes(session, *token_pair):
    for public, private in token_pair, session.generate("temporary", 3, token=False):
        assert session.get(public, "PARAMETER_SET") == session.get(private, "PARAMETER_SET") == words(3)
        for name in "VALUE", "SEED":
            assert session.code("C_GetAttributeValue", private, Query([name])) == "CKR_ATTRIBUTE_SENSITIVE"
        assert session.code("C_GetAttributeValue", public, Query(["SEED"])) == "CKR_ATTRIBUTE_TYPE_INVALID"
    assert session.code("C_GetAttributeValue", session.key("imported"), Query(["SEED"])) == "CKR_ATTRIBUTE_SENSITIVE"
    assert outcome(session.generate, "unknown", 4) == "ATTRIBUTE_VALUE_INVALID"
    assert outcome(session.generate, "two sets", 1, PARAMETER_SET=2) == "TEMPLATE_INCONSISTENT"
    assert outcome(session.generate, "seeded", 1, SEED=SEED) == "TEMPLATE_INCONSISTENT"


def check_copies(session, tokens, public_key, private):
    public = session.create(
        "peer", CLASS="CKO_PUBLIC_KEY", KEY_TYPE="CKK_ML_DSA", PARAMETER_SET=3, VALUE=public_key, VERIFY=True
    )
    copy = session("C_CopyObject", private, {"LABEL": b"copy"}, Words())
    assert session.check(public, session.sign(copy)) == OK

    public, private = session.generate("exported", 3, token=False, EXTRACTABLE=True)
    wrapping, how = session.aes(TOKEN=False, WRAP=True, UNWRAP=True), Mechanism("AES_KEY_WRAP_PAD")
    wrapped = session(
        "C_WrapKey", how, wrapping, private, Buffer(session("C_WrapKey", how, wrapping, private, Buffer(None)))
    )
    for token in False, True:
        template = PRIVATE_KEY | {"TOKEN": token, "LABEL": b"unwrapped", "SIGN": True}
        key = session("C_UnwrapKey", how, wrapping, wrapped, template, Words())
        assert session.get(key, "PARAMETER_SET") == words(3)
        assert tokens.verifies(session.value(public), session.sign(key))
    # An HSM rejects a template that contradicts the wrapped key, or ignores it.
    wrong = PRIVATE_KEY | {"TOKEN": False, "PARAMETER_SET": 1}
    code, key = session.module.call("C_UnwrapKey", session.handle, how, wrapping, wrapped, wrong, Words())
    assert code != OK or session.get(key, "PARAMETER_SET") == words(3)


def check_management(cluster, tokens):
    key = cluster.json("keys", "generate", "managed", "--type", "mldsa65")
    info = base64.b64decode("".join(key["publicKey"].splitlines()[1:-1]))
    header, public_key = info[: -PUBLIC_BYTES[2]], info[-PUBLIC_BYTES[2] :]
    assert (key["type"], header.hex()) == ("mldsa65", "308207b2300b0609608648016503040312038207a100")

    plain = {"key": "managed", "mechanism": "ML_DSA", "data": MESSAGE.hex()}
    request = plain | {"context": CONTEXT.hex()}
    status, signed = cluster.call("/v1/keys/sign", request)
    assert status == 200, signed
    assert tokens.verifies(public_key, bytes.fromhex(signed["signature"]))
    for body, valid in (request, True), (plain, False):
        answer = cluster.call("/v1/keys/verify", body | {"signature": signed["signature"]})
        assert answer == (200, {"valid": valid})
    for wrong in {"context": "00" * 256}, {"context": "0"}, {"mechanism": "ECDSA"}:
        status, problem = cluster.call("/v1/keys/sign", request | wrong)
        assert (problem["code"], "context" in problem["detail"]) == ("invalid-request", True)

    def command(verb, *options, mechanism="ML_DSA"):
        arguments = "--key", "managed", "--mechanism", mechanism, "--signature", "signature", *options
        pin = cluster.pin().decode()
        return cluster.cli(verb, *arguments, stdin=MESSAGE.decode(), ok=None, HSMCLUSTER_PIN=pin).returncode

    context = "--context", CONTEXT.hex()
    assert command("sign", *context) == 0
    assert tokens.verifies(public_key, (cluster.folder / "signature").read_bytes())
    assert (command("verify", *context), command("verify")) == (0, 1)
    assert (command("sign", "--context", "cards"), command("sign", *context, mechanism="ECDSA")) == (64, 64)


@pytest.mark.short
def test_keys_use_only_the_hsms_that_have_ml_dsa(new_cluster):
    tokens = Model({"hsm-b": "hedged", "hsm-c": "1"})
    cluster = start(new_cluster, tokens, key=False)
    with cluster.application(kind=Application) as session:
        public, private = session.generate("ca", 2)
        await_replicas(cluster, "ca", HSMS[1:])
        # Each call may choose another HSM.
        for _ in range(8):
            signature = session.sign(private)
            assert session.check(public, signature) == OK
            seeded = session.create("", TOKEN=False, **PRIVATE_KEY, PARAMETER_SET=1, SEED=SEED, SIGN=True)
            assert tokens.verifies(tokens.public_key(1, SEED), session.sign(seeded))
            body = {"key": "ca", "mechanism": "ML_DSA", "data": MESSAGE.hex(), "context": CONTEXT.hex()}
            answer = cluster.call("/v1/keys/verify", body | {"signature": signature.hex()})
            assert answer == (200, {"valid": True})
        temporary = session.generate("temporary", 1, token=False)
        for name in HSMS[1:]:
            with routes_cut(cluster, cluster.routes_to(name), silent=False):
                for half, key in (public, private), temporary:
                    assert tokens.verifies(session.value(half), session.sign(key)), name
            cluster.settle()


@pytest.mark.long
def test_session_key_becomes_a_token_key_although_an_hsm_lacks_ml_dsa(new_cluster):
    tokens = Model({"hsm-b": "1", "hsm-c": "1"})
    cluster = start(new_cluster, tokens, key=False)
    with cluster.application(kind=Application) as session:
        public, private = session.generate("temporary", 1, token=False)
        # Each call may choose another HSM.
        for number in range(8):
            kept = session("C_CopyObject", private, {"TOKEN": True, "LABEL": b"kept %d" % number}, Words())
            assert tokens.verifies(session.value(public), session.sign(kept))


@pytest.mark.long
def test_large_session_key_reaches_seven_hsms(new_cluster):
    """Seven separate copies of the wrapped key would exceed the size of a package."""
    tokens, names = Model(), [f"hsm-{letter}" for letter in "abcdefg"]
    cluster = start(new_cluster, tokens, endpoints=names)
    with cluster.application(kind=Application) as session:
        public, private = session.generate("temporary", 3, token=False)
        public_key = session.value(public)
        for name in names[0], names[-1]:
            with only(cluster, name):
                assert tokens.verifies(public_key, session.sign(private)), name


@pytest.mark.long
def test_key_is_imported_into_hsms_that_take_no_plaintext(new_cluster):
    tokens = Model()
    cluster = new_cluster(nodes=1, vendors=dict.fromkeys(HSMS, "no-plain-import no-private-wrap"), **tokens.settings())
    with cluster.application(kind=Application) as session:
        for form in {"SEED": SEED}, {"VALUE": SEED + bytes(2528)}, {"SEED": SEED, "VALUE": SEED + bytes(2528)}:
            key = session.create("", TOKEN=False, **PRIVATE_KEY, PARAMETER_SET=1, SIGN=True, **form)
            assert tokens.verifies(tokens.public_key(1, SEED), session.sign(key)), list(form)


@pytest.mark.long
def test_new_leader_tries_ml_dsa_again(new_cluster):
    """As after an upgrade, the HSMs list ML-DSA and their recorded profiles lack it."""
    cluster = new_cluster(nodes=1, vendors=dict.fromkeys(HSMS, "no-private-wrap"), **Model().settings())
    generation = "keys", "generate", "ca", "--type", "mldsa44"
    assert cluster.error(*generation) == "hsm-policy"
    cluster.script("down")
    cluster.rules = dict.fromkeys(HSMS, "")
    for name in HSMS:
        cluster.order(name)
    cluster.script("start", "node", 1)
    wait_for("a key", lambda: cluster.try_json(*generation))
    await_replicas(cluster, "ca")
