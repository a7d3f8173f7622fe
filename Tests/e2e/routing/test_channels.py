"""A busy application calls token hosts directly. The node's rules still apply, and a call costs one round trip."""

import ctypes
import hashlib
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from signal import SIGKILL

import pytest
from cryptography.hazmat.primitives.ciphers.algorithms import AES as SOFTWARE_AES
from cryptography.hazmat.primitives.cmac import CMAC

from e2e.routing.costs import assert_within, blocked, prioritized, system_calls
from e2e.support.commands import eventually, execute, send, wait_for
from e2e.support.cryptoki import Buffer, Mechanism
from e2e.support.faults import module_rules, paused, reconfigure
from e2e.support.session import AES, Session, outcome, software_encrypt

PARTITION = "busy"
VALUE = bytes(range(32))
CALLS = 200


def prepare(cluster):
    """Returns the partition's slot."""
    # On a busy machine, hedged copies would add to the counts.
    reconfigure(cluster, routing={"hedge": "4s", "deadline": "15s"})
    return cluster.add_partition(PARTITION)


# Only root can see the sockets and system calls of a token host.
pytestmark = [
    pytest.mark.short,
    pytest.mark.root,
    pytest.mark.cluster(shared=True, nodes=1, faults=True, awkward=False, prepare=prepare),
    pytest.mark.needs("routing"),
]


def hosts_with_channels(cluster):
    sockets = execute("ss", "-Htnp", "state", "established", f"sport = :{cluster.port + 201}")
    return {int(process) for process in re.findall(r'"hsmtokend",pid=(\d+)', sockets)}


def encrypt(session, key, count=CALLS):
    for block in (os.urandom(16) for _ in range(count)):
        assert session.encrypt(key, block) == software_encrypt(VALUE, block)


def open_channels(cluster, session, key):
    """Calls until every token host has a channel. Returns their process IDs."""
    # A single caller would stay on the fastest route.
    sessions = [session.another() for _ in range(6)]

    def count():
        with ThreadPoolExecutor(len(sessions)) as pool:
            list(pool.map(lambda one: encrypt(one, key, 50), sessions))
        return len(hosts_with_channels(cluster))

    wait_for("the channels", lambda: any(count() == len(cluster.endpoints) for _ in range(10)))
    encrypt(session, key, 10)
    return hosts_with_channels(cluster)


def log_in(cluster, module, user=PARTITION):
    cluster.settle()
    session = Session(module, cluster.prepared, user)
    found = session.find("key")
    key = found[0] if found else session.create("key", **AES, ENCRYPT=True, SIGN=True, VALUE=VALUE)
    open_channels(cluster, session, key)
    return session, key


@pytest.fixture
def client(cluster):
    """A session whose channels are open, and a key."""
    with cluster.module() as module:
        yield log_in(cluster, module)


def digest(session, count=CALLS):
    """SoftHSM makes no system call for a digest."""
    for data in (os.urandom(32) for _ in range(count)):
        session("C_DigestInit", Mechanism("SHA256"))
        assert session("C_Digest", data, Buffer(32)) == hashlib.sha256(data).digest()


def test_a_call_is_handed_to_the_token_host_and_back(cluster, client):
    node, *hosts = cluster.processes(1)

    def measure():
        before = blocked([node]), blocked(hosts)
        digest(client[0])
        return {"node": (blocked([node]) - before[0]) / CALLS, "hosts": (blocked(hosts) - before[1]) / CALLS}

    # The worker may block once. For a slow request, so does the one that waits in its place.
    with prioritized(hosts):
        assert_within({"node": 0.5, "hosts": 2.5}, measure)


@pytest.mark.parametrize(("side", "limit"), [("application", 4.5), ("token hosts", 6.5)])
def test_a_call_takes_one_send_and_one_receive(cluster, client, side, limit):
    """Each side also waits once. A token host wakes and parks a worker if the request is slow. The rest is periodic."""
    processes = [os.getpid()] if side == "application" else cluster.processes(1)[1:]

    def measure():
        calls = system_calls(processes, partial(digest, client[0]), threads=side != "application")
        print(calls)
        assert calls["recvfrom"] >= CALLS / 2, "the calls did not use a channel"
        # The modules check their rules and process ID, the test draws its input, and the supervisor sleeps.
        del calls["newfstatat"], calls["getpid"], calls["getrandom"], calls["clock_nanosleep"]
        # Spinning repeats a poll and a yield for a limited time.
        total = calls.total() - 2 * calls["sched_yield"]
        return {"sends": calls["sendto"] / CALLS, "receives": calls["recvfrom"] / CALLS, "all": total / CALLS}

    with prioritized(cluster.processes(1)[1:]):
        assert_within({"sends": 1.2, "receives": 1.2, "all": limit}, measure)


def test_the_pieces_of_a_signature_share_their_requests(client):
    (session, key), data = client, os.urandom(2 << 20)
    expected = CMAC(SOFTWARE_AES(VALUE))
    expected.update(data)

    def sign():
        session("C_SignInit", Mechanism("AES_CMAC"), key)
        for offset in range(0, len(data), 1000):
            session("C_SignUpdate", data[offset : offset + 1000])
        assert session("C_SignFinal", Buffer(16)) == expected.copy().finalize()

    assert_within({"sends": 40}, lambda: {"sends": system_calls([os.getpid()], sign, threads=False)["sendto"]})


def test_a_digested_key_follows_the_pieces_before_it(client):
    session, pieces = client[0], [os.urandom(size) for size in (262_144, 1, 7, 262_144, 300_000, 5)]
    key = session.create("", **AES, TOKEN=False, SENSITIVE=False, EXTRACTABLE=True, VALUE=VALUE)
    session("C_DigestInit", Mechanism("SHA256"))
    for piece in pieces:
        session("C_DigestUpdate", piece)
    session("C_DigestKey", key)
    session("C_DigestUpdate", b"end")
    assert session("C_DigestFinal", Buffer(32)) == hashlib.sha256(b"".join([*pieces, VALUE, b"end"])).digest()


def memory_contains(pattern):
    """Searches this process's writable memory from another process, so that the search leaves no copy."""
    search = """if True:
        import re, sys
        with open(f"/proc/{sys.argv[1]}/maps") as maps, open(f"/proc/{sys.argv[1]}/mem", "rb", 0) as memory:
            for start, end in re.findall(r"(?m)^(\\w+)-(\\w+) rw-p", maps.read()):
                try:
                    memory.seek(int(start, 16))
                    print(bytes.fromhex(sys.argv[2]) * 100 in memory.read(int(end, 16) - int(start, 16)))
                except OSError:
                    pass  # Unmapped meanwhile.
    """
    return "True" in execute(sys.executable, "-c", search, str(os.getpid()), pattern.hex())


@pytest.mark.parametrize("before", [0, 300_000], ids=["buffered", "batched"])
def test_closing_a_session_erases_the_pieces_of_its_operation(client, before):
    session, word = client[0].another(), os.urandom(8)
    piece = (ctypes.c_uint64 * 1000)(*[int.from_bytes(word, sys.byteorder)] * 1000)
    session("C_SignInit", Mechanism("AES_CMAC"), client[1])
    session("C_SignUpdate", bytes(before))
    for _ in range(5):
        session("C_SignUpdate", ctypes.addressof(piece), ctypes.sizeof(piece))
    ctypes.memset(piece, 0, ctypes.sizeof(piece))
    assert memory_contains(word)
    session("C_CloseSession")
    assert not memory_contains(word)


def test_a_suspension_applies_to_the_next_call(cluster, client):
    session, _ = client
    key = session.create("suspended", **AES, ENCRYPT=True, VALUE=VALUE)
    encrypt(session, key)
    cluster.json("keys", "suspend", "suspended", "--partition", PARTITION)
    assert outcome(session.encrypt, key) == "KEY_FUNCTION_NOT_PERMITTED"


def test_revoking_a_certificate_closes_its_channels(cluster):
    environment = cluster.new_client("stolen")
    with Path(environment["HSMCLUSTER_PROVIDER_CONF"]).open("a") as file:
        file.write("deadline-milliseconds = 4000\n")
    with cluster.module(environment) as module:
        session, key = log_in(cluster, module)
        cluster.cli("certificates", "revoke", "client/stolen.pem")
        # The application does nothing meanwhile, so this is the token hosts' doing.
        eventually(lambda: hosts_with_channels(cluster), set())
        assert outcome(session.encrypt, key) == "DEVICE_ERROR"


def test_a_silent_route_does_not_hide_a_changed_password(cluster):
    environment = cluster.client("impatient")
    with Path(environment["HSMCLUSTER_PROVIDER_CONF"]).open("a") as file:
        file.write("deadline-milliseconds = 6000\n")
    cluster.add_user("rotated", "--partition", PARTITION)
    with cluster.module(environment) as module:
        session, key = log_in(cluster, module, "rotated")
        cluster.json("users", "passwd", "rotated", stdin="another password\n")
        with paused(cluster, 1, f"endpoints/{cluster.endpoints[0]}/"):
            eventually(lambda: outcome(session.encrypt, key), "USER_NOT_LOGGED_IN")
        assert session.login("rotated", "another password") == "CKR_OK"
        encrypt(session, session.key("key"), 1)


def test_calls_continue_when_a_token_host_stops(cluster, client):
    with paused(cluster, 1, f"endpoints/{cluster.endpoints[0]}/"):
        encrypt(*client)
    killed = min(open_channels(cluster, *client))
    send(SIGKILL, [killed])
    assert killed not in open_channels(cluster, *client)


@pytest.mark.parametrize("fault", ["crash", "exit", "crash-thread"])
def test_a_request_crashes_only_two_token_hosts(cluster, client, fault):
    (session, key), before = client, hosts_with_channels(cluster)
    with module_rules(cluster, cluster.routes, [f"C_Sign {fault}"]):
        assert outcome(session.use, "Sign", "AES_CMAC", key) == "DEVICE_ERROR"
        eventually(lambda: len(before & set(cluster.processes(1))), 1)
    encrypt(session, key)
