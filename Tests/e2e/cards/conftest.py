"""The card registry of the cluster, and a PC/SC service with virtual readers."""

import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from e2e.cards.readers import PORT_VARIABLE, has_card
from e2e.cards.registry import Registry
from e2e.support.commands import eventually, wait_for

# pcscd has a fixed place for its socket. It must not see the machine's USB readers, which could hold real cards.
PRIVATE_SERVICE = """
mount --no-mtab --bind "$0" /run
if [ -d /dev/bus/usb ]; then mount --no-mtab -t tmpfs tmpfs /dev/bus/usb; fi
exec pcscd --foreground --config "$0/readers"
"""


@pytest.fixture
def registry(cluster, tmp_path):
    return Registry(cluster, tmp_path)


@pytest.fixture(scope="module")
def readers(base_port):
    """A service that only this process and its children use, so that several can run at once."""
    with tempfile.TemporaryDirectory(prefix="pcscd-", dir="/tmp") as folder, pytest.MonkeyPatch.context() as patch:
        port, socket = base_port + 8, Path(folder, "pcscd/pcscd.comm")
        patch.setenv("PCSCLITE_CSOCK_NAME", str(socket))
        patch.setenv(PORT_VARIABLE, str(port))
        Path(folder, "readers").mkdir()
        configuration = Path("/etc/reader.conf.d/vpcd").read_text()
        Path(folder, "readers/vpcd").write_text(re.sub(r"0x\w+", f"0x{port:X}", configuration))
        with subprocess.Popen(["unshare", "--mount", "sh", "-ec", PRIVATE_SERVICE, folder]) as service:

            def has_started():
                assert service.poll() is None, "pcscd exited"
                return socket.exists()

            try:
                wait_for("pcscd", has_started)
                eventually(lambda: [has_card(0), has_card(1)], [False, False])
                yield
            finally:
                service.terminate()
