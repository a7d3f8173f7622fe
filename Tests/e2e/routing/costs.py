"""Counts what a remote operation costs: network round trips, context switches and system calls."""

import json
import os
import queue
import re
import resource
import signal
import socket
import struct
import subprocess
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress
from pathlib import Path

from e2e.support.commands import execute
from e2e.support.cryptoki import PARTITION
from e2e.support.proxy import background

# Long enough for the client to send all that it can without a response, and shorter than any of its timeouts.
ROUND_SECONDS = 0.015
# The offset of tcpi_bytes_received in struct tcp_info.
RECEIVED = 128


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


def received_bytes():
    """The bytes that each TCP connection of this process has received."""
    counts = {}
    for path in Path("/proc/self/fd").iterdir():
        with suppress(OSError):
            if (name := os.readlink(path)).startswith("socket:"):
                with socket.socket(fileno=os.dup(int(path.name))) as link:
                    info = link.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, RECEIVED + 8)
                    counts[name] = struct.unpack_from("Q", info, RECEIVED)[0]
    return counts


def assert_within(limits, measure):
    """Timers add to the counts on a busy machine, so the lowest of several measurements is used."""
    lowest = {}
    for _ in range(8):
        lowest = {name: min(count, lowest.get(name, count)) for name, count in measure().items()}
        if all(lowest[name] <= limit for name, limit in limits.items()):
            break
    print(lowest)
    assert {name: lowest[name] for name, limit in limits.items() if lowest[name] > limit} == {}, lowest


@contextmanager
def prioritized(processes):
    """Runs these processes and this one ahead of other tests, if the system permits it.

    When the calls are far apart, each one also wakes the token host's supervisor, and periodic work weighs more.
    """

    def schedule(policy):
        for process in os.getpid(), *processes:
            for thread in Path(f"/proc/{process}/task").glob("*"):
                with suppress(PermissionError, ProcessLookupError):
                    os.sched_setscheduler(int(thread.name), policy, os.sched_param(os.sched_get_priority_min(policy)))

    usual = os.sched_getscheduler(0)
    try:
        schedule(os.SCHED_RR)
        yield
    finally:
        schedule(usual)


def system_calls(processes, work, threads=True):
    """The system calls of the processes during `work`, by name. Without `threads`, only those of their main threads."""
    command = ["strace", "--summary-only", "--summary-columns=name,calls", *(["--follow-forks"] if threads else [])]
    command += [f"--attach={process}" for process in processes]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
        try:
            for _ in processes:
                assert " attached" in (line := tracer.stderr.readline()), line
            work()
        finally:
            tracer.send_signal(signal.SIGINT)
        rows = re.findall(r"^(\w+) +(\d+)$", tracer.stderr.read(), re.MULTILINE)
    return Counter({name: int(count) for name, count in rows if name != "total"})


def switches(processes):
    """Like `blocked`, including all finished children."""
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_nvcsw + blocked(processes)


def blocked(processes):
    """How often the threads of these processes have blocked. Preemption depends on load and is left out."""
    count = 0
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
