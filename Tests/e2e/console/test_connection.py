"""A new HSM, from its template over a check with a wrong PIN to an endpoint with every key. The leader is killed."""

import threading

import pytest

from e2e.console.console import NEW_INSTALLATION, new_hsm, sign_in, view

pytestmark = pytest.mark.needs("console")


@pytest.mark.short
@NEW_INSTALLATION
def test_a_new_hsm_is_checked_added_and_removed(browser, cluster, token, picture):
    cluster.json("keystore", "add", "HSM Keystore")
    cluster.json("masterkey", "generate", "--algorithm", "aes256", "--yes")
    configuration, pin = new_hsm(cluster, "hsm-new")
    page = browser.open(cluster.url(1) + "/")
    sign_in(page, token)
    view(page, "Connections")
    page.click("Add connection")
    page.choose("HSM", "SoftHSM 2")
    page.fill("Template name", "hsm-new")
    page.until("the module", "return document.querySelector('input[name=module]').value.endsWith('libsofthsm2.so')")
    page.fill("Variable value", configuration)
    page.click("List the slots")
    page.click("Use hsm-new")
    page.fill("Source path or name", str(pin))
    check_before_adding(page, cluster, pin)
    picture(page, "add-connection")
    page.click("Add", "dialog button")
    page.sees("hsm-new has been added.")
    page.click("Close")
    page.until(
        "the new endpoint in service",
        """
        const row = [...document.querySelectorAll('tbody tr')].find((each) => each.innerText.startsWith('hsm-new'))
        return row?.innerText.includes('in service')""",
    )
    page.click("Check connection hsm-new")
    page.sees("Server connection successfully established.")
    page.sees("Keys successfully verified.")
    page.click("Close")

    page.click("Drain hsm-new")
    page.click("Drain", "dialog button")
    page.sees("hsm-new is drained.")
    page.click("Close")
    page.click("Remove hsm-new")
    page.click("Remove", "dialog button")
    page.sees("hsm-new is removed.")
    page.click("Close")

    *others, last = cluster.endpoints
    for name in others:
        cluster.json("endpoints", "drain", name)
    page.click(f"Drain {last}")
    page.click("Drain", "dialog button")
    page.sees(f"{last} is the last HSM in service.")
    page.click("Drain anyway", "dialog button")
    page.sees(f"{last} is drained.")
    assert page.complaints == [], page.complaints


def check_before_adding(page, cluster, pin):
    """The wrong PIN is tried once, however often somebody asks and whoever leads."""
    right = pin.read_text()
    # The next check must not repeat this error.
    pin.chmod(0o644)
    page.click("Check connection")
    page.sees("chmod 600")
    pin.chmod(0o600)
    pin.write_text("wrong")
    page.click("Check connection")
    page.sees("the token rejected")
    leader = cluster.leader()
    killer = threading.Thread(target=cluster.script, args=("kill", "node", str(leader)))
    killer.start()
    page.click("Check connection")
    page.until("the next answer", "return !document.querySelector('dialog .steps')")
    page.sees("no node will retry it")
    killer.join()
    cluster.script("start", "node", leader)
    cluster.settle()
    tries = [each for each in cluster.audit() if each["action"] == "endpoint.pin" and "rejected" in each["subject"]]
    assert len(tries) == 1, tries
    pin.write_text(right)
    page.click("The PIN has been corrected")
    page.click("Check connection")
    page.sees("Server connection successfully established.")
    # What it will be able to do.
    page.sees("master keys")
    assert "hsm-new" not in [each["name"] for each in cluster.json("endpoints", "list")]
