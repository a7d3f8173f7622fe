"""Runs the call sequence of one seed: python3 -m e2e.pkcs11.sequence PROVIDER CLUSTER_FOLDER SEED STEPS

Threads take random steps in sessions of their own. Between rounds the application logs out, closes all sessions or
initializes the modules again. The calls go to standard output; the exit code is 0 if the modules agreed.
"""

import os
import random
import sys
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from e2e.pkcs11 import objects, operations, table
from e2e.pkcs11.lockstep import Both, Diverged, Lockstep, ignored
from e2e.pkcs11.recipes import mechanism, recipe, varied_mechanism
from e2e.pkcs11.tokens import REJECTED, UNLISTED, calls, matching
from e2e.support.commands import locked
from e2e.support.cryptoki import OS_LOCKING, READ_ONLY, READ_WRITE, Buffer, Mechanism, Pointer, Query, Words

ROUNDS = 3


class NoObject(Exception):
    """The step needs an object of a kind that does not exist at present."""


class Actor:
    """The sessions and objects of one thread."""

    def __init__(self, application, name, seed):
        self.application, self.pair, self.name = application, application.pair, name
        self.rng = random.Random(seed)
        self.sessions, self.items, self.labels = [], [], 0
        self.session = None
        self.creates_token_keys = True
        self.makes_errors = application.makes_errors

    def call(self, function, *arguments, **options):
        outputs = self.pair.call(function, self.session, *arguments, **options)
        if not outputs and not self.makes_errors and self.session in self.sessions:
            # NSS keeps an operation active after an error.
            raise Diverged
        return outputs

    def mechanisms(self, function, *others):
        """Maps kinds of keys to the mechanisms that have all these functions."""
        known = self.application.mechanisms
        found = {
            kind: [name for name in names if all(name in known[other].get(kind, []) for other in others)]
            for kind, names in known[function].items()
        }
        return {kind: names for kind, names in found.items() if names}

    def mechanism(self, name):
        return (varied_mechanism if self.makes_errors else mechanism)(self.rng, name)

    def errs(self, probability):
        """Whether to do something that the token may reject."""
        return self.makes_errors and self.rng.random() < probability

    def new_label(self):
        self.labels += 1
        return f"{self.name}-{self.labels}".encode()

    def choose(self, items):
        if not items:
            raise NoObject
        return self.rng.choice(items)

    def key(self, kinds, may_be_stored=True):
        """A secret key or a complete pair, of this thread or shared by all."""
        items = self.items + self.application.shared.items
        items = [item for item in items if may_be_stored or not item.template["TOKEN"]]
        return self.choose(
            [key for key in items if key.kind in kinds and (key.role == "SECRET" or key.public in items)]
        )

    def close(self):
        self.sessions.remove(self.session)
        self.items = [item for item in self.items if item.template["TOKEN"] or item.session != self.session]
        self.call("C_CloseSession")
        self.call("C_GetSessionInfo", Words(4), case="closed")

    def run(self, steps):
        threading.current_thread().name = self.name
        for step in steps:
            while len(self.sessions) < 4:
                self.sessions.append(self.application.open(READ_ONLY if self.errs(0.15) else READ_WRITE))
            self.session = self.rng.choice(self.sessions)
            try:
                step(self)
            except NoObject:
                continue
            except Diverged:
                self.close()

    def run_at_random(self, count):
        steps = [*objects.VALID_STEPS, *operations.VALID_STEPS, Actor.close]
        steps += (objects.OTHER_STEPS + operations.OTHER_STEPS) * self.makes_errors
        self.run(objects.CREATING + self.rng.choices(steps, k=count))


class Application:
    def __init__(self, provider, folder, seed):
        self.pair, self.rng = Lockstep(provider), random.Random(seed)
        self.pins = Both(self.pair.modules.reference.pin, (folder / "secrets/application.pin").read_bytes().strip())
        # The provider's own answers to invalid calls follow SoftHSM, so the other tokens get only valid ones.
        self.makes_errors = self.pair.hsm == "softhsm"
        # For each function and kind of key, the mechanisms of the product's table that the token has.
        self.mechanisms = defaultdict(lambda: defaultdict(list))
        # The process ID keeps labels apart from those that a failed run has left behind.
        self.actors = [Actor(self, f"{os.getpid()}.{n}", f"{seed}.{n}") for n in range(self.rng.randint(2, 4))]
        self.shared = self.actors[0]
        self.slot = self.session = None
        # A new token key needs two sites. Where a fault can take a site away, such keys are created between faults.
        self.fault_lock = folder / "fault.lock"
        for actor in self.actors[1:]:
            actor.creates_token_keys = not self.fault_lock.exists()

    def check(self, *arguments, **options):
        with suppress(Diverged):
            self.pair.call(*arguments, **options)

    def open(self, flags):
        return self.pair.call("C_OpenSession", self.slot, flags, None, None, Words(), view=ignored)

    def initialize(self):
        if self.makes_errors:
            self.check("C_GetInfo", Words(11), case="not initialized")
        self.pair.call("C_Initialize", OS_LOCKING)
        self.check("C_Initialize", None, case="twice")
        self.slot = self.pair.modules.map(lambda module: module.slot())

    def log_in(self):
        self.session = self.open(READ_WRITE)
        for _ in range(2):
            self.check("C_GetSessionInfo", self.session, Words(4), view=lambda info: info[1:3])
            self.pair.call("C_Login", self.session, "CKU_USER", self.pins)
        for item in self.items():
            label = item.template["LABEL"]
            found = Both(*(self.pair.modules[side].find(self.session[side], LABEL=label) for side in (0, 1)))
            self.pair.compare("C_FindObjects", f"{item} after a new login", found.map(len))
            item.handle = found.map(lambda handles: handles[0])

    def items(self):
        return [item for actor in self.actors for item in actor.items]

    def read_mechanisms(self):
        """Fills `mechanisms`, and returns the names of those that both modules list."""
        offered, listed = (calls(table.listed(*side)) for side in zip(self.pair.modules, self.slot, strict=True))
        expected = offered - matching(UNLISTED[self.pair.hsm], offered)
        # NSS performs this derivation without listing it.
        listed -= {"AES_ECB_ENCRYPT_DATA DeriveKey"} - offered
        self.pair.compare("C_GetMechanismList", "", Both(sorted(expected - listed), sorted(listed - expected)))
        for name, function in map(str.split, sorted(listed - matching(REJECTED[self.pair.hsm], listed))):
            self.mechanisms[function][recipe(name).kind].append(name)
        return sorted({call.split()[0] for call in listed})

    def describe(self, names):
        """Calls the functions that need no object."""
        slot, session, data = self.slot, self.session, bytes(16)
        self.check("C_GetFunctionList", Words(), view=bool)
        self.check("C_GetInfo", Words(11), view=lambda info: info[0] & 0xFFFF)
        self.check("C_GetSlotList", True, Buffer(0, 8))
        for which in (slot, 2**40):
            self.check("C_GetSlotInfo", which, Words(14), view=lambda info: info[12] & 1)
            self.check("C_GetTokenInfo", which, Words(26), view=lambda info: info[12] & 0x40F)
        for name in [*self.rng.sample(names, 8), "RC4"]:
            self.check("C_GetMechanismInfo", slot, f"CKM_{name}", Words(3), case=name)
        self.check("C_OpenSession", slot, 0, None, None, Words())
        self.check("C_WaitForSlotEvent", "CKF_DONT_BLOCK", Words(), None)
        self.check("C_InitToken", slot, data, Pointer(b" " * 32))
        self.check("C_SetPIN", session, data, b"")
        self.check("C_GetOperationState", session, Buffer(64))
        self.check("C_SetOperationState", session, data, 0, 0)
        for verb in ("SignRecover", "VerifyRecover"):
            self.check(f"C_{verb}Init", session, Mechanism("RSA_PKCS"), 0)
            self.check(f"C_{verb}", session, data, Buffer(64))
        for verb in ("DigestEncrypt", "DecryptDigest", "SignEncrypt", "DecryptVerify"):
            self.check(f"C_{verb}Update", session, data, Buffer(64))

    def restart(self):
        way = self.rng.choice(["logout", "close", "finalize"])
        if way == "logout":
            self.pair.call("C_Logout", self.session)
            for item in self.items() * self.makes_errors:
                self.check(
                    "C_GetAttributeValue", self.session, item.handle, Query(["LABEL"]), case=f"{item} logged out"
                )
        if way == "finalize":
            self.pair.call("C_Finalize", None)
            self.initialize()
        else:
            self.pair.call("C_CloseAllSessions", self.slot)
        for actor in self.actors:
            actor.sessions, actor.items = [], [item for item in actor.items if item.template["TOKEN"]]
        self.log_in()

    def run(self, steps):
        self.initialize()
        self.log_in()
        names = self.read_mechanisms()
        if self.makes_errors:
            self.describe(names)
        workers = self.actors[1:]
        for _ in range(ROUNDS):
            with locked(self.fault_lock):
                self.shared.run(objects.CREATING)
            with ThreadPoolExecutor(len(workers)) as pool:
                list(pool.map(lambda actor: actor.run_at_random(steps // ROUNDS // len(workers)), workers))
            self.restart()
        for item in self.items():
            self.check("C_DestroyObject", self.session, item.handle, case=str(item))
        self.pair.call("C_Finalize", None)
        return self.pair.differences == 0


if __name__ == "__main__":
    sys.exit(not Application(sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])).run(int(sys.argv[4])))
