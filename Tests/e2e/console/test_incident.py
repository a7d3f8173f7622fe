"""An application is onboarded in the console. Then an HSM, a link, the quorum and all HSMs are lost, and at each stage
the console must agree with what that application experiences."""

import secrets

import pytest

from e2e.console.console import sign_in, view
from e2e.support import faults
from e2e.support.commands import wait_for
from e2e.support.session import Session, outcome

pytestmark = pytest.mark.needs("console")

ANSWERS = """
    return ['useKeys', 'createKeys', 'nextFailure']
        .every((id, index) => document.querySelector(`#${id} .figure`)?.innerText === args[index])"""
BROKEN = "return document.querySelector('.topology').ariaLabel.includes(args[0])"


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.cluster(faults=True, awkward=False)
def test_every_screen_agrees_with_the_application(browser, cluster, token, picture):
    cluster.json("nodes", "transfer-leadership", 1)
    page = browser.open(cluster.url(1) + "/")
    # The console leaves a node whose heartbeat is late, but only node 1 will see both ends of the broken link.
    page.call("Network.setBlockedURLs", {"urls": [cluster.url(node) + "/*" for node in (2, 3)]})
    sign_in(page, token)
    pin = onboard(page)
    picture(page, "partitions")
    with cluster.module(nodes=[2, 3, 1]) as module:
        session = Session(module, cluster.json("partitions", "show", "web")["slot"], *pin.split(":"))
        key = session.aes("tls")

        def agrees(stage, use, creation, next_failure):
            view(page, "Overview")
            page.until(stage, ANSWERS, use, creation, next_failure)
            assert (outcome(session.encrypt, key) == "OK") == (use == "yes")
            assert (outcome(session.aes, secrets.token_hex(3)) == "OK") == (creation == "yes")
            for scheme, suffix in ("dark", "-dark"), ("light", ""):
                page.colours(scheme)
                picture(page, stage + suffix)

        agrees("healthy", "yes", "yes", "nothing")
        show_usage(browser.open(cluster.url(1) + "/"), token, lambda: session.encrypt(key), picture)

        cluster.script("kill", "endpoint", "hsm-a")
        agrees("hsm-lost", "yes", "yes", "key creation")
        page.until("the route", BROKEN, "node 2 to hsm-a: down")
        page.sees("in partition web lacks a replica on hsm-a")
        (condition,) = (one for one in cluster.status(1)["conditions"] if one["severity"] == "warning")
        assert "replicas-missing" in [one["code"] for one in condition["consequences"]]
        assert "warning: hsm-a cannot be used" in cluster.cli("doctor", ok=False).text
        view(page, "Keys")
        page.sees("2 of 3 available")
        picture(page, "keys")

        with faults.peers_cut(cluster, [2], [3], silent=False):
            view(page, "Overview")
            page.until("the link", BROKEN, "node 2 to node 3: down")
            page.sees("the link between nodes 2 and 3 is down")
            agrees("link-lost", "yes", "yes", "key creation")
            page.sees("Losing hsm-b, hsm-c or node 1 would stop key creation")
            for node in (2, 3):
                cluster.script("kill", "node", node)

        agrees("quorum-lost", "yes", "unknown", "key use")
        page.sees("Not through node 1, which has no quorum")
        page.until("the unknown route", BROKEN, "node 2 to hsm-b: unknown")
        view(page, "Applications")
        page.sees("C_GenerateKey CKR_DEVICE_ERROR")
        page.sees("expires 2")
        picture(page, "applications")
        cancel_a_request(page, picture)

        for name in ("hsm-b", "hsm-c"):
            cluster.script("kill", "endpoint", name)
        agrees("all-lost", "unknown", "unknown", "unknown")
        page.sees("No HSM can be used")
        page.sees("0 of 3")
    assert page.complaints == [], page.complaints


def onboard(page):
    """Returns the PIN of a new user in a new partition."""
    view(page, "Partitions")
    page.click("Add partition")
    page.fill("Name", "web")
    page.fill("Quota", "20")
    page.click("Add", "dialog button")
    page.sees("Partition web is slot")
    page.click("Close")
    page.sees("0 of 20")
    page.click("Add user")
    page.fill("Name", "nginx")
    page.choose("Partition", "web")
    page.click("Add", "dialog button")
    pin = page.until("the PIN", "return document.querySelector('#new-pin')?.innerText")
    page.click("Close")
    return pin


def show_usage(page, token, work, picture):
    """A new page has the history, although the application prefers other nodes."""
    sign_in(page, token)
    view(page, "Usage")
    drawn = """
        return /nginx [1-9]/.test(document.querySelector('.graph')?.ariaLabel)
            && /L/.test(document.querySelector('.graph .curve').getAttribute('d'))"""
    wait_for("the curve", lambda: [work() for _ in range(50)] and page.run(drawn))
    picture(page, "usage")


def cancel_a_request(page, picture):
    view(page, "Master keys")
    page.click("Generate new master key")
    page.sees("This node has no leader")
    page.click("OK")
    page.click("Yes, generate it")
    page.sees("quorum")
    picture(page, "request-without-quorum")
    page.click("Cancel request")
    page.sees("The request is no longer sent")
    page.click("Cancel")
