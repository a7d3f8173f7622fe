"""The node that confirms a drain or its end routes its next call accordingly."""

import pytest

from e2e.keys.test_damaged_replicas import HSMS
from e2e.keys.test_unchecked_results import BATCH, healthy_batch
from e2e.vendors.cms import requests

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=3, vendors=dict.fromkeys(HSMS, ""))]


def test_the_next_api_call_follows_a_drain_and_its_end(cluster):
    def derive():
        assert cluster.call("/v1/diversifications", BATCH, node=node) == right

    right = healthy_batch(cluster)
    for node in (1, 2, 3) * 3:
        # A batch stands out from the cluster's own checks and audit signatures.
        assert cluster.call("/v1/endpoints/hsm-b/drain", {}, node=node)[0] == 200
        assert requests(cluster, "C_Sign", derive) < len(BATCH)
        assert cluster.call("/v1/endpoints/hsm-b/enable", {}, node=node)[0] == 200
        assert requests(cluster, "C_Sign", derive) >= len(BATCH)
