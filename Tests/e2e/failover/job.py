"""Runs the front ends of the main job, and injects faults and operator actions meanwhile."""

import itertools
import json
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from e2e.failover.front_end import acknowledged_labels
from e2e.failover.workload import CARD_KEY, MASTER_PREFIX, Workload
from e2e.support.actions import KEY_ACTIONS, back_up, insist
from e2e.support.commands import PATIENCE_SECONDS, Failure, wait_for
from e2e.support.faults import FAULTS, HOLD_SECONDS, corrupt, together
from e2e.support.session import FIRST_KEY

# A load rather than a fault: 60 worker processes connect with one certificate.
PREFORK = "prefork-workers"
EVENTS = FAULTS | KEY_ACTIONS


@dataclass
class Period:
    """Lasts until the next one starts."""

    start: float
    name: str
    # Whether a use of a key may fail.
    may_fail: bool = False


class Job:
    def __init__(self, cluster, seed):
        self.cluster, self.rng = cluster, random.Random(seed)
        self.periods = [Period(0, "none")]
        # The seconds from the first wrong master key result of each corrupt HSM until it left service.
        self.detections = []
        # The HSMs take turns, because a front end avoids one for a minute after it has been outvoted.
        self.corruptible = itertools.cycle(self.rng.sample(cluster.endpoints, len(cluster.endpoints)))
        self.workload = Workload.create(cluster)
        self.busy, self.idle = [], None

    # Front ends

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

    @contextmanager
    def running(self, has_backup):
        cluster = self.cluster
        labels = [FIRST_KEY] * self.workload.derives + list(self.workload.master_keys)
        cluster.write("labels", "".join(f"{label}\n" for label in labels))
        cluster.settle()
        self.finish(self.start("install"))
        if has_backup:
            back_up(cluster)
        cluster.settle()
        self.busy = [self.start("busy", site=site) for site in sorted(cluster.sites) or [None, None]]
        self.idle = self.start("idle")
        self.wait_for_keys(len(labels) + 2 * len(self.busy))
        cluster.settle()
        yield
        self.begin("none")
        self.finish(self.start("every_key"))
        for front_end in [*self.busy, self.idle]:
            self.finish(front_end)

    def labels(self):
        return acknowledged_labels(self.cluster.folder)

    def wait_for_keys(self, count):
        wait_for("a new master key", lambda: len(self.labels()) >= count)

    def events(self, last=None):
        lines = self.cluster.read("events").split("\n")[:-1]
        return [json.loads(line) for line in (lines[-last:] if last else lines)]

    def begin(self, name, may_fail=False):
        print(f"fault: {name}")
        self.periods.append(Period(time.monotonic(), name, may_fail))

    # Faults that leave a route to every key

    def serves_alone(self, node):
        status = self.cluster.try_json("status", node=node) or {"endpoints": []}
        seen = [one for endpoint in status["endpoints"] for one in endpoint.get("observedBy", [])]
        return any(one["node"] == node and one["state"] == "in service" for one in seen)

    def endure(self, *names):
        """No use of a key may fail, and the cluster must recover by itself. Several faults begin in the given order."""
        name = " + ".join(names)
        self.begin(name)
        if name == PREFORK:
            self.finish(self.start("prefork"))
            return
        with together(EVENTS[one](self.cluster, self.rng) for one in names):
            known = len(self.labels())
            self.finish(self.start("idle"), self.labels()[-1])
            time.sleep(HOLD_SECONDS)
            if name in ("site-lost", "leader-without-hsms", "rolling-restart"):
                self.wait_for_keys(known + 1)
            if name in ("reboot-without-quorum", "etcd-lost"):
                node = self.cluster.servers[0]
                wait_for(f"node {node} to log in without a quorum", lambda: self.serves_alone(node))
                self.finish(self.start("idle", nodes=[node]), self.labels()[0])
        print(self.labels()[-1], file=self.idle.stdin, flush=True)
        self.cluster.settle()

    # Overlapping faults

    def faults(self, names):
        return together(FAULTS[name](self.cluster, self.rng) for name in names)

    @contextmanager
    def operating(self, name):
        """Runs an operator's action in the background. It may have to wait for the faults to end."""

        def operate(action):
            with action:
                time.sleep(HOLD_SECONDS / 2)

        with ThreadPoolExecutor(1) as pool:
            done = pool.submit(operate, EVENTS[name](self.cluster, random.Random(self.rng.random())))
            yield
            done.result()

    def recover(self):
        """Waits until the cluster and both busy front ends work again."""
        self.cluster.settle()
        since = time.monotonic()

        def working():
            cards = [event for event in self.events(last=200) if "result" in event and event["start"] > since]
            return {card["process"] for card in cards} >= {front_end.pid for front_end in self.busy}

        wait_for("the front ends to recover", working)

    def overlap(self, faults, action):
        self.begin(" + ".join([*faults, action]), may_fail=True)
        with self.operating(action), self.faults(faults):
            time.sleep(1.5 * HOLD_SECONDS)
        self.recover()

    def miscalculate(self, functions, share, faults, action, faults_first):
        """One HSM returns wrong results, until an operator repairs it and returns it to service.

        The other faults begin after its removal, or with `faults_first` before its first wrong result. There may then
        be no majority to outvote it and no quorum to remove it, so the time to its removal is not measured.
        """
        cluster, name = self.cluster, next(self.corruptible)
        parts = [f"{name} corrupts {share / 1000:.0%} of {', '.join(functions)}", *faults, action]
        self.begin(" + ".join(parts), may_fail=True)
        with self.operating(action):
            with ExitStack() as corruption:
                with self.faults(faults if faults_first else []):
                    corruption.enter_context(corrupt(cluster, name, functions, share))
                    time.sleep(HOLD_SECONDS if faults_first else 0)
                removed = self.await_removal(name)
                if not faults_first:
                    self.record_detection(name, removed)
                # A node that has not heard of the removal would go on using the HSM when it is cut off.
                wait_for("all nodes to know", lambda: all(self.is_removed(name, node) for node in cluster.nodes))
                with self.faults([] if faults_first else faults):
                    time.sleep(HOLD_SECONDS)
            insist(cluster, "endpoints", "enable", name)
        self.recover()

    def is_removed(self, name, node=None):
        endpoint = self.cluster.endpoint_status(name, node)
        return bool(endpoint.get("fault")) and endpoint["state"] != "in service"

    def await_removal(self, name):
        wait_for(f"{name} to leave service", lambda: self.is_removed(name))
        return time.monotonic()

    def record_detection(self, name, removed):
        """The wrong result of another key can come first, and then there may be none of a master key."""
        wrong = [one for one in self.cluster.corruptions(name) if self.periods[-1].start < one.time < removed]
        if not wrong:
            raise Failure(f"{name} left service without a wrong result")
        # The label of C_WrapKey is that of a key that is being replicated, and the destination rejects the result.
        computed = [one for one in wrong if one.function != "C_WrapKey"]
        masters = [one for one in computed if one.label.startswith((MASTER_PREFIX, CARD_KEY))]
        self.detections.append(removed - (masters or wrong[-1:])[0].time)
