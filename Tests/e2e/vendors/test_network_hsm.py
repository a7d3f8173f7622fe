"""Two HSMs behind p11-kit's client, which connects only in C_Initialize. They have the return values of AWS CloudHSM.

With -s, the tests print how long an HSM takes to serve after its return.
"""

import os
import signal
import subprocess
import time

import pytest

from e2e.support.cluster import LIBRARIES
from e2e.support.commands import wait_for
from e2e.support.cryptoki import SOFTHSM
from e2e.support.session import BLOCK, P256, outcome

HSMS = ["hsm-a", "hsm-b"]
SERVER = "/usr/libexec/p11-kit/p11-kit-server"


class Server:
    def __init__(self, cluster, name):
        self.name, self.folder, self.socket = name, cluster.folder / name, cluster.folder / f"{name}.socket"
        self.start()
        cluster.callback(self.stop)

    def start(self):
        self.socket.unlink(missing_ok=True)
        command = [SERVER, "-f", "-n", self.socket, "--provider", SOFTHSM, f"pkcs11:token={self.name}"]
        variables = os.environ | {"SOFTHSM2_CONF": str(self.folder / "softhsm2.conf")}
        self.process = subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL, start_new_session=True)
        wait_for("the server", self.socket.exists)

    def stop(self):
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


def configure(cluster, configuration):
    for endpoint in configuration["endpoints"]:
        endpoint["vendor"] = "aws-cloudhsm"
        endpoint["environment"] |= {
            "FAULTY_MODULE_TARGET": str(LIBRARIES / "pkcs11/p11-kit-client.so"),
            "P11_KIT_SERVER_ADDRESS": f"unix:path={cluster.folder / endpoint['name']}.socket",
        }


def prepare(cluster):
    servers = [Server(cluster, name) for name in HSMS]
    cluster.start()
    with cluster.application() as session:
        session.aes("data", ENCRYPT=True, DECRYPT=True)
    return servers


pytestmark = [
    pytest.mark.short,
    pytest.mark.needs("network_hsm"),
    pytest.mark.cluster(
        shared=True,
        nodes=1,
        vendors=dict.fromkeys(HSMS, ""),
        awkward=False,
        start=False,
        change=configure,
        prepare=prepare,
    ),
]


def test_private_key_that_no_hsm_can_unwrap_is_refused_and_predicted(cluster):
    value = bytes(range(1, 33))
    template = {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_EC", "EC_PARAMS": P256, "VALUE": value, "SIGN": True}
    with cluster.application() as session:
        assert outcome(session.create, "signer", **template) == "ACTION_PROHIBITED"
    assert "hsm-a has no mechanism for unwrapping private keys" in cluster.read("node-1/log")
    assert "cannot import" in cluster.cli("endpoints", "qualify", "hsm-a", "--key-type=p256").text


def test_a_busy_hsm_is_not_restarted_and_blames_no_input(cluster):
    with cluster.application() as session:
        key = session.key("data")
        ciphertext, processes = session.encrypt(key), cluster.processes(1)
        try:
            for name in HSMS:
                cluster.order(name, "operations 0x6", "C_GetSessionInfo 0x6", "C_GetTokenInfo 0x6")
            assert outcome(session.use, "Decrypt", "AES_ECB", key, ciphertext) == "DEVICE_MEMORY"
            # The fault lasts until a health check has met it.
            time.sleep(4)
        finally:
            for name in HSMS:
                cluster.order(name)
        assert session.use("Decrypt", "AES_ECB", key, ciphertext) == BLOCK
    assert cluster.processes(1) == processes


@pytest.mark.parametrize("seconds", [0, 5], ids=["restart", "outage"])
def test_a_dead_module_is_initialized_again(cluster, seconds):
    def restarts():
        return cluster.read("node-1/log").count("the module has lost its token")

    cluster.await_service()
    with cluster.application() as session:
        key = session.key("data")
        expected, before = session.encrypt(key), restarts()
        for server in cluster.prepared:
            server.stop()
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert outcome(session.encrypt, key) != "OK"
            time.sleep(0.1)
        returned = time.monotonic()
        for server in cluster.prepared:
            server.start()
        wait_for("a result", lambda: outcome(session.encrypt, key) == "OK")
        print(f"served after {time.monotonic() - returned:.2f} s")
        assert session.encrypt(key) == expected
    wait_for("both token hosts to be replaced", lambda: restarts() >= before + len(HSMS))
