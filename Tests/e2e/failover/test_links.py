"""When a cluster can lose its next node. Rolling restarts and every test with consecutive faults depend on this."""

import pytest

from e2e.support.cluster import has_condition
from e2e.support.commands import wait_for
from e2e.support.faults import peers_cut, powered_off
from e2e.support.health import is_linked

pytestmark = pytest.mark.short


@pytest.mark.cluster(faults=True)
def test_the_leader_can_be_lost_once_the_followers_are_linked(cluster):
    leader = cluster.leader()
    first, second = (node for node in cluster.nodes if node != leader)

    def status_with_the_link_down():
        status = cluster.status(first)
        return has_condition(status, "link-down") and status

    with peers_cut(cluster, [first], [second], silent=False):
        assert not is_linked(wait_for("the broken link", status_with_the_link_down))
    cluster.settle()
    with powered_off(cluster, [leader]):
        assert cluster.generate()["label"] == "CMS MK 4100"
