"""Clusters of two or three HSMs whose quirks the fault module chooses from a seed.

`qualify` and status must predict what works, whatever one HSM with the key can do must succeed through the cluster,
and no object may leak. A failing seed prints its quirks and violations; repeat it with --seed N --seeds 1.
"""

import contextlib
import random

import pytest

from e2e.makes.alone import measure
from e2e.makes.scenario import Scenario
from e2e.makes.tokens import SESSIONS
from e2e.makes.variants import MASTER, PAIRS, RSA2048, SECRETS
from e2e.support.cryptoki import TokenError

NAMES = ["hsm-a", "hsm-b", "hsm-c"]
SHORT_SEEDS, LONG_SEEDS = 3, 200


def pytest_generate_tests(metafunc):
    options, seeds = metafunc.config.option, []
    for count in range(options.seeds or SHORT_SEEDS + LONG_SEEDS):
        length = pytest.mark.short if count < SHORT_SEEDS else pytest.mark.long
        seeds.append(pytest.param(options.seed + count, marks=[length, pytest.mark.xdist_group(f"makes-{count}")]))
    metafunc.parametrize("seed", seeds)


@contextlib.contextmanager
def slow_prime_searches(scenario):
    """A call exceeds its deadline if the cluster generates an RSA key in the background."""
    for name in scenario.names if RSA2048 in scenario.variants else ():
        scenario.cluster.order(name, "prime-search 2500")
    yield
    for name in scenario.names:
        scenario.cluster.order(name)


def work(scenario, qualifies_first):
    if qualifies_first:
        scenario.qualify()
    with slow_prime_searches(scenario):
        scenario.create_keys()
        scenario.use_keys()
    scenario.qualify()
    scenario.check_predictions()


def run(scenario, late, qualifies_first):
    scenario.await_service()
    scenario.cluster.json("key-stores", "add", "HSM")
    with scenario.cluster.application() as scenario.session:
        scenario.phase = "qualified" if qualifies_first else "unqualified"
        work(scenario, qualifies_first)
        if late:
            scenario.phase = f"{late} added"
            scenario.add(late)
            work(scenario, qualifies_first)
        scenario.phase = "end"
        scenario.check_leaks()


@pytest.mark.limit(600)
def test_unlike_hsms(new_cluster, seed):
    rng = random.Random(seed)
    # Any three consecutive seeds cover the three layouts and both orders.
    first, late = [(NAMES[:2], None), (NAMES, None), (NAMES[:2], NAMES[2])][seed % 3]
    qualifies_first = seed % 2 == 1
    variants = [MASTER, rng.choice(SECRETS), rng.choice(PAIRS)]
    seeds = {name: 10 * seed + number for number, name in enumerate(NAMES) if name in (*first, late)}
    # Generating a transport key is slow, so most tokens come with one.
    empty = [name for name in seeds if rng.random() < 0.05]

    def change(cluster, configuration):
        del configuration["endpoints"][len(first) :]
        for endpoint in configuration["endpoints"]:
            endpoint["sessions"] = SESSIONS
        for name in empty:
            cluster.create_token(name)

    # With reused handles, each new object makes the module read all others.
    awkward = rng.random() < 0.1
    cluster = new_cluster(nodes=1, vendors=dict.fromkeys(NAMES, ""), quirks=seeds, change=change, awkward=awkward)
    scenario = Scenario(cluster, measure(cluster, seeds, variants), variants)
    lines = [f"seed {seed}: {', '.join(variant.name for variant in variants)}"]
    lines += [f"{name} (quirks {make.seed}): {' '.join(sorted(make.quirks))}" for name, make in scenario.makes.items()]
    print(*lines, sep="\n")
    try:
        run(scenario, late, qualifies_first)
    except (AssertionError, TokenError) as error:
        scenario.violate("cannot continue", str(error))
    print(dict(scenario.counts))
    if scenario.violations:
        lines += [f"{what}: {'; '.join(details)}" for what, details in scenario.violations.items()]
        pytest.fail("\n".join(lines), pytrace=False)
