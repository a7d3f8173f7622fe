"""A CMS front end that speaks only PKCS#11: python3 -m e2e.failover.front_end PROVIDER CLUSTER_FOLDER MODE

  busy     creates master keys and derives card keys until standard input ends
  idle     derives one card key from the master key named by each line of standard input
  prefork  forks workers that each connect and derive a card key

Uses of a key are never retried. Everything that happens is appended to the file `events` in the cluster's folder.
"""

import itertools
import json
import multiprocessing
import os
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from cryptography.hazmat.primitives.keywrap import aes_key_unwrap

from e2e.support.cryptoki import Buffer, Mechanism, Module, TokenError, Words
from e2e.support.session import AES, FIRST_KEY, KEY_GENERATION, SESSION_KEY, derive, software_encrypt

CARD_PAUSE_SECONDS = 0.05
KEY_PAUSE_SECONDS = 10
WORKERS = 60


def append(path, line):
    with path.open("ab", buffering=0) as file:
        file.write(f"{line}\n".encode())


def acknowledged_labels(folder):
    return (folder / "labels").read_text().split("\n")[:-1]


class FrontEnd:
    def __init__(self, provider, folder):
        self.module, self.folder, self.stop = Module(provider), folder, threading.Event()
        self.session = None

    @contextmanager
    def event(self, kind, **details):
        details |= {"kind": kind, "process": os.getpid(), "start": time.monotonic()}
        try:
            yield details
        except TokenError as error:
            details["error"] = str(error)
        append(self.folder / "events", json.dumps(details | {"end": time.monotonic()}))

    def connect(self):
        with self.event("start"):
            self.session = self.module.connect((self.folder / "secrets/application.pin").read_bytes().strip())

    def card(self, label, kind="card"):
        serial = os.urandom(16)
        with self.event(kind, label=label, serial=serial.hex()) as event:
            found = self.module.find(self.session, CLASS="CKO_SECRET_KEY", LABEL=label.encode())
            if len(found) != 1:
                raise TokenError("C_FindObjects", f"{len(found)} keys have this label")
            event["result"] = derive(self.module, self.session, found[0], serial).hex()

    def session_key(self, **attributes):
        return self.module.require("C_GenerateKey", self.session, KEY_GENERATION, SESSION_KEY | attributes, Words())

    def encrypt_zeros(self, key):
        self.module.require("C_EncryptInit", self.session, Mechanism("AES_ECB"), key)
        return self.module.require("C_Encrypt", self.session, bytes(16), Buffer(16))

    def archive(self, key, expected):
        """Wraps a session key that is as old as this process under a new one, and unwraps it in software."""
        with self.event("archival") as event:
            wrapping = self.session_key(WRAP=True, SENSITIVE=False)
            wrapped = self.module.require(
                "C_WrapKey", self.session, Mechanism("AES_KEY_WRAP"), wrapping, key, Buffer(64)
            )
            value = aes_key_unwrap(self.module.attribute(self.session, wrapping, "VALUE"), wrapped)
            self.module.require("C_DestroyObject", self.session, wrapping)
            event["wrong"] = not software_encrypt(value, bytes(16)) == self.encrypt_zeros(key) == expected

    def issue_cards(self):
        key = self.session_key(ENCRYPT=True, SENSITIVE=True)
        expected = self.encrypt_zeros(key)
        for count in itertools.count():
            if self.stop.wait(CARD_PAUSE_SECONDS):
                return
            labels = acknowledged_labels(self.folder)
            self.card(random.choice([labels[-1], random.choice(labels)]))
            if count % 10 == 0:
                self.archive(key, expected)

    def create_master_key(self, session, kind):
        """Asks for the label after the highest one, as the other front end may do at the same time."""
        with self.event(kind) as event:
            keys = self.module.find(session, CLASS="CKO_SECRET_KEY", TOKEN=True)
            numbers = [int(self.module.attribute(session, key, "LABEL").split()[-1]) for key in keys]
            event["label"] = label = f"CMS MK {max(numbers) + 1}"
            template = AES | {"TOKEN": True, "LABEL": label.encode(), "SENSITIVE": True, "DERIVE": True}
            size = random.choice([16, 24, 32])
            if kind == "import":
                value = os.urandom(size)
                event["value"] = value.hex()
                self.module.require("C_CreateObject", session, template | {"VALUE": value}, Words())
            else:
                self.module.require("C_GenerateKey", session, KEY_GENERATION, template | {"VALUE_LEN": size}, Words())
            append(self.folder / "labels", label)
        return "error" not in event

    def create_master_keys(self):
        session = self.module.open_session()
        for count, kind in enumerate(itertools.cycle(["import", "generation"])):
            while not self.create_master_key(session, kind):
                if self.stop.wait(0.5):
                    return
            # Both front ends wake at the same instant and compete for one label.
            if count > 0 and self.stop.wait(-time.monotonic() % KEY_PAUSE_SECONDS):
                return

    def busy(self):
        self.connect()
        with ThreadPoolExecutor(2) as pool:
            tasks = [pool.submit(self.issue_cards), pool.submit(self.create_master_keys)]
            sys.stdin.read()
            self.stop.set()
        for task in tasks:
            task.result()

    def idle(self):
        self.connect()
        for line in sys.stdin:
            self.card(line.strip(), "first card")

    def prefork(self):
        context = multiprocessing.get_context("fork")
        all_connected, starting = context.Barrier(WORKERS), context.Semaphore(4)

        def work():
            with starting:
                self.connect()
            all_connected.wait(300)
            with starting:
                self.card(FIRST_KEY, "first card")

        workers = [context.Process(target=work) for _ in range(WORKERS)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        sys.exit(any(worker.exitcode for worker in workers))


if __name__ == "__main__":
    getattr(FrontEnd(sys.argv[1], Path(sys.argv[2])), sys.argv[3])()
