"""HSMs that are offered twice what they can do still complete nine tenths of their peak."""

import pytest

from e2e.load.model import Applications, modelled, network_hsms

PARTITION = "cms"
PROCESSES = 6
# A signature is one request, so it would need the most threads to overload the same HSMs.
CAPACITIES = {"sign": 50, "encrypt": 100, "card": 100}
# The peak is the better of these numbers of callers. Distant HSMs need more, and on near ones these make calls late.
CALLERS = 36, 72
# The queues reach their full length, and each process sees enough calls expire to recognize an overload.
WARM_UP_SECONDS = 12
SECONDS = 10

pytestmark = [pytest.mark.long, pytest.mark.exclusive, network_hsms(PARTITION)]


def peak_and_overload(cluster, transaction, distance):
    """The outcomes at the peak, and at twice its rate."""
    model = modelled(cluster, distance, CAPACITIES[transaction])
    with Applications(cluster, PARTITION, PROCESSES) as applications, model:

        def run(**load):
            return applications.begin([transaction], WARM_UP_SECONDS, SECONDS, **load).outcomes()

        peak = max((run(callers=callers) for callers in CALLERS), key=lambda outcomes: outcomes["OK"])
        return peak, run(rate=2 * peak["OK"] / SECONDS)


@pytest.mark.parametrize("distance", [0, 100])
@pytest.mark.parametrize("transaction", CAPACITIES)
def test_useful_throughput_holds_at_twice_the_capacity(cluster, transaction, distance):
    peak, overloaded = peak_and_overload(cluster, transaction, distance)
    print(f"{transaction} at {distance} ms: peak {dict(peak)}, overloaded {dict(overloaded)}")
    assert overloaded["OK"] > 0.9 * peak["OK"]
