"""The faults that a cluster must hide from applications. Each is a context manager that repairs what it broke."""

import os
import shutil
import time
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM

from e2e.support import actions
from e2e.support.commands import send, wait_for

# Long enough for failure detection, elections and replacement of token hosts to take place.
HOLD_SECONDS = 4
# Longer than the deadline of a call, and than the time after which a silent link is closed.
PAUSE_SECONDS = 3
# The values of `enum fault` in faulty-disk.c.
DISK_FAULTS = {"slow": 1, "stalled": 2, "full": 3}
# What a network HSM's module cannot do without its link.
REMOTE_FUNCTIONS = [
    "operations",
    "C_OpenSession",
    "C_GetSessionInfo",
    "C_GetTokenInfo",
    "C_FindObjectsInit",
    "C_CreateObject",
    "C_DestroyObject",
    "C_GetAttributeValue",
    "C_EncryptInit",
    "C_DecryptInit",
    "C_SignInit",
    "C_VerifyInit",
    "C_DigestInit",
]


@contextmanager
def together(faults):
    with ExitStack() as stack:
        for fault in faults:
            stack.enter_context(fault)
        yield


@contextmanager
def powered_off(cluster, nodes):
    cluster.interrupt(SIGKILL, [process for node in nodes for process in cluster.processes(node)])
    for node in nodes:
        cluster.script("kill", "node", node)
    yield
    for node in nodes:
        cluster.script("start", "node", node)


@contextmanager
def paused(cluster, node, below=""):
    cluster.interrupt(SIGSTOP, cluster.processes(node, below))
    try:
        yield
    finally:
        send(SIGCONT, cluster.processes(node, below))


@contextmanager
def faulty_disk(cluster, node, fault):
    with cluster.disk_faults.open("r+b", buffering=0) as file:
        os.pwrite(file.fileno(), bytes([DISK_FAULTS[fault]]), node)
        try:
            yield
        finally:
            os.pwrite(file.fileno(), bytes(1), node)


@contextmanager
def module_rules(cluster, routes, rules):
    """Adds rules for the fault module to those of other faults on the same routes."""

    def update(change):
        for route in routes:
            change(cluster.injected[route], rules)
            file = cluster.control_file(*route)
            file.with_suffix(".new").write_text("".join(f"{rule}\n" for one in cluster.injected[route] for rule in one))
            file.with_suffix(".new").rename(file)

    update(list.append)
    try:
        yield
    finally:
        update(list.remove)


def corrupt(cluster, endpoint, functions=("results",), share=1000):
    """The HSM returns `share` of 1,000 results wrong, with CKR_OK. Cluster.corruptions lists them."""
    rules = [f"{function} corrupt share={share}" for function in functions]
    return module_rules(cluster, cluster.routes_to(endpoint), rules)


def failing(cluster, endpoint, functions=("operations",), share=200):
    """The HSM returns CKR_DEVICE_ERROR for `share` of 1,000 calls."""
    rules = [f"{function} 0x30 share={share}" for function in functions]
    return module_rules(cluster, cluster.routes_to(endpoint), rules)


def routes_cut(cluster, routes, silent):
    action = "freeze" if silent else "0x30"
    return module_rules(cluster, routes, [f"{function} {action}" for function in REMOTE_FUNCTIONS])


def peers_cut(cluster, inside, outside, silent):
    def processes(nodes):
        return [process for node in nodes for process in cluster.processes(node)]

    return together(
        cluster.peer_proxies[node].broken(silent, partial(processes, sources))
        for targets, sources in ((inside, outside), (outside, inside))
        for node in targets
    )


def isolated(cluster, nodes):
    return peers_cut(cluster, nodes, [node for node in cluster.nodes if node not in nodes], silent=True)


def restart(cluster, node):
    send(SIGTERM, cluster.processes(node, "node.yaml"))
    wait_for(f"node {node} to stop", lambda: not cluster.processes(node, "node.yaml"))
    cluster.script("start", "node", node)


def reconfigure(cluster, **settings):
    for node in cluster.nodes:
        with cluster.editing(node) as configuration:
            configuration |= settings
        restart(cluster, node)
    cluster.settle()


def node_killed(cluster, rng):
    return powered_off(cluster, [rng.choice(cluster.servers)])


def leader_killed(cluster, _):
    return powered_off(cluster, [cluster.leader()])


def first_node_silent(cluster, _):
    return paused(cluster, cluster.servers[0])


@contextmanager
def nodes_paused_briefly(cluster, _):
    for node in cluster.servers:
        with paused(cluster, node):
            time.sleep(0.6)
        cluster.settle()
    yield


@contextmanager
def rolling_restart(cluster, _):
    for node in cluster.nodes:
        restart(cluster, node)
        cluster.settle()
    yield


def copy_state(source, target):
    shutil.copytree(source, target, ignore=lambda folder, names: [n for n in names if Path(folder, n).is_socket()])


@contextmanager
def follower_rolled_back(cluster, rng):
    leader = cluster.leader()
    node = rng.choice([node for node in cluster.nodes if node != leader])
    state, snapshot = cluster.folder / f"node-{node}", cluster.folder / "snapshot"
    with paused(cluster, node):
        copy_state(state, snapshot)
    comment = ("masterkey", "comment", "CMS MK 4099", f"after snapshot {rng.getrandbits(32)}")
    wait_for("a write that the snapshot lacks", lambda: cluster.try_json(*comment))
    cluster.settle()
    with powered_off(cluster, [node]):
        (state / "log").rename(snapshot / "log")
        shutil.rmtree(state)
        snapshot.rename(state)
    yield


@contextmanager
def disk_fault(cluster, _, fault):
    """Affects the leader, or another node if that disk has a fault already. A node notices at its next write."""
    faults, leader = cluster.disk_faults.read_bytes(), (cluster.status() or {}).get("leader")
    node = min((node for node in cluster.nodes if not faults[node]), key=lambda node: node != leader)
    with faulty_disk(cluster, node, fault):
        cluster.try_json("masterkey", "comment", "CMS MK 4099", f"{fault} disk", "--timeout", 3)
        yield


def recover_by_force(cluster):
    """Starts a new lineage on the first node, and keeps the state of the last server for obsolete_node.

    The first node misses some changes, so the obsolete state has the longer log.
    """
    first, *others = cluster.nodes
    cluster.script("kill", "node", first)
    for number in range(40):
        wait_for("a change", lambda number=number: cluster.try_json("masterkey", "comment", "CMS MK 4099", number))
    for node in others:
        cluster.script("kill", "node", node)
    copy_state(cluster.folder / f"node-{cluster.servers[-1]}", cluster.folder / "obsolete")
    for node in cluster.nodes:
        command = ["recover", "--yes"] if node == first else ["rejoin"]
        cluster.run(cluster.bin / "hsmclusterd", *command, "--config", f"node-{node}/node.yaml")
        cluster.script("start", "node", node)
    wait_for("the recovery", lambda: cluster.try_json("masterkey", "recover", "--yes"))
    cluster.settle()


@contextmanager
def obsolete_node(cluster, _):
    """A node returns with its state from before recover_by_force. It reaches no peer, so it does not find that out."""
    node = cluster.servers[-1]
    state, current = cluster.folder / f"node-{node}", cluster.folder / "current"
    with isolated(cluster, [node]):
        with powered_off(cluster, [node]):
            state.rename(current)
            copy_state(cluster.folder / "obsolete", state)
        yield
        with powered_off(cluster, [node]):
            shutil.rmtree(state)
            current.rename(state)


@contextmanager
def applications_paused(cluster, _):
    processes = [child.pid for child in cluster.children if child.poll() is None]
    send(SIGSTOP, processes)
    try:
        time.sleep(PAUSE_SECONDS)
    finally:
        send(SIGCONT, processes)
    yield


@contextmanager
def reboot_without_quorum(cluster, _):
    node = cluster.servers[0]
    with isolated(cluster, [node]):
        with powered_off(cluster, [node]):
            # systemd gives a service a new copy of each credential at every start.
            for endpoint in cluster.endpoints:
                pin = cluster.folder / f"secrets/{endpoint}.pin"
                shutil.copy(pin, pin.with_suffix(".new")).rename(pin)
        yield


@contextmanager
def token_host_killed(cluster, rng):
    node, endpoint = rng.choice(cluster.routes)
    cluster.interrupt(SIGKILL, cluster.processes(node, f"endpoints/{endpoint}/"))
    yield


def token_host_paused(cluster, rng):
    node, endpoint = rng.choice(cluster.routes)
    return paused(cluster, node, f"endpoints/{endpoint}/")


@contextmanager
def hsm_restarted(cluster, rng):
    endpoint = rng.choice(cluster.endpoints)
    routes = cluster.routes_to(endpoint)
    with routes_cut(cluster, routes, silent=False):
        # SoftHSM keeps sessions in the calling process, so this loses them as a power cut does.
        for node, _ in routes:
            cluster.interrupt(SIGKILL, cluster.processes(node, f"endpoints/{endpoint}/"))
        yield


def hsm_silent(cluster, rng):
    endpoint = rng.choice(cluster.endpoints)
    return routes_cut(cluster, cluster.routes_to(endpoint), silent=True)


def hsm_failing(cluster, rng):
    return failing(cluster, rng.choice(cluster.endpoints))


def hsm_slow(cluster, rng):
    """One operation in five takes longer than the hedge time."""
    return module_rules(cluster, cluster.routes_to(rng.choice(cluster.endpoints)), ["operations delay=600 share=200"])


def handles_lost(cluster, rng, action):
    rules = [f"{function} {action} once" for function in ("C_EncryptInit", "C_DeriveKey")]
    return module_rules(cluster, cluster.routes_to(rng.choice(cluster.endpoints)), rules)


def hsm_reconnected(cluster, rng):
    return handles_lost(cluster, rng, "drop")


def hsm_renumbered(cluster, rng):
    return handles_lost(cluster, rng, "renumber")


def node_without_hsms(cluster, rng):
    node = rng.choice(cluster.servers)
    return routes_cut(cluster, [route for route in cluster.routes if route[0] == node], silent=True)


@contextmanager
def declared_down(cluster, site):
    wait_for(f"site {site} to be declared down", lambda: cluster.try_json("sites", "down", site))
    yield
    wait_for(f"site {site} to be declared up", lambda: cluster.try_json("sites", "up", site))


def leader_without_hsms(cluster, _):
    leader = cluster.leader()
    # If the leader is the only node of its site, the site is lost, and new keys need the operator's declaration.
    sites = [declared_down(cluster, site) for site, nodes in cluster.sites.items() if nodes == [leader]]
    return together([*sites, routes_cut(cluster, [row for row in cluster.routes if row[0] == leader], silent=False)])


def hsm_link(cluster, rng, silent):
    return routes_cut(cluster, [rng.choice(cluster.routes)], silent)


def client_link(cluster, rng, silent):
    return cluster.client_proxies[rng.choice(cluster.servers)].broken(silent)


def peer_link(cluster, rng, silent):
    first, second = rng.sample(cluster.nodes, 2)
    return peers_cut(cluster, [first], [second], silent)


@contextmanager
def site_lost(cluster, rng):
    site = rng.choice(sorted(cluster.sites))
    nodes = cluster.sites[site]
    with powered_off(cluster, nodes), together(cluster.client_proxies[node].broken(silent=True) for node in nodes):
        wait_for(f"site {site} to be declared down", lambda: cluster.try_json("sites", "down", site))
        yield
    wait_for(f"site {site} to be declared up", lambda: cluster.try_json("sites", "up", site))


@contextmanager
def etcd_stopped(cluster, member, silent=False):
    cluster.script("pause" if silent else "kill", "etcd", member)
    yield
    cluster.script("resume" if silent else "start", "etcd", member)


def etcd_member_killed(cluster, rng):
    return etcd_stopped(cluster, rng.randint(1, 3))


@contextmanager
def etcd_members_paused(cluster, _):
    """One after another, which includes etcd's leader and the member that each node uses."""
    for member in (1, 2):
        with etcd_stopped(cluster, member, silent=True):
            time.sleep(HOLD_SECONDS)
    with etcd_stopped(cluster, 3, silent=True):
        yield


@contextmanager
def etcd_lost(cluster, _):
    with etcd_stopped(cluster, "all"):
        with powered_off(cluster, cluster.servers[:1]):
            pass
        yield


@contextmanager
def etcd_migration(cluster, _):
    wait_for("the built-in engine", lambda: cluster.try_json("controlplane", "migrate", "--to", "builtin"))
    yield
    wait_for("etcd", lambda: cluster.try_json("controlplane", "migrate", "--to", "etcd"))


def leader_paused(cluster, _):
    return paused(cluster, cluster.leader())


DISKS = {f"disk-{fault}": partial(disk_fault, fault=fault) for fault in DISK_FAULTS}
FAULTS = {
    fault.__name__.replace("_", "-"): fault
    for fault in (
        site_lost,
        node_killed,
        leader_killed,
        leader_paused,
        etcd_member_killed,
        etcd_members_paused,
        etcd_lost,
        etcd_migration,
        first_node_silent,
        nodes_paused_briefly,
        rolling_restart,
        follower_rolled_back,
        reboot_without_quorum,
        token_host_killed,
        token_host_paused,
        hsm_restarted,
        hsm_silent,
        hsm_failing,
        hsm_slow,
        applications_paused,
        obsolete_node,
        hsm_reconnected,
        hsm_renumbered,
        node_without_hsms,
        leader_without_hsms,
        actions.drain_and_enable,
        actions.refill,
    )
} | {
    f"{link.__name__.replace('_', '-')}-{'silent' if silent else 'reset'}": partial(link, silent=silent)
    for link in (client_link, peer_link, hsm_link)
    for silent in (False, True)
}
FAULTS |= DISKS


def applicable(cluster, names):
    """The named faults, or all, as far as the topology and the HSMs have them."""
    names = [name for name in names or FAULTS if cluster.has_etcd or not name.startswith("etcd-")]
    names = [name for name in names if cluster.settings.hsm == "softhsm" or name not in ("refill", "hsm-renumbered")]
    names = [name for name in names if (cluster.folder / "obsolete").exists() or name != "obsolete-node"]
    return [name for name in names if cluster.sites or name != "site-lost"]
