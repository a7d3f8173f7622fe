"""Whole transactions on modelled network HSMs: on one HSM alone, and through a default cluster over TLS."""

import multiprocessing
import os
import statistics
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from typing import Any, NamedTuple

from parts.fixtures import Options, e2e
from parts.section import Ratio, Section, Table, figure

ALONE = "alone"
LATENCY_MILLISECONDS = 20
# Requests a second for each HSM, so few that the processors are no limit.
CAPACITY = 200
PROCESSES = 12
WARM_UP_SECONDS = 4
SETTLING_SECONDS = 5
METHOD = f"""The HSMs are modelled: SoftHSM behind the fault module. An application uses one such HSM directly, and
three of them through three nodes over TLS, with default settings. A request is a call that reaches any HSM. A network
HSM's client answers some calls by itself, such as C_SignInit, and these are free. Card transactions log in, find the
master key and log out. Results of a master key are computed on two HSMs and compared. Latency is the median for one
caller when each request takes {LATENCY_MILLISECONDS} ms. Throughput is that of {PROCESSES} processes when each HSM
serves {CAPACITY} requests a second, relative to the most that one such HSM could complete alone. The count begins
{SETTLING_SECONDS} s after the HSMs have become that slow, because more calls are hedged at first. The cluster's
requests and throughput are in the table of goals."""
steps, cryptoki = e2e("routing.test_requests"), e2e("support.cryptoki")


class Goal(NamedTuple):
    requests: int
    # Of three HSMs, relative to one alone. Without it, throughput is not measured.
    throughput: float | None


GOALS = {
    "sign": Goal(1, 2.3),
    "encrypt with a master key": Goal(2, 1.1),
    "read a card key": Goal(8, 2.4),
    "card challenge": Goal(10, 1.9),
    "key escrow": Goal(11, 1.1),
    "generate a token key": Goal(40, None),
}


class Application:
    """A login belongs to a process, so each process has one of these."""

    def __init__(self, library: Any, pin: bytes) -> None:
        self.module, self.pin = e2e("makes.alone").ListedModule(library), pin
        self.module.require("C_Initialize", cryptoki.OS_LOCKING)
        self.slot = self.module.slot()

    def close(self) -> None:
        self.module.call("C_Finalize", None)

    @contextmanager
    def login(self) -> Iterator[Any]:
        session = e2e("vendors.cms").Application(self.module, self.slot)
        session("C_Login", "CKU_USER", self.pin)
        yield session
        session("C_Logout")
        session("C_CloseSession")

    def create_keys(self) -> None:
        with self.login() as session:
            steps.master_key(session)
            session.generate("wrapper", WRAP=True)
            session.generate_pair("signer")

    def card(self, name: str) -> None:
        with self.login() as session:
            master = session.key(steps.LABEL)
            if name == "card challenge":
                steps.challenge(session, master)
            else:
                session.derive(master, os.urandom(16))

    @contextmanager
    def transaction(self, name: str) -> Iterator[Callable[[], Any]]:
        if "card" in name:
            yield lambda: self.card(name)
            return
        with self.login() as session:
            master, wrapper = session.key(steps.LABEL), session.key("wrapper")
            signer = session.key("signer", CLASS="CKO_PRIVATE_KEY")
            yield {
                "sign": lambda: session.sign(signer),
                "encrypt with a master key": lambda: session.encrypt(master),
                "key escrow": lambda: steps.escrow(session, wrapper),
                "generate a token key": lambda: session.generate(os.urandom(8).hex(), ENCRYPT=True),
            }[name]


class Devices(NamedTuple):
    cluster: Any
    names: list[str]

    def model(self, milliseconds: int, *rules: str) -> None:
        for name in self.names:
            self.cluster.order(name, "charge requests", f"latency {milliseconds}", *rules)

    def requests(self, transaction: Callable[[], Any], times: int) -> float:
        def total() -> int:
            return sum(call not in steps.LOCAL for name in self.names for call in self.cluster.calls(name))

        before = total()
        for _ in range(times):
            transaction()
        # The provider does not wait for the destruction of session keys.
        time.sleep(0.1)
        return (total() - before) / times


def milliseconds(transaction: Callable[[], Any]) -> float:
    # The cleanup after the previous transaction must not delay this one.
    time.sleep(5 * LATENCY_MILLISECONDS / 1000)
    start = time.monotonic()
    transaction()
    return (time.monotonic() - start) * 1000


def costs(devices: Devices, application: Application) -> dict[str, tuple[float, float]]:
    """The requests and the latency of each transaction."""
    application.create_keys()
    found = {}
    for name, goal in GOALS.items():
        devices.model(1)
        with application.transaction(name) as transaction:
            # The first series fills the caches, and the cluster's health checks can only add requests.
            requests = min(devices.requests(transaction, 40 if goal.throughput else 8) for _ in range(3))
            devices.model(LATENCY_MILLISECONDS)
            found[name] = requests, statistics.median(milliseconds(transaction) for _ in range(7))
    application.close()
    return found


def completed(library: Any, pin: bytes, name: str, first: float, last: float) -> int:
    application, count = Application(library, pin), 0
    with application.transaction(name) as transaction:
        while time.monotonic() < last:
            transaction()
            count += first <= time.monotonic() < last
    application.close()
    return count


def throughput(devices: Devices, name: str, seconds: int) -> float:
    # Each token host opens its sessions and tests its wrapping keys before the capacity is limited.
    devices.model(1)
    first = time.monotonic() + WARM_UP_SECONDS + SETTLING_SECONDS
    arguments = devices.cluster.provider, devices.cluster.pin(), name, first, first + seconds
    with ProcessPoolExecutor(PROCESSES, multiprocessing.get_context("fork")) as pool:
        tasks = [pool.submit(completed, *arguments) for _ in range(PROCESSES)]
        time.sleep(WARM_UP_SECONDS)
        devices.model(1, f"capacity {CAPACITY} 1")
    return sum(task.result() for task in tasks) / seconds


def measure(options: Options) -> Section:
    model = e2e("load.model")
    table = Table(["transaction", "requests alone", "latency alone, ms", "latency in the cluster, ms"])
    section = Section("Transactions on modelled network HSMs", METHOD.replace("\n", " "), [table])
    with options.cluster(**model.network_hsms().kwargs) as cluster:
        os.environ.update(
            cluster.create_token(ALONE) | cluster.client("application"),
            FAULTY_MODULE_TARGET=cryptoki.SOFTHSM,
            FAULTY_MODULE_CONTROL=str(cluster.folder / f"{ALONE}.control"),
            FAULTY_MODULE_LOG=str(cluster.folder / f"{ALONE}.calls"),
        )
        alone = costs(Devices(cluster, [ALONE]), Application(cluster.fault_module, cluster.pin(ALONE)))
        devices = Devices(cluster, list(model.HSMS))
        ours = costs(devices, Application(cluster.provider, cluster.pin()))
        for name, goal in GOALS.items():
            table.rows.append([name, f"{alone[name][0]:.0f}", figure(alone[name][1]), figure(ours[name][1])])
            section.ratios.append(Ratio(f"{name}: HSM requests", round(ours[name][0]), goal.requests, True))
            if goal.throughput:
                ratio = throughput(devices, name, 3 if options.is_quick else 8) * alone[name][0] / CAPACITY
                section.ratios.append(Ratio(f"{name}: throughput of three HSMs / one alone", ratio, goal.throughput))
    return section
