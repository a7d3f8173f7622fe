"""A loopback TCP proxy whose connections can be silenced or reset, all of them or those of one process."""

import re
import socket
import subprocess
import threading
import time
from contextlib import contextmanager, suppress

HOST = "127.0.0.1"


def background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def shut_down(*sockets):
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


class Proxy:
    def __init__(self, port, target):
        self.port, self.target = port, target
        self.listener = socket.create_server((HOST, port), backlog=256)
        self.lock = threading.Lock()
        # For each client socket, an event that is set while its data may pass.
        self.connections = {}
        self.fault = None
        # While this is a queue, responses are put there as (socket, data) instead of being sent.
        self.withheld = None
        # Bytes per second from each client; None for no limit.
        self.upload_rate = None
        background(self.accept)

    def close(self):
        shut_down(self.listener)
        self.listener.close()

    @contextmanager
    def broken(self, silent, sources=None):
        """Holds data back like a link that drops packets, or resets connections. `sources` returns process IDs."""
        with self.lock:
            self.fault = silent, sources
            for client in self.connections:
                self.apply(client)
        try:
            yield
        finally:
            with self.lock:
                self.fault = None
                for passing in self.connections.values():
                    passing.set()

    def apply(self, client):
        silent, sources = self.fault
        if sources and self.owner(client) not in [None, *sources()]:
            return
        if silent:
            self.connections[client].clear()
        else:
            shut_down(client)

    def owner(self, client):
        """The process that opened the connection. None if it is hidden from this user; such connections are cut too."""
        try:
            query = f"sport = :{client.getpeername()[1]} and dport = :{self.port}"
        except OSError:
            return None
        found = re.search(r"pid=(\d+)", subprocess.check_output(["ss", "-Htnp", query], text=True))
        return int(found[1]) if found else None

    def accept(self):
        with suppress(OSError):
            while True:
                background(self.serve, self.listener.accept()[0])

    def serve(self, client):
        passing = threading.Event()
        passing.set()
        with client:
            with self.lock:
                self.connections[client] = passing
                if self.fault:
                    self.apply(client)
            passing.wait()
            with suppress(OSError), socket.create_connection((HOST, self.target)) as server:
                responses = background(self.pump, server, client, passing, True)
                self.pump(client, server, passing)
                responses.join()
            with self.lock:
                del self.connections[client]

    def pump(self, source, sink, passing, is_response=False):
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(4096 if self.upload_rate else 65536):
                passing.wait()
                if not is_response and (rate := self.upload_rate):
                    time.sleep(len(data) / rate)
                if is_response and (withheld := self.withheld) is not None:
                    withheld.put((sink, data))
                else:
                    sink.sendall(data)
        passing.wait()
        shut_down(source, sink)
