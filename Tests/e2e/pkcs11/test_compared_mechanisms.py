"""With the strictest result checks, no deterministic cipher, MAC or key wrap returns a corrupt HSM's result."""

import random

import pytest

from e2e.pkcs11 import table
from e2e.pkcs11.listed import PAYLOAD, PAYLOAD_VALUE, ROOM, Token
from e2e.pkcs11.materials import SECRET_LENGTHS
from e2e.pkcs11.recipes import mechanism, recipe
from e2e.pkcs11.reference import enable_single_des
from e2e.pkcs11.tokens import REJECTED, calls, matching
from e2e.support.cluster import MODULES
from e2e.support.cryptoki import OK, Words
from e2e.support.faults import corrupt
from e2e.support.session import outcome

pytestmark = pytest.mark.needs("token")


def strictest(cluster, configuration):
    enable_single_des(cluster, configuration)
    configuration["resultChecks"] = {"masterKeys": "required", "otherKeys": "required", "sample": 1}


def computation(token, name, function):
    """Returns a function that makes the call, or None if its result is not one that HSMs must agree on."""
    kind, how, data = recipe(name).kind, mechanism(random.Random(name), name), PAYLOAD_VALUE
    is_deterministic = kind in SECRET_LENGTHS or name == "RSA_X_509" and function != "Sign"
    if not is_deterministic or function not in ("Encrypt", "Decrypt", "Sign", "WrapKey"):
        return None
    public, private = token.pair_of(kind)
    if function == "WrapKey":
        inner = token("C_CreateObject", PAYLOAD | {"EXTRACTABLE": True, "VALUE": data}, Words())
        return lambda: token("C_WrapKey", how, public, inner, ROOM)
    if function == "Decrypt":
        data = token.run("Encrypt", how, public, data)
    return lambda: token.run(function, how, public if function == "Encrypt" else private, data)


@pytest.mark.short
@pytest.mark.parametrize("hsm", MODULES)
def test_every_deterministic_mechanism_is_compared(new_cluster, hsm):
    cluster = new_cluster(hsm=hsm, nodes=2, endpoints=["hsm-a", "hsm-b"], key=False, faults=True, change=strictest)
    slot = cluster.add_partition("cards")
    cluster.settle()
    with cluster.module(nodes=[1]) as module:
        token = Token(module, slot)
        assert token.login("cards") == OK
        listed = calls(table.listed(module, slot))
        candidates = {call: computation(token, *call.split()) for call in listed - matching(REJECTED[hsm], listed)}
        work = {call: compute for call, compute in sorted(candidates.items()) if compute}
        assert {"MD5_HMAC Sign", "AES_CBC Decrypt"} <= set(work)
        # Without a quorum, the corrupt HSM stays in service for all mechanisms.
        cluster.script("kill", "node", 2)
        right = {call: compute() for call, compute in work.items()}
        with corrupt(cluster, "hsm-a", ["C_Encrypt", "C_Decrypt", "C_Sign", "C_WrapKey"]):
            assert [call for call, compute in work.items() if outcome(compute) != "DEVICE_ERROR"] == []
        assert {call: compute() for call, compute in work.items()} == right
