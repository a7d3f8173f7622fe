"""A software TPM beside SoftHSM. It holds none of the cluster's keys, but can compute with their public halves."""

import sqlite3
from contextlib import closing, suppress

import pytest
from cryptography.hazmat.primitives.asymmetric import padding

from e2e.makes.calls import compute
from e2e.makes.variants import PAIRS, RSA2048
from e2e.support.cluster import LIBRARIES, STACK_PIN, STACKS
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism
from e2e.support.session import BLOCK, outcome

# Clear of the ports of the nodes and their proxies.
TPM_PORT_OFFSET = 40

pytestmark = [
    pytest.mark.long,
    pytest.mark.needs("tpm"),
    pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""}),
]


def add_tpm(cluster):
    folder = cluster.folder / "tpm"
    variables = cluster.run(STACKS / "tpm2", "start", folder, "tpm", cluster.port + TPM_PORT_OFFSET).stdout.split()
    cluster.callback(cluster.run, STACKS / "tpm2", "stop", folder)
    (pin := cluster.pin_file("tpm")).touch(0o600)
    pin.write_text(STACK_PIN)
    options = ["--module", LIBRARIES / "pkcs11/libtpm2_pkcs11.so", "--token", "pkcs11:token=tpm", "--pin-file", pin]
    cluster.json("endpoints", "add", "tpm", *options, *(f"--environment={variable}" for variable in variables))
    wait_for("the TPM", lambda: cluster.endpoint_status("tpm").get("inService"))
    return folder


def test_mechanism_of_the_tpm_is_missing_for_a_session_key_that_cannot_reach_it(cluster):
    add_tpm(cluster)
    with cluster.application() as session:
        key = next(pair for pair in PAIRS if pair.name == "p256").generate(session, TOKEN=False)
        assert outcome(compute, session, "Sign", Mechanism("ECDSA_SHA256"), key.handle) == "MECHANISM_INVALID"


def test_public_key_encrypts_on_the_tpm_and_does_not_stay_there(cluster):
    folder = add_tpm(cluster)

    def stored_copies():
        # tpm2-pkcs11 does not wait for a lock, so an ordinary reader would make C_DestroyObject fail. Without a lock,
        # the store can be seen in the middle of a change.
        address = f"file:{folder}/store/tpm2_pkcs11.sqlite3?immutable=1"
        with closing(sqlite3.connect(address, uri=True)) as store, suppress(sqlite3.DatabaseError):
            return sum(b"cipher".hex() in text for (text,) in store.execute("select attrs from tobjects"))

    with cluster.application() as session:
        key = RSA2048.supply(session, TOKEN=True, LABEL=b"cipher")
        for name in "hsm-a", "hsm-b":
            cluster.order(name, "C_EncryptInit 0x70")
        for _ in range(3):
            text = compute(session, "Encrypt", Mechanism("RSA_PKCS"), key.public_handle, BLOCK)
            assert key.secret.decrypt(text, padding.PKCS1v15()) == BLOCK
        assert stored_copies() == 1
    wait_for("the removal of the copy", lambda: stored_copies() == 0)
