"""Looks into the HSMs behind the cluster's back."""

import os
import re
from collections import Counter
from uuid import UUID

from cryptography.hazmat.primitives.keywrap import aes_key_unwrap

from e2e.support.commands import wait_for
from e2e.support.cryptoki import Query, words
from e2e.support.session import AES

# The sessions of each token host. They are few, so that their test keys cannot hide a leak.
SESSIONS = 2
# What precedes the label of a session object on the HSM.
TAG = re.compile("HSMCluster[0-9a-f]{12}")
# Each session keeps a key without a label to test MACs, ciphertext and wrapped keys (ValidInputTest.swift).
TEST_KEYS = 3 * SESSIONS
PERMANENT = {b"HSMCluster transport", b"HSMCluster owner"}


def objects(token):
    """The handle, label, class and operation ID of each object that still exists when it is read."""
    for handle in token.module.find(token.handle):
        code, values = token.module.call("C_GetAttributeValue", token.handle, handle, Query(["LABEL", "CLASS", "ID"]))
        if code != "CKR_OBJECT_HANDLE_INVALID":
            operation = values["ID"][:16] if isinstance(values["ID"], bytes) else None
            yield handle, values["LABEL"], values["CLASS"], operation


def secret_of(cluster, state):
    """The value of a replicated secret key. `state` is its entry in `keys states`."""
    with cluster.direct(state["sources"][0]) as token:
        handle = next(handle for handle, *_, operation in objects(token) if operation == UUID(state["id"]).bytes)
        wrapping = os.urandom(16)
        return aes_key_unwrap(wrapping, token.wrap(token.create("", **AES, TOKEN=False, VALUE=wrapping), handle))


def strays(cluster, name, states, stores_session_keys):
    """The labels of the token objects that are duplicates or that the catalog does not account for."""
    replicas = {UUID(state["id"]).bytes for state in states if name in state["replicas"]}
    with cluster.direct(name) as token:
        found = Counter(
            (label, kind, label in PERMANENT or operation in replicas) for _, label, kind, operation in objects(token)
        )
    test_keys = [one for one in found if one[0].startswith(b"HSMCluster temp ") and one[1] == words("CKO_SECRET_KEY")]
    if stores_session_keys and len(test_keys) <= TEST_KEYS:
        found -= Counter(test_keys)
    return [f"{count} of {label}" for (label, _, is_known), count in found.items() if count > 1 or not is_known]


def allowance(description):
    """How many such session objects a token host may keep. All of the application's own keys have labels."""
    if description.startswith("class 4") and description.endswith("label ''"):
        return TEST_KEYS
    # The public half of a token key is stored in the catalog, and created on an HSM when it is first used there.
    return int(description.startswith("class 2") and "label 'key-" in description)


def session_objects(cluster, names):
    """How many session objects of each description each token host has."""
    files = {name: cluster.folder / f"{name}.control.census" for name in names}
    for name, file in files.items():
        file.unlink(missing_ok=True)
        cluster.order(name, "C_FindObjectsInit census once", "C_GetSessionInfo census")
    # This searches every HSM, which saves waiting for the next health check.
    cluster.cli("master-keys", "discover", ok=None)
    wait_for("the numbers of session objects", lambda: all(file.exists() for file in files.values()))
    return {name: Counter(TAG.sub("", file.read_text()).splitlines()) for name, file in files.items()}
