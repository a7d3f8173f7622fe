"""Batches of card key derivations on HSMs that are partly broken."""

import pytest

from e2e.support.faults import module_rules


@pytest.mark.short
@pytest.mark.cluster(nodes=1, faults=True)
def test_a_first_item_that_hangs_leaves_time_for_the_others(cluster):
    # With a key that can sign, the HSM computes the MACs of SP 800-108 with C_Sign.
    master = cluster.json("masterkey", "generate", "--algorithm", "aes128", "--use", "derive,sign", "--yes")["label"]
    hanging = {"master": master, "method": "sp800-108-cmac", "input": "04782E21801D80"}
    other = {"master": master, "method": "ecb-encrypt-data", "input": "00" * 16}
    _, expected = cluster.call("/v1/diversifications", other)
    with module_rules(cluster, cluster.routes, ["C_Sign freeze"]):
        status, items = cluster.call("/v1/diversifications", [hanging, other], headers={"Request-Timeout": "5"})
    assert status == 200, items
    assert [item.get("result", {}).get("kcv") for item in items] == [None, expected["kcv"]]
