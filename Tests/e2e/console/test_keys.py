"""The key inventory: generating, finding, inspecting and destroying an application key."""

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in, view
from e2e.keys.ml_dsa import Model

pytestmark = pytest.mark.needs("console")

LABEL = "<b>tls</b> & more"


@pytest.mark.short
@NEW_INSTALLATION
def test_a_key_is_generated_found_and_destroyed(browser, cluster, token):
    cluster.json("partitions", "create", "web")
    page = browser.open(cluster.url(1) + "/")
    sign_in(page, token)
    view(page, "Keys")
    page.click("Generate key")
    page.fill("Label", LABEL)
    page.choose("Partition", "web")
    page.click("Generate", "dialog button")
    page.sees(f"Generated {LABEL} in partition web.")
    page.click("Close")
    page.choose("In partition", "web")
    page.fill("Label, ID or state", "TLS")
    page.click("Search")
    page.click(f"Details {LABEL}")
    public_key = cluster.json("keys", "show", LABEL)["publicKey"]
    page.until("the public key", "return document.querySelector('dialog textarea')?.value === args[0]", public_key)
    page.click("Close")
    for action, state in [("Mark as compromised", "compromised"), ("Destroy", "destroyed")]:
        page.click(f"Change state {LABEL}")
        page.choose("Action", action)
        page.click("Continue")
        page.sees(f"{action}: {LABEL} in partition web?")
        page.click("Yes")
        page.sees(f"{LABEL} in partition web is {state}.")
        page.click("Close")
        page.sees(state)
    assert page.complaints == [], page.complaints


@pytest.mark.long
@pytest.mark.cluster(nodes=1, key=False, faults=True, **Model().settings())
def test_an_ml_dsa_key_is_generated_and_shows_its_public_key(browser, cluster, token):
    page = browser.open(cluster.url(1) + "/")
    sign_in(page, token)
    view(page, "Keys")
    page.click("Generate key")
    page.fill("Label", "ca")
    page.choose("Type", "mldsa87")
    page.click("Generate", "dialog button")
    page.sees("Generated ca")
    page.click("Close")
    key = cluster.json("keys", "show", "ca")
    assert key["type"] == "mldsa87"
    page.click("Details ca")
    shown = "return document.querySelector('dialog textarea')?.value === args[0]"
    page.until("the public key", shown, key["publicKey"])
    assert page.complaints == [], page.complaints
