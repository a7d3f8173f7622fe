"""A module that computes, but fails C_GetTokenInfo, is replaced if a new process would not have that fault."""

import time
from contextlib import suppress
from pathlib import Path

import pytest

from e2e.support.commands import wait_for
from e2e.vendors.cms import attempt, connect
from e2e.vendors.test_hsm_differences import await_replicas
from e2e.vendors.test_policies import TWO, hsms

REPLACED = "C_GetTokenInfo fails in this process, but works in a new one"


def loads(cluster, name):
    return cluster.calls(name).count("C_Initialize")


def has_children(process):
    for path in Path("/proc").glob("[0-9]*/status"):
        with suppress(OSError):
            if f"PPid:\t{process}\n" in path.read_text():
                return True
    return False


def interrupt_with_login(cluster, name):
    """Shows SoftHSM the files of another process that stores an object and logs in, as it sees them in a race."""

    def read():
        attempt(cluster, "endpoints", "check", name)

    (path,) = (cluster.folder / name).glob("**/token.object")
    content = path.read_bytes()
    path.write_bytes(b"")
    read()
    path.with_name("generation").write_bytes(bytes([1] * 8))
    read()
    path.write_bytes(content)


@pytest.mark.short
@hsms(TWO, awkward=False)
def test_softhsm_stores_keys_again_after_it_has_misread_its_token(cluster):
    cms = connect(cluster)
    key = cms.generate("first", ENCRYPT=True)
    await_replicas(cluster, "first", TWO)
    expected = cms.encrypt(key)
    interrupt_with_login(cluster, "hsm-a")

    def is_replaced():
        assert cms.encrypt(key) == expected
        return "hsmtokend[hsm-a]: logged in" in cluster.read("node-1/log").partition(REPLACED)[2]

    wait_for("a new token host", is_replaced)
    cluster.settle()
    cms.generate("second", ENCRYPT=True)
    await_replicas(cluster, "second", TWO)


@pytest.mark.short
@hsms(TWO)
def test_hsms_that_fail_only_to_describe_their_tokens_stay_in_service(cluster):
    cms = connect(cluster)
    key = cms.generate("data", ENCRYPT=True)
    expected, processes = cms.encrypt(key), cluster.processes(1)
    before = {name: loads(cluster, name) for name in TWO}
    for name in TWO:
        cluster.order(name, "C_GetTokenInfo 0x5")

    def has_tried_twice():
        assert cms.encrypt(key) == expected
        return all(loads(cluster, name) > before[name] + 1 for name in TWO)

    wait_for("two child processes for each HSM", has_tried_twice)
    assert cluster.processes(1) == processes
    # A child that outlived its token host would write to the cluster's folder while that is being removed.
    for name in TWO:
        cluster.order(name)
    hosts = cluster.processes(1)[1:]
    wait_for("the end of the child processes", lambda: not any(map(has_children, hosts)))


@pytest.mark.long
@hsms(TWO)
def test_occasional_error_of_a_loaded_hsm_starts_no_process(cluster):
    cms = connect(cluster)
    key = cms.generate("data", ENCRYPT=True)
    expected, before = cms.encrypt(key), loads(cluster, "hsm-a")
    cluster.order("hsm-a", "C_GetTokenInfo 0x5 every=2", "C_Encrypt 0x5 every=2")
    end = time.monotonic() + 25
    while time.monotonic() < end:
        assert cms.encrypt(key) == expected
    assert loads(cluster, "hsm-a") == before
