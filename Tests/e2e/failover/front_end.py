"""A CMS front end that speaks only PKCS#11: python3 -m e2e.failover.front_end PROVIDER CLUSTER_FOLDER MODE

  install    imports the known keys
  busy       creates master keys, derives card keys and uses the known keys until standard input ends
  idle       derives one card key from the master key named by each line of standard input
  every_key  uses each known key in every way
  prefork    forks workers that each connect and derive a card key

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
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import algorithms
from cryptography.hazmat.primitives.cmac import CMAC
from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap

from e2e.failover.workload import CARD_KEY, MASTER_PREFIX, Workload
from e2e.support.actions import CHANGING_KEYS, PARTITIONS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import OS_LOCKING, Buffer, Mechanism, Module, TokenError, Words
from e2e.support.session import AES, BLOCK, FIRST_KEY, KEY_GENERATION, SESSION_KEY, Session, software_encrypt

CARD_PAUSE_SECONDS = 0.05
USE_PAUSE_SECONDS = 0.1
KEY_PAUSE_SECONDS = 10
WORKERS = 60


def append(path, line):
    with path.open("ab", buffering=0) as file:
        file.write(f"{line}\n".encode())


def acknowledged_labels(folder):
    return (folder / "labels").read_text().split("\n")[:-1]


def only_key(session, label):
    if len(found := session.find(label, CLASS="CKO_SECRET_KEY")) != 1:
        raise TokenError("C_FindObjects", f"{len(found)} keys have this label")
    return found[0]


@contextmanager
def destroying(session, key):
    """The key is destroyed after an error too, because the session would otherwise reach its limit of objects."""
    try:
        yield key
    except TokenError:
        session.code("C_DestroyObject", key)
        raise
    session("C_DestroyObject", key)


def derived_key(session, master, serial, **template):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (serial, len(serial)))
    template |= SESSION_KEY | {"LABEL": CARD_KEY.encode()}
    return destroying(session, session("C_DeriveKey", how, master, template, Words()))


# The ways to compute with a card's key. verdict.py knows what each returns.


def read_card_key(session, master, serial):
    with derived_key(session, master, serial, SENSITIVE=False) as key:
        return session.get(key, "VALUE")


def use_card_key(session, master, serial):
    with derived_key(session, master, serial, SENSITIVE=True, ENCRYPT=True) as key:
        return session.encrypt(key)


def encrypt_serial(session, master, serial):
    return session.encrypt(master, serial)


# The uses of a key with a known value. Each returns whether the result was right.


def encrypt(session, key, value):
    data = os.urandom(32)
    return session.encrypt(key, data) == software_encrypt(value, data)


def encrypt_in_parts(session, key, value):
    parts = os.urandom(16), os.urandom(32)
    session("C_EncryptInit", Mechanism("AES_ECB"), key)
    result = b"".join(session("C_EncryptUpdate", part, Buffer(64)) for part in parts)
    return result + session("C_EncryptFinal", Buffer(64)) == software_encrypt(value, b"".join(parts))


def mac(session, key, value):
    data, reference = os.urandom(40), CMAC(algorithms.AES(value))
    reference.update(data)
    return session.use("Sign", "AES_CMAC", key, data) == reference.finalize()


class FrontEnd:
    def __init__(self, provider, folder):
        self.module, self.folder, self.stop = Module(provider), folder, threading.Event()
        self.workload = Workload.load(folder)
        self.uses = [encrypt, encrypt_in_parts, *([mac] if self.workload.macs_and_wraps else [])]
        self.permissions = {"DERIVE": True, "ENCRYPT": True, "SIGN": self.workload.macs_and_wraps}
        self.session = None
        # A session for the known keys of each partition, and the handles that have been found in it.
        self.sessions, self.handles = {}, {}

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
            self.module.require("C_Initialize", OS_LOCKING)
            self.session = Session(self.module, self.module.slot())
            self.session("C_Login", "CKU_USER", (self.folder / "secrets/application.pin").read_bytes().strip())

    def connect_to_partitions(self):
        self.connect()
        self.sessions = {name: Session(self.module, slot, name) for name, slot in self.workload.slots.items()}
        self.sessions["default"] = self.session.another()

    def card(self, label, kind="card"):
        ways = [read_card_key, use_card_key] if self.workload.derives else []
        # The cluster's first key can only derive.
        way, serial = random.choice(ways if label == FIRST_KEY else [*ways, encrypt_serial]), os.urandom(16)
        with self.event(kind, label=label, serial=serial.hex(), way=way.__name__) as event:
            event["result"] = way(self.session, only_key(self.session, label), serial).hex()

    def use_known_key(self, key, use, kind, partition=None):
        """Keeps a handle until it fails, so that the handle outlives changes to its key."""
        place = partition or key["partition"], key["label"]
        with self.event(kind, partition=place[0], label=key["label"], way=use.__name__) as event:
            session = self.sessions[place[0]]
            handle = self.handles.pop(place, None) or only_key(session, key["label"])
            event["wrong"] = not use(session, handle, bytes.fromhex(key["value"]))
            self.handles[place] = handle

    def use_known_keys(self):
        while not self.stop.wait(USE_PAUSE_SECONDS):
            key, use = random.choice(self.workload.keys), random.choice(self.uses)
            if key["label"] in CHANGING_KEYS:
                self.use_known_key(key, use, "changing key", random.choice(PARTITIONS))
            else:
                self.use_known_key(key, use, "known key")

    def session_key(self, **attributes):
        return self.session("C_GenerateKey", KEY_GENERATION, SESSION_KEY | attributes, Words())

    def archive(self, key, expected):
        """Wraps a session key that is as old as this process under a new one, and unwraps it in software."""
        session = self.session
        with self.event("archival") as event, destroying(session, self.session_key(WRAP=True, SENSITIVE=False)) as new:
            wrapped, wrapping, result = session.wrap(new, key), session.get(new, "VALUE"), session.encrypt(key)
            event["wrong"] = True
            with suppress(InvalidUnwrap):
                event["wrong"] = not software_encrypt(aes_key_unwrap(wrapping, wrapped), BLOCK) == result == expected

    def first_session_key(self):
        """The first one creates the storage key, and cannot be checked until a second HSM has that key."""
        with self.event("first session key"):
            key = self.session_key(ENCRYPT=True, SENSITIVE=True)
            return key, self.session.encrypt(key)
        return None

    def issue_cards(self):
        key, expected = wait_for("a session key", self.first_session_key)
        for count in itertools.count():
            if self.stop.wait(CARD_PAUSE_SECONDS):
                return
            labels = acknowledged_labels(self.folder)
            self.card(random.choice([labels[-1], random.choice(labels)]))
            if count % 10 == 0 and self.workload.macs_and_wraps:
                self.archive(key, expected)

    def create_master_key(self, session, kind):
        """Asks for the label after the highest one, as the other front end may do at the same time."""
        with self.event(kind) as event:
            keys = self.module.find(session.handle, CLASS="CKO_SECRET_KEY", TOKEN=True)
            labels = [session.get(key, "LABEL").decode() for key in keys]
            numbers = [int(label.split()[-1]) for label in labels if label.startswith(MASTER_PREFIX)]
            event["label"] = label = f"{MASTER_PREFIX}{max(numbers) + 1}"
            template = AES | self.permissions | {"TOKEN": True, "LABEL": label.encode(), "SENSITIVE": True}
            size = random.choice([16, 24, 32])
            if kind == "import":
                value = os.urandom(size)
                event["value"] = value.hex()
                session("C_CreateObject", template | {"VALUE": value}, Words())
            else:
                session("C_GenerateKey", KEY_GENERATION, template | {"VALUE_LEN": size}, Words())
            append(self.folder / "labels", label)
        return "error" not in event

    def create_master_keys(self):
        session = self.session.another()
        for count, kind in enumerate(itertools.cycle(["import", "generation"])):
            while not self.create_master_key(session, kind):
                if self.stop.wait(0.5):
                    return
            # Both front ends wake at the same instant and compete for one label.
            if count > 0 and self.stop.wait(-time.monotonic() % KEY_PAUSE_SECONDS):
                return

    def install(self):
        self.connect_to_partitions()
        for key in self.workload.keys:
            template = AES | self.permissions | {"SENSITIVE": True, "VALUE": bytes.fromhex(key["value"])}
            self.sessions[key["partition"]].create(key["label"], **template)

    def busy(self):
        self.connect_to_partitions()
        with ThreadPoolExecutor(3) as pool:
            tasks = [pool.submit(task) for task in (self.issue_cards, self.create_master_keys, self.use_known_keys)]
            # Prints an exception at once. The job would otherwise time out without showing it.
            for task in tasks:
                task.add_done_callback(Future.result)
            sys.stdin.read()
            self.stop.set()
        for task in tasks:
            task.result()

    def idle(self):
        self.connect()
        for line in sys.stdin:
            self.card(line.strip(), "first card")

    def every_key(self):
        self.connect_to_partitions()
        for key, use in itertools.product(self.workload.keys, self.uses):
            self.use_known_key(key, use, "every key")

    def prefork(self):
        context = multiprocessing.get_context("fork")
        all_connected, starting = context.Barrier(WORKERS), context.Semaphore(4)

        def work():
            with starting:
                self.connect()
            all_connected.wait(300)
            with starting:
                self.card(acknowledged_labels(self.folder)[0], "first card")

        workers = [context.Process(target=work) for _ in range(WORKERS)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        sys.exit(any(worker.exitcode for worker in workers))


if __name__ == "__main__":
    getattr(FrontEnd(sys.argv[1], Path(sys.argv[2])), sys.argv[3])()
