"""From the first key store to the last card's new key. The leader is killed while a master key is generated."""

import threading

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in, view

pytestmark = pytest.mark.needs("console")


@pytest.mark.short
@NEW_INSTALLATION
def test_the_workflow_survives_the_loss_of_the_leader(browser, cluster, token, picture):
    page = browser.open(cluster.url(1) + "/")
    sign_in(page, token)
    begin_without_hsm(page)
    cluster.json("credentials", "types", "define", "minidriver", "--family", "minidriver")
    register(cluster, 40)
    check_connection(page, picture)
    add_key_store(page, picture)
    generate_while_the_leader_dies(page, cluster, picture)
    update_cards(page, picture)
    assert page.complaints == [], page.complaints
    assert page.call("Storage.getCookies")["cookies"] == [], "a cookie was set"


def begin_without_hsm(page):
    """What a CMS starts with: a key store in software, and the key that was made at its installation."""
    view(page, "Operators")
    page.click("Add service key store")
    page.fill("Store name", "System Keystore")
    page.click("Sealed in the cluster’s catalog")
    page.click("Add", "dialog button")
    page.sees("The new service key store System Keystore has been successfully created and activated.")
    page.click("Close")
    view(page, "Master keys")
    generate(page, "In the software key store", "AES256", "Created at system installation")
    page.sees("has been generated")
    page.click("Close")


def register(cluster, count):
    """Cards are registered by the CMS, not by hand."""
    file = cluster.folder / "cards.csv"
    file.write_text("serial\n" + "".join(f"4F00A1B2{number:08X}\n" for number in range(count)))
    cluster.json("credentials", "import", str(file), "--type", "minidriver", "--state", "Issued")


def check_connection(page, picture):
    view(page, "Connections")
    page.click("Check connection hsm-a")
    page.sees("Server connection successfully established.")
    picture(page, "check-connection")
    page.click("Close")


def add_key_store(page, picture):
    view(page, "Operators")
    page.click("Add service key store")
    page.fill("Store name", "HSM Keystore")
    picture(page, "add-key-store")
    page.click("Add", "dialog button")
    page.sees(
        "The new service key store HSM Keystore has been successfully created and activated. "
        "The service key store: System Keystore has been deactivated."
    )
    page.click("Close")
    page.sees("HSM Keystore *")
    view(page, "Connections")
    page.click("Check connection hsm-a")
    page.sees("Keys successfully verified.")
    page.click("Close")


def generate(page, place, algorithm, comment):
    page.click("Generate new master key")
    page.click(place)
    page.choose("Key type", algorithm)
    page.fill("Comment", comment)
    page.click("OK")
    page.sees("can’t be rolled back")
    page.click("Yes, generate it")


def generate_while_the_leader_dies(page, cluster, picture):
    view(page, "Master keys")
    page.click("Generate new master key")
    page.choose("Key type", "DES-EDE3")
    page.sees("NIST has withdrawn DES.")
    picture(page, "generate-master-key")
    page.click("Cancel")
    leader = cluster.leader()
    killer = threading.Thread(target=cluster.script, args=("kill", "node", str(leader)))
    killer.start()
    generate(page, "On server side HSM", "AES256", "After the audit")
    page.sees("The master key CMS MK 4099 has been generated")
    killer.join()
    page.click("Close")
    page.sees("4099 *")
    with cluster.application() as session:
        assert len(session.encrypt(session.key("CMS MK 4099"))) >= 16
    # One request, one key.
    assert [key["label"] for key in cluster.json("masterkey", "list") if key["state"] != "failed"][-1] == "CMS MK 4099"
    view(page, "Overview")
    page.until(
        "the dead node",
        "return document.body.innerText.includes('not responding')",
    )
    picture(page, "lost-node")
    cluster.script("start", "node", leader)
    cluster.settle()


def update_cards(page, picture):
    view(page, "Smart cards")
    page.sees("40 need an update")
    page.choose("Status", "Update needed")
    page.click("Search")
    page.until(
        "the cards", "return document.querySelectorAll('table[aria-label=\"Smart cards\"] tbody tr').length === 40"
    )
    page.click("Start update campaign")
    page.click("Start", "dialog button")
    page.sees("The campaign for 40 cards has started.")
    page.click("Close")
    page.sees("40 of 40")
    page.sees("finished")
    assert not page.run("return document.querySelector('.notice.bad')"), "there is an error on the page"
    picture(page, "smart-cards")
