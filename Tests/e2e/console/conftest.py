"""Chromium and an operator's account. With --keep, screenshots are saved in the cluster's folder."""

import time

import pytest

from e2e.console.browser import Browser
from e2e.console.console import add_account


@pytest.fixture
def token(cluster):
    return add_account(cluster, "operator", "administrator", "custodian", "front-end", "auditor")


@pytest.fixture
def picture(cluster, pytestconfig):
    def save(page, name):
        if pytestconfig.option.keep:
            # Elements move for a moment after a click.
            time.sleep(0.3)
            page.picture(cluster.folder / f"console-{name}.png")

    return save


@pytest.fixture
def browser(cluster, picture):
    with Browser(cluster.folder / "ca/ca.pem") as browser:
        yield browser
        for number, page in enumerate(browser.pages.values()):
            print(f"errors on page {number}: {page.complaints}")
            picture(page, f"last-{number}")
