"""Counts what a remote operation costs: network round trips and context switches. Counts do not depend on speed."""

import json
import queue
import re
import resource
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

from e2e.support.commands import execute
from e2e.support.cryptoki import PARTITION
from e2e.support.proxy import background

# Long enough for the client to send all that it can without a response, and shorter than any of its timeouts.
ROUND_SECONDS = 0.015


@contextmanager
def rounds(cluster):
    """Delivers responses in rounds. Yields a list that gains an entry for each round."""
    withheld, delivered, stop = queue.Queue(), [], threading.Event()

    def deliver():
        while not stop.wait(ROUND_SECONDS):
            batch = [withheld.get() for _ in range(withheld.qsize())]
            delivered.extend(batch[:1])
            for sink, data in batch:
                with suppress(OSError):
                    sink.sendall(data)

    thread = background(deliver)
    for proxy in cluster.client_proxies.values():
        proxy.withheld = withheld
    try:
        yield delivered
    finally:
        for proxy in cluster.client_proxies.values():
            proxy.withheld = None
        stop.set()
        thread.join()


def switches(processes):
    """How often these processes and all finished children have blocked. Preemption depends on load and is left out."""
    count = resource.getrusage(resource.RUSAGE_CHILDREN).ru_nvcsw
    for status in (path for process in processes for path in Path(f"/proc/{process}/task").glob("*/status")):
        with suppress(OSError):
            count += int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status.read_text(), re.MULTILINE)[1])
    return count


def switches_per_operation(cluster, threads):
    """For a CMAC, in the client and the whole cluster, without those of the idle cluster."""

    def bench(*arguments):
        return execute(
            cluster.bin / "hsmcluster-bench",
            *arguments,
            *("--module", cluster.provider, "--pin-file", cluster.pin_file()),
            *("--operation", "aes-cmac"),
            *(("--token", f"pkcs11:token={PARTITION}") if PARTITION else ()),
            HSMCLUSTER_PROVIDER_CONF=str(cluster.folder / "client/provider-remote.conf"),
        )

    bench("make-keys")
    processes = [process for node in cluster.nodes for process in cluster.processes(node)]
    first, start = switches(processes), time.monotonic()
    result = json.loads(bench("drive", "--threads", threads, "--seconds", 2, "--warm-up", 0, "--output", "json"))
    second = switches(processes)
    time.sleep(time.monotonic() - start)
    return (second - first - (switches(processes) - second)) / result["operations"]
