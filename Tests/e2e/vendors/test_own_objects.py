"""The objects that the cluster creates for its own use ask no more of an HSM than the application's objects do."""

import pytest

from e2e.support.session import outcome, software_encrypt
from e2e.vendors.cms import BLOCK, connect, direct
from e2e.vendors.test_policies import TWO, hsms

pytestmark = pytest.mark.short


@hsms(dict.fromkeys(TWO, "unique-id"))
def test_public_key_works_beside_an_object_with_its_id(cluster):
    cms = connect(cluster)
    public, private = cms.generate_pair("pair")
    signature = cms.sign(private)
    # This stands for an adopted original, or for the object of another application that uses the public key.
    for name in TWO:
        with direct(cluster, name) as token:
            token.generate("other", ID=b"pair")
    assert outcome(cms.verify, "ECDSA", public, signature) == "OK"
    assert cms.get(public, "ID") == b"pair"


@hsms(TWO | {"hsm-b": "no-rsa3072"})
def test_hsm_without_the_usual_size_of_transport_key_receives_keys(cluster):
    cms, secret = connect(cluster), bytes(range(32))
    key = cms.import_key("key", secret, ENCRYPT=True)
    generated = [cms.generate(f"CMS MK 0{number}", ENCRYPT=True, DERIVE=True) for number in range(1, 5)]
    blocks = list(map(cms.encrypt, generated))
    cluster.cli("endpoints", "drain", "hsm-a", "--yes")
    cluster.order("hsm-a", "C_EncryptInit 0x30")
    assert cms.encrypt(key) == software_encrypt(secret, BLOCK)
    assert list(map(cms.encrypt, generated)) == blocks


@hsms(TWO | {"hsm-b": "no-rsa3072"})
def test_qualify_names_the_transport_key_that_an_hsm_cannot_use(cluster):
    def report(name):
        return cluster.cli("endpoints", "qualify", name, "--key-type=rsa3072").text

    assert "exchange with hsm-a: restricted: no key can be copied to it directly" in report("hsm-b")
    assert "exchange with" not in report("hsm-a")
    assert outcome(connect(cluster).generate, "CMS MK 01", ENCRYPT=True, DERIVE=True) == "OK"
