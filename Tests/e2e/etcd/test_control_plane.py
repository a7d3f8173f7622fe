"""Two nodes on real etcd: outages, migration, restores and a shared etcd."""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from e2e.support.commands import Failure, execute, wait_for
from e2e.support.faults import etcd_stopped, paused, powered_off

PREFIX = "/hsmcluster/local/"
NEIGHBOURS = ["/hsmcluster/local", "/hsmcluster/local0", "/hsmcluster/local-2/head"]
GENERATE = ("masterkey", "generate", "--algorithm", "aes256", "--yes")


class Operator:
    """Remembers the acknowledged keys and the highest term from one test to the next."""

    def __init__(self, cluster):
        self.cluster, self.port, self.folder = cluster, cluster.port, cluster.folder
        self.keys, self.term, self.login = {}, 0, {}
        for key in NEIGHBOURS:
            self.etcdctl("put", key, "other")

    def error(self, *arguments, node=None):
        done = self.cluster.cli(*arguments, node=node, ok=None)
        return done.text if done.returncode else ""

    def ask(self, *arguments, node=1):
        return wait_for(arguments, lambda: self.cluster.try_json(*arguments, node=node))

    def wait_for_warning(self, text, node=1):
        wait_for(f"the warning '{text}'", lambda: text in str(self.ask("status", node=node)["warnings"]))

    def daemon(self, node, *arguments):
        execute(self.cluster.bin / "hsmclusterd", *arguments, "--config", self.folder / f"node-{node}/node.yaml")

    def etcdctl(self, *arguments):
        files = {"cacert": "ca.pem", "cert": "client.pem", "key": "client.key"}
        options = [f"--{name}={self.folder}/etcd/{file}" for name, file in files.items()]
        return execute(
            "etcdctl", f"--endpoints=https://127.0.0.1:{self.port + 301}", *options, *arguments, **self.login
        )

    def revision(self):
        return json.loads(self.etcdctl("get", PREFIX, "-w", "json"))["header"]["revision"]

    def stored(self, folder):
        return self.etcdctl("get", PREFIX + folder, "--prefix", "--keys-only").split()

    def generate(self, node=1):
        key = self.ask(*GENERATE, node=node)
        assert key["label"] not in self.keys, f"{key['label']} is a new label"
        self.keys[key["label"]] = key["kcv"]

    def verify(self, engine="etcd"):
        """Every node has every acknowledged key, and the term has not decreased."""
        self.cluster.settle()
        for node in self.cluster.nodes:
            listed = [(key["label"], key.get("kcv")) for key in self.ask("masterkey", "list", node=node)]
            assert len(dict(listed)) == len(listed) and set(listed) >= self.keys.items(), f"{self.keys} in {listed}"
            status = self.ask("status", node=node)
            assert status["controlPlane"]["engine"] == engine, f"node {node} uses {engine}"
            assert status["term"] >= self.term, f"term {status['term']} is at least {self.term}"
            self.term = status["term"]

    def check_recovery(self):
        """After every test, the cluster accepts changes, has lost nothing and has stayed within its prefix."""
        self.generate()
        self.verify()
        outside = [key for key in self.etcdctl("get", "", "--prefix", "--keys-only").split() if PREFIX not in key]
        assert outside == sorted(NEIGHBOURS)

    def restore(self, snapshot):
        peers = {f"member-{number}": f"https://127.0.0.1:{self.port + 400 + number}" for number in (1, 2, 3)}
        members = "--initial-cluster=" + ",".join(map("=".join, peers.items()))
        with etcd_stopped(self.cluster, "all"):
            for name, url in peers.items():
                shutil.rmtree(folder := self.folder / "etcd" / name)
                member = [f"--name={name}", f"--data-dir={folder}", f"--initial-advertise-peer-urls={url}"]
                self.etcdctl("snapshot", "restore", snapshot, *member, members)

    def erase(self, node):
        for pattern in ("raft.*", "catalog.sqlite*"):
            for path in (self.folder / f"node-{node}").glob(pattern):
                path.unlink()


pytestmark = [
    pytest.mark.cluster(shared=True, faults=True, control_plane="etcd", nodes=2, prepare=Operator),
    pytest.mark.needs("control_plane"),
]


@pytest.fixture
def operator(cluster):
    return cluster.prepared


@pytest.mark.long
def test_survivor(cluster, operator):
    leader = cluster.leader()
    with powered_off(cluster, [leader]):
        operator.generate(3 - leader)
        operator.erase(leader)
    operator.check_recovery()


@pytest.mark.short
def test_paused_leader(cluster, operator):
    """The leader loses its lease while an HSM is generating its key."""
    leader = cluster.leader()
    files = [cluster.control_file(leader, name) for name in cluster.endpoints]
    for file in files:
        file.write_text("C_GenerateKey freeze\n")
    with ThreadPoolExecutor() as pool:
        first = pool.submit(operator.generate, leader)
        wait_for("the intent", lambda: any(key["state"] == "pending" for key in operator.ask("status")["masterKeys"]))
        with paused(cluster, leader):
            for file in files:
                file.unlink()
            operator.generate(3 - leader)
        first.result()
    operator.check_recovery()


@pytest.mark.long
def test_outage(cluster, operator):
    def tool(*arguments):
        cluster.pkcs11_tool("--id", "01", *arguments, **cluster.client("signer"))

    def signature():
        with suppress(Failure):
            tool(
                "--sign", "-m", "SHA256-RSA-PKCS", "-i", cluster.folder / "settings", "-o", cluster.folder / "signature"
            )
            return (cluster.folder / "signature").read_bytes()
        return None

    tool("--keypairgen", "--key-type", "rsa:2048", "--usage-sign", "--label", "signer")
    expected = signature()
    with etcd_stopped(cluster, "all"):
        with powered_off(cluster, cluster.nodes):
            pass
        assert wait_for("a signature without etcd", signature) == expected, "the same signature"
        for command in (GENERATE, ["doctor"]):
            error = operator.error(*command)
            assert "etcd is unavailable" in error and "connection refused" in error, f"the reason in: {error}"
        cluster.cli("backup", cluster.folder / "without-etcd.backup", "--allow-stale")
    operator.check_recovery()


@pytest.mark.long
@pytest.mark.limit(600)
def test_migration(cluster, operator):
    cluster.cli("controlplane", "migrate", "--to", "builtin")
    before = operator.stored("log/")
    operator.generate()
    operator.verify("builtin")
    assert operator.stored("log/") == before, "nothing more is written to etcd"
    with powered_off(cluster, [2]), cluster.editing(2) as configuration:
        configuration["controlPlane"]["etcd"]["prefix"] = "/other"
    wait_for("a refusal", lambda: "prefix /other/" in operator.error("controlplane", "migrate", "--to", "etcd"))
    with powered_off(cluster, [2]), cluster.editing(2) as configuration:
        del configuration["controlPlane"]["etcd"]["prefix"]
    for _ in range(2):
        operator.ask("controlplane", "migrate", "--to", "etcd")
    assert "controlplane.migrate" in cluster.cli("audit", "list").stdout, "an audit record"
    with etcd_stopped(cluster, "all"):
        error = operator.error("controlplane", "migrate", "--to", "etcd")
        assert "The migration is committed" in error, f"a repeated command to wait for etcd, not: {error}"
    operator.ask("controlplane", "migrate", "--to", "etcd")
    operator.check_recovery()


@pytest.mark.short
def test_etcd_restored(cluster, operator):
    snapshot = cluster.folder / "etcd.snapshot"
    operator.etcdctl("snapshot", "save", snapshot)
    operator.generate()
    with powered_off(cluster, [2]):
        operator.generate()
        operator.restore(snapshot)
        operator.wait_for_warning("restored from an older snapshot")
        assert "Waiting for node 2" in operator.error(*GENERATE, node=1), "changes wait for the other node"
    operator.check_recovery()


@pytest.mark.long
def test_recovery(cluster, operator):
    """etcd's data and one node are lost together."""
    with powered_off(cluster, [2]):
        operator.etcdctl("del", PREFIX, "--prefix")
        operator.wait_for_warning("Waiting for node 2")
        with powered_off(cluster, [1]):
            operator.daemon(1, "recover", "--yes")
        operator.generate()
        operator.daemon(2, "rejoin")
    operator.check_recovery()


@pytest.mark.long
@pytest.mark.limit(600)
def test_backup(cluster, operator):
    """Restores a backup onto the other engine, and back."""
    section = None
    for engine in ("builtin", "etcd"):
        file = cluster.folder / f"to-{engine}.backup"
        cluster.cli("backup", file)
        with powered_off(cluster, [2]):
            with powered_off(cluster, [1]):
                for node in cluster.nodes:
                    operator.erase(node)
                    with cluster.editing(node) as configuration:
                        section = configuration.pop("controlPlane", section)
                        configuration |= {"controlPlane": section} if engine == "etcd" else {}
                operator.daemon(1, "restore", file)
            cluster.leader()
        operator.verify(engine)
        cluster.cli("endpoints", "take-over", "--all", "--yes")
    operator.check_recovery()


@pytest.mark.long
@pytest.mark.limit(600)
def test_authentication(cluster, operator):
    """The nodes need no permission outside the prefix."""
    password, file = os.urandom(8).hex(), cluster.folder / "etcd.password"
    for name in ("root", "hsmcluster"):
        operator.etcdctl("user", "add", f"{name}:{password}")
        operator.etcdctl("role", "add", name)
        operator.etcdctl("user", "grant-role", name, name)
    operator.etcdctl("role", "grant-permission", "hsmcluster", "--prefix", "readwrite", PREFIX)
    operator.etcdctl("auth", "enable")
    operator.login = {"ETCDCTL_USER": f"root:{password}"}
    operator.wait_for_warning("controlPlane.etcd.user")
    file.touch(mode=0o600)
    file.write_text("wrong\n")
    with powered_off(cluster, cluster.nodes):
        for node in cluster.nodes:
            with cluster.editing(node) as configuration:
                configuration["controlPlane"]["etcd"]["user"] = {"name": "hsmcluster", "password": {"file": str(file)}}
    operator.wait_for_warning("authentication failed")
    file.write_text(f"\ufeff{password}\r\n")
    for engine in ("builtin", "etcd"):
        operator.ask("controlplane", "migrate", "--to", engine)
    # Invalidates the nodes' tokens.
    operator.etcdctl("user", "delete", "hsmcluster")
    operator.etcdctl("user", "add", f"hsmcluster:{password}")
    operator.etcdctl("user", "grant-role", "hsmcluster", "hsmcluster")
    assert password not in (cluster.folder / "node-1/log").read_text(), "no password in the log"
    operator.check_recovery()
    # A restored etcd does not reject the nodes' tokens. It waits until its log is as long as when it issued them.
    operator.etcdctl("snapshot", "save", snapshot := cluster.folder / "with-users.snapshot")
    operator.generate()
    operator.restore(snapshot)
    operator.check_recovery()


@pytest.mark.long
@pytest.mark.limit(600)
def test_snapshots(cluster, operator):
    """A follower misses so much that it needs a snapshot of several chunks, and etcd is compacted meanwhile."""
    leader, cards = cluster.leader(), cluster.folder / "cards.csv"
    rows = [f"{number:016X},{os.urandom(50).hex()}\n" for number in range(1, 12_001)]
    cards.write_text("serial,holder\n" + "".join(rows))
    cluster.cli("credentials", "types", "define", "staff", "--family", "minidriver")
    first = operator.stored("log/")[0]
    with powered_off(cluster, [3 - leader]):
        cluster.cli("credentials", "import", cards, "--type", "staff", "--card-key", "factory", node=leader)
        wait_for("a snapshot", lambda: len(operator.stored("snapshots/")) > 1 and first not in operator.stored("log/"))
        operator.etcdctl("compaction", operator.revision())
    cluster.settle()
    serial, holder = rows[0].strip().split(",")
    # Reads go to the leader, so the former follower has to take over.
    with powered_off(cluster, [leader]):
        card = operator.ask("credentials", "show", "staff", serial, node=3 - leader)
        assert card["holder"] == holder, "the follower has the first card"
    operator.check_recovery()
