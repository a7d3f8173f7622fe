"""Private data objects beside an HSM that cannot get the storage key."""

import pytest

from e2e.support.cryptoki import Words
from e2e.support.session import outcome
from e2e.vendors.cms import connect
from e2e.vendors.test_policies import TWO, hsms
from e2e.vendors.test_workflow import PRIVATE_DATA


@pytest.mark.short
@hsms(TWO | {"hsm-c": "nethsm"})
def test_an_hsm_without_the_storage_key_is_not_waited_for(cluster):
    def store():
        return cms("C_CreateObject", PRIVATE_DATA, Words())

    def searches():
        return cluster.calls("hsm-c").count("C_FindObjectsInit")

    cms = connect(cluster)
    first = store()
    for name in TWO:
        cluster.order(name, "operations 0x30")
    before = searches()
    assert [outcome(store), outcome(cms.get, first, "VALUE")] == ["DEVICE_ERROR"] * 2
    for name in TWO:
        cluster.order(name)
    assert {cms.get(store(), "VALUE") for _ in range(10)} == {b"private"}
    # Polling would cost thousands.
    assert searches() - before < 200
