"""A partition that floods the HSMs does not starve another."""

import pytest

from e2e.load.model import FIRST_PARTITION, Applications, modelled, network_hsms

QUIET = "quiet"
PROCESSES = 6
FLOODING_CALLERS = 240
QUIET_CALLERS = 24
DISTANCE = 2
SECONDS = 5
# The flood ends with its block.
ENDLESS_SECONDS = 3600

pytestmark = [pytest.mark.long, network_hsms(FIRST_PARTITION, QUIET)]


def succeeded(outcomes):
    return bool(outcomes) and set(outcomes) <= {"OK", "LATE"}


@pytest.mark.parametrize("flood", [["sign", "encrypt", "card"], ["generated_key"]], ids=["operations", "token-keys"])
def test_no_call_fails_while_another_partition_floods(cluster, flood):
    with Applications(cluster, FIRST_PARTITION, PROCESSES) as flooding, modelled(cluster, DISTANCE):
        flooding.begin(flood, 0, ENDLESS_SECONDS, callers=FLOODING_CALLERS)
        # It also connects and logs in during the flood.
        with Applications(cluster, QUIET, 1) as quiet:
            names = "sign", "encrypt", "card", "token_key", "generated_key"
            outcomes = {name: quiet.begin([name], 0, SECONDS, callers=1).outcomes() for name in names}
    print(outcomes)
    assert all(map(succeeded, outcomes.values())), outcomes


def test_partition_gains_little_by_having_more_callers(cluster):
    with (
        Applications(cluster, FIRST_PARTITION, PROCESSES) as flooding,
        Applications(cluster, QUIET, PROCESSES) as quiet,
        modelled(cluster, DISTANCE),
    ):
        flooding.begin(["encrypt"], SECONDS, SECONDS, callers=FLOODING_CALLERS)
        few = quiet.begin(["encrypt"], SECONDS, SECONDS, callers=QUIET_CALLERS).outcomes()
        many = flooding.outcomes()
    print(f"{QUIET_CALLERS} callers: {dict(few)}; {FLOODING_CALLERS} callers: {dict(many)}")
    assert succeeded(few)
    # Each token host divides its own workers, and the quiet processes need not spread over all nodes.
    assert few["OK"] >= (few["OK"] + many["OK"]) / 4
