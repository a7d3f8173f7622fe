"""Two remote CMS front ends create master keys, derive card keys and use known keys in three partitions.

Every test requires 0 wrong results and no label twice. Under one fault or two partial failures at a time, no use of a
key may fail; -s shows the longest stall for each. Under other overlapping faults, a use may fail, and a corrupt HSM
must leave service in time.
"""

import itertools
import time
from collections import Counter
from contextlib import contextmanager

import pytest

from e2e.failover.job import EVENTS, PREFORK, Job
from e2e.failover.verdict import problems, stall_table
from e2e.support.actions import KEY_ACTIONS
from e2e.support.cluster import MODULES, TOPOLOGIES
from e2e.support.commands import Failure
from e2e.support.faults import DISKS, applicable, recover_by_force

pytestmark = pytest.mark.needs("control_plane", "token")

# Overlapping faults have one from each group, in this order: only those of the first need a quorum to begin.
GROUPS = [
    ["node-killed", "leader-killed", "leader-paused", "first-node-silent", "site-lost", "token-host-paused"],
    [
        *("hsm-restarted", "hsm-silent", "hsm-failing", "hsm-reconnected", "hsm-renumbered"),
        *("hsm-link-reset", "hsm-link-silent", "node-without-hsms", "token-host-killed"),
    ],
    ["client-link-reset", "client-link-silent", "peer-link-reset", "peer-link-silent"],
]
# Parts that are alive but broken. An application's pause comes last, so that the other fault is in effect during it.
PARTIAL_FAILURES = ["obsolete-node", *DISKS, "hsm-failing", "hsm-slow", "applications-paused"]
ACTIONS = ["drain-and-enable", "refill", *KEY_ACTIONS]


def checking(mode):
    """Also requires two HSMs for every result of other keys, because the test accepts no wrong one."""
    checks = {"masterKeys": mode, "otherKeys": "required", "sample": 1}
    return lambda _, configuration: configuration.update(resultChecks=checks)


@contextmanager
def checked_job(cluster, seed, has_backup=True):
    job, interruptions = Job(cluster, seed), []
    try:
        with job.running(has_backup):
            yield job
    except Failure as failure:
        print(failure)
        interruptions.append(failure)
    print(f"\nLongest stalls, topology {cluster.settings.topology}:\n\n{stall_table(job)}")
    found = problems(job) | {"interruptions of the job": interruptions}
    for name, examples in found.items():
        print(f"{len(examples)} {name}")
        for text, count in Counter(map(str, examples)).most_common(20):
            print(f"    {count} x {text}")
    assert [name for name, examples in found.items() if examples] == []


def shuffled(rng, items):
    """Yields each item once in random order, again and again."""
    while True:
        yield from rng.sample(items, len(items))


@pytest.mark.short
def test_front_ends_survive(new_cluster, pytestconfig):
    cluster = new_cluster(faults=True, topology="attached", change=checking("preferred"))
    with checked_job(cluster, pytestconfig.option.seed, has_backup=False) as job:
        job.endure("node-killed")
        job.miscalculate(["results"], 1000, ["hsm-renumbered", "client-link-reset"], "move", faults_first=False)


# Each step of the job has its own limit of a few minutes.
@pytest.mark.long
@pytest.mark.limit(2400)
@pytest.mark.parametrize(
    ("topology", "control_plane"), [*((topology, "builtin") for topology in TOPOLOGIES), ("shared", "etcd")]
)
def test_front_ends_survive_every_fault(new_cluster, topology, control_plane, pytestconfig):
    options, prepare = pytestconfig.option, recover_by_force if control_plane == "builtin" else None
    cluster = new_cluster(faults=True, topology=topology, control_plane=control_plane, prepare=prepare)
    with checked_job(cluster, options.seed) as job:
        for name in applicable(cluster, options.faults or [*EVENTS, PREFORK]):
            job.endure(name)


@pytest.mark.long
@pytest.mark.limit(2400)
def test_one_site_fails_just_after_the_other_has_returned(new_cluster, pytestconfig):
    """The front ends have not yet connected to the node that returned, or heard that its HSMs are in service."""
    cluster = new_cluster(faults=True, topology="two-sites")
    with checked_job(cluster, pytestconfig.option.seed, has_backup=False) as job:
        for name in ["leader-killed", "leader-paused"] * 3:
            job.endure("site-lost")
            job.endure(name)


@pytest.mark.long
@pytest.mark.limit(1200)
def test_a_node_stops_serving_because_it_cannot_apply_a_withdrawal(new_cluster, pytestconfig):
    cluster = new_cluster(faults=True, topology="attached")
    with checked_job(cluster, pytestconfig.option.seed) as job:
        job.endure("disk-full", "move")
        job.endure("disk-stalled", "delete-and-undelete")


@pytest.mark.long
@pytest.mark.limit(2400)
def test_two_partial_failures_at_a_time(new_cluster, pytestconfig):
    """Each HSM is attached to one node, so that a problem of a node is also one of an HSM."""
    cluster = new_cluster(faults=True, topology="attached", prepare=recover_by_force)
    with checked_job(cluster, pytestconfig.option.seed) as job:
        names = pytestconfig.option.faults or PARTIAL_FAILURES
        for pair in [*itertools.combinations(names, 2), *((name, name) for name in names if name in DISKS)]:
            job.endure(*pair)


# Each topology and each HSM occurs with both settings.
@pytest.mark.long
@pytest.mark.limit(None)
@pytest.mark.parametrize(
    ("hsm", "topology", "mode"),
    [
        (hsm, topology, ("required", "preferred")[(row + column) % 2])
        for row, hsm in enumerate(MODULES)
        for column, topology in enumerate(TOPOLOGIES)
    ],
)
def test_overlapping_faults(new_cluster, hsm, topology, mode, pytestconfig):
    """Every third round has a corrupt HSM, starting with the first."""
    cluster = new_cluster(faults=True, topology=topology, hsm=hsm, change=checking(mode))
    with checked_job(cluster, f"{pytestconfig.option.seed} {hsm} {topology}") as job:
        rng, end = job.rng, time.monotonic() + pytestconfig.option.job_seconds
        faults = zip(*(shuffled(rng, applicable(cluster, group)) for group in GROUPS), strict=True)
        actions = shuffled(rng, applicable(cluster, ACTIONS))
        # An action on an endpoint could return the corrupt HSM to service.
        key_actions = shuffled(rng, list(KEY_ACTIONS))
        functions = ["results", "C_Encrypt", *(["C_DeriveKey", "C_GetAttributeValue"] * job.workload.derives)]
        corruptions = shuffled(rng, list(itertools.product(functions, [1000, 200])))
        # With `preferred`, the results of the only reachable HSM are used unchecked.
        orders = itertools.cycle([False, mode == "required"])
        for count in itertools.count():
            if count % 3 == 0:
                function, share = next(corruptions)
                job.miscalculate([function], share, next(faults), next(key_actions), faults_first=next(orders))
            else:
                job.overlap(next(faults), next(actions))
            if time.monotonic() > end:
                break
