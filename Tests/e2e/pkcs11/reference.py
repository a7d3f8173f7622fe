"""A token without the cluster, whose results those of the provider are compared with."""

import ctypes
import os
import re
import shutil
import struct
from contextlib import contextmanager

from e2e.support.cluster import MODULES, NSS_VARIABLES, STACK_PIN, STACKS
from e2e.support.cryptoki import HEADER, OS_LOCKING, Buffer, Frame, Module, Pointer, words

LABEL = "reference"
LEGACY_PROVIDER = """openssl_conf = main
[main]
providers = providers
[providers]
default = active
legacy = active
[active]
activate = 1
"""
FUNCTION_ORDER = re.findall(r"^ +CK_C_\w+ (C_\w+);", HEADER.read_text(), re.MULTILINE)


class FunctionList:
    """The functions of a module as attributes. NSS exports only C_GetFunctionList."""

    def __init__(self, library):
        address = ctypes.c_void_p()
        library.C_GetFunctionList(ctypes.byref(address))
        entries = Frame.read(address.value + 8, len(FUNCTION_ORDER))
        for name, entry in zip(FUNCTION_ORDER, entries, strict=True):
            setattr(self, name, ctypes.CFUNCTYPE(ctypes.c_ulong)(entry))


class Reference(Module):
    """The token that `reference_token` has made for this process."""

    def __init__(self):
        self.hsm = os.environ["REFERENCE_HSM"]
        super().__init__(MODULES[self.hsm])
        self.library = FunctionList(self.library)
        self.pin = os.environ["REFERENCE_PIN"].encode()
        self.parameters = Frame([Pointer(os.environ.get("REFERENCE_PARAMETERS", "").encode())])

    def call(self, function, *arguments):
        if self.hsm == "nss" and function == "C_Initialize" and arguments == (OS_LOCKING,):
            arguments = [Pointer(words(0, 0, 0, 0, "CKF_OS_LOCKING_OK", *self.parameters.words))]
        return super().call(function, *arguments)

    def slot(self):
        slots = struct.iter_unpack("L", self.require("C_GetSlotList", True, Buffer(8, 8)))
        return next(slot for (slot,) in slots if self.token_label(slot) == LABEL)


def single_des(cluster):
    """The environment in which SoftHSM performs single DES, which it lists in any case."""
    return {"OPENSSL_CONF": str(cluster.write("openssl.cnf", LEGACY_PROVIDER))}


def enable_single_des(cluster, configuration):
    """For the cluster setting `change`."""
    for endpoint in configuration.get("endpoints", []):
        endpoint["environment"] |= single_des(cluster)


@contextmanager
def reference_token(cluster, hsm):
    """Creates an empty token. Yields the environment and the launcher of a process that uses it."""
    folder, launcher = cluster.folder / LABEL, ()
    shutil.rmtree(folder, ignore_errors=True)
    environment = {"REFERENCE_HSM": hsm, "REFERENCE_PIN": STACK_PIN}
    if hsm == "softhsm":
        environment |= cluster.create_token(LABEL) | single_des(cluster)
        environment["REFERENCE_PIN"] = cluster.pin(LABEL).decode()
    elif hsm == "nss":
        printed = cluster.run(STACKS / hsm, folder, LABEL, **NSS_VARIABLES).stdout
        environment |= NSS_VARIABLES | {"REFERENCE_PARAMETERS": printed.partition("=")[2].strip()}
    else:
        cluster.run(STACKS / hsm, "start", folder, LABEL)
        launcher = STACKS / hsm, "run", folder
    try:
        yield environment, launcher
    finally:
        if launcher:
            cluster.run(STACKS / hsm, "stop", folder)
