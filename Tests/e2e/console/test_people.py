"""Several people use one page in turn: pasted tokens, sign-in links, corrected mistakes and live changes."""

import pytest

from e2e.console.console import NEW_INSTALLATION, add_account, new_hsm, post, sign_in, view

pytestmark = pytest.mark.needs("console")


@pytest.mark.long
@NEW_INSTALLATION
def test_people_take_turns_at_one_page(browser, cluster, token):
    page = browser.open(cluster.url(1) + "/")
    pasted_token(page, token)
    refusal_at_the_field(page)
    lost_hsm(page, cluster)
    nothing_left_for_the_next(page, cluster)
    link_that_works_once(browser, cluster)
    wrong_pin(page, cluster)
    assert page.complaints == [], page.complaints


def pasted_token(page, token):
    page.fill("Token", "hsmc_123")
    page.click("Sign in")
    page.sees("Invalid token format")
    # As a mail program makes it.
    sign_in(page, f" \u201c{token}\u201d\u200b ")


def refusal_at_the_field(page):
    view(page, "Operators")
    for _ in range(2):
        page.click("Add service key store")
        page.fill("Store name", "HSM Keystore")
        page.click("Add", "dialog button")
        if (
            page.until(
                "the end",
                "return ['successfully created', 'exists'].find((word) => document.body.innerText.includes(word))",
            )
            == "exists"
        ):
            break
        page.click("Close")
    page.until(
        "the field", "return document.activeElement.name === 'name' && document.activeElement.value === 'HSM Keystore'"
    )
    assert "hsmcluster " not in page.run("return document.querySelector('dialog').innerText")
    page.fill("Store name", "Another one")
    page.click("Add", "dialog button")
    page.sees("The new service key store Another one has been successfully created")
    page.click("Close")


def lost_hsm(page, cluster):
    cluster.json("masterkey", "generate", "--algorithm", "aes256", "--yes")
    view(page, "Overview")
    cluster.script("kill", "endpoint", "hsm-b")
    page.until("the alarm", "return document.querySelector('[role=alert]')?.innerText.includes('hsm-b')")
    cluster.script("start", "endpoint", "hsm-b")
    page.until("its end", "return !document.querySelector('[role=alert]')")


def nothing_left_for_the_next(page, cluster):
    """A token that was just made is on the screen when its administrator is signed out from elsewhere."""
    view(page, "Accounts")
    page.click("New token")
    page.click("Issue", "dialog button")
    page.sees("This is shown once")
    page.run("document.querySelector('dialog').close()")
    page.click("Add account")
    page.fill("Name", "half-typed")
    page.run("document.querySelector('.bar .tools button:last-child').click()")
    page.until("the door", "return document.body.innerText.includes('Sign in with a token')")
    assert page.run("return sessionStorage.length") == 0
    sign_in(page, add_account(cluster, "next", "auditor"))
    assert page.run("return document.querySelectorAll('dialog').length") == 0
    view(page, "Requests")
    page.sees("No requests yet.")
    # What this person may do changes without a reload.
    post(cluster, "/v1/accounts/next/change", {"roles": ["auditor", "custodian"]})
    view(page, "Operators")
    page.until(
        "the new role",
        "return [...document.querySelectorAll('button')]"
        ".some((each) => each.innerText === 'Add service key store' && !each.disabled)",
    )


def link_that_works_once(browser, cluster):
    link = cluster.json("access", "link", "next")["link"]
    first = browser.open(link)
    first.sees("Live from node")
    assert "hsmc_" not in first.run("return location.href")
    first.until("its own token", "return fetch('/v1/status').then(() => true)")
    view(first, "Accounts")
    first.until("the fresh token", "return document.body.innerText.includes('console')")
    second = browser.open(link)
    second.sees("The token is invalid")


def wrong_pin(page, cluster):
    """Who opens the overview reads which HSM it is, and that nobody tries again."""
    view(page, "Overview")
    configuration, pin = new_hsm(cluster, "hsm-new")
    pin.write_text("wrong")
    post(
        cluster,
        "/v1/endpoints",
        {
            "name": "hsm-new",
            "module": "/usr/lib/softhsm/libsofthsm2.so",
            "token": "pkcs11:token=hsm-new",
            "pin": {"file": str(pin)},
            "environment": {"SOFTHSM2_CONF": configuration},
        },
    )
    page.sees("hsm-new cannot be used (the token rejected the PIN")
    page.sees("it will not be retried")
