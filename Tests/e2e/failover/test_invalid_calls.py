"""Invalid calls and failing HSMs are not mistaken for each other."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.makes.calls import compute
from e2e.makes.variants import PAIRS, RSA2048, SECRETS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism
from e2e.support.faults import FAULTS, HOLD_SECONDS
from e2e.support.session import outcome

SHORT_KEY = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_GENERIC_SECRET", "SIGN": True, "SENSITIVE": True}
PSS = Mechanism("RSA_PKCS_PSS", ("CKM_SHA256", "CKG_MGF1_SHA256", 32))


@pytest.mark.long
@pytest.mark.cluster(faults=True)
@pytest.mark.parametrize("fault", ["hsm-failing", "drain-and-enable", "refill"])
def test_invalid_calls_keep_their_errors(cluster, fault):
    def inject():
        with FAULTS[fault](cluster, random.Random(1)):
            time.sleep(HOLD_SECONDS)
        cluster.settle()

    cluster.settle()
    with cluster.application() as session, ThreadPoolExecutor(1) as pool:
        short, rsa = session.create("short", **SHORT_KEY, VALUE=os.urandom(32)), RSA2048.supply(session, TOKEN=False)
        injector, outcomes = pool.submit(inject), set()
        while not injector.done():
            aes = session.aes(TOKEN=False, ENCRYPT=True, EXTRACTABLE=True)
            outcomes.add(
                (
                    outcome(session, "C_EncryptInit", Mechanism("SHA256"), aes),
                    outcome(session, "C_SignInit", Mechanism("SHA512_HMAC"), short),
                    outcome(compute, session, "Sign", PSS, rsa.handle, bytes(20)),
                )
            )
            session("C_DestroyObject", aes)
        injector.result()
    assert outcomes == {("MECHANISM_INVALID", "KEY_SIZE_RANGE", "GENERAL_ERROR")}


@pytest.mark.short
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_key_of_another_type_crashes_no_token_host(cluster):
    hosts = cluster.processes(cluster.nodes[0], "endpoints/")
    with cluster.application() as session:
        for is_stored in False, True:
            aes, rsa, ec = (
                kind.supply(session, TOKEN=is_stored, LABEL=f"{kind.name}-{is_stored}".encode()).handle
                for kind in (SECRETS[0], RSA2048, PAIRS[2])
            )
            dsa, raw = Mechanism("DSA"), Mechanism("RSA_X_509")
            for mechanism, key in (dsa, aes), (dsa, rsa), (dsa, ec), (PSS, aes), (PSS, ec), (raw, ec):
                assert outcome(compute, session, "Sign", mechanism, key, bytes(32)) == "KEY_TYPE_INCONSISTENT"
            assert outcome(compute, session, "Sign", PSS, rsa, bytes(32)) == "OK"
    assert len(hosts) == 2 and cluster.processes(cluster.nodes[0], "endpoints/") == hosts


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_general_error_counts_against_an_hsm_only_for_a_mechanism_that_has_worked(cluster):
    def states(mechanism):
        assert outcome(session.use, "Sign", mechanism, key) == "GENERAL_ERROR"
        time.sleep(0.2)
        return {endpoint["state"] for endpoint in cluster.status()["endpoints"]}

    with cluster.application() as session:
        key = session.aes("mac", SIGN=True)
        # The status remembers a success for three seconds.
        assert [states("ECDSA") for _ in range(25)] == [{"in service"}] * 25
        for _ in range(20):
            session.use("Sign", "AES_CMAC", key)
        for name in "hsm-a", "hsm-b":
            cluster.order(name, "C_Sign 0x5")
        wait_for("a failing HSM", lambda: "failing" in states("AES_CMAC"))


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_unknown_vendor_error_does_not_count_for_a_mechanism_that_has_never_worked(cluster):
    with cluster.application() as session:
        key = session.aes("mac", SIGN=True, ENCRYPT=True)
        for name in "hsm-a", "hsm-b":
            cluster.order(name, "C_Sign 0x80001234")
        for _ in range(25):
            assert outcome(session.use, "Sign", "AES_CMAC", key) != "OK"
            time.sleep(0.2)
            assert {endpoint["state"] for endpoint in cluster.status()["endpoints"]} == {"in service"}
