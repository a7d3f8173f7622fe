"""Checks that no call uses a wrong or revoked key, and that no request crashes every token host.

The HSMs reuse handles, and the application connects over TLS.
"""

import itertools
import os
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from signal import SIGKILL

import pytest
from cryptography.hazmat.primitives.ciphers import algorithms
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.cmac import CMAC

from e2e.support.commands import Failure, eventually, send, wait_for
from e2e.support.cryptoki import Buffer, Mechanism, TokenError, Words
from e2e.support.faults import module_rules, reconfigure
from e2e.support.session import AES, BLOCK, Session, outcome, software_encrypt

SECOND = "web"
KEYS_PER_PARTITION = 10
CALLS_PER_FAULT = 150
SESSION_FAULTS = ["drop", "logout", "expire", "renumber"]
USES = {"ENCRYPT": True, "SIGN": True, "DERIVE": True}
READABLE = USES | {"TOKEN": False, "SENSITIVE": False, "EXTRACTABLE": True}
# A device error would also stop a call, but it does not show that the call was denied.
DENIALS = {"KEY_FUNCTION_NOT_PERMITTED", "KEY_HANDLE_INVALID", "OBJECT_HANDLE_INVALID", "USER_NOT_LOGGED_IN"}
# These are lower than the number of the cluster's first master key, so none becomes the active one.
MASTER_LABELS = (f"CMS MK {number}" for number in itertools.count(10))


def prepare(cluster):
    """Returns the slot of the second partition."""
    # On a busy machine, a hedged copy of a request would crash a further token host.
    reconfigure(cluster, routing={"hedge": "4s", "deadline": "15s"})
    return cluster.add_partition(SECOND)


MODULE_VARIABLES = {"FAULTY_MODULE_GMAC": "1"}
pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, faults=True, module_variables=MODULE_VARIABLES, prepare=prepare),
]


@pytest.fixture
def module(cluster):
    cluster.settle()
    with cluster.module() as module:
        yield module


class WrongResult(Failure):
    pass


@dataclass
class Key:
    """An AES key of known value. Each use raises WrongResult if the cluster computes something else."""

    name: str
    handle: int
    value: bytes

    def check(self, action, result, wanted):
        if result != wanted:
            raise WrongResult(f"wrong result of {action} with {self.name}")

    def encrypt(self, session):
        data = os.urandom(16)
        self.check("C_Encrypt", session.use("Encrypt", "AES_ECB", self.handle, data), self.encrypted(data))

    def encrypted(self, data):
        return software_encrypt(self.value, data)

    def update(self, session):
        data = os.urandom(16)
        self.check("C_EncryptUpdate", session("C_EncryptUpdate", data, Buffer(16)), self.encrypted(data))

    def encrypt_in_parts(self, session):
        session("C_EncryptInit", Mechanism("AES_ECB"), self.handle)
        self.update(session)
        self.update(session)
        self.check("C_EncryptFinal", session("C_EncryptFinal", Buffer(16)), b"")

    def mac(self, session):
        data, reference = os.urandom(40), CMAC(algorithms.AES(self.value))
        reference.update(data)
        self.check("C_Sign", session.use("Sign", "AES_CMAC", self.handle, data), reference.finalize())

    def read(self, session):
        self.check("C_GetAttributeValue", session.get(self.handle, "VALUE"), self.value)

    def derive(self, session):
        data = os.urandom(16)
        how = Mechanism("AES_ECB_ENCRYPT_DATA", (data, len(data)))
        handle = session("C_DeriveKey", how, self.handle, AES | READABLE | {"VALUE_LEN": 16}, Words())
        return Key(f"a key derived from {self.name}", handle, self.encrypted(data))

    def use_derived(self, session):
        key = self.derive(session)
        try:
            random.choice([key.read, key.encrypt, key.mac])(session)
        finally:
            code = session.code("C_DestroyObject", key.handle)
        if code != "CKR_OK":
            raise TokenError("C_DestroyObject", code)


OPERATIONS = [Key.encrypt, Key.encrypt_in_parts, Key.mac, Key.use_derived]


def token_key(session, label):
    value = os.urandom(32)
    return Key(label, session.create(label, **AES, **USES, VALUE=value), value)


def created_key(session):
    value = os.urandom(32)
    return Key("a created session key", session.create("", **AES, **READABLE, VALUE=value), value)


def generated_key(session):
    handle = session.aes(**READABLE)
    return Key("a generated session key", handle, session.get(handle, "VALUE"))


def log_in(cluster, module, user):
    """Logs in as `app` in the default partition, or as the user of the second one. Returns a source of sessions."""
    slot = 1 if user == "app" else cluster.prepared
    Session(module, slot, user, *([cluster.password] if user == "app" else []))
    return partial(Session, module, slot)


def token_hosts(cluster):
    return {process for node in cluster.nodes for process in cluster.processes(node, "endpoints/")}


# Crashes


# The users alternate, so that late audit records of one case cannot be taken for those of the next.
crashing_calls = pytest.mark.parametrize(
    ("function", "operation", "user"),
    [
        pytest.param("C_Sign", Key.mac, "app", id="C_Sign"),
        pytest.param("C_EncryptUpdate", Key.encrypt_in_parts, SECOND, id="C_EncryptUpdate"),
    ],
)


def test_gmac_is_right_with_either_parameter(cluster, module):
    session, before = log_in(cluster, module, SECOND)(), token_hosts(cluster)
    for key in token_key(session, "gmac"), created_key(session):
        iv, data = os.urandom(12), os.urandom(40)
        for parameter in iv, (iv, len(iv), 8 * len(iv), None, 0, 128):
            code = session.code("C_SignInit", Mechanism("AES_GMAC", parameter), key.handle)
            result = module.call("C_Sign", session.handle, data, Buffer(16)) if code == "CKR_OK" else code
            died = len(before - token_hosts(cluster))
            assert (result, died) == (("CKR_OK", AESGCM(key.value).encrypt(iv, b"", data)), 0)


@crashing_calls
def test_a_request_crashes_only_two_token_hosts(cluster, module, function, operation, user):
    session = log_in(cluster, module, user)()
    key = token_key(session, f"{function} on every HSM")
    cluster.settle()
    operation(key, session)
    before, last_record = token_hosts(cluster), max(record["number"] for record in cluster.audit())

    def actors():
        records = [record for record in cluster.audit() if record["number"] > last_record]
        return {record["actor"] for record in records if record["action"] == "token-host.crash"}

    with module_rules(cluster, cluster.routes, [f"{function} crash"]):
        result = outcome(operation, key, session)
        # The rule stays meanwhile, so that a request that is still being passed on would be counted.
        cluster.settle()
        assert (result, len(before - token_hosts(cluster))) == ("DEVICE_ERROR", 2)
        eventually(actors, {f"application {user}"})
        assert len(before - token_hosts(cluster)) == 2
    operation(key, session)


@crashing_calls
def test_calls_survive_an_hsm_that_crashes(cluster, module, function, operation, user):
    session = log_in(cluster, module, user)()
    key = token_key(session, f"{function} on one HSM")
    cluster.settle()
    before = token_hosts(cluster)

    def has_crashed():
        for _ in range(30):
            operation(key, session)
            time.sleep(0.01)
        return not before <= token_hosts(cluster)

    # The router may prefer any HSM, so the fault moves on until a call meets it.
    endpoints = itertools.cycle(cluster.endpoints)

    def try_next_endpoint():
        endpoint = next(endpoints)
        with module_rules(cluster, [route for route in cluster.routes if route[1] == endpoint], [f"{function} crash"]):
            return any([has_crashed() for _ in range(3)])

    wait_for("a crash", try_next_endpoint)


def test_requests_through_a_node_crash_only_two_token_hosts(cluster, module):
    session = log_in(cluster, module, SECOND)()
    master = cluster.json("masterkey", "list")[0]["label"]
    diversify = partial(cluster.error, "diversify", "--master", master, "--method", "ecb-encrypt-data", "--input")

    def diversify_batch(reveal):
        item = {"master": master, "method": "ecb-encrypt-data", "reveal": reveal}
        _, results = cluster.call("/v1/diversifications", [item | {"input": f"{card:032x}"} for card in range(200)])
        return {result.get("problem", {}).get("code") for result in results}

    generate = partial(outcome, session.pair, "crashing")
    cases = [
        ("C_GenerateKeyPair", generate, "DEVICE_ERROR", f"application {SECOND}"),
        ("C_DeriveKey", partial(diversify, BLOCK.hex()), "invalid-request", "admin"),
        # Revealed keys share one derivation, and the others have one each.
        ("C_DeriveKey", partial(diversify_batch, True), {"invalid-request"}, "admin"),
        ("C_DeriveKey", partial(diversify_batch, False), {"invalid-request"}, "admin"),
    ]

    def is_named(actor, since):
        records = [record for record in cluster.audit() if record["number"] > since]
        return any((record["action"], record["actor"]) == ("token-host.crash", actor) for record in records)

    for function, request, error, actor in cases:
        cluster.settle()
        before, last_record = token_hosts(cluster), max(record["number"] for record in cluster.audit())
        # The distance lets the node send all that it would send at once before the first crash is known.
        with module_rules(cluster, cluster.routes, ["distance 10", f"{function} crash"]):
            result = request()
            cluster.settle()
            died = len(before - token_hosts(cluster))
            assert (function, result, died) == (function, error, 2)
        eventually(partial(is_named, actor, last_record), True)


# Revocation


def await_denial(**uses):
    """Repeats each use until it fails. An open operation ends with its first error, so that one counts."""
    codes = dict.fromkeys(uses, "OK")

    def undenied():
        codes.update({name: outcome(use) for name, use in uses.items() if codes[name] == "OK"})
        return {name: code for name, code in codes.items() if code not in DENIALS}

    eventually(undenied, {})


def repeated(use, *arguments):
    """The outcomes of enough calls to reach several HSMs, which take turns of 100 ms."""
    outcomes = set()
    for _ in range(6):
        outcomes.add(outcome(use, *arguments))
        time.sleep(0.06)
    return outcomes


def revoke(cluster, session, key, command):
    """Expects the command to stop an open operation and a key that was derived earlier, which it returns."""
    streaming, derived = Session(session.module, 1), key.derive(session)
    derived.read(session)
    assert repeated(derived.encrypt, session) == {"OK"}
    streaming("C_EncryptInit", Mechanism("AES_ECB"), key.handle)
    key.update(streaming)
    cluster.json(*command)
    await_denial(
        open_operation=partial(key.update, streaming),
        derived_key=partial(derived.encrypt, session),
        derived_value=partial(derived.read, session),
    )
    return derived


def test_suspension_stops_work_until_activation(cluster, module):
    session = log_in(cluster, module, "app")()
    key = token_key(session, next(MASTER_LABELS))
    derived = revoke(cluster, session, key, ["keys", "suspend", key.name])
    cluster.json("keys", "activate", key.name)
    eventually(lambda: [outcome(use, session) for use in (derived.encrypt, derived.read)], ["OK", "OK"])


def test_compromise_stops_work(cluster, module):
    session = log_in(cluster, module, "app")()
    key = token_key(session, next(MASTER_LABELS))
    revoke(cluster, session, key, ["keys", "compromise", key.name, "--yes"])


def test_destruction_stops_work(cluster, module):
    session = log_in(cluster, module, "app")()
    key = token_key(session, next(MASTER_LABELS))
    revoke(cluster, session, key, ["masterkey", "destroy", key.name, "--yes"])


def test_a_move_to_another_partition_stops_work(cluster, module):
    session = log_in(cluster, module, "app")()
    revoke(cluster, session, token_key(session, "moved"), ["keys", "move", "moved", "--to", SECOND])


def test_demotion_to_observer_stops_work(cluster, module):
    cluster.add_user("demoted", "--partition", "default")
    cluster.settle()
    session = Session(module, 1, "demoted")
    key = token_key(session, next(MASTER_LABELS))
    revoke(cluster, session, key, ["users", "change", "demoted", "--role", "observer"])


def test_a_derived_key_survives_when_the_application_destroys_its_base(cluster, module):
    session = log_in(cluster, module, SECOND)()
    base = token_key(session, "base")
    derived = base.derive(session)
    session("C_DestroyObject", base.handle)
    cluster.settle()
    await_denial(base=partial(base.encrypt, session))
    assert repeated(derived.encrypt, session) | repeated(derived.read, session) == {"OK"}


def test_a_generated_key_ends_when_its_user_is_disabled(cluster, module):
    cluster.add_user("disabled", "--partition", SECOND)
    cluster.settle()
    session = Session(module, cluster.prepared, "disabled")
    # The second key is not used while the user is disabled, so no error tells the provider to forget it.
    keys = generated_key(session), generated_key(session)
    cluster.json("users", "disable", "disabled")
    await_denial(key=partial(keys[0].encrypt, session))
    cluster.json("users", "enable", "disabled")
    cluster.settle()
    eventually(lambda: outcome(lambda: generated_key(session).encrypt(session)), "OK")
    for key in keys:
        assert (repeated(key.encrypt, session) | repeated(key.read, session)) - DENIALS == set()


# Handles


class Worker:
    """One thread's session. `keys` stay for the whole test; `passing` is shared with the operator, who purges them."""

    def __init__(self, session, keys, passing):
        self.session, self.passing, self.results = session, passing, Counter()
        self.keys = [*keys, created_key(session), generated_key(session), *(key.derive(session) for key in keys[:3])]
        self.calls = 0

    def attempt(self, operation, key):
        try:
            operation(key, self.session)
            return "right"
        except (TokenError, WrongResult) as error:
            return str(error)

    def run(self, stop):
        # The pause leaves processor time for the operator's commands.
        while not stop.wait(0.005):
            self.results[self.attempt(random.choice(OPERATIONS), random.choice(self.keys + self.passing))] += 1
            self.calls += 1

    def use_every_key(self):
        return Counter(self.attempt(use, key) for key in self.keys + self.passing for use in OPERATIONS)


@contextmanager
def working(workers):
    """Runs the workers. Yields a function that waits for some more calls, and fails after a wrong result."""

    def check_results():
        results = sum((Counter(dict(worker.results)) for worker in workers), Counter())
        assert {result: count for result, count in results.items() if result.startswith("wrong")} == {}
        return results

    def await_calls():
        goal = sum(worker.calls for worker in workers) + CALLS_PER_FAULT
        wait_for("more calls", lambda: sum(worker.calls for worker in workers) >= goal)
        check_results()

    stop = threading.Event()
    with ThreadPoolExecutor(len(workers)) as pool:
        runs = [pool.submit(worker.run, stop) for worker in workers]
        try:
            yield await_calls
        finally:
            stop.set()
        for run in runs:
            run.result()
    print(f"during the faults: {dict(check_results().most_common(6))}")


def drain_and_enable(cluster, endpoint, await_calls):
    """Other HSMs replace their replicas with extractable ones, which frees handles that workers have used."""

    def has_other_sources(key):
        return len({one["endpoint"] for one in key["replicas"] if one.get("source")} - {endpoint}) == 2

    cluster.json("endpoints", "drain", endpoint, "--yes")
    try:
        wait_for("other source replicas", lambda: all(map(has_other_sources, cluster.json("masterkey", "list"))))
        await_calls()
    finally:
        cluster.json("endpoints", "enable", endpoint)


def replace_key(cluster, session, passing, label):
    """Purges the oldest passing key and creates another, which gets the handles that it had."""
    cluster.json("keys", "destroy", passing[0].name, "--yes")
    cluster.json("keys", "purge", passing[0].name, "--yes")
    # A creation that fails during a fault may still take effect later, so each attempt has its own label.
    labels = (f"{label}.{attempt}" for attempt in itertools.count())

    def create():
        with suppress(TokenError):
            return token_key(session, next(labels))

    # Workers go on using the purged key until then.
    passing[:] = [*passing[1:], wait_for("a new key", create)]


def keys_missing_on(cluster, endpoint, keys):
    """Asks SoftHSM directly, because the catalog does not know of a replica that was destroyed by mistake."""
    results = set()
    with cluster.direct(endpoint) as token:
        for handle in token.module.find(token.handle, **AES):
            if token.code("C_EncryptInit", Mechanism("AES_ECB"), handle) == "CKR_OK":
                results.add(token.module.call("C_Encrypt", token.handle, BLOCK, Buffer(16))[1])
    return [key.name for key in keys if key.encrypted(BLOCK) not in results]


@pytest.mark.limit(600)
def test_reused_handles_never_select_another_key(cluster, module):
    workers, keys, replacements = [], [], []
    for user, labels in ("app", MASTER_LABELS), (SECOND, (f"key {number}" for number in itertools.count())):
        new_session = log_in(cluster, module, user)
        session = new_session()
        lasting = [token_key(session, next(labels)) for _ in range(KEYS_PER_PARTITION)]
        passing = [token_key(session, f"{user} passing {number}") for number in range(2)]
        workers += [Worker(new_session(), lasting, passing) for _ in range(2)]
        replacements.append(partial(replace_key, cluster, session, passing))
        keys += lasting

    def operate():
        for number, replace in enumerate(replacements):
            replace(f"early {number}")
        drain_and_enable(cluster, "hsm-b", await_calls)
        for number, replace in enumerate(replacements):
            replace(f"late {number}")

    with working(workers) as await_calls, ThreadPoolExecutor(1) as pool:
        await_calls()
        drain_and_enable(cluster, "hsm-a", await_calls)
        operator = pool.submit(operate)
        for function, action in itertools.product(["C_EncryptInit", "C_SignInit", "C_DeriveKey"], SESSION_FAULTS):
            with module_rules(cluster, cluster.routes, [f"{function} {action} once"]):
                await_calls()
        operator.result()

    cluster.settle()
    for worker in workers:
        assert set(worker.use_every_key()) == {"right"}
    keys += [key for worker in workers[::2] for key in worker.passing]
    for endpoint in cluster.endpoints:
        eventually(partial(keys_missing_on, cluster, endpoint, keys), [])


# Session key failover. This test leaves the setting off, so it comes last.


def test_packages_are_not_restored_without_session_key_failover(cluster, module):
    session = log_in(cluster, module, SECOND)()

    def lose_session_objects():
        lost = token_hosts(cluster)
        send(SIGKILL, lost)
        wait_for("new token hosts", lambda: len(token_hosts(cluster) - lost) == len(cluster.routes))
        cluster.settle()
        eventually(lambda: outcome(created.encrypt, session), "OK")

    created, generated = created_key(session), generated_key(session)
    lose_session_objects()
    eventually(lambda: outcome(generated.encrypt, session), "OK")
    reconfigure(cluster, keyProtection={"sessionKeyFailover": False})
    lose_session_objects()
    generated_key(session).encrypt(session)
    assert repeated(generated.encrypt, session) - DENIALS == set()
