"""Malformed requests and slow clients get clear errors, and do not make a node's memory grow."""

import collections
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest

from e2e.support.proxy import HOST

pytestmark = [pytest.mark.short, pytest.mark.cluster(nodes=1, endpoints=["hsm-a", "hsm-b"])]

ROUNDS = 12
POST = "POST /v1/master-keys HTTP/1.1\r\nHost: node\r\n"
JSON = "Content-Type: application/json\r\n"
# The expected statuses, headers and body. None allows the node to close the connection without a response.
REQUESTS = {
    "a body of a gigabyte": ({413}, f"{JSON}Content-Length: 1000000000\r\n", b"x" * 100_000),
    "a body that is not JSON": ({400}, JSON, b"{" * 1_000),
    "arrays in arrays": ({400}, JSON, b'{"algorithm":' + b"[" * 60_000),
    "objects in objects": ({400}, JSON, b'{"a":' * 12_000),
    "a duplicate member": ({400}, JSON, b'{"algorithm":"aes256","algorithm":"aes128"}'),
    "a form": ({415}, "Content-Type: application/x-www-form-urlencoded\r\n", b"algorithm=aes256"),
    "a wrong token": ({401, 429}, f"{JSON}Authorization: Bearer {'0' * 64}\r\n", b"{}"),
    "a long header": ({400, 431, None}, f"X-Long: {'x' * 20_000}\r\n", b"{}"),
}
BROKEN_HANDSHAKES = [b"\x16\x03\x01\x40\x00\x01", b"GET / HTTP/1.1\r\n\r\n", bytes(range(256)) * 40]


def resident_mebibytes(process):
    lines = Path(f"/proc/{process}/status").read_text().splitlines()
    return int(next(line for line in lines if line.startswith("VmRSS")).split()[1]) / 1024


def open_tls(cluster):
    connection = cluster.connect()
    connection.connect()
    return closing(connection.sock)


def status_of(cluster, headers, body):
    length = "" if "Content-Length" in headers else f"Content-Length: {len(body)}\r\n"
    with suppress(OSError, IndexError), open_tls(cluster) as link:
        link.sendall(f"{POST}{length}{headers}\r\n".encode())
        # The node can respond before it has read the body.
        with suppress(OSError):
            link.sendall(body)
        return int(link.recv(4_096).split()[1])
    return None


def send_round(cluster):
    """Sends each request from eight threads, while slow clients and broken handshakes stay connected."""
    with ExitStack() as stack:
        for handshake in BROKEN_HANDSHAKES * 20:
            stack.enter_context(socket.create_connection((HOST, cluster.port + 101), timeout=60)).sendall(handshake)
        for _ in range(20):
            stack.enter_context(open_tls(cluster)).sendall(f"{POST}Content-Length: 60000\r\n{JSON}\r\n{{".encode())

        def send_all(_):
            return [(name, status_of(cluster, headers, body)) for name, (_, headers, body) in REQUESTS.items()]

        with ThreadPoolExecutor(8) as pool:
            return [result for results in pool.map(send_all, range(8)) for result in results]


def test_bad_requests_get_clear_errors_and_cost_no_memory(cluster):
    process, results = cluster.processes(1)[0], collections.Counter()
    memory = [resident_mebibytes(process)]
    for _ in range(ROUNDS):
        results.update(send_round(cluster))
        memory.append(resident_mebibytes(process))
    assert {(name, status): count for (name, status), count in results.items() if status not in REQUESTS[name][0]} == {}
    assert memory[-1] - memory[len(memory) // 2] <= 16, memory
    assert cluster.generate()["label"] == "CMS MK 4100"
