"""The clusters and applications of the end-to-end tests, which have no type annotations."""

import importlib
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "Tests"))
CREATORS = 16


def e2e(name: str) -> Any:
    return importlib.import_module(f"e2e.{name}")


@dataclass
class Options:
    programs: Path
    port: int
    is_quick: bool

    @contextmanager
    def cluster(self, **settings: Any) -> Iterator[Any]:
        with e2e("support.cluster").Cluster(self.programs, self.port, **settings) as cluster:
            cluster.create()
            yield cluster


def in_memory(hsms: list[str], spares: list[str]) -> dict[str, Any]:
    """The settings for one node whose HSMs keep their keys in memory, because SoftHSM is too slow for thousands."""

    def change(cluster: Any, configuration: dict[str, Any]) -> None:
        del configuration["endpoints"][len(hsms) :]
        for endpoint in configuration["endpoints"]:
            endpoint["environment"]["FAULTY_MODULE_IN_MEMORY"] = str(cluster.folder / f"{endpoint['name']}.lose")

    return {"nodes": 1, "vendors": dict.fromkeys(hsms + spares, ""), "awkward": False, "change": change}


def fill(session: Any, numbers: range, create: Callable[[Any, int], Any]) -> None:
    """Creates an object for each number, in several sessions at once."""

    def create_all(part: range) -> None:
        own = session.another()
        for number in part:
            create(own, number)

    with ThreadPoolExecutor(CREATORS) as pool:
        list(pool.map(create_all, [numbers[start::CREATORS] for start in range(CREATORS)]))


def cpu_seconds(process: int) -> float:
    # This is the ID that clock_getcpuclockid(3) returns on Linux.
    return time.clock_gettime(~process << 3 | 2)
