"""The labels and copies of session objects, which have other labels on the HSMs."""

import pytest

from e2e.support.cryptoki import Words
from e2e.support.session import AES, BLOCK, KEY_GENERATION, outcome
from e2e.vendors.cms import connect
from e2e.vendors.test_policies import TWO, hsms


@pytest.mark.short
@hsms(TWO)
def test_session_keys_keep_their_labels(cluster):
    cms, template = connect(cluster), {"TOKEN": False, "ENCRYPT": True}
    named, unnamed = cms.aes("mine", **template), cms("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16}, Words())
    assert [cms.get(key, "LABEL") for key in (named, unnamed)] == [b"mine", b""]
    cms("C_SetAttributeValue", named, {"LABEL": b"renamed", "ID": b"7"})
    copies = [cms("C_CopyObject", named, changes, Words()) for changes in ({"DECRYPT": False}, {"LABEL": b"copy"})]
    names = [(cms.get(key, "LABEL"), cms.get(key, "ID")) for key in [named, *copies]]
    assert names == [(b"renamed", b"7"), (b"renamed", b"7"), (b"copy", b"7")]
    copies.append(cms("C_CopyObject", named, {"MODIFIABLE": False}, Words()))
    copies.append(cms("C_CopyObject", copies[-1], {}, Words()))
    assert (cms.get(copies[-1], "LABEL"), cms.get(copies[-1], "MODIFIABLE")) == (b"renamed", b"\0")
    assert len({cms.encrypt(key) for key in [named, *copies]}) == 1


@pytest.mark.short
@pytest.mark.parametrize(
    "error",
    [
        pytest.param("ACTION_PROHIBITED", marks=hsms({"hsm-a": "wolf"}, key=False)),
        pytest.param("FUNCTION_NOT_SUPPORTED", marks=hsms({"hsm-a": "aws"})),
    ],
)
def test_impossible_copy_into_a_token_key_is_no_device_error(cluster, error):
    cluster.await_service()
    with cluster.application() as session:
        key = session("C_CreateObject", AES | {"VALUE": BLOCK, "ENCRYPT": True, "EXTRACTABLE": True}, Words())
        assert outcome(session, "C_CopyObject", key, {"TOKEN": True}, Words()) == error
