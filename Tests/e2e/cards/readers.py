"""Virtual cards in the two virtual readers of Debian's vsmartcard-vpcd."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager

from e2e.support.commands import REPOSITORY, eventually, execute

# The fixture `readers` sets this to the port of the first reader.
PORT_VARIABLE = "HSMCLUSTER_TEST_READER_PORT"
PIV_FACTORY_KEY = "0102030405060708" * 3
GIDS_FACTORY_KEY = "00" * 24


def reader_name(reader):
    return f"Virtual PCD 00 {reader:02}"


def has_card(reader):
    """None if the reader does not exist."""
    lines = execute("opensc-tool", "--list-readers", ok=None).splitlines()
    return next((" Yes " in line for line in lines if reader_name(reader) in line), None)


def check_value(algorithm, key):
    command = ["openssl", "enc", f"-{algorithm.replace('aes', 'aes-')}-ecb", "-nopad", "-K", key]
    return subprocess.check_output(command, input=bytes(16))[:3].hex().upper()


class Card:
    """A card of the family `piv` or `gids`. Its memory is a file; `card["key"]` reads one member."""

    def __init__(self, folder, family, serial, /, **memory):
        self.family, self.serial, self.path = family, serial, folder / f"{family}-{serial}.json"
        if family == "piv":
            memory = {"kind": "des-ede3", "serial": serial, "wrong": 0, "changes": 0, "key": PIV_FACTORY_KEY} | memory
        if memory:
            self.path.write_text(json.dumps(memory))

    @property
    def memory(self):
        return json.loads(self.path.read_text())

    def __getitem__(self, name):
        return self.memory[name]

    @contextmanager
    def process(self, *options, reader=0):
        """Connects the card without waiting for the reader. The options are those of card.py."""
        arguments = [self.family, "--state", self.path, "--port", int(os.environ[PORT_VARIABLE]) + reader, *options]
        with subprocess.Popen([sys.executable, REPOSITORY / "Tests/cards/card.py", *map(str, arguments)]) as process:
            try:
                yield process
            finally:
                process.terminate()

    @contextmanager
    def inserted(self, *options, reader=0):
        try:
            with self.process(*options, reader=reader):
                eventually(lambda: has_card(reader), True)
                yield self
        finally:
            eventually(lambda: has_card(reader), False)
