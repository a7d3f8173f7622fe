"""A node and its token hosts keep nothing for clients that have gone."""

import ctypes
import re
from pathlib import Path

import pytest

from e2e.load.model import HSMS, network_hsms
from e2e.routing.test_requests import LABEL, VALUE, challenge
from e2e.support.commands import wait_for
from e2e.support.session import AES
from e2e.vendors.cms import Application

PARTITION = "cms"
# The allocator and the caches fill with these. A node needs more of them than a token host.
FIRST_CLIENTS = 2500
CLIENTS = 1500
# A token host forgets destroyed session keys 1,024 at a time, and each key is on two of the three.
FIRST_KEYS = 2500
# Less than a ring's first page, a TLS connection or a client's record, and above the allocator's fluctuation.
BYTES_PER_CLIENT = 256

# With one node, each token host sees every client.
pytestmark = [pytest.mark.long, pytest.mark.limit(1800), network_hsms(PARTITION, nodes=1)]


class HeapUse(ctypes.Structure):
    """struct mallinfo2, of which only uordblks is needed."""

    _fields_ = [("before", ctypes.c_size_t * 7), ("allocated", ctypes.c_size_t), ("after", ctypes.c_size_t * 2)]


def resident_bytes(process):
    """Without the pages of programs and libraries, which the kernel loads and drops as it pleases."""
    sizes = re.findall(r"Rss(?:Anon|Shmem):\s*(\d+) kB", Path(f"/proc/{process}/status").read_text())
    return 1024 * sum(map(int, sizes))


def resources(hosts):
    """Their descriptors and threads."""
    return sum(len(list(Path(f"/proc/{host}/{kind}").iterdir())) for host in hosts for kind in ("fd", "task"))


def churn(cluster, clients, *transactions):
    arguments = cluster.prepared[PARTITION], PARTITION, clients, *transactions
    child = cluster.spawn("e2e.load.churn", *arguments, environment=cluster.client(PARTITION))
    assert child.wait() == 0


def session_keys(cluster):
    return sum(cluster.calls(name).count("C_DeriveKey") for name in HSMS)


def derive_keys(session, master):
    for _ in range(FIRST_KEYS):
        challenge(session, master)


def softhsm_bytes_per_key(cluster):
    """What SoftHSM keeps of a destroyed session key, without the cluster."""
    heap_use = ctypes.CDLL(None).mallinfo2
    heap_use.restype = HeapUse
    with cluster.direct(HSMS[0], Application) as token:
        master = token.create("control", **AES | {"TOKEN": False}, DERIVE=True, VALUE=VALUE)
        challenge(token, master)
        before = heap_use().allocated
        derive_keys(token, master)
        return (heap_use().allocated - before) // FIRST_KEYS


@pytest.mark.parametrize("transactions", [["sign", "encrypt"], ["sign", "card"]], ids=["token-keys", "session-keys"])
def test_memory_levels_off_under_client_churn(cluster, transactions):
    if "card" in transactions:
        with cluster.module() as module:
            session = Application(module, cluster.prepared[PARTITION], PARTITION)
            derive_keys(session, session.key(LABEL))
    churn(cluster, FIRST_CLIENTS, *transactions)
    _, *hosts = processes = cluster.processes(1)
    memory, held = list(map(resident_bytes, processes)), resources(hosts)
    keys = session_keys(cluster)

    churn(cluster, CLIENTS, *transactions)

    assert cluster.processes(1) == processes
    wait_for("the clients' descriptors and threads to be released", lambda: resources(hosts) <= held)
    of_node, *of_hosts = (resident_bytes(process) - before for process, before in zip(processes, memory, strict=True))
    keys = session_keys(cluster) - keys
    leak = softhsm_bytes_per_key(cluster)
    print(f"{CLIENTS} clients and {keys} session keys, of which SoftHSM keeps {leak} bytes each")
    print(f"the node grew by {of_node} bytes, and its token hosts by {of_hosts}")
    assert sum(of_hosts) <= len(hosts) * CLIENTS * BYTES_PER_CLIENT + keys * leak
    assert of_node <= CLIENTS * BYTES_PER_CLIENT
