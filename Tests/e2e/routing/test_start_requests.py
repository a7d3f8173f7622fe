"""A new application costs the HSMs no more than its first operation."""

import pytest

from e2e.routing.costs import assert_within
from e2e.routing.test_requests import counted
from e2e.vendors.cms import Application

STARTS = 12

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(("hsm-a", "hsm-b"), ""))]


def test_a_start_with_a_login_a_search_and_a_signature_is_one_request(cluster):
    def start_all():
        for _ in range(STARTS):
            with cluster.application(kind=Application) as cms:
                assert len(cms.sign(cms.key("signer", CLASS="CKO_PRIVATE_KEY"))) == 64

    with cluster.application(kind=Application) as cms:
        cms.generate_pair("signer")
    assert_within({"start": 1}, lambda: {"start": round(counted(cluster, start_all).total() / STARTS)})
