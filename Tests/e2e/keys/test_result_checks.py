"""Checks that an HSM which miscalculates or fails gives no application a wrong answer, and leaves service.

A CMS connects over TLS to a partition, and keeps a master key of known value there.
"""

import os
import time
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import hashes, keywrap
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from cryptography.hazmat.primitives.ciphers import algorithms
from cryptography.hazmat.primitives.cmac import CMAC

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words, words
from e2e.support.faults import corrupt, failing, module_rules, reconfigure, together
from e2e.support.session import AES, FIRST_KEY, Session, outcome, software_encrypt

PARTITION = "cms"
FAULTY, *HEALTHY = "hsm-a", "hsm-b", "hsm-c"
MASTER_VALUE = bytes(range(32))
USES = dict.fromkeys(["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "DERIVE", "WRAP", "UNWRAP"], True)
HIDDEN = AES | {"TOKEN": False, "VALUE_LEN": 16, "SENSITIVE": True, "EXTRACTABLE": True}
RSA_KEY = rsa.generate_private_key(65537, 2048)


def check_every_call(_, configuration):
    configuration["resultChecks"] = {"sample": 1}
    # A sampled result is returned unchecked if the second HSM takes longer than the hedge time.
    configuration["routing"] = {"hedge": "2s", "deadline": "10s"}
    # Otherwise a fault promotes a replica, and the proofs that undo this after a repair can find the next test's fault
    # before that test has used a key.
    configuration["replicas"] = {"sources": 3}


def prepare(cluster):
    """Returns the slot of the partition."""
    slot = cluster.add_partition(PARTITION)
    with cluster.module() as module:
        session = Session(module, slot, PARTITION)
        session.create("CMS MK 4099", **AES, **USES, VALUE=MASTER_VALUE)
        session.create("other", **AES, **USES, VALUE=MASTER_VALUE)
        session.pair("signer")
        common = {"TOKEN": True, "LABEL": b"rsa"}
        templates = common | {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}, common | {"SIGN": True}
        templates[1]["ALLOWED_MECHANISMS"] = words("CKM_SHA256_RSA_PKCS")
        session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), *templates, Words(), Words())
    return slot


pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, faults=True, change=check_every_call, prepare=prepare),
]


@contextmanager
def connected(cluster):
    with cluster.module() as module:
        session = Session(module, cluster.prepared, PARTITION)
        yield SimpleNamespace(session=session, master=session.key("CMS MK 4099"), other=session.key("other"))


@pytest.fixture
def cms(cluster):
    with connected(cluster) as cms:
        yield cms


def software_mac(key, data):
    mac = CMAC(algorithms.AES(key))
    mac.update(data)
    return mac.finalize()


def derive_hidden(cms, serial, **template):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (serial, len(serial)))
    return cms.session("C_DeriveKey", how, cms.master, HIDDEN | template, Words())


# Each use returns the cluster's result and the right one.


def encrypt(cms, data):
    return cms.session.encrypt(cms.master, data), software_encrypt(MASTER_VALUE, data)


def mac(cms, data):
    return cms.session.use("Sign", "AES_CMAC", cms.master, data), software_mac(MASTER_VALUE, data)


def derive_and_read(cms, data):
    return cms.session.derive(cms.master, data), software_encrypt(MASTER_VALUE, data)


def encrypt_with_hidden_key(cms, data):
    key = derive_hidden(cms, data, ENCRYPT=True)
    return cms.session.encrypt(key, data), software_encrypt(software_encrypt(MASTER_VALUE, data), data)


def wrap_hidden_key_with_rsa(cms, data):
    numbers = RSA_KEY.public_key().public_numbers()
    public = {"CLASS": "CKO_PUBLIC_KEY", "KEY_TYPE": "CKK_RSA", "TOKEN": False, "WRAP": True}
    parts = {"MODULUS": numbers.n.to_bytes(256, "big"), "PUBLIC_EXPONENT": numbers.e.to_bytes(3, "big")}
    wrapping = cms.session.create("", **public, **parts)
    key = derive_hidden(cms, data, ENCRYPT=False)
    wrapped = cms.session("C_WrapKey", Mechanism("RSA_PKCS"), wrapping, key, Buffer(512))
    return RSA_KEY.decrypt(wrapped, padding.PKCS1v15()), software_encrypt(MASTER_VALUE, data)


def encrypt_with_derived_token_key(cms, data):
    key = derive_hidden(cms, data, TOKEN=True, EXTRACTABLE=False, ENCRYPT=True)
    return cms.session.encrypt(key, data), software_encrypt(software_encrypt(MASTER_VALUE, data), data)


def encrypt_in_parts(cms, data, key=None):
    """A disagreement ends a multi-part operation with an error."""
    wanted = software_encrypt(MASTER_VALUE, data)
    cms.session("C_EncryptInit", Mechanism("AES_ECB"), key or cms.master)
    parts = []
    code = outcome(
        lambda: parts.extend(cms.session("C_EncryptUpdate", half, Buffer(16)) for half in (data[:8], data[8:]))
    )
    if code == "DEVICE_ERROR":
        return b"".join(parts), b""
    return b"".join(parts) + cms.session("C_EncryptFinal", Buffer(16)), wanted


def encrypt_with_other_key(cms, data):
    return cms.session.encrypt(cms.other, data), software_encrypt(MASTER_VALUE, data)


def encrypt_in_parts_with_other_key(cms, data):
    return encrypt_in_parts(cms, data, cms.other)


def encrypt_with_session_key(cms, data):
    key = cms.session.create("", **AES, TOKEN=False, ENCRYPT=True, VALUE=MASTER_VALUE)
    return cms.session.encrypt(key, data), software_encrypt(MASTER_VALUE, data)


def sign_with_ec_key(cms, data):
    digest, session = data * 2, cms.session
    point = session.get(session.key("signer", CLASS="CKO_PUBLIC_KEY"), "EC_POINT")[2:]
    signature = session.use("Sign", "ECDSA", session.key("signer", CLASS="CKO_PRIVATE_KEY"), digest)
    encoded = utils.encode_dss_signature(*(int.from_bytes(half, "big") for half in (signature[:32], signature[32:])))
    public = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)
    return public.verify(encoded, digest, ec.ECDSA(utils.Prehashed(hashes.SHA256()))), None


def sign_long_input(cms, data):
    """The key does not allow CKM_RSA_PKCS, so the input is streamed, and replayed after a wrong signature."""
    message, session = data * 20_000, cms.session
    key = session.key("rsa", CLASS="CKO_PRIVATE_KEY")
    public = rsa.RSAPublicNumbers(65537, int.from_bytes(session.get(key, "MODULUS"), "big")).public_key()
    session("C_SignInit", Mechanism("SHA256_RSA_PKCS"), key)
    session("C_SignUpdate", message)
    signature = session("C_SignFinal", Buffer(256))
    return public.verify(signature, message, padding.PKCS1v15(), hashes.SHA256()), None


def await_fault(cluster, work):
    """Repeats `work` until the faulty HSM is out of service, and returns its fault."""

    def fault():
        # The HSMs take turns of 100 ms.
        end = time.monotonic() + 0.4
        while time.monotonic() < end:
            work()
        return cluster.endpoint(FAULTY).get("fault")

    found = wait_for("the fault", fault)
    states = {endpoint["name"]: endpoint["state"] for endpoint in cluster.json("endpoints", "list")}
    assert states == {FAULTY: "faulty"} | dict.fromkeys(HEALTHY, "in service")
    return found


def enable(cluster, *others):
    """Returns the faulty HSM, and waits for its known-answer test, which would otherwise meet the next fault."""
    passed_at = cluster.endpoint(FAULTY).get("knownAnswerTestPassedAt")
    if passed_at:
        # Times are given in seconds.
        wait_for("the next second", lambda: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()) > passed_at)
    for name in FAULTY, *others:
        cluster.cli("endpoints", "enable", name)
    wait_for("a passed test", lambda: cluster.endpoint(FAULTY).get("knownAnswerTestPassedAt") != passed_at)
    # A copy that the HSM has missed would also meet the next fault.
    cluster.settle()


@pytest.mark.parametrize(
    ("use", "function", "share"),
    [
        (encrypt, "C_Encrypt", 20),
        (mac, "C_Sign", 1000),
        (derive_and_read, "C_GetAttributeValue", 1000),
        (encrypt_with_hidden_key, "C_DeriveKey", 300),
        (wrap_hidden_key_with_rsa, "C_DeriveKey", 1000),
        (encrypt_with_derived_token_key, "C_DeriveKey", 1000),
        (encrypt_in_parts, "C_EncryptUpdate", 1000),
        (encrypt_with_other_key, "C_Encrypt", 1000),
        (encrypt_in_parts_with_other_key, "C_EncryptUpdate", 1000),
        (encrypt_with_session_key, "C_Encrypt", 1000),
        (sign_with_ec_key, "C_Sign", 1000),
        (sign_long_input, "C_SignFinal", 1000),
    ],
    ids=lambda value: getattr(value, "__name__", str(value)),
)
def test_corrupt_hsm_gives_no_wrong_result_and_leaves_service(cluster, cms, use, function, share):
    def work():
        result, wanted = use(cms, os.urandom(16))
        assert result == wanted

    with corrupt(cluster, FAULTY, [function], share):
        fault = await_fault(cluster, work)
    enable(cluster)
    # A session key has no name.
    assert bool(fault["keys"]) == (use != encrypt_with_session_key)


def test_hsm_that_damages_the_packages_of_its_session_keys_leaves_service(cluster, cms):
    def work():
        key, results = cms.session.aes(TOKEN=False, SENSITIVE=False, EXTRACTABLE=True), []
        code = outcome(lambda: results.extend([cms.session.encrypt(key), cms.session.get(key, "VALUE")]))
        assert code == "DEVICE_ERROR" or code == "OK" and results[0] == software_encrypt(results[1])
        cms.session("C_DestroyObject", key)

    # This creates the storage key, whose proofs would reveal the fault.
    work()
    cluster.settle()
    with corrupt(cluster, FAULTY, ["C_Encrypt"]):
        await_fault(cluster, work)
    enable(cluster)


def test_fault_record_names_the_cards(cluster):
    cluster.cli("credentials", "types", "define", "staff", "--family", "minidriver")
    cluster.cli("credentials", "register", "staff", "0A1B2C3D", "--card-key", "active")
    body = {"challenge": bytes(8).hex()}

    def respond():
        status, answer = cluster.call("/v1/credentials/staff/0A1B2C3D/challenges", body)
        assert status == 200, answer
        return answer["response"]

    right = respond()

    def work():
        assert respond() == right

    with corrupt(cluster, FAULTY):
        fault = await_fault(cluster, work)
    assert (fault["keys"], fault["cards"]) == ([FIRST_KEY], ["staff/0A1B2C3D"])
    assert any("computed wrong results" in warning for warning in cluster.json("status")["warnings"])
    subjects = [record["subject"] for record in cluster.audit() if record["action"] == "endpoint.fault"]
    assert any("suspect from" in subject and "staff/0A1B2C3D" in subject for subject in subjects)
    enable(cluster)


@pytest.mark.parametrize("function", ["C_Encrypt", "C_WrapKey"])
def test_failed_check_keeps_the_hsm_out_of_service_until_it_is_repaired(cluster, function):
    with corrupt(cluster, FAULTY, [function]):
        assert cluster.cli("endpoints", "check", FAULTY, ok=None).returncode != 0
        fault = wait_for("the fault", lambda: cluster.endpoint(FAULTY).get("fault"))
        assert function in fault["reason"]
        assert cluster.error("endpoints", "enable", FAULTY) == "endpoint-faulty"
        for error in "busy", "0x68":
            with module_rules(cluster, cluster.routes_to(FAULTY), [f"{function} {error}"]):
                assert cluster.error("endpoints", "enable", FAULTY) == "endpoint-faulty"
        assert cluster.endpoint(FAULTY)["fault"] == fault
    enable(cluster)


def test_enabling_waits_for_a_test_that_outlasts_a_request(cluster):
    with corrupt(cluster, FAULTY, ["C_Encrypt"]):
        assert cluster.cli("endpoints", "check", FAULTY, ok=None).returncode != 0
        wait_for("the fault", lambda: cluster.endpoint(FAULTY).get("fault"))
    # None of these calls counts as hung.
    slow = [f"{function} delay=9000 once" for function in ("C_Decrypt", "C_DeriveKey", "C_Verify")]
    with module_rules(cluster, cluster.routes_to(FAULTY), slow):
        assert cluster.error("endpoints", "enable", FAULTY) is None
    assert not cluster.endpoint(FAULTY).get("fault")
    cluster.settle()


def test_known_answers_decide_between_two_hsms(cluster, cms):
    cluster.cli("endpoints", "drain", HEALTHY[1], "--yes")
    wait_for("the drain", lambda: not cluster.endpoint(HEALTHY[1])["inService"])

    def succeeds():
        results = []
        code = outcome(lambda: results.extend(mac(cms, os.urandom(16))))
        assert code == "DEVICE_ERROR" or results[0] == results[1]
        return code == "OK" and cluster.endpoint(FAULTY).get("fault")

    with corrupt(cluster, FAULTY, ["C_Sign"]):
        assert "C_Sign" in wait_for("the fault", succeeds)["reason"]
    wait_for("a count", lambda: succeeds() and cluster.endpoint(HEALTHY[0])["uncheckedResults"])
    wait_for("a record", lambda: any(record["action"] == "result.unchecked" for record in cluster.audit()))
    enable(cluster, HEALTHY[1])


def test_unpadded_data_is_no_evidence_against_an_hsm(cluster, cms):
    """Some tokens return arbitrary data for invalid padding, which an application can choose."""
    how, plain = Mechanism("AES_CBC_PAD", bytes(16)), os.urandom(20)
    cms.session("C_EncryptInit", how, cms.master)
    encrypted = cms.session("C_Encrypt", plain, Buffer(32))

    def work():
        cms.session("C_DecryptInit", how, cms.master)
        assert cms.session("C_Decrypt", encrypted, Buffer(32)) == plain

    with corrupt(cluster, FAULTY, ["C_Decrypt"]):
        assert "known-answer test of C_Decrypt" in await_fault(cluster, work)["reason"]
    enable(cluster)


def check_correct_input(cms):
    """Returns the outcomes of calls whose input is correct."""
    session, data = cms.session, os.urandom(32)
    encrypted, wrapped = software_encrypt(MASTER_VALUE, data), keywrap.aes_key_wrap(MASTER_VALUE, data)
    return {
        outcome(session.verify, "AES_CMAC", cms.other, software_mac(MASTER_VALUE, data), data),
        outcome(session.use, "Decrypt", "AES_ECB", cms.other, encrypted),
        outcome(session.unwrap, cms.other, wrapped, TOKEN=False),
        outcome(session.use, "Decrypt", "AES_ECB", cms.master, encrypted),
    }


@pytest.mark.parametrize("share", [200, 1000])
def test_device_error_is_no_verdict_on_the_input(cluster, cms, share):
    with failing(cluster, FAULTY, ["C_Verify", "C_Decrypt", "C_UnwrapKey"], share):
        end = time.monotonic() + 1.5
        while time.monotonic() < end:
            assert check_correct_input(cms) == {"OK"}


@pytest.mark.parametrize("stated", [False, True], ids=["audit-log-full", "stated"])
def test_hsms_that_reject_everything_make_no_input_invalid(cluster, cms, stated):
    """0x80000035 is Luna's CKR_LOG_FULL."""
    codes = {"C_Verify": "0xC0", "C_Decrypt": "0x40", "C_UnwrapKey": "0x110"}
    rules = [f"{function} {code if stated else '0x80000035'}" for function, code in codes.items()]
    with together(module_rules(cluster, cluster.routes_to(name), rules) for name in HEALTHY):
        for _ in range(10):
            assert check_correct_input(cms) == {"OK"}
        with module_rules(cluster, cluster.routes_to(FAULTY), rules):
            assert not [code for code in check_correct_input(cms) if "INVALID" in code or code == "OK"]
    cluster.settle()
    assert outcome(cms.session.verify, "AES_CMAC", cms.other, bytes(16)) == "SIGNATURE_INVALID"


def test_required_check_refuses_results_of_one_hsm(cluster):
    reconfigure(cluster, resultChecks={"masterKeys": "required"}, routing={})
    with connected(cluster) as cms:
        uses = [encrypt, mac, derive_and_read, encrypt_with_hidden_key, wrap_hidden_key_with_rsa, encrypt_in_parts]
        for use in uses:
            result, wanted = use(cms, os.urandom(16))
            assert result == wanted != b""
        with ExitStack() as faults:
            for name in HEALTHY:
                faults.enter_context(module_rules(cluster, cluster.routes_to(name), ["operations 0x32"]))
            assert {outcome(use, cms, os.urandom(16)) for use in uses[:3]} == {"DEVICE_ERROR"}
            for use in encrypt_with_other_key, encrypt_in_parts_with_other_key, encrypt_with_session_key:
                assert use(cms, bytes(16))[0] == software_encrypt(MASTER_VALUE, bytes(16))
            options = "--master", FIRST_KEY, "--method", "ecb-encrypt-data", "--input", bytes(16).hex(), "--bits", 128
            assert cluster.error("diversify", *options) == "derivation-failed"


def test_required_sample_refuses_results_of_one_hsm(cluster):
    reconfigure(cluster, resultChecks={"otherKeys": "required", "sample": 1})
    single_part = [encrypt_with_other_key, encrypt_with_session_key]
    right = software_encrypt(MASTER_VALUE, bytes(16))
    with connected(cluster) as cms:
        assert sign_long_input(cms, bytes(16)) == (None, None)
        assert {use(cms, bytes(16))[0] for use in [*single_part, encrypt_in_parts_with_other_key]} == {right}
        with together(failing(cluster, name, ["C_EncryptInit"], 1000) for name in HEALTHY):
            assert {outcome(use, cms, bytes(16)) for use in single_part} == {"DEVICE_ERROR"}
            assert encrypt_in_parts_with_other_key(cms, bytes(16))[0] == b""
            assert encrypt(cms, bytes(16))[0] == right


def test_required_sample_covers_cards_if_master_keys_are_sampled(cluster):
    reconfigure(cluster, resultChecks={"masterKeys": "off", "otherKeys": "required", "sample": 1})
    cluster.cli("credentials", "types", "define", "visitor", "--family", "minidriver")
    cards = {"active": "0A1B2C01", "factory": "0A1B2C02"}
    for key, serial in cards.items():
        cluster.cli("credentials", "register", "visitor", serial, "--card-key", key)

    def statuses():
        path, body = "/v1/credentials/visitor/{}/challenges", {"challenge": bytes(8).hex()}
        return {key: cluster.call(path.format(serial), body)[0] for key, serial in cards.items()}

    assert statuses() == {"active": 200, "factory": 200}
    with together(failing(cluster, name, share=1000) for name in HEALTHY):
        assert statuses() == {"active": 503, "factory": 200}
