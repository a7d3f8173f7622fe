"""Every HSM is replaced twice while an application signs and derives. No call fails, and no source is lost."""

import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from installation import HSMS, MASTER, Application

from cluster import wait_for


def run(site):
    site.start(3)
    fail_one_source(site)
    present = list(HSMS)
    stop = threading.Event()
    with site.application() as application, ThreadPoolExecutor() as pool:
        application.generate_rsa("web")
        for number in range(8):
            application.generate_aes(f"key {number}")
        sessions = [Application(application.module, application.module.open_session()) for _ in range(2)]
        loads = [pool.submit(load, session, stop) for session in sessions]
        try:
            drain_and_return(site, present)
            for number in range(2 * len(HSMS)):
                replace(site, present, f"new-{number}", drains=number % 2 == 0)
        finally:
            stop.set()
        rounds = [each.result() for each in loads]
        assert min(rounds) > 0
        print(f"{3 * sum(rounds)} operations, none failed")
    zeroize(site, present)


def load(application, stop):
    def results():
        return application.sign("web"), application.derive(MASTER), application.cipher("key 7")

    expected, rounds = results(), 0
    while not stop.wait(0.01):
        assert results() == expected
        rounds += 1
    return rounds


def await_sources(site, names):
    """Each key has one object on each token, and two of them are extractable."""
    wait_for(
        "two sources", lambda: all(len(set(key["sources"]) & set(names)) == 2 for key in site.key_states().values())
    )

    def tokens_agree():
        replicas, count = [replica for name in names for replica in site.replicas(name)], len(site.key_states())
        sources = Counter(label for label, extractable in replicas if extractable)
        return len(replicas) == count * len(names) and list(sources.values()) == [2] * count

    wait_for("the tokens to match the catalog", tokens_agree)


def drain_and_return(site, present):
    site.ask("endpoints", "drain", present[0])
    await_sources(site, present[1:])
    site.ask("endpoints", "enable", present[0])
    await_sources(site, present)


def replace(site, present, new, drains):
    old, labels = present.pop(0), list(site.key_states())
    site.create_token(new)
    site.ask(
        *("connections", "add", new, "--template", "softhsm", "--label", new),
        *("--pin-file", site.folder / f"secrets/{new}.pin"),
        *("--environment", f"SOFTHSM2_CONF={site.folder}/{new}/softhsm2.conf"),
    )
    present.append(new)
    site.await_endpoints("in service", [new])
    keys = site.key_states()
    assert all(new in keys[label]["replicas"] for label in labels)
    if drains:
        site.ask("endpoints", "drain", old)
        await_sources(site, present)
    site.ask("endpoints", "remove", old, "--yes")
    await_sources(site, present)


def fail_one_source(site):
    failed, healthy = site.key_states()[MASTER]["sources"]
    site.script("kill", "endpoint", failed)
    wait_for("the warning", lambda: site.warns("one more HSM failure"))
    assert "one more HSM failure" in site.attempt("doctor").stdout
    site.refused("endpoint-needed", "endpoints", "remove", healthy, "--yes")
    site.script("start", "endpoint", failed)
    site.await_endpoints("in service", [failed])


def zeroize(site, present):
    name = site.key_states()[MASTER]["sources"][0]
    site.refused("recovery-conflict", "endpoints", "refill", name, "--yes")
    site.script("down")
    site.tool(name, "--init-token", "--label", name, "--so-pin", "env:SO_PIN")
    site.tool(name, "--login", "--login-type", "so", "--so-pin", "env:SO_PIN", "--init-pin", "--pin", "env:PIN")
    for node in (1, 2, 3):
        site.script("start", "node", node)
    site.await_endpoints("zeroized", [name])
    site.ask("endpoints", "refill", name, "--yes")
    site.await_endpoints("in service", present)
    await_sources(site, present)
