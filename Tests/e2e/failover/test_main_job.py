"""Two remote CMS front ends import and generate master keys and derive card keys, under one fault at a time.

Requires 0 failed uses of a key, 0 wrong results and no label twice. Prints the longest stall per kind of fault as a
Markdown table, which -s shows.
"""

import itertools
import json
import random
import subprocess
import time
from collections import Counter

import pytest

from e2e.failover.front_end import acknowledged_labels
from e2e.failover.verdict import problems, stall_table
from e2e.support.cluster import TOPOLOGIES
from e2e.support.commands import PATIENCE_SECONDS, Failure, wait_for
from e2e.support.faults import FAULTS, HOLD_SECONDS, applicable
from e2e.support.session import FIRST_KEY

# A load rather than a fault: 60 worker processes connect with one certificate.
PREFORK = "prefork-workers"


class Job:
    def __init__(self, cluster, seed):
        self.cluster, self.rng = cluster, random.Random(seed)
        self.periods = [(0, "none")]
        (cluster.folder / "labels").write_text(FIRST_KEY + "\n")
        self.busy = [self.start("busy", site=site) for site in sorted(cluster.sites) or [None, None]]
        self.idle = self.start("idle")

    def start(self, mode, **settings):
        environment = self.cluster.client(f"front-end-{len(self.cluster.children)}", **settings)
        return self.cluster.spawn("e2e.failover.front_end", mode, environment=environment, stdin=subprocess.PIPE)

    @staticmethod
    def finish(front_end, text=None):
        try:
            front_end.communicate(text, timeout=PATIENCE_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failure("a front end hangs") from None
        if front_end.returncode != 0:
            raise Failure(f"a front end exited with {front_end.returncode}")

    def labels(self):
        return acknowledged_labels(self.cluster.folder)

    def wait_for_keys(self, count):
        wait_for("a new master key", lambda: len(self.labels()) >= count)

    def serves_alone(self, node):
        status = self.cluster.try_json("status", node=node) or {"endpoints": []}
        seen = [one for endpoint in status["endpoints"] for one in endpoint.get("observedBy", [])]
        return any(one["node"] == node and one["state"] == "in service" for one in seen)

    def endure(self, name):
        print(f"fault: {name}")
        self.periods.append((time.monotonic(), name))
        if name == PREFORK:
            self.finish(self.start("prefork"))
            return
        with FAULTS[name](self.cluster, self.rng):
            known = len(self.labels())
            self.finish(self.start("idle"), self.labels()[-1])
            time.sleep(HOLD_SECONDS)
            if name in ("site-lost", "leader-without-hsms", "rolling-restart"):
                self.wait_for_keys(known + 1)
            if name in ("reboot-without-quorum", "etcd-lost"):
                node = self.cluster.servers[0]
                wait_for(f"node {node} to log in without a quorum", lambda: self.serves_alone(node))
                self.finish(self.start("idle", nodes=[node]), FIRST_KEY)
        print(self.labels()[-1], file=self.idle.stdin, flush=True)
        self.cluster.settle()

    def run(self, names, seconds):
        end = time.monotonic() + seconds
        self.wait_for_keys(1 + 2 * len(self.busy))
        self.cluster.settle()
        for count, name in enumerate(itertools.cycle(names)):
            if count >= len(names) and time.monotonic() > end:
                break
            self.endure(name)
        for front_end in [*self.busy, self.idle]:
            self.finish(front_end)

    def events(self):
        events = [json.loads(line) for line in (self.cluster.folder / "events").read_text().splitlines()]
        for event in events:
            event["fault"] = next(name for start, name in reversed(self.periods) if start <= event["end"])
        return events


def check_job(cluster, faults, seconds, seed):
    """Every fault happens once, however few the seconds."""
    job, interruptions = Job(cluster, seed), []
    try:
        job.run(applicable(cluster, faults), seconds)
    except Failure as failure:
        interruptions.append(failure)
    listed = wait_for("the list of master keys", lambda: cluster.try_json("masterkey", "list"))
    cluster.stop()
    events = job.events()
    print(f"\nLongest stalls, topology {cluster.settings.topology}:\n\n{stall_table(events, job.periods)}")
    found = problems(cluster, events, [key["label"] for key in listed if key["state"] != "failed"])
    found["interruptions of the job"] = interruptions
    for name, examples in found.items():
        print(f"{len(examples)} {name}")
        for text, count in Counter(map(str, examples)).most_common(20):
            print(f"    {count} x {text}")
    assert [name for name, examples in found.items() if examples] == []


@pytest.mark.short
@pytest.mark.limit(420)
@pytest.mark.parametrize(
    ("topology", "faults"),
    [("shared", "leader-without-hsms,first-node-silent"), ("attached", "node-killed"), ("two-sites", "site-lost")],
)
def test_front_ends_survive(new_cluster, topology, faults, pytestconfig):
    check_job(new_cluster(faults=True, topology=topology), faults.split(","), 0, pytestconfig.option.seed)


# Each step of the job has its own limit of a few minutes.
@pytest.mark.long
@pytest.mark.limit(1800)
@pytest.mark.parametrize(
    ("topology", "control_plane"), [*((topology, "builtin") for topology in TOPOLOGIES), ("shared", "etcd")]
)
def test_front_ends_survive_every_fault(new_cluster, topology, control_plane, pytestconfig):
    options, cluster = pytestconfig.option, new_cluster(faults=True, topology=topology, control_plane=control_plane)
    check_job(cluster, options.faults or [*FAULTS, PREFORK], options.job_seconds, options.seed)
