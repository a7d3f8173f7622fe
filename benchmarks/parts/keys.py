"""What the number of keys costs on distant HSMs."""

import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from parts.fixtures import Options, cpu_seconds, e2e, fill, in_memory
from parts.section import Section, Table, figure

HSMS = ["hsm-a", "hsm-b"]
DISTANCE_MILLISECONDS = 30
GENERATIONS = 10
SETTLING_SECONDS = 12
IDLE_SECONDS = 60
ROWS = [
    "calls a minute to an idle HSM",
    "CPU time of an idle node, ms a second",
    "seconds to notice a lost master key replica",
    "HSM calls to generate an application key",
    "node CPU time for the same, ms",
    "HSM calls to generate a master key",
    "node CPU time for the same, ms",
    "calls for each key to fill a new HSM",
    "node CPU time for the same, ms",
    "peak node memory, MiB",
    "the same after removing an HSM, which rewrites every key record",
]
METHOD = f"""One node has two modelled HSMs that keep their keys in memory and take {DISTANCE_MILLISECONDS} ms for every
call. All calls are counted, including those that a network HSM's client would answer by itself."""
commands, cms = e2e("support.commands"), e2e("vendors.cms")


class Benchmark:
    def __init__(self, cluster: Any) -> None:
        self.cluster = cluster
        self.master = cluster.generate()["label"]
        self.node = cluster.processes(1)[0]
        self.keys = 1

    def counters(self) -> tuple[float, float, int]:
        """The time, the node's CPU time, and the calls to both HSMs."""
        return time.monotonic(), cpu_seconds(self.node), sum(len(self.cluster.calls(name)) for name in HSMS)

    def since(self, start: tuple[float, float, int]) -> list[float]:
        return [now - then for now, then in zip(self.counters(), start, strict=True)]

    def set_distance(self, milliseconds: int) -> None:
        for name in HSMS:
            self.cluster.order(name, f"distance {milliseconds}")

    def grow(self, size: int) -> None:
        self.set_distance(0)
        # The application disconnects afterwards, because it would add to the idle figures.
        with self.cluster.application(kind=cms.Application, local=True) as application:
            fill(application, range(self.keys, size), lambda session, number: session.generate(f"key {number}"))
        self.keys = max(self.keys, size)
        self.cluster.json("masterkey", "discover")

    def repeat(self, action: Callable[[int], Any], idle: list[float]) -> list[float]:
        """The calls and CPU milliseconds for one generation, without what an idle node uses in that time."""
        start = self.counters()
        for number in range(GENERATIONS):
            action(number)
        seconds, cpu, calls = self.since(start)
        share = seconds / idle[0]
        return [(calls - idle[2] * share) / GENERATIONS, (cpu - idle[1] * share) / GENERATIONS * 1000]

    def generate_over_tls(self, idle: list[float]) -> list[float]:
        with self.cluster.application(kind=cms.Application) as application:
            return self.repeat(lambda number: application.generate(f"key {self.keys + number}"), idle)

    def measure(self) -> list[float]:
        self.set_distance(DISTANCE_MILLISECONDS)
        time.sleep(SETTLING_SECONDS)
        # The cluster generates its audit key once, after ten minutes. That minute is not idle.
        pairs = None
        while pairs != (pairs := sum(self.cluster.calls(name).count("C_GenerateKeyPair") for name in HSMS)):
            start = self.counters()
            time.sleep(IDLE_SECONDS)
            idle = seconds, cpu, calls = self.since(start)
        figures = [calls / len(HSMS) * 60 / seconds, cpu / seconds * 1000, self.lose_replica()]
        figures += self.generate_over_tls(idle) + self.repeat(lambda _: self.cluster.generate(), idle)
        self.keys += 2 * GENERATIONS
        return figures

    def peak_mebibytes(self) -> float:
        return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.node}/status").read_text())[0]) / 1024

    def lose_replica(self) -> float:
        """The seconds until a deleted master key replica is being copied again."""
        start, before = time.monotonic(), self.cluster.calls("hsm-a").count("C_WrapKey")
        (self.cluster.folder / "hsm-b.lose").write_text(self.master)
        commands.wait_for("the repair", lambda: self.cluster.calls("hsm-a").count("C_WrapKey") > before)
        return time.monotonic() - start

    def fill(self, name: str) -> list[float]:
        """The calls to a new HSM and the node's CPU milliseconds for each key, without latency; peak memory."""
        self.set_distance(0)
        memory = self.cluster.folder / f"{name}.lose"
        start = self.counters()
        self.cluster.json(
            "endpoints", "add", name, *self.cluster.definition(name, name, FAULTY_MODULE_IN_MEMORY=memory)
        )
        while not self.cluster.endpoint(name)["inService"]:
            time.sleep(2 + self.keys / 500)
        cpu = self.since(start)[1]
        return [len(self.cluster.calls(name)) / self.keys, cpu / self.keys * 1000, self.peak_mebibytes()]

    def remove(self, name: str) -> list[float]:
        """The peak memory after removing an HSM, which rewrites the record of every key in one transaction."""
        self.cluster.json("endpoints", "remove", name, "--yes")
        time.sleep(SETTLING_SECONDS)
        return [self.peak_mebibytes()]


def measure(options: Options) -> Section:
    sizes, columns = [100] if options.is_quick else [100, 10000], []
    with options.cluster(**in_memory(HSMS, [f"new-{size}" for size in sizes])) as cluster:
        benchmark = Benchmark(cluster)
        for size in sizes:
            benchmark.grow(size)
            columns.append(benchmark.measure() + benchmark.fill(f"new-{size}") + benchmark.remove(f"new-{size}"))
    rows = [[name, *map(figure, figures)] for name, *figures in zip(ROWS, *columns, strict=True)]
    table = Table(["measurement", *(f"{size} keys" for size in sizes)], rows)
    return Section("Many keys on distant HSMs", METHOD.replace("\n", " "), [table])
