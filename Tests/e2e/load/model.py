"""A cluster with three modelled network HSMs, and the processes that load them."""

import json
import subprocess
import time
from collections import Counter
from contextlib import contextmanager

import pytest

from e2e.load.application import Order, create_keys
from e2e.vendors.cms import Application

HSMS = "hsm-a", "hsm-b", "hsm-c"
# Requests a second for each HSM, so few that the processors are no limit.
CAPACITY = 100
# It has slot 1, and exists from the start.
FIRST_PARTITION = "default"


def share_capacity(cluster, configuration):
    for endpoint in configuration["endpoints"]:
        endpoint["environment"]["FAULTY_MODULE_SHARED"] = str(cluster.folder / f"{endpoint['name']}.capacity")


def add_partition_with_keys(cluster, name):
    if name == FIRST_PARTITION:
        slot = 1
        cluster.add_user(name, "--partition", name)
    else:
        slot = cluster.add_partition(name)
    with cluster.module() as module:
        create_keys(Application(module, slot, name))
    return slot


def network_hsms(*partitions, **settings):
    """The `cluster` marker. Cluster.prepared maps the partitions to their slots."""

    def prepare(cluster):
        return {name: add_partition_with_keys(cluster, name) for name in partitions}

    settings |= {"vendors": dict.fromkeys(HSMS, ""), "awkward": False, "change": share_capacity, "prepare": prepare}
    return pytest.mark.cluster(**settings)


@contextmanager
def modelled(cluster, distance, capacity=CAPACITY):
    """Every call of the module takes `distance` milliseconds, besides its turn on the HSM."""
    for name in HSMS:
        cluster.order(name, f"distance {distance}", f"capacity {capacity} 1")
    try:
        yield
    finally:
        for name in HSMS:
            cluster.order(name)


class Applications:
    """Processes that are logged in to one partition until the block ends."""

    def __init__(self, cluster, partition, count):
        options = {"environment": cluster.client(partition), "stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        arguments = "e2e.load.application", cluster.prepared[partition], partition
        self.children = [cluster.spawn(*arguments, **options) for _ in range(count)]

    def __enter__(self):
        self.outcomes()
        return self

    def __exit__(self, *_):
        for child in self.children:
            child.kill()
            child.communicate()

    def begin(self, transactions, warm_up, seconds, callers=0, rate=0):
        """Divides the callers and the rate among the processes."""
        count, start = len(self.children), time.monotonic() + warm_up
        for number, child in enumerate(self.children):
            order = Order(transactions, start, start + seconds, len(range(number, callers, count)), rate / count)
            print(json.dumps(order), file=child.stdin, flush=True)
        return self

    def outcomes(self):
        """Waits until all transactions have ended."""
        lines = [child.stdout.readline() for child in self.children]
        assert all(lines), "an application has failed"
        return sum((Counter(json.loads(line)) for line in lines), Counter())
