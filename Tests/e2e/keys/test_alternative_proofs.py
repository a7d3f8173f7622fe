"""The last HSM releases no result without a proof, and needs neither C_Encrypt nor speed to give one."""

import time

import pytest

from e2e.keys.test_damaged_replicas import HSMS, await_repair, create, damage
from e2e.keys.test_result_checks import software_mac
from e2e.keys.test_unchecked_results import API_CALLS, LABEL, VALUE
from e2e.recovery.installation import key_states, warns
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt
from e2e.vendors.cms import await_exclusion

OTHER = VALUE[::-1]

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))]


def mac(session, key):
    return session.use("Sign", "AES_CMAC", key)


def verify_in_parts(session, key, value):
    # Shorter input would be sent in one piece.
    data = BLOCK * 20_000
    session("C_VerifyInit", Mechanism("AES_CMAC"), key)
    session("C_VerifyUpdate", data)
    session("C_VerifyFinal", software_mac(value, data))


@pytest.mark.parametrize(
    ("fault", "partition"),
    [("0x30", None), ("0x68", "cms"), ("busy", None), pytest.param("freeze", "cms", marks=pytest.mark.long)],
)
def test_only_the_intact_replica_gives_macs_without_encryption(cluster, fault, partition):
    owner = partition and (cluster.add_partition(partition), partition)
    values = create(cluster, ["CMS MK 00", LABEL], owner)
    damage(cluster, ("hsm-a", "CMS MK 00"))
    cluster.cli("endpoints", "drain", "hsm-b", "--yes")
    with cluster.application() as default:
        session = Session(default.module, *owner) if owner else default
        damaged, intact = (session.key(label) for label in values)
        cluster.order("hsm-a", f"C_Encrypt {fault}")
        for _ in range(5):
            assert mac(session, intact) == software_mac(values[LABEL], BLOCK)
            assert outcome(mac, session, damaged) == "DEVICE_ERROR"
            time.sleep(0.3)
    if not owner:
        body = API_CALLS["/v1/keys/sign"]
        assert [cluster.call("/v1/keys/sign", body | {"key": label})[0] for label in values] == [503, 200]
    cluster.order("hsm-a")


@pytest.mark.parametrize(("fault", "partition"), [pytest.param("0x68", None, marks=pytest.mark.long), ("crash", "cms")])
def test_a_replica_that_fails_its_alternative_proofs_is_excluded_and_replaced(cluster, fault, partition):
    def is_excluded():
        assert outcome(mac, session, damaged) == "DEVICE_ERROR"
        return warns(cluster, "hsm-a has a damaged replica")

    def serves():
        results = []
        for _ in range(10):
            outcome(lambda: results.append(mac(session, intact)))
        assert set(results) <= {software_mac(values[LABEL], BLOCK)}
        return len(results) == 10

    owner = partition and (cluster.add_partition(partition), partition)
    values = create(cluster, ["CMS MK 00", LABEL], owner)
    damage(cluster, ("hsm-a", "CMS MK 00"))
    cluster.cli("endpoints", "drain", "hsm-b", "--yes")
    with cluster.application() as default:
        session = Session(default.module, *owner) if owner else default
        damaged, intact = (session.key(label) for label in values)
        cluster.order("hsm-a", f"C_Encrypt {fault}")
        wait_for("MACs without encryption", serves)
        wait_for("the exclusion", is_excluded)
        wait_for("MACs beside the repair", serves)
    assert [key_states(cluster)[label]["replicas"] for label in values] == [["hsm-b"], HSMS]
    cluster.order("hsm-a")
    cluster.cli("endpoints", "enable", "hsm-b")
    if fault == "crash":
        assert "skips C_EncryptInit with CKM_AES_ECB" in cluster.read("node-1/log")
        cluster.script("kill", "node", 1)
        cluster.script("start", "node", 1)
        cluster.await_service()
    await_repair(cluster, "hsm-a", "CMS MK 00", values["CMS MK 00"])


def test_a_key_works_again_when_its_proofs_stop_crashing(cluster):
    def crashes():
        outcome(session.derive, key)
        return cluster.read("node-1/log").count("terminated by signal")

    with cluster.application() as session:
        key = session.create(LABEL, **AES, DERIVE=True, VALUE=VALUE)
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        # Only the proofs use these functions.
        cluster.order("hsm-a", "C_Encrypt crash", "C_Sign crash")
        wait_for("a crash of each proof", lambda: crashes() >= 2)
        cluster.order("hsm-a")
        wait_for("the key", lambda: outcome(session.derive, key) == "OK")
        assert session.derive(key) == software_encrypt(VALUE)
    assert "the proof of a key has crashed the module, and skips C_SignInit" not in cluster.read("node-1/log")


def test_each_function_of_a_key_can_prove_it(cluster):
    with cluster.application() as session:
        deriving = session.create("CMS MK 00", **AES, DERIVE=True, VALUE=VALUE)
        decrypting = session.create("CMS MK 01", **AES, ENCRYPT=True, DECRYPT=True, SIGN=True, VALUE=OTHER)
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        # Until the provider has learnt of that, hsm-b confirms the results, which then need no proof.
        await_exclusion(cluster, "C_DeriveKey", lambda: session.derive(deriving))
        cluster.order("hsm-a", "C_Encrypt 0x80000035")
        assert {session.derive(deriving) for _ in range(5)} == {software_encrypt(VALUE)}
        cluster.order("hsm-a", "C_Encrypt 0x80000035", "C_Sign 0x30")
        assert {session.use("Decrypt", "AES_ECB", decrypting, software_encrypt(OTHER)) for _ in range(5)} == {BLOCK}
        assert outcome(session.derive, deriving) == "DEVICE_ERROR"
        cluster.order("hsm-a")
        assert session.derive(deriving) == software_encrypt(VALUE)


@pytest.mark.parametrize(
    ("fault", "use", "function"), [("0x30", Session.derive, "C_DeriveKey"), ("hang once", Session.encrypt, "C_Encrypt")]
)
def test_an_alternative_proof_finds_a_fault_in_the_function_in_use(cluster, fault, use, function):
    value = create(cluster, [LABEL])[LABEL]
    cluster.cli("endpoints", "drain", "hsm-b", "--yes")
    with cluster.application() as session:
        key = session.key(LABEL)
        cluster.order("hsm-a", f"C_Encrypt {fault}")
        assert mac(session, key) == software_mac(value, BLOCK)
        assert session.derive(key) == software_encrypt(value)
        lasting = [] if "once" in fault else [f"C_Encrypt {fault}"]
        cluster.order("hsm-a", *lasting, f"{function} corrupt")
        assert {outcome(use, session, key) for _ in range(5)} == {"DEVICE_ERROR"}


def test_a_rejection_without_any_proof_needs_two_hsms(cluster):
    def verdicts():
        return {outcome(session.verify, "AES_CMAC", key, BLOCK), outcome(verify_in_parts, session, key, BLOCK)}

    slot = cluster.add_partition("cms")
    with cluster.module() as module:
        session = Session(module, slot, "cms")
        key = session.create(LABEL, **AES, ENCRYPT=True, VERIFY=True, VALUE=VALUE)
        for hsm in HSMS:
            cluster.order(hsm, "C_Encrypt 0x68")
        assert verdicts() == {"SIGNATURE_INVALID"}
        cluster.order("hsm-b", "C_Verify 0x30", "C_VerifyFinal 0x30")
        assert verdicts() == {"DEVICE_ERROR"}


@pytest.mark.parametrize("absence", ["failing", "drained"])
def test_a_call_waits_for_a_late_proof(cluster, absence):
    with cluster.application() as session:
        first = session.create("CMS MK 00", **AES, DERIVE=True, VALUE=VALUE)
        second = session.create("CMS MK 01", **AES, DERIVE=True, VALUE=OTHER)
        cluster.order("hsm-b", "operations 0x30")
        if absence == "drained":
            cluster.cli("endpoints", "drain", "hsm-b", "--yes")
        # Only the proofs use these functions.
        late = "C_Encrypt delay=2200", "C_Sign 0x68"
        cluster.order("hsm-a", *late)
        assert session.derive(first) == software_encrypt(VALUE)
        cluster.order("hsm-a", *late, "C_DeriveKey corrupt")
        assert outcome(session.derive, second) == "DEVICE_ERROR"
        cluster.order("hsm-a")
