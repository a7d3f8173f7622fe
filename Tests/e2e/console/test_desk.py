"""A caller's card is found by name or number, and unblocked. Changes by others appear without a reload."""

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in, view

pytestmark = pytest.mark.needs("console")

ROWS = "return [...document.querySelectorAll('table[aria-label=\"Smart cards\"] tbody tr')].map((row) => row.innerText)"


@pytest.mark.long
@NEW_INSTALLATION
def test_a_card_is_found_unblocked_changed_and_retired(browser, cluster, token, picture):
    cluster.json("credentials", "types", "define", "staff", "--family", "minidriver")
    cards(cluster, "staff", 3_000)
    page = browser.open(cluster.url(2) + "/")
    sign_in(page, token)
    view(page, "Smart cards")
    find(page)
    register(page)
    unblock(page)
    change(page, cluster)
    picture(page, "card")
    seen_at_once(page, browser, cluster, token)
    retire(page)
    assert page.complaints == [], page.complaints


def cards(cluster, kind, count):
    file = cluster.folder / f"{kind}.csv"
    file.write_text("serial,holder\n" + "".join(f"4F00{number:08X},Person {number:05}\n" for number in range(count)))
    cluster.json("credentials", "import", str(file), "--type", kind, "--card-key", "factory")


def find(page):
    page.sees("3,000 in use")
    page.click("Next page of smart cards")
    page.until(
        "the second page",
        f"return ((rows) => rows.length === 50 && rows[0].includes('Person 00050'))((() => {{ {ROWS} }})())",
    )
    for field, text in (("Holder", "person 02999"), ("Serial number", "0bb7")):
        page.fill("Serial number", "")
        page.fill("Holder", "")
        page.fill(field, text)
        page.click("Search")
        page.until(
            "the one card",
            f"return ((rows) => rows.length === 1 && rows[0].includes('Person 02999'))((() => {{ {ROWS} }})())",
        )


def register(page):
    page.click("Define a type")
    page.fill("Name", "visitor")
    page.click("Define", "dialog button")
    page.sees("The type is defined.")
    page.click("Close")
    page.click("Register a card")
    # The search behind the dialog has fields of the same names.
    page.sees("Current key")
    page.choose("Type", "visitor")
    page.fill("Serial number", "4F00AA01")
    page.fill("Holder", "Dora Example")
    page.click("Register", "dialog button")
    page.sees("The card is registered.")
    page.click("Close")
    page.fill("Serial number", "")
    page.fill("Holder", "dora")
    page.click("Search")
    page.click("4F00AA01", "td a")


def unblock(page):
    page.click("Unblock by telephone")
    page.fill("Challenge", "A892 D756 0161 7C5D")
    page.click("Compute the response")
    # The factory key of minidriver cards is zero.
    page.sees("1951 EC3E F81B BABB")
    page.click("Copy")
    page.until(
        "that it was copied, or how to", "return /Copied|by hand/.test(document.querySelector('dialog').innerText)"
    )
    page.click("The card accepted it")
    page.sees("The card is unblocked.")
    page.click("Close")
    page.sees("Authentication result")


def change(page, cluster):
    page.click("Change visitor 4F00AA01")
    page.fill("Note", "left at the gate")
    page.click("Change", "dialog button")
    page.sees("The card’s record has been changed.")
    page.click("Close")
    page.sees("left at the gate")
    page.click("Issue an update ticket")
    page.click("Issue", "dialog button")
    page.sees("The ticket is shown only once")
    page.click("Close")
    page.sees("Update ticket issued")


def seen_at_once(page, browser, cluster, token):
    """Somebody else changes the card, while the leader dies; and what this person did stands in the audit."""
    other = browser.open(cluster.url(3) + "/")
    sign_in(other, token)
    view(other, "Audit")
    other.sees("credential.ticket")
    leader = cluster.leader()
    cluster.script("kill", "node", str(leader))
    cluster.json("credentials", "change", "visitor", "4F00AA01", "--holder", "Dora Married")
    page.sees("Dora Married")
    other.sees("credential.change")
    cluster.script("start", "node", str(leader))
    assert other.complaints == [], other.complaints


def retire(page):
    page.click("Retire visitor 4F00AA01")
    page.click("Retire", "dialog button")
    page.sees("The card is retired.")
    page.click("Close")
    page.until(
        "that it is over",
        "return ![...document.querySelectorAll('button')].some((each) => each.innerText === 'Retire')",
    )
