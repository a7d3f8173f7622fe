"""Direct channels during a rolling upgrade from the programs that --upgrade-from names."""

import os
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from e2e.support.commands import eventually, execute
from e2e.support.session import AES, Session, software_encrypt

VALUE = bytes(range(32))


def has_channel(cluster):
    ports = " or ".join(f"sport = :{cluster.port + 200 + node}" for node in cluster.nodes)
    return '"hsmtokend"' in execute("ss", "-Htnp", "state", "established", f"( {ports} )")


# Only root can see the sockets of a token host.
@pytest.mark.long
@pytest.mark.root
@pytest.mark.needs("routing")
@pytest.mark.limit(3600)
@pytest.mark.parametrize("provider", ["previous", "current"])
def test_no_call_of_a_busy_application_fails(new_cluster, programs, previous_programs, provider):
    cluster = new_cluster(programs=previous_programs)
    older, cluster.bin = cluster.provider, programs
    finished = Event()

    def encrypt(session, key):
        for block in (os.urandom(16) for _ in range(500)):
            assert session.encrypt(key, block) == software_encrypt(VALUE, block)

    def work(session, key):
        while not finished.is_set():
            encrypt(session, key)

    with cluster.module(library=older if provider == "previous" else None) as module, ThreadPoolExecutor() as pool:
        session = Session(module, 1, "app", cluster.password)
        key = session.create("key", **AES, ENCRYPT=True, VALUE=VALUE)
        load = pool.submit(work, session.another(), key)
        try:
            encrypt(session, key)
            eventually(lambda: has_channel(cluster), provider == "previous")
            for node in cluster.nodes:
                # The node's token hosts keep running until the new node replaces them.
                cluster.script("kill", "node", node, "--process-only")
                cluster.script("start", "node", node)
                cluster.settle()
            encrypt(session, key)
            eventually(lambda: has_channel(cluster), provider == "current")
        finally:
            finished.set()
            load.result()
