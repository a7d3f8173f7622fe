"""Checks that an outage of the only HSMs with a key or a mechanism is not reported as a fault of the call."""

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Buffer, Mechanism
from e2e.support.faults import routes_cut, together
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt

PARTITION = "cms"
VALUE, IV = bytes(range(32)), bytes(12)


def give_gmac_to_one_hsm(_, configuration):
    for endpoint in configuration["endpoints"]:
        if endpoint["name"] == "hsm-a":
            endpoint["environment"]["FAULTY_MODULE_GMAC"] = "1"


@pytest.mark.short
@pytest.mark.cluster(faults=True, change=give_gmac_to_one_hsm)
def test_an_outage_is_a_device_error(cluster):
    slot = cluster.add_partition(PARTITION)
    with cluster.module() as module:
        session = Session(module, slot, PARTITION)

        def create(label):
            return session.create(label, **AES, ENCRYPT=True, SIGN=True, DERIVE=True, VALUE=VALUE)

        def gmac():
            session("C_SignInit", Mechanism("AES_GMAC", IV), everywhere)
            assert session("C_Sign", BLOCK, Buffer(16)) == AESGCM(VALUE).encrypt(IV, b"", BLOCK)

        def encrypt():
            assert session.encrypt(missed) == software_encrypt(VALUE)

        def in_service():
            return [one["name"] for one in cluster.json("endpoints", "list") if one["inService"]]

        def mechanism_count():
            return len(module.require("C_GetMechanismList", slot, Buffer(256, 8)))

        everywhere = create("everywhere")
        cluster.settle()
        listed = mechanism_count()
        cluster.cli("endpoints", "drain", "hsm-c")
        missed = create("missed by hsm-c")
        gmac()
        encrypt()
        with together(routes_cut(cluster, cluster.routes_to(name), silent=False) for name in ("hsm-a", "hsm-b")):
            cluster.cli("endpoints", "enable", "hsm-c")
            wait_for("the outage", lambda: in_service() == ["hsm-c"])
            wait_for("a list without GMAC", lambda: mechanism_count() < listed)
            wait_for("the provider to use hsm-c", lambda: outcome(session.encrypt, everywhere) == "OK")
            assert (outcome(gmac), outcome(encrypt)) == ("DEVICE_ERROR", "DEVICE_ERROR")
        wait_for("the end of the outage", lambda: outcome(gmac) == outcome(encrypt) == "OK")
