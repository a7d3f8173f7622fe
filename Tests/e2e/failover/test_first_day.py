"""From the installation page to issued cards, with default settings, while an HSM turns corrupt and is replaced.

No PKCS#11 call and no command that changes the cluster is retried. Every result is compared with one from software.
"""

import os
import random
import threading
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_unwrap

from e2e.installation.page import InstalledCluster
from e2e.keys.test_busy_hsms import REFUSALS
from e2e.keys.test_result_checks import HIDDEN, software_mac
from e2e.support.actions import await_keys
from e2e.support.commands import wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, FIRST_KEY, outcome, software_encrypt
from e2e.vendors import cms

OLD_KEYS = ["CMS MK 00", "CMS MK 01"]
NEW_HSM = "hsm-d"
VENDOR = "luna"
# The capacity includes the reads that verify handles, so an operation takes about two of these requests.
MODEL = ["distance 2", "capacity 350 1"]
# Each operation runs on two HSMs, so it waits about 0.5 s: longer than the hedge time, and within the deadline.
SATURATING_DESKS_PER_HSM = 40
# A phase lasts for at least this many cards, and for two per desk.
CARDS = 12


@pytest.fixture
def cluster(clusters, programs, base_port, hsms):
    vendors = dict.fromkeys(["hsm-a", "hsm-b", "hsm-c"][:hsms], VENDOR)
    clusters.current = InstalledCluster(programs, base_port, clusters.options.keep, vendors, MODEL)
    yield clusters.current
    clusters.close()


def connected(cluster):
    """Loads the provider with the configuration and the PIN of the bundle, selects the slot and logs in."""
    return cluster.application(cluster.environment, cms.Application)


def check_keys(session, values):
    for label, value in values.items():
        (key,) = session.find(label)
        assert session.encrypt(key) == software_encrypt(value, cms.BLOCK), label


def sources(cluster):
    return next(key["sources"] for key in cluster.json("keys", "states") if key["label"] == FIRST_KEY)


def generated_value(cluster):
    """Takes the key from a source replica, without the cluster and the fault module."""
    with cms.direct(cluster, sources(cluster)[0]) as token:
        wrapping = token.create("", **AES, TOKEN=False, WRAP=True, VALUE=(value := os.urandom(32)))
        return aes_key_unwrap(value, token.wrap(wrapping, token.key(FIRST_KEY)))


def configure_cms(cluster):
    """The dialogs of vSEC:CMS, each with a connection of its own. Returns the values of the master keys."""
    values = {label: os.urandom(32) for label in OLD_KEYS}
    # Check connection.
    with connected(cluster) as session:
        assert session.module.token_label(session.slot)
        assert session.labels() == []
    # Add service key store.
    with connected(cluster) as session:
        for label, value in values.items():
            assert session.find(label) == []
            session.import_key(label, value)
    # Check connection, which now verifies the keys.
    with connected(cluster) as session:
        check_keys(session, values)
    # Generate new master key.
    with connected(cluster) as session:
        assert session.find(FIRST_KEY) == []
        first_result = session.encrypt(session.generate(FIRST_KEY))
    # Repository, Master keys.
    with connected(cluster) as session:
        assert session.labels() == [*OLD_KEYS, FIRST_KEY]
    values[FIRST_KEY] = generated_value(cluster)
    assert first_result == software_encrypt(values[FIRST_KEY], cms.BLOCK)
    return values


# The ways in which a CMS diversifies a master key. Each yields the cluster's result and the right one.


def by_encryption(session, master, value, serial):
    yield session.encrypt(master, serial), software_encrypt(value, serial)


def by_mac(session, master, value, serial):
    yield session.use("Sign", "AES_CMAC", master, serial), software_mac(value, serial)


def by_derivation(session, master, value, serial):
    """The card key stays in the HSM, and answers the card's challenge."""
    how, challenge = Mechanism("AES_ECB_ENCRYPT_DATA", (serial, len(serial))), os.urandom(16)
    key = session("C_DeriveKey", how, master, HIDDEN | {"ENCRYPT": True}, Words())
    try:
        yield session.encrypt(key, challenge), software_encrypt(software_encrypt(value, serial), challenge)
    finally:
        session("C_DestroyObject", key)


METHODS = [by_encryption, by_mac, by_derivation]


class Office:
    """Desks that each issue one card after another. A refused card is counted, and not tried again."""

    def __init__(self, session, values, desks):
        self.session, self.values, self.desks = session, values, desks
        self.handles = {label: session.find(label)[0] for label in values}
        self.phase, self.wrong, self.workers = "healthy", [], []
        # The return values of the cards, by the phase in which they ended.
        self.outcomes = defaultdict(Counter)
        self.lock, self.closed = threading.Lock(), threading.Event()

    def issue(self, session, label, method):
        for result, right in method(session, self.handles[label], self.values[label], os.urandom(16)):
            if result != right:
                self.wrong.append((self.phase, label, method.__name__, result.hex(), right.hex()))

    def _work(self, rng):
        session = self.session.another()
        while not self.closed.is_set():
            code = outcome(self.issue, session, rng.choice(list(self.values)), rng.choice(METHODS))
            with self.lock:
                self.outcomes[self.phase][code] += 1

    @contextmanager
    def working(self):
        with ThreadPoolExecutor(self.desks) as pool:
            self.workers = [pool.submit(self._work, random.Random(desk)) for desk in range(self.desks)]
            try:
                yield
            finally:
                self.closed.set()
                pool.shutdown()
                print(f"Cards: {dict(self.outcomes)}; wrong results: {len(self.wrong)}")
        self.check()

    def check(self):
        for worker in self.workers:
            if worker.done():
                worker.result()
        assert self.wrong == []

    def await_cards(self):
        def issued():
            self.check()
            with self.lock:
                return self.outcomes[self.phase]["OK"]

        wanted = issued() + max(CARDS, 2 * self.desks)
        wait_for(f"cards in the phase '{self.phase}'", lambda: issued() >= wanted)


def faulty(cluster):
    """An HSM keeps this state until an operator enables it."""
    return [one["name"] for one in wait_for("a status", cluster.status)["endpoints"] if one["state"] == "faulty"]


def replace(cluster, old):
    """As in docs/operate/nodes-and-hsms.md."""
    cluster.connect_hsm(NEW_HSM, VENDOR)
    add = "endpoints", "add", NEW_HSM, *cluster.definition(NEW_HSM, NEW_HSM)
    cluster.cli(*add, "--check-only")
    cluster.cli(*add)
    wait_for("the new HSM to be in service", lambda: cluster.is_in_service(NEW_HSM))
    cluster.cli("endpoints", "check", NEW_HSM)
    cluster.cli("endpoints", "drain", old, "--yes")
    await_keys(cluster, "two other sources", lambda keys: all(len(set(key["sources"]) - {old}) >= 2 for key in keys))
    cluster.cli("endpoints", "remove", old, "--yes")


@pytest.mark.limit(600)
@pytest.mark.parametrize(
    ("hsms", "saturated"),
    [
        pytest.param(2, False, id="two-idle", marks=pytest.mark.long),
        pytest.param(2, True, id="two-saturated", marks=pytest.mark.short),
        pytest.param(3, False, id="three-idle", marks=pytest.mark.long),
        pytest.param(3, True, id="three-saturated", marks=pytest.mark.long),
    ],
)
def test_no_card_gets_a_wrong_key_on_the_first_day(cluster, hsms, saturated):
    cluster.create()
    values = configure_cms(cluster)
    # The new HSM could receive its keys from this one.
    corrupt = sources(cluster)[0]

    with connected(cluster) as session:
        office = Office(session, values, SATURATING_DESKS_PER_HSM * hsms if saturated else 1)
        with office.working():
            office.await_cards()
            assert faulty(cluster) == []

            office.phase = "corrupt"
            cluster.order(corrupt, "results corrupt")
            assert wait_for("a faulty HSM", lambda: faulty(cluster)) == [corrupt]
            assert {one.label for one in cluster.corruptions(corrupt)} & set(values)
            office.await_cards()

            office.phase = "replacing"
            replace(cluster, corrupt)

            office.phase = "replaced"
            office.await_cards()
        for label in values:
            for method in METHODS:
                office.issue(session, label, method)
        office.check()

    for phase, codes in office.outcomes.items():
        # If two HSMs disagree, only a third can decide.
        may_refuse = saturated or (hsms == 2 and phase == "corrupt")
        assert set(codes) <= {"OK", *(REFUSALS if may_refuse else [])}, phase
    assert set(faulty(cluster)) <= {corrupt}
    healthy = set(cluster.endpoints) - {corrupt}
    for label in values:
        assert set(cluster.holders(label)) == healthy, label
    for name in healthy:
        with cms.direct(cluster, name) as token:
            check_keys(token, values)


@pytest.mark.short
@pytest.mark.parametrize("hsms", [2])
def test_cms_is_configured_on_hsms_in_another_region(cluster):
    cluster.model = ["distance 20"]
    cluster.create()
    configure_cms(cluster)
