"""An invalid call keeps its own error while one of several identical HSMs is unavailable."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.makes.calls import compute
from e2e.makes.variants import RSA2048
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
