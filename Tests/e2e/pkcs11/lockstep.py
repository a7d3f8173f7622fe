"""Makes each call on the reference token and on the provider, logs it, and compares the results."""

import threading
from typing import NamedTuple

from e2e.pkcs11.allowed import is_allowed
from e2e.pkcs11.reference import Reference
from e2e.support.cryptoki import OK, Module


class Both(NamedTuple):
    """A value that may differ between the two modules, such as a handle or a randomized signature."""

    reference: object
    provider: object

    def map(self, function):
        return Both(*map(function, self))


class Diverged(Exception):
    """The modules disagreed, so the session's state can no longer be compared."""


def exact(output):
    return output


def length(output):
    return output if isinstance(output, int) else len(output)


def ignored(_):
    return None


def show(value):
    match value:
        case bytes():
            return f"<{value.hex()}>" if len(value) <= 32 else f"<{value[:8].hex()}... {len(value)} bytes>"
        case Both():
            return "|".join(dict.fromkeys(map(show, value)))
        case dict():
            return "{" + ", ".join(f"{name}={show(item)}" for name, item in value.items()) + "}"
    return str(value)[:200]


class Lockstep:
    def __init__(self, provider):
        self.modules = Both(Reference(), Module(provider))
        self.hsm = self.modules.reference.hsm
        # SoftHSM's object store is not safe for concurrent searches and changes. The provider gets no such lock.
        self.reference_lock = threading.Lock()
        self.log_lock = threading.Lock()
        self.differences = 0

    def log(self, text):
        with self.log_lock:
            print(threading.current_thread().name, text, flush=True)

    def run(self, function, *arguments):
        """Returns the codes and the outputs of both modules, without comparing them."""
        # Logged first, so that a call that crashes or hangs is in the log. PINs are left out.
        self.log(f"{function}({', '.join(map(show, arguments[:2] if function == 'C_Login' else arguments))})")
        sides = [[item[side] if isinstance(item, Both) else item for item in arguments] for side in (0, 1)]
        with self.reference_lock:
            expected = self.modules.reference.call(function, *sides[0])
        actual = self.modules.provider.call(function, *sides[1])
        codes, outputs = Both(expected[0], actual[0]), Both(expected[1], actual[1])
        self.log(f"  = {show(codes)} {show(outputs) if OK in codes else ''}")
        return codes, outputs

    def call(self, function, *arguments, view=exact, case=""):
        """Returns the outputs, or None if both modules failed. `view` selects what must be equal in them."""
        codes, outputs = self.run(function, *arguments)
        self.compare(function, case, codes)
        if codes.reference != OK:
            return None
        self.compare(function, case, outputs.map(view))
        return outputs

    def compare(self, function, case, values):
        if values.reference == values.provider:
            return
        description = f"{function} [{case}] {show(values.reference)} -> {show(values.provider)}"
        if is_allowed(self.hsm, description):
            self.log("allowed: " + description)
        else:
            self.differences += 1
            self.log("DIFFERENCE: " + description)
        raise Diverged
