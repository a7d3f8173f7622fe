"""Steps that many console tests take."""

import secrets

import pytest


def add_software_store(cluster, configuration):
    passphrase = cluster.folder / "secrets/software-store.passphrase"
    if not passphrase.exists():
        cluster.write(passphrase, secrets.token_hex(32) + "\n")
    configuration["softwareStore"] = {"passphrase": {"file": str(passphrase)}}


# A new installation: no key store exists yet, and one in software can be added.
NEW_INSTALLATION = pytest.mark.cluster(key=False, change=add_software_store)


def post(cluster, path, body):
    """Sends a request that must succeed, with the administrator's certificate."""
    status, result = cluster.call(path, body)
    assert status < 300, (path, result)
    return result


def add_account(cluster, name, *roles):
    """Returns a token of the new account."""
    post(cluster, "/v1/accounts", {"name": name, "roles": roles})
    return post(cluster, f"/v1/accounts/{name}/tokens", {"comment": "console"})["token"]


def new_hsm(cluster, name):
    """Returns the configuration file and the PIN file of a SoftHSM token that the cluster does not know."""
    return cluster.create_token(name)["SOFTHSM2_CONF"], cluster.pin_file(name)


def sign_in(page, token):
    page.fill("Token", token)
    page.click("Sign in")
    page.sees("Live from node")


def view(page, name):
    """Opens a view from the navigation bar, and waits for it."""
    page.click(name, "nav a")
    page.until(f"the view {name}", "return document.querySelector('h1')?.innerText === args[0]", name)
