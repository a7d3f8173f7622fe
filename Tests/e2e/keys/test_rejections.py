"""The input of an ordinary key is invalid only if a tested HSM says so and no HSM that is present accepts it."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography.hazmat.primitives import keywrap
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from e2e.keys.test_damaged_replicas import HSMS, create, damage
from e2e.keys.test_result_checks import software_mac
from e2e.keys.test_second_hsm_errors import MEBIBYTE, verify_in_parts
from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.faults import REMOTE_FUNCTIONS
from e2e.support.session import AES, BLOCK, outcome, software_encrypt

DIGEST = bytes(32)
SIGNATURE = bytes(range(64))

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def verifications(cluster, session):
    """Functions that submit a wrong signature, and return "invalid" or "error"."""
    secret = session.aes("mac", SIGN=True, VERIFY=True)
    public, _ = session.pair("pair", VERIFY=True)

    def through_provider(action, *arguments):
        return {"SIGNATURE_INVALID": "invalid", "DEVICE_ERROR": "error"}[outcome(action, *arguments)]

    def through_api(key, mechanism, data, signature):
        body = {"key": key, "mechanism": mechanism, "data": data.hex(), "signature": signature.hex()}
        status, answer = cluster.call("/v1/keys/verify", body)
        return "error" if status == 503 else {False: "invalid"}[answer["valid"]]

    return {
        "MAC": lambda: through_provider(session.verify, "AES_CMAC", secret, BLOCK),
        "MAC in parts": lambda: through_provider(verify_in_parts, session, secret),
        "signature": lambda: through_provider(session.verify, "ECDSA", public, SIGNATURE, DIGEST),
        "MAC in the API": lambda: through_api("mac", "AES_CMAC", BLOCK, BLOCK),
        "signature in the API": lambda: through_api("pair", "ECDSA", DIGEST, SIGNATURE),
    }


def test_a_rejection_waits_for_a_busy_hsm_but_not_for_a_failing_one(cluster):
    with cluster.application() as session:
        for name, verify in verifications(cluster, session).items():
            for fault, expected in {"busy": "error", "busy once": "invalid", "0x30": "invalid"}.items():
                cluster.order("hsm-b", f"C_Verify {fault}", f"C_VerifyFinal {fault}")
                assert verify() == expected, (name, fault)
            cluster.order("hsm-b")
            assert verify() == "invalid", name


@pytest.mark.parametrize("label", ["mac", pytest.param("CMS MK 4099", marks=pytest.mark.long)])
def test_a_rejection_keeps_waiting_for_an_hsm_that_stays_busy(cluster, label):
    """Valid calls give up on such an HSM after 10 s."""

    def through_api(_):
        body = {"key": label, "mechanism": "AES_CMAC", "data": BLOCK.hex(), "signature": BLOCK.hex()}
        return {503: "DEVICE_ERROR"}.get(cluster.call("/v1/keys/verify", body)[0])

    def outcomes(verify):
        session, end, seen = first.another(), time.monotonic() + 16, set()
        while time.monotonic() < end:
            seen.add(verify(session))
        return seen

    right = software_mac(create(cluster, [label])[label], BLOCK)
    uses = [
        lambda session: outcome(session.verify, "AES_CMAC", key, BLOCK),
        lambda session: outcome(verify_in_parts, session, key),
        through_api,
    ]
    with cluster.application() as first, ThreadPoolExecutor(4) as pool:
        key = first.key(label)
        cluster.order("hsm-b", "C_Verify busy", "C_VerifyFinal busy")
        valid = pool.submit(outcomes, lambda session: outcome(session.verify, "AES_CMAC", key, right))
        assert list(pool.map(outcomes, uses)) == [{"DEVICE_ERROR"}] * 3
        assert "OK" in valid.result()


def test_the_api_creates_a_public_key_once_while_it_waits_and_destroys_it(cluster):
    def surplus():
        calls = cluster.calls("hsm-b")[start:]
        return calls.count("C_CreateObject") - calls.count("C_DestroyObject")

    with cluster.application() as session:
        verify = verifications(cluster, session)["signature in the API"]
    cluster.settle()
    cluster.order("hsm-b", "C_Verify busy")
    start = len(cluster.calls("hsm-b"))
    assert verify() == "error"
    calls = cluster.calls("hsm-b")[start:]
    assert 0 < calls.count("C_CreateObject") < calls.count("C_VerifyInit") / 2
    wait_for("the cleanup", lambda: surplus() <= 0)


def test_rsa_decryption_in_parts_asks_both_hsms_whatever_the_padding(cluster):
    def decrypt(ciphertext):
        before = {hsm: cluster.calls(hsm).count("C_DecryptInit") for hsm in HSMS}
        session("C_DecryptInit", Mechanism("RSA_PKCS"), private)
        session("C_DecryptUpdate", ciphertext, Buffer(512))
        try:
            return session("C_DecryptFinal", Buffer(512))
        finally:
            assert all(cluster.calls(hsm).count("C_DecryptInit") > before[hsm] for hsm in HSMS)

    with cluster.application() as session:
        templates = {"TOKEN": True, "MODULUS_BITS": 2048, "ENCRYPT": True}, {"TOKEN": True, "DECRYPT": True}
        public, private = session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), *templates, Words(), Words())
        assert decrypt(session.use("Encrypt", "RSA_PKCS", public)) == BLOCK
        assert outcome(decrypt, bytes(255) + b"\2") == "ENCRYPTED_DATA_INVALID"


def test_distant_hsms_report_invalid_input_at_the_first_call(cluster):
    with cluster.application() as session:
        key = session.aes("mac", SIGN=True, VERIFY=True)
        for hsm in HSMS:
            cluster.order(hsm, "distance 60")
        assert outcome(session.verify, "AES_CMAC", key, BLOCK) == "SIGNATURE_INVALID"


@pytest.mark.cluster(vendors=dict.fromkeys(HSMS, "luna"))
def test_distant_strict_hsms_generate_a_session_key_and_reject_its_wrong_mac(cluster):
    with cluster.application() as session:
        session.aes("first", SENSITIVE=True)
        for hsm in HSMS:
            cluster.order(hsm, "distance 40")
        key = session.aes(TOKEN=False, SENSITIVE=True, SIGN=True, VERIFY=True)
        assert outcome(session.verify, "AES_CMAC", key, BLOCK) == "SIGNATURE_INVALID"


def test_a_hung_hsm_does_not_hide_a_wrong_tag_in_a_stream(cluster):
    """SoftHSM reports a wrong tag with a device error."""
    with cluster.application() as session:
        key = session.aes("cipher", DECRYPT=True)
        cluster.order("hsm-b", *(f"{function} freeze" for function in REMOTE_FUNCTIONS))
        for _ in range(2):
            session("C_DecryptInit", Mechanism("AES_GCM", (bytes(12), 12, 96, b"aad", 3, 128)), key)
            session("C_DecryptUpdate", bytes(32), Buffer(128))
            assert outcome(session, "C_DecryptFinal", Buffer(128)) == "ENCRYPTED_DATA_INVALID"
        cluster.order("hsm-b")


def test_a_damaged_replica_beside_a_busy_hsm_calls_no_correct_mac_invalid(cluster):
    values = create(cluster, ["whole", "streamed"])
    damage(cluster, *(("hsm-a", label) for label in values))
    cluster.order("hsm-b", "C_Verify busy", "C_VerifyFinal busy")
    with cluster.application() as session:
        mac = software_mac(values["whole"], BLOCK)
        assert outcome(session.verify, "AES_CMAC", session.key("whole"), mac) != "SIGNATURE_INVALID"
        session("C_VerifyInit", Mechanism("AES_CMAC"), session.key("streamed"))
        session("C_VerifyUpdate", MEBIBYTE)
        assert outcome(session, "C_VerifyFinal", software_mac(values["streamed"], MEBIBYTE)) != "SIGNATURE_INVALID"
        cluster.order("hsm-b")
        eventually(lambda: outcome(session.verify, "AES_CMAC", session.key("whole"), mac), "OK")


def reject_once(cluster, function, code):
    """Sends the next call to hsm-a, which rejects it and then passes its test with valid input."""
    cluster.settle()
    cluster.order("hsm-a", f"{function} {code} once")
    cluster.order("hsm-b", f"{function} busy once")


@pytest.mark.parametrize("label", ["wrapping", "CMS MK 4099"])
def test_one_hsm_alone_calls_no_wrapped_key_invalid(cluster, label):
    def unwrap(wrapped, template):
        return outcome(session, "C_UnwrapKey", Mechanism("AES_KEY_WRAP_PAD"), key, wrapped, template, Words())

    value = create(cluster, [label])[label]
    private = ec.generate_private_key(ec.SECP256R1()).private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    kinds = [
        (bytes(32), AES | {"TOKEN": False}),
        (bytes(32), AES | {"TOKEN": True}),
        (private, {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_EC", "TOKEN": True, "SIGN": True}),
    ]
    with cluster.application() as session:
        key = session.key(label)
        for plain, template in kinds:
            wrapped = keywrap.aes_key_wrap_with_padding(value, plain)
            # CKR_WRAPPED_KEY_INVALID and CKR_ENCRYPTED_DATA_INVALID.
            for code in "0x110", "0x40":
                reject_once(cluster, "C_UnwrapKey", code)
                assert unwrap(wrapped, template) == "OK", (template, code)
            assert unwrap(wrapped[::-1], template) == "WRAPPED_KEY_INVALID"


def test_an_hsm_that_rejects_a_session_key_again_blames_no_input(cluster):
    value = create(cluster, ["wrapping"])["wrapping"]
    with cluster.application() as session:
        cluster.order("hsm-a", "C_UnwrapKey busy")
        key = session.unwrap(session.key("wrapping"), keywrap.aes_key_wrap(value, value), TOKEN=False, ENCRYPT=True)
        cluster.order("hsm-a", "C_UnwrapKey 0x110 once")
        cluster.order("hsm-b", "C_Encrypt busy once")
        assert session.encrypt(key) == software_encrypt(value)


@pytest.mark.parametrize("code", ["0x42", "0xc0"], ids=["AEAD_DECRYPT_FAILED", "SIGNATURE_INVALID"])
def test_an_unusual_rejection_is_confirmed_too(cluster, code):
    value = create(cluster, ["cipher"])["cipher"]
    with cluster.application() as session:
        key = session.key("cipher")
        reject_once(cluster, "C_Decrypt", code)
        assert session.use("Decrypt", "AES_ECB", key, software_encrypt(value)) == BLOCK


@pytest.mark.parametrize("code", ["0x7", "0x20"], ids=["ARGUMENTS_BAD", "DATA_INVALID"])
def test_another_hsm_is_tried_after_an_error_that_may_mean_a_wrong_mac(cluster, code):
    value = create(cluster, ["mac"])["mac"]
    mac = software_mac(value, BLOCK)
    with cluster.application() as session:
        key = session.key("mac")
        reject_once(cluster, "C_Verify", code)
        assert outcome(session.verify, "AES_CMAC", key, mac) == "OK"
        for hsm in HSMS:
            cluster.order(hsm, f"C_Verify {code}", f"C_VerifyFinal {code}")
            # The HSMs take turns.
            for _ in range(8):
                body = {"key": "mac", "mechanism": "AES_CMAC", "data": BLOCK.hex(), "signature": mac.hex()}
                assert cluster.call("/v1/keys/verify", body) == (200, {"valid": True})
                session("C_VerifyInit", Mechanism("AES_CMAC"), key)
                session("C_VerifyUpdate", MEBIBYTE)
                session("C_VerifyFinal", software_mac(value, MEBIBYTE))
            cluster.order(hsm)


def test_a_rejection_needs_one_hsm_with_capacity_for_the_valid_input(cluster):
    def verify(*rules, on=HSMS):
        for hsm in HSMS:
            cluster.order(hsm, *rules if hsm in on else [])
        return {outcome(session.verify, "AES_CMAC", key, BLOCK), outcome(verify_in_parts, session, key)}

    with cluster.application() as session:
        key = session.aes("mac", SIGN=True, VERIFY=True)
        assert verify("C_GenerateKey busy") == {"DEVICE_MEMORY"}
        body = {"key": "mac", "mechanism": "AES_CMAC", "data": BLOCK.hex(), "signature": BLOCK.hex()}
        status, answer = cluster.call("/v1/keys/verify", body)
        assert status == 503 and "too busy or too full" in answer["detail"]
        # This HSM also fails its health check.
        assert verify("C_GenerateKey 0x30", "C_GenerateRandom 0x30") == {"DEVICE_ERROR"}
        cluster.order("hsm-a")
        cluster.order("hsm-b")
        cluster.await_service()
        assert verify("C_GenerateKey busy", on=["hsm-b"]) == {"SIGNATURE_INVALID"}
        cluster.cli("endpoints", "drain", "hsm-a", "--yes")
        assert verify("C_GenerateKey busy once") == {"SIGNATURE_INVALID"}


@pytest.mark.cluster(vendors=dict.fromkeys([*HSMS, "hsm-c"], ""))
def test_an_application_that_was_idle_during_a_repair_trusts_the_hsm_again(cluster):
    create(cluster, ["CMS MK 4099"])
    with cluster.application() as session:
        key = session.key("CMS MK 4099")
        right = session.use("Sign", "AES_CMAC", key)
        cluster.order("hsm-a", "C_Sign corrupt")

        def is_outvoted():
            assert session.use("Sign", "AES_CMAC", key) == right
            return cluster.corruptions("hsm-a")

        wait_for("a lost vote", is_outvoted)
        wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))
        cluster.order("hsm-a")
        assert cluster.json("endpoints", "enable", "hsm-a")["inService"]
        for hsm in "hsm-b", "hsm-c":
            cluster.order(hsm, "C_Sign 0x30")
        assert session.use("Sign", "AES_CMAC", key) == right
