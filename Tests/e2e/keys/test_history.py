"""The signed history of a key."""

import json

import pytest

from e2e.vendors.cms import connect


@pytest.mark.long
@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_first_history_is_signed_by_hsms_that_were_still_starting(cluster):
    connect(cluster).generate("web", ENCRYPT=True)
    cluster.script("kill", "node", 1)
    for name in "hsm-a", "hsm-b":
        cluster.order(name, "C_Initialize delay=1500")
    cluster.script("start", "node", 1)
    assert json.loads(cluster.json("keys", "history", "web")["report"])["key"]["label"] == "web"
