"""While one of two HSMs is absent, a proof of the master key stands in for the comparison."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.keys.test_damaged_replicas import HSMS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt

LABEL = "CMS MK 4099"
VALUE = bytes(range(32))
API_CALLS = {
    "/v1/diversifications": {"master": LABEL, "method": "ecb-encrypt-data", "input": BLOCK.hex(), "bits": 128},
    "/v1/keys/sign": {"key": LABEL, "mechanism": "AES_CMAC", "data": BLOCK.hex()},
}

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def create(session):
    return session.create(LABEL, **AES, ENCRYPT=True, DERIVE=True, SIGN=True, VERIFY=True, VALUE=VALUE)


@pytest.mark.parametrize(
    ("absence", "partition", "use", "function"),
    [
        ("failing", "cms", Session.encrypt, "C_Encrypt"),
        ("drained", "cms", Session.derive, "C_DeriveKey"),
        ("drained", None, Session.encrypt, "C_Encrypt"),
    ],
)
def test_the_last_hsm_gives_no_wrong_result_when_it_turns_corrupt(cluster, absence, partition, use, function):
    slot = partition and cluster.add_partition(partition)
    with cluster.application() as default:
        session = Session(default.module, slot, partition) if partition else default
        key = create(session)
        cluster.order("hsm-b", "operations 0x30")
        if absence == "drained":
            cluster.cli("endpoints", "drain", "hsm-b")
        for serial in (os.urandom(16) for _ in range(20)):
            assert use(session, key, serial) == software_encrypt(VALUE, serial)
        cluster.order("hsm-a", f"{function} corrupt")
        assert {outcome(use, session, key) for _ in range(5)} == {"DEVICE_ERROR"}


@pytest.mark.parametrize(
    ("path", "fault"),
    [
        ("/v1/diversifications", "C_DeriveKey corrupt"),
        ("/v1/keys/sign", "results corrupt"),
        ("/v1/keys/sign", "C_Sign 0x30"),
    ],
)
def test_the_api_proves_each_result_and_does_not_blame_the_request(cluster, path, fault):
    with cluster.application() as session:
        create(session)
    cluster.cli("endpoints", "drain", "hsm-b")
    assert cluster.call(path, API_CALLS[path])[0] == 200
    cluster.order("hsm-b", "operations 0x30")
    cluster.order("hsm-a", fault)
    assert cluster.call(path, API_CALLS[path])[0] == 503


@pytest.mark.cluster(nodes=3, topology="attached", vendors=dict.fromkeys([*HSMS, "hsm-c"], ""))
def test_the_api_proves_the_last_hsm_through_a_peer(cluster):
    with cluster.application() as session:
        create(session)
    cluster.settle()
    right = {path: cluster.call(path, body) for path, body in API_CALLS.items()}
    assert {status for status, _ in right.values()} == {200}
    for hsm in HSMS:
        cluster.order(hsm, "operations 0x30")
    assert {path: cluster.call(path, body) for path, body in API_CALLS.items()} == right
    cluster.order("hsm-c", "results corrupt")
    # Once hsm-c is found faulty, a call can use up its time on the other two.
    assert {cluster.call(path, body)[0] for path, body in API_CALLS.items()} <= {503, 504}


@pytest.mark.cluster(nodes=3, vendors=dict.fromkeys(HSMS, ""))
def test_an_hsm_with_slow_errors_does_not_count_as_busy(cluster):
    def issue(session):
        # The calls that discover the failure may time out.
        for _ in range(2):
            outcome(session.encrypt, key)
        return {session.encrypt(key) for _ in range(5)}

    with cluster.application() as first, ThreadPoolExecutor(16) as threads:
        key = create(first)
        cluster.settle()
        sessions = [first.another() for _ in range(16)]
        for rules in (["distance 10"], ["distance 10", "latency 700", "operations 0x30"]):
            cluster.order("hsm-b", *rules)
            assert set().union(*threads.map(issue, sessions)) == {software_encrypt(VALUE)}


def test_a_result_is_withheld_if_its_token_host_is_lost_during_the_proof(cluster):
    with cluster.application() as session:
        key = create(session)
        cluster.order("hsm-b", "C_Sign 0x30")
        # Only the proof encrypts.
        cluster.order("hsm-a", "C_Sign corrupt", "C_Encrypt crash")
        assert outcome(session.use, "Sign", "AES_CMAC", key) == "DEVICE_ERROR"


@pytest.mark.parametrize("rule", ["C_DeriveKey busy", "C_DeriveKey 0x30", "distance 100"])
def test_a_full_or_distant_hsm_serves_alone(cluster, rule):
    with cluster.application() as session:
        key = create(session)
        cluster.cli("endpoints", "drain", "hsm-b")
        # After this, the proofs derive too.
        assert session.derive(key) == software_encrypt(VALUE)
        cluster.order("hsm-a", rule)
        assert {session.encrypt(key) for _ in range(4)} == {software_encrypt(VALUE)}


@pytest.mark.parametrize("case", ["alone", "second-lost", "found-faulty"])
def test_an_open_stream_ends_when_its_hsm_turns_corrupt(cluster, case):
    with cluster.application() as session:
        key = create(session)
        if case != "second-lost":
            cluster.cli("endpoints", "drain", "hsm-b")
        session("C_EncryptInit", Mechanism("AES_ECB"), key)
        for _ in range(3):
            assert session("C_EncryptUpdate", BLOCK, Buffer(16)) == software_encrypt(VALUE)
            cluster.order("hsm-b", "C_EncryptInit 0x30", "C_EncryptUpdate 0x30")
        if case == "found-faulty":
            # The proof does not use this function.
            cluster.order("hsm-a", "C_EncryptUpdate corrupt")
            cluster.cli("endpoints", "check", "hsm-a", ok=False)
            wait_for("the fault", lambda: outcome(session.another().encrypt, key) == "DEVICE_ERROR")
            # The key policy is written before the directory, but a token host keeps its copy for 100 ms.
            time.sleep(0.2)
        else:
            cluster.order("hsm-a", "results corrupt")
        assert outcome(session, "C_EncryptUpdate", BLOCK, Buffer(16)) == "DEVICE_ERROR"


def test_a_copy_of_a_master_key_does_not_inherit_its_proof(cluster):
    slot = cluster.add_partition("cms")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        copy = session("C_CopyObject", create(session), {"TOKEN": True, "LABEL": b"copy"}, Words())
        assert session.encrypt(copy) == software_encrypt(VALUE)


def test_invalid_input_costs_no_proof_of_its_own_while_two_hsms_agree(cluster):
    with cluster.application() as session:
        key = create(session)
        before, start = cluster.calls("hsm-a").count("C_EncryptInit"), time.monotonic()
        assert {outcome(session.verify, "AES_CMAC", key, BLOCK) for _ in range(200)} == {"SIGNATURE_INVALID"}
        # A proof lasts for a second, and a known-answer test may run meanwhile.
        assert cluster.calls("hsm-a").count("C_EncryptInit") - before < 50 + time.monotonic() - start


@pytest.mark.parametrize("error", ["0x80000035", "0x30"])
def test_an_error_in_the_proof_alone_fails_no_call(cluster, error):
    with cluster.application() as session:
        key = create(session)
        right = session.use("Sign", "AES_CMAC", key)
        cluster.cli("endpoints", "drain", "hsm-b")
        cluster.order("hsm-a", f"C_Encrypt {error}")
        for _ in range(8):
            assert session.use("Sign", "AES_CMAC", key) == right
            time.sleep(0.3)


def test_a_multi_part_mac_is_proved_for_its_result_only(cluster):
    with cluster.application() as session:
        key = create(session)
        cluster.cli("endpoints", "drain", "hsm-b")
        before = cluster.calls("hsm-a").count("C_EncryptInit")
        session("C_SignInit", Mechanism("AES_CMAC"), key)
        for _ in range(100):
            session("C_SignUpdate", bytes(1 << 20))
        assert cluster.calls("hsm-a").count("C_EncryptInit") - before < 50
        cluster.order("hsm-a", "results corrupt")
        assert outcome(session, "C_SignFinal", Buffer(16)) == "DEVICE_ERROR"
