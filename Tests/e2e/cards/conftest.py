"""The card registry of the cluster, and a PC/SC service with virtual readers."""

import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from e2e.cards.readers import has_card
from e2e.cards.registry import Registry
from e2e.support.commands import eventually, wait_for

PID_FILE = Path("/run/pcscd/pcscd.pid")


@pytest.fixture
def registry(cluster, tmp_path):
    return Registry(cluster, tmp_path)


@pytest.fixture(scope="module")
def readers():
    """Fails if the machine has another PC/SC service, whose readers could hold real cards.

    All tests that use this must therefore be in one stream.
    """
    with subprocess.Popen(["pcscd", "--foreground"]) as service:

        def has_started():
            assert service.poll() is None, "pcscd exited; stop any other PC/SC service on this machine"
            with suppress(FileNotFoundError):
                return PID_FILE.read_text().strip("\0\n") == str(service.pid)
            return False

        try:
            wait_for("pcscd", has_started)
            eventually(lambda: [has_card(0), has_card(1)], [False, False])
            yield
        finally:
            service.terminate()
