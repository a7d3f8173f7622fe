"""What one change to a token object costs, by the number of objects."""

import os
import re
import time
from pathlib import Path
from typing import Any

from parts.fixtures import CREATORS, Options, cpu_seconds, e2e, fill, in_memory
from parts.section import Ratio, Section, Table, figure

HSMS = ["hsm-a", "hsm-b"]
CHANGES = 800
SETTLING_SECONDS = 10
COLUMNS = ["node CPU, ms", "token hosts' CPU, ms", "application CPU, ms", "kB sent", "kB written"]
METHOD = f"""One node has two HSMs that keep their keys in memory. Half of the objects are AES keys, and half are data
objects of 1,000 bytes. An application over TLS creates such an object, finds it, uses it if it is a key, and destroys
it, which counts as two changes. Each figure is the mean of {CHANGES} changes. The bytes written are all that the node
writes, including its log and catalog."""


def create(session: Any, number: int) -> int:
    if number // CREATORS % 2:
        return int(session.aes(f"object {number}", TOKEN=True, ENCRYPT=True))
    return int(session.create(f"object {number}", CLASS="CKO_DATA", PRIVATE=False, VALUE=os.urandom(1000)))


def counters(cluster: Any) -> list[float]:
    node, *hosts = cluster.processes(1)
    times = [1000 * sum(map(cpu_seconds, group)) for group in ([node], hosts, [os.getpid()])]
    written = int(re.findall(r"wchar: (\d+)", Path(f"/proc/{node}/io").read_text())[0])
    return [*times, sum(e2e("routing.costs").received_bytes().values()) / 1000, written / 1000]


def cost(cluster: Any, session: Any, first: int) -> list[float]:
    def change(number: int) -> None:
        create(session, number)
        handle = session.key(f"object {number}")
        if number // CREATORS % 2:
            session.encrypt(handle)
        session("C_DestroyObject", handle)

    change(first)
    before = counters(cluster)
    for number in range(first, first + CHANGES // 2):
        change(number)
    return [(now - then) / CHANGES for now, then in zip(counters(cluster), before, strict=True)]


def costs(options: Options, partition: str, sizes: list[int]) -> list[list[float]]:
    with options.cluster(**in_memory(HSMS, [])) as cluster:
        slot = None if partition == "default" else cluster.add_partition(partition, "--quota", 20000)
        with cluster.module() if slot else cluster.application() as opened:
            session, found = e2e("support.session").Session(opened, slot, partition) if slot else opened, []
            for count, size in zip([0, *sizes], sizes, strict=False):
                fill(session, range(count, size), create)
                time.sleep(SETTLING_SECONDS)
                found.append(cost(cluster, session, size))
            return found


def measure(options: Options) -> Section:
    sizes = [200, 2000] if options.is_quick else [2000, 19990]
    table = Table(["partition", "objects", *COLUMNS])
    section = Section("Changes to token objects", METHOD.replace("\n", " "), [table])
    for partition in "onboarded", "default":
        few, many = rows = costs(options, partition, sizes)
        table.rows += [[partition, str(size), *map(figure, row)] for size, row in zip(sizes, rows, strict=True)]
        for name, part in ("CPU time", slice(3)), ("bytes sent", slice(3, 4)), ("bytes written", slice(4, 5)):
            growth = sum(many[part]) / sum(few[part])
            section.ratios.append(Ratio(f"a change, {partition} partition: growth of {name}", growth, 1.5, True))
    return section
