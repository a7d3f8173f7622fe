"""Token keys are created on HSMs that reject some calls because of their load, or that fail one function."""

from itertools import product

import pytest

from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, software_encrypt
from e2e.vendors.cms import BLOCK, STORED, connect
from e2e.vendors.test_policies import THREE, TWO, hsms

pytestmark = pytest.mark.short


@hsms(TWO)
def test_overloaded_hsm_is_not_called_full(cluster):
    cms = connect(cluster)
    for name in TWO:
        cluster.order(name, "operations busy every=2")
    key = cms.import_key("imported", BLOCK, ENCRYPT=True)
    cms.generate("generated", ENCRYPT=True)
    assert "did not finish" not in cluster.cli("endpoints", "qualify", "hsm-a", "--key-type=aes256").text
    for name in TWO:
        cluster.order(name)
    assert cms.encrypt(key) == software_encrypt(BLOCK, BLOCK)
    assert "is full" not in cluster.read("node-1/log")


@hsms(THREE)
def test_derived_token_key_leaves_an_hsm_that_fails_to_wrap(cluster):
    cms = connect(cluster)
    base = cms.import_key("base", BLOCK, DERIVE=True)
    how, template = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, 16)), AES | STORED | {"VALUE_LEN": 16, "ENCRYPT": True}
    expected = software_encrypt(software_encrypt(BLOCK, BLOCK), BLOCK)
    for name, error in product(THREE, ["0x5", "0x6"]):
        cluster.order(name, f"C_WrapKey {error}")
        for _ in range(3):
            assert cms.encrypt(cms("C_DeriveKey", how, base, template, Words())) == expected
        cluster.order(name)
    assert "does not unwrap" not in cluster.read("node-1/log")
