"""A local cluster in which every link can fail: proxies carry TCP, and the fault module wraps each node's HSMs."""

import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import yaml
from cryptoki import HEADER, SOFTHSM
from proxy import HOST, Proxy

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[1]
TOPOLOGIES = ["shared", "attached", "two-sites"]
# A proxy listens this far above the port that it forwards to.
PROXY_OFFSET = 50
# Far above what any step takes. It only ends a hang.
PATIENCE_SECONDS = 180


class Failure(Exception):
    pass


def add_options(parser):
    parser.add_argument("--bin", type=Path, default=REPOSITORY / ".build/debug", help="the programs and the provider")
    parser.add_argument("--topology", choices=TOPOLOGIES, default="shared", help="default: %(default)s")
    parser.add_argument(
        "--base-port", type=int, default=17100, help="clusters need a distance of 10; default: %(default)s"
    )
    parser.add_argument("--control-plane", choices=["builtin", "etcd"], default="builtin", help="default: %(default)s")
    parser.add_argument("--nodes", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--keep", action="store_true", help="keep the cluster's folder with all logs")


def wait_for(what, condition):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.5)
    return result


def execute(*command, **variables):
    done = subprocess.run(
        list(map(str, command)),
        env=os.environ | variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=3 * PATIENCE_SECONDS,
        check=False,
    )
    if done.returncode != 0:
        raise Failure(f"{' '.join(done.args)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def send(number, processes):
    for process in processes:
        with suppress(ProcessLookupError):
            os.kill(process, number)


@contextmanager
def locked(path):
    """Holds a lock on the file, if it exists."""
    if not path.exists():
        yield
        return
    with path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@contextmanager
def running_cluster(options, **module_variables):
    """`module_variables` are added to the environment of the fault module."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    cluster = Cluster(options)
    try:
        cluster.create(options, **module_variables)
        yield cluster
    except Failure:
        cluster.show_logs()
        raise
    finally:
        cluster.stop()
        if options.keep:
            print(f"The logs are in {cluster.folder}.")
        else:
            shutil.rmtree(cluster.folder)


class Cluster:
    def __init__(self, options):
        self.bin = options.bin.resolve()
        self.provider = self.bin / "libhsmcluster-pkcs11.so"
        self.folder = Path(tempfile.mkdtemp(prefix="hsmcluster-", dir="/tmp"))
        self.nodes, self.routes, self.sites, self.children = [], [], {}, []
        self.peer_proxies, self.client_proxies, self.apis = {}, {}, {}

    def create(self, options, **module_variables):
        topology = [] if options.topology == "shared" else ["--topology", options.topology]
        topology += ["--control-plane", options.control_plane, "--nodes", options.nodes]
        self.script("up", "--yes", "--no-start", "--base-port", options.base_port, *topology)
        source = REPOSITORY / "Tests/Support/FaultyModule"
        execute(
            "cc",
            "-shared",
            "-fPIC",
            f"-I{source}/include",
            f"-I{HEADER.parents[1]}",
            source / "FaultyModule.c",
            "-o",
            self.folder / "faulty.so",
        )
        for path in sorted(self.folder.glob("node-*/node.yaml")):
            configuration = yaml.safe_load(path.read_text())
            self.interpose(configuration)
            for endpoint in configuration.get("endpoints", []):
                endpoint["environment"] |= module_variables
            path.write_text(yaml.safe_dump(configuration, sort_keys=False))
        self.script("up", "--yes")
        self.settle()

    def interpose(self, configuration):
        node, listen = configuration["node"], configuration["listen"]
        self.nodes.append(node)
        self.apis[node] = "https://" + listen["api"]
        for kind, proxies in (("peers", self.peer_proxies), ("applications", self.client_proxies)):
            if kind in listen:
                proxies[node] = Proxy(port_of(listen[kind]) + PROXY_OFFSET, port_of(listen[kind]))
        for member in configuration["nodes"]:
            member["address"] = f"{HOST}:{port_of(member['address']) + PROXY_OFFSET}"
        if configuration.get("witness"):
            return
        if site := configuration.get("site"):
            self.sites.setdefault(site, []).append(node)
        for endpoint in configuration.get("endpoints", []):
            endpoint["module"] = str(self.folder / "faulty.so")
            control = self.control_file(node, endpoint["name"])
            endpoint["environment"] |= {"FAULTY_MODULE_TARGET": SOFTHSM, "FAULTY_MODULE_CONTROL": str(control)}
            if node in endpoint.get("nodes", [node]):
                self.routes.append((node, endpoint["name"]))

    def stop(self):
        for child in self.children:
            child.kill()
            child.wait()
        if (self.folder / "settings").exists():
            self.script("down")
        for proxy in [*self.peer_proxies.values(), *self.client_proxies.values()]:
            proxy.close()

    def show_logs(self):
        for log in sorted(self.folder.glob("node-*/log")):
            print(f"--- {log}", *log.read_text().splitlines()[-20:], sep="\n")

    @property
    def servers(self):
        """The nodes that have an HSM."""
        return sorted({node for node, _ in self.routes})

    @property
    def endpoints(self):
        return sorted({name for _, name in self.routes})

    @property
    def has_etcd(self):
        return (self.folder / "etcd").exists()

    def control_file(self, node, endpoint):
        return self.folder / f"faults-{node}-{endpoint}"

    def script(self, name, *arguments):
        execute(REPOSITORY / "cluster/local" / name, "--dir", self.folder, *arguments, HSMCLUSTER_BIN=str(self.bin))

    def command(self, *arguments):
        """The JSON output of hsmcluster, or None if it failed."""
        with suppress(Failure):
            configuration = str(self.folder / "client/client.yaml")
            return json.loads(
                execute(self.bin / "hsmcluster", *arguments, "--output", "json", HSMCLUSTER_CONFIG=configuration)
            )
        return None

    def leader(self):
        return wait_for("a leader", lambda: (self.command("status") or {}).get("leader"))

    def settle(self):
        """Waits until the last fault has left no trace, so that the next one is the only one."""
        committed = wait_for("a status", lambda: self.command("status"))["commitIndex"]
        for node in self.nodes:
            wait_for(f"node {node} to recover", lambda node=node: self.is_healthy(node, committed))

    def is_healthy(self, node, committed):
        status = self.command("status", "--node", self.apis[node])
        if not status or not status["quorum"] or status["appliedIndex"] < committed:
            return False
        usable = {
            (seen["node"], endpoint["name"])
            for endpoint in status["endpoints"]
            for seen in endpoint.get("observedBy", [])
            if endpoint["inService"] and not endpoint.get("missingKeys") and seen["state"] == "in service"
        }
        voters = [
            one for one in status["nodes"] if one["state"] == "alive" and one.get("membership", "voter") == "voter"
        ]
        return usable >= set(self.routes) and len(voters) == len(self.nodes)

    def processes(self, node, below=""):
        """The daemon and token hosts whose configuration file is below this node's folder; the daemon comes first."""
        prefix, found = os.fsencode(f"{self.folder}/node-{node}/{below}"), []
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                program, *arguments = (path / "cmdline").read_bytes().replace(b"/./", b"/").split(b"\0")
                name = os.path.basename(program)
                if name in (b"hsmclusterd", b"hsmtokend") and any(word.startswith(prefix) for word in arguments):
                    found.append((name, int(path.name)))
        return [process for _, process in sorted(found)]

    def client(self, name, nodes=None, local=False, site=None):
        """Writes a provider.conf, and returns the environment that selects it."""
        settings = {
            "run-directory": self.folder / ("node-1/run" if local else "client/nothing"),
            "nodes": ", ".join(f"{HOST}:{self.client_proxies[node].port}" for node in nodes or self.servers),
            "ca": self.folder / "ca/ca.pem",
            "certificate": self.folder / "client/application.pem",
            "key": self.folder / "client/application.key",
            "site": site,
        }
        path = self.folder / f"client/{name}.conf"
        path.write_text("".join(f"{key} = {value}\n" for key, value in settings.items() if value))
        return {"HSMCLUSTER_PROVIDER_CONF": str(path)}

    def spawn(self, program, *arguments, environment, **options):
        """Starts a program of this folder, with the provider and the cluster's folder as its first arguments."""
        command = [sys.executable, HERE / program, self.provider, self.folder, *map(str, arguments)]
        self.children.append(child := subprocess.Popen(command, env=os.environ | environment, text=True, **options))
        return child

    def create_reference_token(self):
        """An empty SoftHSM token outside the cluster. Returns the environment that selects it."""
        folder = self.folder / "reference"
        shutil.rmtree(folder, ignore_errors=True)
        execute(
            "bash",
            "-c",
            'source "$0/lib.sh"; source "$0/materials.sh"; make_token reference',
            REPOSITORY / "cluster/local",
            DIR=str(self.folder),
        )
        return {"SOFTHSM2_CONF": str(folder / "softhsm2.conf")}


def port_of(address):
    return int(address.rpartition(":")[2])
