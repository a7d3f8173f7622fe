"""Three custodians import a key and two administrators enrol an HSM. The leader is killed during each."""

import os

import pytest

from e2e.console.console import NEW_INSTALLATION, add_account, new_hsm, post, sign_in, view
from e2e.support.session import check_value

pytestmark = pytest.mark.needs("console")


@pytest.mark.long
@NEW_INSTALLATION
def test_a_ceremony_and_an_enrolment_survive_the_loss_of_the_leader(browser, cluster, token, picture):
    cluster.json("keystore", "add", "HSM Keystore")
    tokens = {name: add_account(cluster, name, "custodian", "administrator") for name in ("anna", "bert", "carl")}
    post(cluster, "/v1/policy", {"approvals": ["import", "endpoint-removal", "accounts"]})
    pages = [browser.open(cluster.url(node) + "/") for node in (1, 2, 3)]
    for page, own in zip(pages, tokens.values(), strict=True):
        sign_in(page, own)
    token_after_reload(*pages[:2])
    ceremony(cluster, pages, picture)
    enrolment(cluster, *pages[:2])
    assert [page.complaints for page in pages] == [[], [], []]


def approve(page, text):
    view(page, "Approvals")
    page.click("Approve", "td button")
    page.sees(text)
    page.click("Approve", "dialog button")
    page.sees("Approved.")
    page.click("Close")


def token_after_reload(anna, bert):
    view(anna, "Accounts")
    anna.click("New token anna")
    anna.click("Issue", "dialog button")
    anna.sees("It needs approval")
    anna.call("Page.reload")
    approve(bert, "acts as account anna")
    view(anna, "Approvals")
    anna.click("Execute", "td button")
    anna.click("Execute", "dialog button")
    anna.sees("hsmc_")
    anna.click("Close")


def ceremony(cluster, pages, picture):
    anna, bert, _ = pages
    parts = [os.urandom(32) for _ in pages]
    expected = check_value(bytes(x ^ y ^ z for x, y, z in zip(*parts, strict=True)))
    view(anna, "Key ceremonies")
    anna.click("Start ceremony")
    anna.fill("Custodians", "anna, bert, carl")
    anna.click("Start", "dialog button")
    approve(bert, "custodians anna+bert+carl")
    anna.sees("Waiting for anna, bert, carl.")
    anna.click("Close")
    leader = str(cluster.leader())
    results = ("Waiting for bert, carl.", "Waiting for carl.", f"KCV {expected}")
    for page, part, result in zip(pages, parts, results, strict=True):
        view(page, "Key ceremonies")
        page.click("Enter component")
        page.fill("Component", part.hex(" ", 4))
        page.fill("Check value", check_value(part).lower())
        picture(page, "key-ceremony")
        page.click("Enter", "dialog button")
        page.sees(result)
        page.click("Close")
        if page is bert:
            cluster.script("kill", "node", leader)
    cluster.script("start", "node", leader)
    cluster.settle()
    assert [key["kcv"] for key in cluster.json("masterkey", "list")] == [expected]


def enrolment(cluster, anna, bert):
    configuration, pin = new_hsm(cluster, "hsm-new")
    view(anna, "Connections")
    anna.click("Add connection")
    anna.choose("HSM", "SoftHSM 2")
    anna.fill("Template name", "hsm-new")
    anna.until("the module", "return document.querySelector('input[name=module]').value.endsWith('libsofthsm2.so')")
    anna.fill("Variable value", configuration)
    anna.click("List the slots")
    anna.sees("Waiting for approval")
    approve(bert, "Load and run")
    anna.click("Use hsm-new")
    anna.fill("Source path or name", str(pin))
    anna.click("Check connection")
    anna.sees("Waiting for approval")
    approve(bert, "copying no keys")
    anna.sees("Server connection successfully established.")
    anna.click("Add", "dialog button")
    anna.sees("It needs approval")
    leader = str(cluster.leader())
    cluster.script("kill", "node", leader)
    approve(bert, configuration)
    anna.sees("hsm-new has been added.")
    anna.click("Close")
    cluster.script("start", "node", leader)
    cluster.settle()
    view(anna, "Master keys")
    anna.until(
        "the new replica",
        "return [...document.querySelectorAll('td .state.good')].some((each) => each.innerText.includes('hsm-new'))",
    )
