"""The key inventory: generating, finding, inspecting and destroying an application key."""

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in, view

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
    page.fill("Exact label", LABEL)
    page.click("Search")
    page.sees("1 of 1,000")
    page.click("Details")
    public_key = cluster.json("keys", "show", LABEL)["publicKey"]
    page.until("the public key", "return document.querySelector('dialog textarea')?.value === args[0]", public_key)
    page.click("Close")
    page.click("Destroy")
    page.click("Destroy", "dialog button")
    page.sees(f"Destroyed {LABEL}.")
    page.click("Close")
    page.sees("No keys.")
    assert page.complaints == [], page.complaints
