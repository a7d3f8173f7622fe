"""A token host keeps nothing for clients that have gone."""

import re
from pathlib import Path

import pytest

from e2e.load.model import HSMS, network_hsms
from e2e.support.commands import PATIENCE_SECONDS, wait_for

PARTITION = "cms"
# The allocator's arenas and the caches fill with these.
FIRST_CLIENTS = 500
CLIENTS = 2000
# Less than a ring's first page, a TLS connection or a client's record, and above the allocator's fluctuation.
BYTES_PER_CLIENT = 256
# SoftHSM 2.6 keeps about 250 bytes of each destroyed session object until C_Finalize.
SOFTHSM_BYTES_PER_KEY = 300

# With one node, each token host sees every client.
pytestmark = [pytest.mark.long, pytest.mark.limit(900), network_hsms(PARTITION, nodes=1)]


def token_hosts(cluster):
    return cluster.processes(1, "endpoints/")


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
    assert child.wait(4 * PATIENCE_SECONDS) == 0


def session_keys(cluster):
    return sum(cluster.calls(name).count("C_DeriveKey") for name in HSMS)


@pytest.mark.parametrize("transactions", [["sign", "encrypt"], ["sign", "card"]], ids=["token-keys", "session-keys"])
def test_memory_levels_off_under_client_churn(cluster, transactions):
    churn(cluster, FIRST_CLIENTS, *transactions)
    hosts = token_hosts(cluster)
    memory, held, keys = sum(map(resident_bytes, hosts)), resources(hosts), session_keys(cluster)

    churn(cluster, CLIENTS, *transactions)

    assert token_hosts(cluster) == hosts
    wait_for("the clients' descriptors and threads to be released", lambda: resources(hosts) <= held)
    growth, keys = sum(map(resident_bytes, hosts)) - memory, session_keys(cluster) - keys
    print(f"{len(hosts)} token hosts grew by {growth} bytes with {CLIENTS} clients and {keys} session keys")
    assert growth <= len(hosts) * CLIENTS * BYTES_PER_CLIENT + keys * SOFTHSM_BYTES_PER_KEY
