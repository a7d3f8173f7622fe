"""An HSM that fails, is full, or refuses what another allows does not decide the outcome of a request."""

import os
import signal
from contextlib import ExitStack

import pytest
from cryptography.hazmat.primitives.ciphers.algorithms import AES as AESCipher
from cryptography.hazmat.primitives.cmac import CMAC
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import CONSTANTS, Frame, Mechanism, Words, words
from e2e.support.session import AES, outcome, software_encrypt
from e2e.vendors.cms import BLOCK, Application, attempt, card_key, connect, direct

THREE = {"hsm-a": "", "hsm-b": "", "hsm-c": ""}
CARD_KEY = AES | {"VALUE_LEN": 16, "SENSITIVE": True, "EXTRACTABLE": True, "WRAP": True, "ENCRYPT": True}
# From PKCS#11 3.0, which the header does not cover.
CONSTANTS.setdefault("CKM_SP800_108_COUNTER_KDF", 0x3AC)
ITERATION_VARIABLE, BYTE_ARRAY = 1, 4


def derive_card_key(application, issuer, context, **template):
    """SP 800-108 in counter mode with AES-CMAC, over an 8-bit counter and `context`."""
    frame = Frame([words(0, 8), context])
    parts = words(ITERATION_VARIABLE, *frame.words[:2], BYTE_ARRAY, *frame.words[2:])
    how = Mechanism("SP800_108_COUNTER_KDF", (CONSTANTS["CKM_AES_CMAC"], 2, parts, 0, 0))
    return application("C_DeriveKey", how, issuer, CARD_KEY | template, Words())


def expected_card_key(issuer, context):
    mac = CMAC(AESCipher(issuer))
    mac.update(b"\1" + context)
    return mac.finalize()


def await_replicas(cluster, label, names):
    def holders():
        key = next(key for key in cluster.json("keys", "list") if key["label"] == label)
        return sorted(replica["endpoint"] for replica in key["replicas"] if replica["verified"])

    wait_for(f"{label} on {names}", lambda: holders() == list(names))


@pytest.mark.short
@pytest.mark.cluster(hsm="nss", nodes=1, endpoints=list(THREE), key=False)
@pytest.mark.needs("token")
def test_derivation_succeeds_although_restricted_replicas_refuse(cluster):
    """NSS derives no extractable key from a key that is not extractable."""
    # Without a first master key, the cluster starts before all HSMs are enrolled.
    wait_for("the HSMs", lambda: all(cluster.endpoint_status(name).get("inService") for name in THREE))
    value = os.urandom(16)
    with cluster.application(kind=Application) as application:
        application.import_key("issuer", value, DERIVE=True, SIGN=True)
        application.import_key("signer", value, DERIVE=False, SIGN=True)
    await_replicas(cluster, "issuer", THREE)
    # Each start of the provider may choose another HSM first.
    for number in range(9):
        with cluster.application(kind=Application) as application:
            issuer, contexts = application.key("issuer"), [os.urandom(10), os.urandom(10)]
            wrapping, wrapped = (derive_card_key(application, issuer, context) for context in contexts)
            expected = [expected_card_key(value, context) for context in contexts]
            assert application.wrap(wrapping, wrapped) == aes_key_wrap(*expected), "the wrapped card key"
            stored = derive_card_key(application, issuer, contexts[0], TOKEN=True, LABEL=b"card %d" % number)
            assert application.encrypt(stored) == software_encrypt(expected[0], BLOCK), "a stored card key"

            signer = application.key("signer")
            assert outcome(derive_card_key, application, signer, contexts[0]) == "KEY_FUNCTION_NOT_PERMITTED"
            assert outcome(application.wrap, wrapping, issuer) == "KEY_UNEXTRACTABLE"
            kept = derive_card_key(application, issuer, contexts[1], DERIVE=True, EXTRACTABLE=False)
            assert outcome(derive_card_key, application, kept, contexts[0]) == "KEY_FUNCTION_NOT_PERMITTED"


@pytest.mark.short
@pytest.mark.cluster(vendors=THREE, nodes=1)
def test_full_and_failing_hsms(cluster):
    application = connect(cluster)
    full_hsms_are_reported(cluster, application)
    session_keys_of_a_failing_hsm_survive(cluster, application)


def full_hsms_are_reported(cluster, application):
    cluster.generate()
    cluster.order("hsm-c", "vendor full")
    assert cluster.holders(cluster.generate()["label"]) == ["hsm-a", "hsm-b"], "replicas with one full HSM"
    cluster.order("hsm-b", "vendor full")
    # Successive keys begin on different HSMs.
    for number in range(3):
        assert outcome(application.generate, f"key {number}") == "DEVICE_MEMORY"
    assert outcome(application.import_key, "imported", os.urandom(16)) == "DEVICE_MEMORY"
    status, text = attempt(cluster, "masterkey", "generate", "--algorithm", "aes256", "--yes")
    assert status != 0 and "hsm-b: the HSM is full" in text and "Destroy unused keys" in text, text
    status, text = attempt(cluster, "endpoints", "check", "hsm-b")
    assert status != 0 and "the HSM is full" in text, text
    assert attempt(cluster, "endpoints", "check", "hsm-a")[0] == 0, "the check of the HSM with room"
    for name in THREE:
        cluster.order(name)
    assert attempt(cluster, "endpoints", "check", "hsm-b")[0] == 0, "the check after space was freed"
    assert cluster.holders(cluster.generate()["label"]) == list(THREE), "replicas after space was freed"


def session_keys_of_a_failing_hsm_survive(cluster, application):
    # This creates the storage key.
    application.aes(TOKEN=False)
    for failing in THREE:
        cluster.order(failing, "C_WrapKey 0x30")
        keys = [application.aes(TOKEN=False, ENCRYPT=True) for _ in range(40)]
        before = [application.encrypt(key) for key in keys]
        cluster.order(failing, "operations 0x30")
        assert [application.encrypt(key) for key in keys] == before, f"keys generated while {failing} failed"
        cluster.order(failing)

    # A key without a package is better than none.
    for name in THREE:
        cluster.order(name, "C_WrapKey 0x30")
    assert len(application.encrypt(application.aes(TOKEN=False, ENCRYPT=True))) == len(BLOCK)


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.parametrize("rules", ["invalidation", "invalidation unique-id"])
def test_repair_and_promotion_need_no_identifier_twice(new_cluster, rules):
    cluster = new_cluster(vendors=dict.fromkeys(THREE, rules), nodes=1, awkward=False)
    application = connect(cluster)
    label = cluster.generate()["label"]
    expected = card_key(cluster, label)
    public, private = application.generate_pair("pair")
    await_replicas(cluster, "pair", THREE)

    def sources():
        return set(next(key for key in cluster.json("keys", "states") if key["label"] == label)["sources"])

    def identifiers(token):
        """The CKA_IDs of the master key and the pair's private key."""
        pairs = token.module.find(token.handle, CLASS="CKO_PRIVATE_KEY", KEY_TYPE="CKK_EC")
        return {token.get(key, "ID") for key in token.find(label) + pairs}

    def stored(name):
        with direct(cluster, name) as token:
            return identifiers(token)

    def lose(name, lost):
        with direct(cluster, name) as token:
            for identifier in lost:
                (cluster.folder / f"{name}.control.invalidated-{identifier.hex()}").touch()
                for key in token.module.find(token.handle, ID=identifier):
                    token("C_DestroyObject", key)

    def serves_alone(name):
        others = [other for other in THREE if other != name]
        # A new token host knows nothing about the CKA_IDs in use.
        cluster.interrupt(signal.SIGKILL, cluster.processes(1, f"endpoints/{name}/"))
        wait_for(f"the check of {name}", lambda: attempt(cluster, "endpoints", "check", name)[0] == 0)
        with ExitStack() as stack:
            for other in others:
                cluster.order(other, "C_SignInit 0x30", "C_EncryptInit 0x30", "C_DeriveKey 0x30")
                stack.callback(cluster.order, other)
            signature = application.sign(private)
            assert card_key(cluster, label) == expected, f"a card key from {name}"
        application.verify("ECDSA", public, signature)

    (restricted,) = set(THREE) - sources()
    for _ in range(2):
        lost = stored(restricted)
        lose(restricted, lost)
        # Each login rewrites a file of SoftHSM, and breaks the token for another process that reads it at that moment.
        with direct(cluster, restricted) as token:
            wait_for("the repair", lambda lost=lost, token=token: len(identifiers(token) - lost) == len(lost))
        await_replicas(cluster, label, THREE)
        await_replicas(cluster, "pair", THREE)
        serves_alone(restricted)

    drained = min(sources())
    cluster.json("endpoints", "drain", drained, "--yes")
    wait_for("the promotion", lambda: restricted in sources())
    with direct(cluster, restricted) as token:
        assert [token.get(key, "EXTRACTABLE") for key in token.find(label)] == [b"\1"], "the promoted replica"
    cluster.json("endpoints", "enable", drained)
    serves_alone(restricted)
