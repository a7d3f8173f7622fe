"""An application that works, forks and unloads the provider while the lookup of one node's name hangs."""

import _ctypes
import ctypes
import os
import re
import signal
import sys
from pathlib import Path

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Module
from e2e.support.session import FIRST_KEY, derive


def card_key(module, session):
    return derive(module, session, module.find(session, LABEL=FIRST_KEY.encode())[0], bytes(16))


def other_threads():
    return [path for path in Path("/proc/self/task").iterdir() if path.name != str(os.getpid())]


def main(provider, folder):
    pin, module = Path(folder, "secrets/application.pin").read_bytes().strip(), Module(provider)
    session = module.connect(pin)
    expected = card_key(module, session)
    wait_for("only the slow lookup to remain", lambda: len(other_threads()) == 1)
    (blocked,) = re.findall(r"SigBlk:\s*(\w+)", (other_threads()[0] / "status").read_text())
    assert int(blocked, 16) >> (signal.SIGTERM - 1) & 1, "the lookup's thread would take the application's signals"

    if (child := os.fork()) == 0:
        os._exit(card_key(module, module.connect(pin)) != expected)
    assert os.waitpid(child, 0)[1] == 0
    assert card_key(module, session) == expected

    module.require("C_Finalize", None)
    _ctypes.dlclose(module.library._handle)
    Path(os.environ["NAME_SERVICE_RELEASE"]).touch()
    wait_for("the lookup to end", lambda: not other_threads())

    lookups = ctypes.c_int.in_dll(ctypes.CDLL(None), "lookups_on_other_threads")
    module, lookups.value = Module(provider), 0
    # CK_C_INITIALIZE_ARGS with CKF_LIBRARY_CANT_CREATE_OS_THREADS and CKF_OS_LOCKING_OK.
    assert module.library.C_Initialize((ctypes.c_ulong * 6)(0, 0, 0, 0, 3, 0)) == 0
    session = module.open_session()
    module.require("C_Login", session, "CKU_USER", pin)
    assert (card_key(module, session), lookups.value) == (expected, 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
