"""Every HSM is replaced twice while an application signs and derives. No call fails, and no source is lost."""

import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.recovery.installation import (
    HSMS,
    await_endpoints,
    connected,
    key_states,
    rejected,
    replicas,
    token_tool,
    warns,
)
from e2e.support.commands import wait_for
from e2e.support.session import FIRST_KEY


@pytest.mark.long
@pytest.mark.limit(900)
def test_every_hsm_is_replaced_twice_under_load(cluster):
    fail_one_source(cluster)
    present = list(HSMS)
    stop = threading.Event()
    with connected(cluster) as application, ThreadPoolExecutor() as pool:
        application.generate_rsa("web")
        for number in range(8):
            application.aes(f"key {number}")
        sessions = [application.another() for _ in range(2)]
        loads = [pool.submit(load, session, stop) for session in sessions]
        try:
            drain_and_return(cluster, present)
            for number in range(2 * len(HSMS)):
                replace(cluster, present, f"new-{number}", drains=number % 2 == 0)
        finally:
            stop.set()
        rounds = [each.result() for each in loads]
        assert min(rounds) > 0
        print(f"{3 * sum(rounds)} operations, none failed")
    zeroize(cluster, present)


def load(application, stop):
    def results():
        return application.sign("web"), application.card_key(FIRST_KEY), application.cipher("key 7")

    expected, rounds = results(), 0
    while not stop.wait(0.01):
        assert results() == expected
        rounds += 1
    return rounds


def await_sources(cluster, names):
    """Each key has one object on each token, and two of them are extractable."""
    wait_for(
        "two sources", lambda: all(len(set(key["sources"]) & set(names)) == 2 for key in key_states(cluster).values())
    )

    def tokens_agree():
        found, count = [replica for name in names for replica in replicas(cluster, name)], len(key_states(cluster))
        sources = Counter(label for label, extractable in found if extractable)
        return len(found) == count * len(names) and list(sources.values()) == [2] * count

    wait_for("the tokens to match the catalog", tokens_agree)


def drain_and_return(cluster, present):
    cluster.json("endpoints", "drain", present[0])
    await_sources(cluster, present[1:])
    cluster.json("endpoints", "enable", present[0])
    await_sources(cluster, present)


def replace(cluster, present, new, drains):
    old, labels = present.pop(0), list(key_states(cluster))
    cluster.create_token(new)
    cluster.json(
        *("connections", "add", new, "--template", "softhsm", "--label", new),
        *("--pin-file", cluster.folder / f"secrets/{new}.pin"),
        *("--environment", f"SOFTHSM2_CONF={cluster.folder}/{new}/softhsm2.conf"),
    )
    present.append(new)
    await_endpoints(cluster, "in service", [new])
    keys = key_states(cluster)
    assert all(new in keys[label]["replicas"] for label in labels)
    if drains:
        cluster.json("endpoints", "drain", old)
        await_sources(cluster, present)
    cluster.json("endpoints", "remove", old, "--yes")
    await_sources(cluster, present)


def fail_one_source(cluster):
    failed, healthy = key_states(cluster)[FIRST_KEY]["sources"]
    cluster.script("kill", "endpoint", failed)
    wait_for("the warning", lambda: warns(cluster, "one more HSM failure"))
    assert "one more HSM failure" in cluster.cli("doctor", "--output", "json", ok=None).stdout
    rejected(cluster, "endpoint-needed", "endpoints", "remove", healthy, "--yes")
    cluster.script("start", "endpoint", failed)
    await_endpoints(cluster, "in service", [failed])


def zeroize(cluster, present):
    name = key_states(cluster)[FIRST_KEY]["sources"][0]
    rejected(cluster, "recovery-conflict", "endpoints", "refill", name, "--yes")
    cluster.script("down")
    token_tool(cluster, name, "--init-token", "--label", name, "--so-pin", "env:SO_PIN")
    token_tool(
        cluster, name, "--login", "--login-type", "so", "--so-pin", "env:SO_PIN", "--init-pin", "--pin", "env:PIN"
    )
    for node in (1, 2, 3):
        cluster.script("start", "node", node)
    await_endpoints(cluster, "zeroized", [name])
    cluster.json("endpoints", "refill", name, "--yes")
    await_endpoints(cluster, "in service", present)
    await_sources(cluster, present)
