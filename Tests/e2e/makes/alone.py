"""What a seeded HSM can do without the cluster, measured by calling the fault module on a spare token."""

import ctypes
import os
import re
from dataclasses import dataclass, field
from types import SimpleNamespace
from unittest.mock import patch

from e2e.makes.calls import CALLS, WRONG
from e2e.makes.variants import RSA, RSA2048, Pair
from e2e.support import cache
from e2e.support.cryptoki import HEADER, OK, OS_LOCKING, SOFTHSM, Frame, Module, TokenError, Words
from e2e.support.session import Session

# Keys travel under RSA-OAEP, for which SoftHSM has only SHA-1, and the cluster needs temporary keys for that.
NO_TRANSPORT = {"no-oaep-wrap", "no-oaep-sha1", "no-session-objects", "generate-only"}


class ListedModule(Module):
    """A module that exports only C_GetFunctionList."""

    def __init__(self, path):
        super().__init__(path)
        names = re.findall(r"^\s+CK_C_\w+ (C_\w+);", HEADER.read_text(), re.MULTILINE)
        names = names[: names.index("C_WaitForSlotEvent")]
        addresses = Frame.read(self.require("C_GetFunctionList", Words()) + 8, len(names))
        entries = map(ctypes.CFUNCTYPE(ctypes.c_ulong), addresses)
        self.library = SimpleNamespace(**dict(zip(names, entries, strict=True)))


@dataclass
class Make:
    seed: int
    quirks: set = field(default_factory=set)
    # By variant and the name of a call. The names `generate` and `import` stand for creating a session key.
    outcomes: dict = field(default_factory=dict)

    def can(self, variant, name):
        return self.outcomes[variant, name] == OK

    def replicates(self, variant, step):
        """Whether nothing excuses the cluster from `generate`, `import` or `export` on this HSM."""
        obstacles = {
            "generate": set(),
            "import": {"no-import"},
            # The other HSMs' transport keys have 3,072 bits.
            "export": {"no-rsa3072", "no-export", "no-extractable-token-keys"},
        }[step] | NO_TRANSPORT
        if step == "export" and isinstance(variant, Pair):
            obstacles.add("no-private-wrap")
        return self.can(variant, "generate") and not obstacles & self.quirks


def creation(create, session, **template):
    """The return value and the key."""
    try:
        return OK, create(session, **template)
    except TokenError as error:
        return error.code, None


def measure(cluster, seeds, variants):
    """A Make for each name in `seeds`."""
    with patch.dict(os.environ, cluster.create_token("spare"), FAULTY_MODULE_TARGET=SOFTHSM):
        module = ListedModule(cache.fault_module())
        module.require("C_Initialize", OS_LOCKING)
        try:
            session = Session(module, module.slot())
            session("C_Login", "CKU_USER", cluster.pin("spare"))
            # No quirk applies yet, so the calls can also be tried where keys arrive only by unwrapping.
            keys = {variant: variant.supply(session, TOKEN=False) for variant in variants}
            return {name: measure_one(cluster, session, seed, keys) for name, seed in seeds.items()}
        finally:
            module.call("C_Finalize", None)


def measure_one(cluster, session, seed, keys):
    os.environ["FAULTY_MODULE_CONTROL"] = str(cluster.write(f"spare/{seed}", f"quirks {seed}\n"))
    make = Make(seed)
    for variant, key in keys.items():
        key.results.clear()
        make.outcomes |= {(variant, call.name): call.outcome(session, key) for call in CALLS[variant.type]}
        # No quirk tells these sizes apart, and the larger one takes long.
        generate = (RSA(512) if variant is RSA2048 else variant).generate
        make.outcomes[variant, "generate"] = creation(generate, session, TOKEN=False)[0]
        make.outcomes[variant, "import"] = creation(variant.supply, session, TOKEN=False)[0]
    make.quirks = set(cluster.read(f"spare/{seed}.quirks").split())
    assert [call for call, outcome in make.outcomes.items() if outcome == WRONG] == [], "the references are wrong"
    return make
