"""A change that may still be applied never ends with a definite error."""

import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.support.commands import eventually, wait_for
from e2e.support.faults import module_rules, powered_off

GENERATE = "master-keys", "generate", "--type", "aes256", "--yes", "--request-id"


@pytest.mark.short
@pytest.mark.cluster(faults=True)
def test_only_a_change_that_no_leader_accepted_fails_for_lack_of_quorum(cluster):
    leader = cluster.leader()
    waiting, background, late = (str(uuid.uuid4()) for _ in range(3))

    def requests():
        status, keys = cluster.call("/v1/master-keys", node=leader)
        return {key["requestID"] for key in keys} if status == 200 else set()

    expected = wait_for("the first key", requests) | {waiting, background}
    # The HSMs hold up both generations until the quorum is lost.
    with ThreadPoolExecutor() as pool, module_rules(cluster, cluster.routes, ["C_GenerateKey freeze"]):
        command = pool.submit(cluster.cli, *GENERATE, waiting, node=leader, ok=False)
        headers = {"Idempotency-Key": background, "Prefer": "respond-async"}
        assert cluster.call("/v1/master-keys", {"algorithm": "aes256"}, node=leader, headers=headers)[0] == 202
        eventually(requests, expected)
        with powered_off(cluster, [node for node in cluster.nodes if node != leader]):
            assert command.result().returncode == 4, command.result().text
            assert cluster.call(f"/v1/operations/{background}", node=leader)[1].get("state") != "failed"
            assert cluster.cli(*GENERATE, late, node=leader, ok=False).returncode == 3
    eventually(requests, expected)
