"""With default settings and two HSMs, a master key result is unchecked only if the second HSM is absent."""

import os
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.keys.test_result_checks import (
    MASTER_VALUE,
    PARTITION,
    USES,
    connected,
    derive_and_read,
    encrypt,
    encrypt_in_parts,
    encrypt_with_hidden_key,
    wrap_hidden_key_with_rsa,
)
from e2e.support.commands import wait_for
from e2e.support.faults import module_rules, routes_cut
from e2e.support.session import AES, BLOCK, FIRST_KEY, Session, outcome, software_encrypt

SECOND = "hsm-b"
REFUSALS = {"DEVICE_ERROR", "DEVICE_MEMORY"}
DIVERSIFY = "diversify", "--master", FIRST_KEY, "--method", "ecb-encrypt-data", "--input", BLOCK.hex(), "--bits", 128


def prepare(cluster):
    slot = cluster.add_partition(PARTITION)
    with cluster.module() as module:
        session = Session(module, slot, PARTITION)
        for label in FIRST_KEY, "other":
            session.create(label, **AES, **USES, VALUE=MASTER_VALUE)
    cluster.settle()
    return slot


pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, nodes=1, endpoints=["hsm-a", SECOND], faults=True, prepare=prepare),
]


def second_hsm(cluster, *rules):
    return module_rules(cluster, cluster.routes_to(SECOND), rules)


def succeeds(use, cms):
    """False if the call is refused. A wrong result fails the test."""
    results = []
    code = outcome(lambda: results.extend(use(cms, os.urandom(16))))
    assert code in REFUSALS or code == "OK" and results[0] == results[1]
    return code == "OK" and results[0] != b""


@pytest.mark.parametrize(
    ("use", "function"),
    [
        (encrypt, "C_Encrypt"),
        (derive_and_read, "C_DeriveKey"),
        (encrypt_with_hidden_key, "C_Encrypt"),
        (wrap_hidden_key_with_rsa, "C_Encrypt"),
        (encrypt_in_parts, "C_EncryptInit"),
        (encrypt_in_parts, "C_EncryptUpdate"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_result_is_refused_while_the_second_hsm_is_busy(cluster, use, function):
    with connected(cluster) as cms:
        with second_hsm(cluster, f"{function} busy"):
            assert not succeeds(use, cms)
        assert succeeds(use, cms)


@pytest.mark.limit(60)
def test_longest_deadline_is_not_taken_for_time_in_the_queue(cluster):
    environment = cluster.client("patient")
    with open(environment["HSMCLUSTER_PROVIDER_CONF"], "a") as file:
        file.write("deadline-milliseconds = 600000\n")
    with cluster.module(environment) as module:
        session = Session(module, cluster.prepared, PARTITION)
        key = session.key(FIRST_KEY)
        assert {session.encrypt(key) for _ in range(50)} == {software_encrypt(MASTER_VALUE)}


def test_api_refuses_a_result_while_the_second_hsm_is_busy(cluster):
    cluster.cli("credentials", "types", "define", "staff", "--family", "minidriver")
    cluster.cli("credentials", "register", "staff", "0A1B2C3D", "--card-key", "active")
    challenge = "/v1/credentials/staff/0A1B2C3D/challenges", {"challenge": bytes(8).hex()}
    with second_hsm(cluster, "operations busy"):
        status, answer = cluster.call(*challenge)
    assert status == 503 and "busy or slow" in answer["detail"]
    assert cluster.call(*challenge)[0] == 200


def test_hsm_that_works_but_completes_no_call_in_time_is_not_absent(cluster):
    rules = [f"{function} delay=1200" for function in ("C_EncryptInit", "C_Encrypt")]
    with connected(cluster) as cms:
        assert succeeds(encrypt, cms)
        with second_hsm(cluster, *rules):
            assert not any(succeeds(encrypt, cms) for _ in range(2))


def test_hsm_without_room_for_keys_does_not_stop_the_other_for_good(cluster):
    with connected(cluster) as cms, second_hsm(cluster, "C_DeriveKey busy"):
        assert any(succeeds(encrypt, cms) and succeeds(derive_and_read, cms) for _ in range(12))
        assert succeeds(encrypt_with_hidden_key, cms) and succeeds(wrap_hidden_key_with_rsa, cms)


@pytest.mark.parametrize("first", [encrypt, encrypt_in_parts], ids=lambda use: use.__name__)
def test_no_call_fails_when_the_second_hsm_hangs(cluster, first):
    cluster.settle()
    with connected(cluster) as cms:
        assert succeeds(encrypt, cms)
        with routes_cut(cluster, cluster.routes_to(SECOND), silent=True):
            for use in first, derive_and_read, encrypt_with_hidden_key, wrap_hidden_key_with_rsa:
                assert succeeds(use, cms)


def test_api_serves_when_the_second_hsm_hangs(cluster):
    cluster.settle()
    right = cluster.json(*DIVERSIFY)
    with routes_cut(cluster, cluster.routes_to(SECOND), silent=True):
        assert cluster.json(*DIVERSIFY) == right


# The count includes the unchecked results of earlier tests, which may still be reported after this one has started.
@pytest.mark.cluster(shared=False)
def test_saturated_hsm_is_not_absent(cluster):
    """Its queue is longer than the deadline, while the other HSM responds at once."""

    def work(session):
        codes, end = Counter(), time.monotonic() + 7
        while time.monotonic() < end:
            results = []
            codes[outcome(lambda results=results: results.append(session.encrypt(cms.master)))] += 1
            assert results in ([], [software_encrypt(MASTER_VALUE)])
        return codes

    with connected(cluster) as cms:
        with second_hsm(cluster, "capacity 20 4"), ThreadPoolExecutor(60) as pool:
            codes = sum(pool.map(work, [cms.session.another() for _ in range(60)]), Counter())
        assert codes["OK"] and set(codes) <= {"OK", *REFUSALS}
        # The count of this one result shows that all earlier reports have arrived.
        wait_for("a checked result", lambda: succeeds(encrypt, cms))
        with second_hsm(cluster, "C_Encrypt 0x30"):
            assert succeeds(encrypt, cms)
        assert wait_for("the count", lambda: succeeds(encrypt, cms) and unchecked(cluster)) == 1


def unchecked(cluster):
    return cluster.endpoint("hsm-a")["uncheckedResults"]
