"""Single DES keys, which exist only as session keys."""

import pytest

from e2e.pkcs11.reference import enable_single_des
from e2e.support.cryptoki import Mechanism, Words


@pytest.mark.short
@pytest.mark.cluster(nodes=1, change=enable_single_des)
def test_generated_key_fails_over(cluster):
    with cluster.application() as session:
        key = session("C_GenerateKey", Mechanism("DES_KEY_GEN"), {"ENCRYPT": True}, Words())
        expected = session.use("Encrypt", "DES_ECB", key)
        for name in cluster.endpoints:
            cluster.script("kill", "tokenhost", name)
            assert session.use("Encrypt", "DES_ECB", key) == expected
            cluster.await_service()
