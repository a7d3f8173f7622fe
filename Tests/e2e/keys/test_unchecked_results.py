"""While one of two HSMs is absent, a proof of the master key stands in for the comparison."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.keys.test_damaged_replicas import HSMS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism, TokenError, Words
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt

LABEL = "CMS MK 4099"
VALUE = bytes(range(32))
API_CALLS = {
    "/v1/diversifications": {"master": LABEL, "method": "ecb-encrypt-data", "input": BLOCK.hex(), "bits": 128},
    "/v1/keys/sign": {"key": LABEL, "mechanism": "AES_CMAC", "data": BLOCK.hex()},
}
BATCH = [{"master": LABEL, "method": "sp800-108-cmac", "input": f"{number:04x}"} for number in range(40)]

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
            cluster.cli("endpoints", "drain", "hsm-b", "--yes")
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
    cluster.cli("endpoints", "drain", "hsm-b", "--yes")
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
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        # After this, the proofs derive too.
        assert session.derive(key) == software_encrypt(VALUE)
        cluster.order("hsm-a", rule)
        assert {session.encrypt(key) for _ in range(4)} == {software_encrypt(VALUE)}


@pytest.mark.parametrize("case", ["alone", "second-lost", "found-faulty"])
def test_an_open_stream_ends_when_its_hsm_turns_corrupt(cluster, case):
    with cluster.application() as session:
        key = create(session)
        if case != "second-lost":
            cluster.cli("endpoints", "drain", "hsm-b", "--yes")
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


def test_a_multi_part_mac_is_proved_for_its_result_only(cluster):
    with cluster.application() as session:
        key = create(session)
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        before = cluster.calls("hsm-a").count("C_EncryptInit")
        session("C_SignInit", Mechanism("AES_CMAC"), key)
        for _ in range(100):
            session("C_SignUpdate", bytes(1 << 20))
        assert cluster.calls("hsm-a").count("C_EncryptInit") - before < 50
        cluster.order("hsm-a", "results corrupt")
        assert outcome(session, "C_SignFinal", Buffer(16)) == "DEVICE_ERROR"


def healthy_batch(cluster):
    """Creates the master key, and returns the response to BATCH before any fault."""
    with cluster.application() as session:
        create(session)
    cluster.settle()
    right = cluster.call("/v1/diversifications", BATCH)
    assert all("result" in item for item in right[1])
    return right


def in_parts(session, key):
    session("C_EncryptInit", Mechanism("AES_ECB"), key)
    return session("C_EncryptUpdate", BLOCK, Buffer(16)) + session("C_EncryptFinal", Buffer(16))


@pytest.mark.parametrize(
    ("interface", "code"),
    [
        # The short cases cover each interface and each code.
        pytest.param(interface, code, marks=pytest.mark.short if column % 3 == row else pytest.mark.long)
        for row, interface in enumerate(["single-part", "multi-part", "api"])
        for column, code in enumerate(["0x30", "0x68", "0x21", "0xb3", "0xa3"])
    ],
)
def test_an_occasional_error_exempts_no_result_from_its_comparison(cluster, interface, code):
    def result():
        cluster.order("hsm-b", f"C_Sign {code} once", f"C_EncryptUpdate {code} once", f"# {os.urandom(8).hex()}")
        if interface == "api":
            return cluster.call("/v1/keys/sign", API_CALLS["/v1/keys/sign"])[1].get("signature")
        try:
            return in_parts(session, key) if interface == "multi-part" else session.use("Sign", "AES_CMAC", key)
        except TokenError:
            return None

    with cluster.application() as session:
        key = create(session)
        (right,) = {result() for _ in range(20)}
        assert right
        # The proof cannot find this fault, and a known-answer test only if it is already running.
        cluster.order("hsm-a", "vendor no-session-objects", "C_Sign corrupt", "C_EncryptUpdate corrupt")
        assert {result() for _ in range(20)} - {right} == {None}


def test_a_rejection_needs_a_new_proof_once_the_second_hsm_is_absent(cluster):
    with cluster.application() as session:
        key = create(session)
        assert outcome(session.verify, "AES_CMAC", key, BLOCK) == "SIGNATURE_INVALID"
        cluster.order("hsm-b", "operations 0x30")
        cluster.order("hsm-a", "C_Encrypt corrupt")
        assert outcome(session.verify, "AES_CMAC", key, BLOCK) == "DEVICE_ERROR"


def test_a_late_proof_does_not_make_its_hsm_absent(cluster):
    with cluster.application() as session:
        key = create(session)
        # Only the proof encrypts. The other HSM accepts every MAC.
        cluster.order("hsm-b", "C_Encrypt freeze")
        cluster.order("hsm-a", "vendor no-session-objects", "C_Verify 0x0")
        for _ in range(2):
            assert outcome(session.verify, "AES_CMAC", key, BLOCK) == "DEVICE_ERROR"
        cluster.order("hsm-b")


@pytest.mark.cluster(nodes=1, vendors=dict.fromkeys([*HSMS, "hsm-c", "hsm-d"], ""))
def test_every_item_of_a_batch_reaches_the_last_working_hsm(cluster):
    right = healthy_batch(cluster)
    for hsm, fault in {"hsm-b": "0x30", "hsm-c": "freeze", "hsm-d": "0x30"}.items():
        cluster.order(hsm, f"operations {fault}")
    for _ in range(3):
        assert cluster.call("/v1/diversifications", BATCH) == right
    cluster.order("hsm-c")


def test_a_saturated_last_hsm_is_still_proved(cluster):
    with cluster.application() as session:
        key = create(session)
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        cluster.order("hsm-a", "latency 200")
        assert {use(key) for use in [session.encrypt, session.derive] * 3} == {software_encrypt(VALUE)}
        cluster.order("hsm-a", "latency 200", "results corrupt")
        assert {outcome(session.encrypt, key) for _ in range(3)} == {"DEVICE_ERROR"}


def test_a_distant_hsm_that_only_begins_operations_is_absent(cluster):
    with cluster.application() as session:
        key = create(session)
        cluster.order("hsm-b", "C_EncryptInit delay=700", "C_Encrypt freeze")
        # During the first call, nothing shows that the HSM is more than slow.
        outcome(session.encrypt, key)
        assert {session.encrypt(key) for _ in range(3)} == {software_encrypt(VALUE)}
        cluster.order("hsm-b")


def test_an_error_that_takes_most_of_the_deadline_fails_no_later_call(cluster):
    with cluster.application() as session:
        key = create(session)
        right = session.use("Sign", "AES_CMAC", key)
        cluster.order("hsm-b", "latency 1100", "C_Sign 0x30")
        for _ in range(2):
            outcome(session.use, "Sign", "AES_CMAC", key)
        for _ in range(40):
            assert session.use("Sign", "AES_CMAC", key) == right
            time.sleep(0.1)


@pytest.mark.cluster(nodes=3, vendors=dict.fromkeys(HSMS, ""))
def test_a_batch_goes_on_without_an_hsm_whose_module_crashes(cluster):
    right = healthy_batch(cluster)
    cluster.order("hsm-b", "C_Sign crash")
    assert cluster.call("/v1/diversifications", BATCH) == right
    cluster.order("hsm-b")


def test_a_stream_that_finds_both_hsms_busy_does_not_go_on_unchecked(cluster):
    with cluster.application() as session:
        key = create(session)
        for hsm in HSMS:
            cluster.order(hsm, "C_EncryptUpdate busy once")
        before = {hsm: cluster.calls(hsm).count("C_EncryptFinal") for hsm in HSMS}
        assert in_parts(session, key) == software_encrypt(VALUE)
        assert all(cluster.calls(hsm).count("C_EncryptFinal") > before[hsm] for hsm in HSMS)
        cluster.order("hsm-a", "C_EncryptUpdate busy once")
        cluster.order("hsm-b", "C_EncryptUpdate busy")
        assert outcome(in_parts, session, key) == "DEVICE_ERROR"
