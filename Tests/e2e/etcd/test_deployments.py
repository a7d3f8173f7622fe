"""One node on an etcd that is not set up as cluster/local does it."""

import os
import socket
import ssl
import subprocess
import threading
from contextlib import contextmanager, suppress

import pytest

from e2e.support.commands import wait_for
from e2e.support.faults import etcd_stopped, powered_off
from e2e.support.proxy import HOST

pytestmark = [pytest.mark.long, pytest.mark.cluster(control_plane="etcd", nodes=1), pytest.mark.needs("control_plane")]

# What a gRPC server sends first: an empty HTTP/2 SETTINGS frame.
SETTINGS = bytes.fromhex("000000040000000000")


def wait_for_error(cluster, *texts):
    def error():
        return (cluster.try_json("controlplane", "status") or {}).get("etcd", {}).get("error") or ""

    wait_for(f"an error with {texts}", lambda: all(text in error() for text in texts))


def wait_for_change(cluster):
    command = ("masterkey", "comment", "CMS MK 4099", "changed", "--timeout", 10)
    wait_for("a change", lambda: cluster.error(*command) is None)


def test_a_recovered_node_waits_for_a_long_lease(cluster):
    # etcd then grants no lease shorter than 8 s.
    os.environ.update(ETCD_ELECTION_TIMEOUT="5000", ETCD_HEARTBEAT_INTERVAL="500")
    with powered_off(cluster, [1]), etcd_stopped(cluster, "all"):
        pass
    wait_for_change(cluster)
    with etcd_stopped(cluster, "all"), powered_off(cluster, [1]):
        cluster.run(cluster.bin / "hsmclusterd", "recover", "--yes", "--config", "node-1/node.yaml")
    wait_for_change(cluster)


def listen_as_member(cluster):
    """A killed etcd keeps its port until its last thread has ended."""

    def listen():
        with suppress(OSError):
            return socket.create_server((HOST, cluster.port + 301))

    return wait_for("the first member's port", listen)


@contextmanager
def single_member(cluster, usages):
    """Has no peers, which would reject the certificate too."""
    cluster.run(
        *("openssl", "req", "-x509", "-key", "etcd/member.key", "-subj", "/O=member", "-out", "etcd/single.pem"),
        *("-CA", "etcd/ca.pem", "-CAkey", "etcd/ca.key", "-addext", "basicConstraints=CA:FALSE"),
        *("-addext", f"subjectAltName=IP:{HOST}", "-addext", f"extendedKeyUsage={usages}"),
    )
    url = f"https://{HOST}:{cluster.port + 301}"
    command = [
        *("etcd", "--data-dir=single", f"--listen-client-urls={url}", f"--advertise-client-urls={url}"),
        *(f"--listen-peer-urls=http://{HOST}:{cluster.port + 401}", "--client-cert-auth"),
        *("--cert-file=single.pem", "--key-file=member.key", "--trusted-ca-file=ca.pem"),
    ]
    listen_as_member(cluster).close()
    with subprocess.Popen(command, cwd=cluster.folder / "etcd") as process:
        try:
            yield
        finally:
            process.kill()


def test_a_member_certificate_without_client_authentication_is_named(cluster):
    cluster.script("kill", "etcd", "all")
    with single_member(cluster, "serverAuth"):
        wait_for_error(cluster, "cannot connect to its own member", "clientAuth")
    with single_member(cluster, "serverAuth,clientAuth"):
        wait_for_change(cluster)


@pytest.mark.parametrize("greeting", [SETTINGS, b""], ids=["settings", "closes"])
def test_a_port_that_serves_only_grpc_is_named(cluster, greeting):
    """Debian 12's etcd is too old for --listen-client-http-urls, so this imitates its other client port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cluster.folder / "etcd/member.pem", cluster.folder / "etcd/member.key")

    def serve(listener):
        with suppress(OSError):
            while True:
                connection = listener.accept()[0]
                with suppress(OSError), context.wrap_socket(connection, server_side=True) as stream:
                    stream.sendall(greeting)
                    stream.recv(24)

    with etcd_stopped(cluster, "all"), listen_as_member(cluster) as listener:
        threading.Thread(target=serve, args=[listener], daemon=True).start()
        wait_for_error(cluster, "--listen-client-http-urls", "HTTP/1.1" if greeting else "connection closed")
        listener.shutdown(socket.SHUT_RDWR)
    wait_for_change(cluster)
