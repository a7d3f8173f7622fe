"""Checks all views and larger dialogs with axe-core (WCAG 2.2 A and AA, best practices), and keyboard navigation."""

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in, view
from e2e.support.pypi import installed

pytestmark = pytest.mark.needs("console")

VIEWS = [
    "Overview",
    "Nodes",
    "Backups",
    "Usage",
    "Applications",
    "Partitions",
    "Keys",
    "Key ceremonies",
    "Connections",
    "Operators",
    "Master keys",
    "Smart cards",
    "Approvals",
    "Accounts",
    "Audit",
    "Requests",
]
DIALOGS = {
    "Connections": "Add connection",
    "Operators": "Add service key store",
    "Master keys": "Generate new master key",
}
# A wheel that carries axe.min.js; nothing of it becomes part of the console.
AXE = "axe-core-python==0.1.0"
CHECK = """
    const { violations } = await axe.run(document, { resultTypes: ['violations'] })
    return violations.map(({ id, help, nodes }) =>
        `${id}: ${help}: ${nodes.slice(0, 3).map((node) => node.html + ' ' + node.failureSummary).join(' | ')}`)"""


@pytest.mark.long
@pytest.mark.limit(600)
@pytest.mark.parametrize(
    "appearances",
    [
        pytest.param([("light", 1280), ("dark", 390)], id="light-wide,dark-narrow"),
        pytest.param([("light", 390), ("dark", 1280)], id="light-narrow,dark-wide"),
    ],
)
@NEW_INSTALLATION
def test_every_view_is_accessible(browser, cluster, token, appearances):
    axe = next(installed(AXE, "--no-deps").glob("**/axe.min.js")).read_text()
    cluster.json("credentials", "types", "define", "staff", "--family", "minidriver")
    cluster.json("credentials", "register", "staff", "4F00AA01", "--holder", "Dora Example", "--card-key", "factory")
    found = []
    for scheme, width in appearances:
        page = browser.open(cluster.url(1) + "/", width=width, scheme=scheme)
        page.sees("Sign in")
        # Through the protocol, which the page's own security policy does not bind.
        page.call("Runtime.evaluate", {"expression": axe})
        check(page, f"sign-in, {scheme}, {width}", found)
        sign_in(page, token)
        for name in VIEWS:
            view(page, name)
            page.until("an answer", "return !document.querySelector('main').innerText.includes('Loading…')")
            check(page, f"{name}, {scheme}, {width}", found)
            if dialog := DIALOGS.get(name):
                page.click(dialog)
                check(page, f"{dialog}, {scheme}, {width}", found)
                if name == "Connections":
                    check_connection(page)
                    check(page, f"a checked connection, {scheme}, {width}", found)
                page.click("Cancel")
            if name == "Smart cards":
                page.click("4F00AA01", "td a")
                page.until(
                    "the card's history",
                    "return document.querySelector('main table')?.innerText.includes('Registered')",
                )
                check(page, f"a card, {scheme}, {width}", found)
                page.click("← All smart cards")
        too_wide = page.run("return document.documentElement.scrollWidth > innerWidth")
        assert not too_wide, f"the page is wider than its window of {width}"
    assert found == [], "\n".join(found)
    keyboard(browser, cluster, token)


def check_connection(page):
    """What comes of a module that no node has."""
    for field, text in (
        ("Template name", "hsm-x"),
        ("PKCS#11 module", "/no/such.so"),
        ("Token", "pkcs11:token=x"),
        ("Source path or name", "/no/pin"),
    ):
        page.fill(field, text)
    page.click("Check connection")
    page.sees("The connection check failed.")


def check(page, where, found):
    found += [f"{where}: {violation}" for violation in page.run(CHECK)]


def keyboard(browser, cluster, token):
    """Opens a dialog, leaves it, and finds the focus where it was; no mouse."""
    page = browser.open(cluster.url(1) + "/")
    page.fill("Token", token)
    page.press("Enter")
    page.sees("Live from node")
    tab_to(page, "Operators")
    page.press("Enter")
    page.until("the view", "return document.activeElement.innerText === 'Operators'")
    tab_to(page, "Add service key store")
    page.press("Enter")
    page.until("the first field", "return document.activeElement.name === 'name'")
    page.press("Escape")
    page.until("the focus back", "return document.activeElement.innerText === 'Add service key store'")


def tab_to(page, name):
    for _ in range(60):
        page.press("Tab")
        if page.run("return document.activeElement.innerText") == name:
            return
    raise AssertionError(f"the keyboard does not reach '{name}'")
