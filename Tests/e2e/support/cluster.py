"""A local cluster (cluster/local) in a temporary folder, as operators, applications and fault injectors reach it."""

import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import sysconfig
import tempfile
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import NamedTuple

import yaml

from e2e.support import cache
from e2e.support.commands import PATIENCE_SECONDS, REPOSITORY, Failure, eventually, locked, run, send, wait_for
from e2e.support.cryptoki import OS_LOCKING, SOFTHSM, Module
from e2e.support.health import recovery_problem
from e2e.support.proxy import HOST, Proxy
from e2e.support.session import PASSWORD, Session

TOPOLOGIES = ["shared", "attached", "two-sites"]
STACKS = REPOSITORY / "Tests/Support/stacks"
# The PIN of every token that a script in STACKS creates.
STACK_PIN = "12345678"
LIBRARIES = Path("/usr/lib", sysconfig.get_config_var("MULTIARCH"))
MODULES = {
    "softhsm": SOFTHSM,
    "opencryptoki": str(LIBRARIES / "pkcs11/libopencryptoki.so"),
    "nss": str(LIBRARIES / "libsoftokn3.so"),
}
# NSS runs 10,000 rounds of PBKDF2 for each secret attribute whenever a stored key is used. An HSM has processors of
# its own, but these tokens would take those of the nodes and front ends.
NSS_VARIABLES = {"NSS_MAX_MP_PBE_ITERATION_COUNT": "1"}
# The vendor rules that affect the generation of a transport key. Tokens with them start without one.
TRANSPORT_KEY_RULES = {
    "always-modifiable",
    "always-private",
    "full",
    "generate-only",
    "no-rsa3072",
    "other-defaults",
    "strict-attributes",
    "unique-id",
}
# A proxy listens this far above the port that it forwards to.
PROXY_OFFSET = 50
# A node that takes longer to report its status counts as unreachable.
STATUS_SECONDS = 5


def expand(rules):
    """The vendor rules that a list of rules and presets stands for, according to the fault module's header."""
    header = (REPOSITORY / "Tests/Support/FaultyModule/RuleNames.h").read_text()
    names = dict(re.findall(r'X\((\w+), "(\S+)"', header))
    for macro, body in re.findall(r"#define (\w+_RULES) (.*)", header):
        header = header.replace(macro, body)
    presets = {
        preset: {names[rule] for rule in re.findall(r"BIT\((\w+)\)", bits)}
        for preset, bits in re.findall(r'\{"(\S+)", (.*)\},', header)
    }
    return {rule for word in rules.split() for rule in presets.get(word, [word])}


@dataclass
class Settings:
    nodes: int = 3
    topology: str = "shared"
    control_plane: str = "builtin"
    # The names of the HSMs, if not those that cluster/local/up chooses.
    endpoints: list | None = None
    # The implementation of all HSMs, from MODULES.
    hsm: str = "softhsm"
    # Lets every link and disk fail (faults.py): proxies carry TCP, the fault module wraps each node's HSMs, and the
    # nodes load faulty-disk.c.
    faults: bool = False
    # Whether the fault module makes SoftHSM reuse handles and shuffle search results. Too slow for large tokens.
    awkward: bool = True
    # Added to the environment of the fault module.
    module_variables: dict = field(default_factory=dict)
    # The HSMs and the vendor rules that the fault module enforces for each. Such a cluster has no first master key.
    vendors: dict | None = None
    # With `vendors`, the seed of further rules for each HSM. The test awaits the HSMs and adds the key store itself.
    quirks: dict = field(default_factory=dict)
    # With `vendors`, maps an endpoint to the one whose token it opens.
    paths: dict = field(default_factory=dict)
    # Called with the cluster and each node's configuration, which it may edit.
    change: Callable | None = None
    # If false, only tokens, certificates and configuration files are created; see Cluster.start.
    start: bool = True
    # Whether to create a key store and the first master key.
    key: bool = True
    # Called with the cluster after all of the above. Its result is in Cluster.prepared.
    prepare: Callable | None = None


class Corruption(NamedTuple):
    """A wrong result of the fault module. `time` is comparable with time.monotonic()."""

    time: float
    function: str
    label: str


class Cluster(ExitStack):
    """A context manager. Leaving it runs the callbacks that tests added, stops the cluster and removes its folder."""

    def __init__(self, programs, port, keep=False, **settings):
        super().__init__()
        self.settings = Settings(**settings)
        self.bin, self.port = Path(programs).resolve(), port
        self.folder = Path(tempfile.mkdtemp(prefix="hsmcluster-", dir="/tmp"))
        self.fault_module = self.folder / "faulty.so"
        self.disk_faults, self.node_variables = self.folder / "disk-faults", {}
        self.nodes = list(range(1, self.settings.nodes + 1))
        self.rules = dict(self.settings.vendors or {})
        # The names of the tokens that the cluster was created with.
        self.tokens = []
        # Pairs of a node and an endpoint that it opens.
        self.routes = []
        # For each route, the rule sets of the faults that are in effect.
        self.injected = defaultdict(list)
        self.sites, self.peer_proxies, self.client_proxies = {}, {}, {}
        self.children, self.prepared = [], None
        # The command that scripts are run with, so that the nodes can reach the HSMs.
        self.launcher = ()
        self.environment = {
            "HSMCLUSTER_CONFIG": str(self.folder / "client/client.yaml"),
            "HSMCLUSTER_PROVIDER_CONF": str(self.folder / "client/provider-remote.conf"),
        }
        if keep:
            self.callback(print, f"The logs are in {self.folder}.")
        else:
            self.callback(shutil.rmtree, self.folder)
        self.callback(self.stop)

    # Starting and stopping

    def create(self):
        settings = self.settings
        options = ["--base-port", self.port, "--nodes", settings.nodes, "--control-plane", settings.control_plane]
        if settings.topology != "shared":
            options += ["--topology", settings.topology]
        if names := settings.endpoints or self.rules:
            options += ["--endpoints", ",".join(names)]
        options += ["--yes", "--no-start"]
        if settings.start:
            cache.place_files(self, options)
        else:
            self.script("up", *options)
        self.environment["PIN"] = self.pin().decode()
        self.tokens = sorted(path.parent.name for path in self.folder.glob("*/softhsm2.conf"))
        if settings.hsm == "opencryptoki":
            self._start_opencryptoki()
        # A test that starts the cluster itself may need unused tokens.
        if settings.start and settings.hsm == "softhsm":
            names = [name for name in self.tokens if TRANSPORT_KEY_RULES.isdisjoint(expand(self.rules.get(name, "")))]
            cache.place_enrolled_tokens(self, names)
        if settings.faults or self.rules:
            shutil.copy(cache.fault_module(), self.fault_module)
        if settings.faults:
            self.disk_faults.write_bytes(bytes(10))
            self.node_variables = {"LD_PRELOAD": cache.disk_fault_library(), "FAULTY_DISK": self.disk_faults}
        for name in self.rules:
            self.order(name)
        for node in self.nodes:
            with self.editing(node) as configuration:
                self._adapt(node, configuration)
        if settings.start:
            self.start()
        if settings.prepare:
            self.prepared = settings.prepare(self)

    def _start_opencryptoki(self):
        script, tokens = STACKS / "opencryptoki", self.folder / "opencryptoki"
        self.run(script, "start", tokens, *self.tokens)
        self.launcher = script, "run", tokens

        @self.callback
        def stop():
            try:
                self.stop()
            finally:
                self.launcher = ()
                self.run(script, "stop", tokens)

    def _replace_softhsm(self, endpoint):
        name = endpoint["name"]
        endpoint |= {"module": MODULES[self.settings.hsm], "environment": {}}
        self.pin_file(name).write_text(STACK_PIN)
        if self.settings.hsm == "nss":
            printed = self.run(STACKS / "nss", self.folder / name / "nss", name, **NSS_VARIABLES).stdout
            variable, _, value = printed.partition("=")
            endpoint["environment"] = NSS_VARIABLES | {variable: value.strip()}

    def _adapt(self, node, configuration):
        if self.settings.hsm != "softhsm":
            for endpoint in configuration.get("endpoints", []):
                self._replace_softhsm(endpoint)
        if self.settings.faults:
            self._interpose(node, configuration)
        if self.rules:
            for endpoint in configuration["endpoints"]:
                token = self.settings.paths.get(endpoint["name"], endpoint["name"])
                endpoint |= {
                    "module": str(self.fault_module),
                    "token": f"pkcs11:token={token}",
                    "pin": {"file": str(self.pin_file(token))},
                    "environment": self._vendor_environment(endpoint["name"], token),
                }
        if self.settings.change:
            self.settings.change(self, configuration)
        if configuration.get("witness"):
            return
        if site := configuration.get("site"):
            self.sites.setdefault(site, []).append(node)
        endpoints = configuration.get("endpoints", [])
        self.routes += [(node, endpoint["name"]) for endpoint in endpoints if node in endpoint.get("nodes", [node])]

    def _interpose(self, node, configuration):
        listen = configuration["listen"]
        for kind, proxies in (("peers", self.peer_proxies), ("applications", self.client_proxies)):
            if kind in listen:
                proxies[node] = Proxy(port_of(listen[kind]) + PROXY_OFFSET, port_of(listen[kind]))
        for member in configuration["nodes"]:
            member["address"] = f"{HOST}:{port_of(member['address']) + PROXY_OFFSET}"
        for endpoint in configuration.get("endpoints", []):
            endpoint["module"] = str(self.fault_module)
            endpoint["environment"] |= self._module_variables(endpoint["name"]) | {
                "FAULTY_MODULE_TARGET": MODULES[self.settings.hsm],
                "FAULTY_MODULE_CONTROL": str(self.control_file(node, endpoint["name"])),
            }

    def start(self):
        """Starts the nodes and waits until they serve. Returns what cluster/local/up printed."""
        printed = self.script("up", "--yes", *([] if self.settings.key and not self.rules else ["--no-key"]))
        if self.settings.faults:
            self.settle()
        if self.rules and not self.settings.quirks:
            wait_for("the endpoints", lambda: len(self.try_json("endpoints", "list") or []) == len(self.endpoints))
            for name, token in self.settings.paths.items():
                self.json("endpoints", "share", name, token, "--store", token)
            self.await_service()
            self.json("keystore", "add", "HSM")
        return printed

    def stop(self):
        """Ends all processes and keeps the files."""
        for child in self.children:
            child.kill()
            child.wait()
        try:
            if (self.folder / "settings").exists():
                self.script("down")
        finally:
            for proxy in [*self.peer_proxies.values(), *self.client_proxies.values()]:
                proxy.close()

    def logs(self):
        """The end of each node's log, without audit records."""
        lines = []
        for log in sorted(self.folder.glob("node-*/log")):
            text = log.read_text(errors="replace")
            lines += [f"--- {log}", *[line for line in text.splitlines() if "audit=" not in line][-20:]]
        return "\n".join(lines)

    # Files

    @property
    def provider(self):
        return self.bin / "libhsmcluster-pkcs11.so"

    def read(self, path):
        return (self.folder / path).read_text()

    def write(self, path, text):
        """A new file is private, as the programs require of secrets. Returns its path."""
        (file := self.folder / path).touch(0o600)
        file.write_text(text)
        return file

    @contextmanager
    def editing(self, node):
        """Yields a node's configuration, and saves it if it was changed."""
        path = f"node-{node}/node.yaml"
        configuration = yaml.load(self.read(path), yaml.CSafeLoader)
        yield configuration
        if configuration != yaml.load(self.read(path), yaml.CSafeLoader):
            self.write(path, yaml.safe_dump(configuration, sort_keys=False))

    def pin_file(self, name="application"):
        return self.folder / f"secrets/{name}.pin"

    def pin(self, name="application"):
        return self.pin_file(name).read_bytes().strip()

    def create_token(self, name):
        """An empty SoftHSM token that the cluster does not know. Returns the environment that selects it."""
        shutil.rmtree(self.folder / name, ignore_errors=True)
        script = 'source "$0/lib.sh"; source "$0/materials.sh"; make_token "$1"'
        self.run("bash", "-c", script, REPOSITORY / "cluster/local", name, DIR=self.folder)
        return {"SOFTHSM2_CONF": str(self.folder / name / "softhsm2.conf")}

    # Programs

    def run(self, *command, **options):
        """Runs a program in the cluster's folder and environment. See commands.run for the options."""
        return run(*command, **{"cwd": self.folder, "HSMCLUSTER_BIN": self.bin} | self.environment | options)

    def script(self, name, *arguments, launcher=(), **options):
        """Runs a script of cluster/local, and returns its output."""
        path = REPOSITORY / "cluster/local" / name
        options = self.node_variables | options
        return self.run(*(launcher or self.launcher), path, "--dir", self.folder, *arguments, **options).text

    def cli(self, *arguments, by=None, node=None, **options):
        """Runs hsmcluster. `by` names a certificate in the folder `client`."""
        identity = ["--cert", f"client/{by}.pem", "--key", f"client/{by}.key"] if by else []
        target = ["--node", self.url(node)] if node else []
        return self.run(self.bin / "hsmcluster", *arguments, *identity, *target, **options)

    def json(self, *arguments, **options):
        return json.loads(self.cli(*arguments, "--output", "json", **options).stdout or "null")

    def try_json(self, *arguments, **options):
        """The JSON output of hsmcluster, or None if it failed."""
        with suppress(Failure):
            return self.json(*arguments, **options)
        return None

    def error(self, *arguments, **options):
        """The error code of hsmcluster, or None if it succeeded."""
        done = self.cli(*arguments, "--output", "json", ok=None, **options)
        return json.loads((done.stdout or done.stderr).splitlines()[-1])["code"] if done.returncode else None

    def pkcs11_tool(self, *arguments, **options):
        return self.run("pkcs11-tool", "--module", self.provider, "--login", "--pin", "env:PIN", *arguments, **options)

    def spawn(self, module, *arguments, environment, launcher=(), **options):
        """Starts a module of this package as a program. Its first arguments are the provider and the folder."""
        command = [*launcher, sys.executable, "-B", "-m", module, self.provider, self.folder, *map(str, arguments)]
        variables = os.environ | environment | {"PYTHONPATH": str(REPOSITORY / "Tests")}
        self.children.append(child := subprocess.Popen(command, env=variables, text=True, **options))
        return child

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

    def interrupt(self, number, processes):
        """Sends a signal while no process writes to an opencryptoki token.

        These tokens run in the calling process and rewrite their files in place, so a signal could destroy them.
        """
        with ExitStack() as locks:
            for path in sorted(self.folder.glob("opencryptoki/run/lock/opencryptoki/*/LCK..*")):
                locks.enter_context(locked(path))
            send(number, processes)
            # A signal takes effect later. A process that stopped with a lock would block the token for all others.
            if self.settings.hsm == "opencryptoki":
                wait_for("the signal to take effect", lambda: not any(map(is_running, processes)))

    # The management API

    def api_address(self, node):
        return f"{HOST}:{self.port + 100 + node}"

    def url(self, node=1):
        return f"https://{self.api_address(node)}"

    def connect(self, by="admin", node=1):
        """An HTTPS connection, without a client certificate if `by` is None."""
        trust = ssl.create_default_context(cafile=self.folder / "ca/ca.pem")
        if by:
            trust.load_cert_chain(self.folder / f"client/{by}.pem", self.folder / f"client/{by}.key")
        return HTTPSConnection(self.api_address(node), context=trust, timeout=PATIENCE_SECONDS)

    def call(self, path, body=None, by="admin", token=None, node=1, headers=()):
        """The status and JSON of a request; a POST if there is a body. A token replaces the certificate."""
        headers = {"Content-Type": "application/json", **dict(headers)}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        with closing(self.connect(None if token else by, node)) as connection:
            connection.request(*(("GET", path, None) if body is None else ("POST", path, json.dumps(body))), headers)
            response = connection.getresponse()
            return response.status, json.load(response)

    # State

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

    def status(self, node=None):
        """The status of this node or the first one that has a quorum, or None. Cheaper to poll than hsmcluster."""
        for one in [node] if node else self.nodes:
            with suppress(OSError, HTTPException), closing(self.connect(node=one)) as connection:
                connection.timeout = STATUS_SECONDS
                connection.request("GET", "/v1/status")
                response = connection.getresponse()
                if response.status == 200 and (status := json.load(response))["quorum"]:
                    return status
        return None

    def endpoint_status(self, name, node=None):
        """An endpoint's entry in the status. Empty if there is no quorum."""
        return next((one for one in (self.status(node) or {}).get("endpoints", []) if one["name"] == name), {})

    def leader(self):
        return wait_for("a leader", lambda: (self.status() or {}).get("leader"))

    def endpoint(self, name):
        return next(endpoint for endpoint in self.json("endpoints", "list") if endpoint["name"] == name)

    def holders(self, label):
        """The endpoints that have a verified replica of a master key."""
        key = next(key for key in self.json("masterkey", "list") if key["label"] == label)
        return [replica["endpoint"] for replica in key["replicas"] if replica["verified"]]

    def audit(self):
        """The latest audit records."""
        return self.json("audit", "list", "--limit", 1000)["records"]

    def generate(self, *options):
        """Generates a master key."""
        return self.json("masterkey", "generate", "--algorithm", "aes256", "--yes", *options)

    def await_service(self):
        """Waits until every endpoint in the catalog is in service on all of its nodes."""

        def serves(endpoint):
            states = [seen["state"] for seen in endpoint["observedBy"]]
            is_ready = endpoint["inService"] and states == ["in service"] * len(endpoint["nodes"])
            return is_ready or endpoint["state"] == "removed"

        wait_for(
            "all endpoints to serve", lambda: (found := self.try_json("endpoints", "list")) and all(map(serves, found))
        )

    def settle(self):
        """Waits until the last fault has left no trace, so that the next one is the only one."""
        committed = wait_for("a status", self.status)["commitIndex"]
        for node in self.nodes:
            eventually(lambda node=node: recovery_problem(self, node, committed), None, PATIENCE_SECONDS)

    # Applications

    @property
    def password(self):
        """The password of the user `app`."""
        return self.pin().decode().partition(":")[2]

    def add_user(self, name, *options):
        self.json("users", "add", name, *options, stdin=PASSWORD + "\n")

    def add_partition(self, name, *options):
        """Creates a partition and a user of the same name. Returns the slot."""
        slot = self.json("partitions", "create", name, *options)["slot"]
        self.add_user(name, "--partition", name)
        return slot

    def client(self, name, nodes=None, local=False, site=None):
        """Writes a provider.conf, and returns the environment that selects it. It uses the proxies, if any."""
        first_port = self.port + 200 + (PROXY_OFFSET if self.settings.faults else 0)
        settings = {
            "run-directory": self.folder / ("node-1/run" if local else "client/nothing"),
            "nodes": ", ".join(f"{HOST}:{first_port + node}" for node in nodes or self.servers),
            "ca": self.folder / "ca/ca.pem",
            "certificate": self.folder / "client/application.pem",
            "key": self.folder / "client/application.key",
            "site": site,
        }
        path = self.folder / f"client/{name}.conf"
        path.write_text("".join(f"{key} = {value}\n" for key, value in settings.items() if value))
        return {"HSMCLUSTER_PROVIDER_CONF": str(path)}

    def new_client(self, name, **options):
        """The environment of a TLS client with a new certificate."""
        self.cli("certificates", "client", name, "--authority", "ca", "--to", f"client/{name}")
        environment = self.client(name, **options)
        path = Path(environment["HSMCLUSTER_PROVIDER_CONF"])
        path.write_text(path.read_text().replace("client/application.", f"client/{name}."))
        return environment

    @contextmanager
    def module(self, environment=None, library=None, **client):
        """The provider, initialized in this process, which can have only one at a time.

        Without `environment`, it is configured by `client` with the remaining arguments.
        """
        os.environ.update(environment or self.client("application", **client))
        module = Module(library or self.provider)
        module.require("C_Initialize", OS_LOCKING)
        try:
            yield module
        finally:
            module.call("C_Finalize", None)

    @contextmanager
    def application(self, environment=None, kind=Session, pin="application", **options):
        """A logged-in session of the class `kind` in the first slot. The other arguments are those of `module`."""
        with self.module(environment, **options) as module:
            session = kind(module, module.slot())
            session("C_Login", "CKU_USER", self.pin(pin))
            yield session

    def direct(self, name, kind=Session):
        """A logged-in session on a SoftHSM token, without the cluster and the fault module."""
        environment = {"SOFTHSM2_CONF": str(self.folder / name / "softhsm2.conf")}
        return self.application(environment, kind, pin=name, library=SOFTHSM)

    # The fault module

    def control_file(self, node, endpoint):
        """With the setting `faults`, the file of rules for one route."""
        return self.folder / f"faults-{node}-{endpoint}"

    def routes_to(self, endpoint):
        return [route for route in self.routes if route[1] == endpoint]

    def corruptions(self, endpoint):
        """The wrong results that an HSM has returned so far, oldest first."""
        files = [self.control_file(*route) for route in self.routes_to(endpoint)] + [
            self.folder / f"{endpoint}.control"
        ]
        records = [Path(f"{file}.corrupted") for file in files]
        lines = [line for file in records if file.exists() for line in file.read_text().split("\n")[:-1]]
        return sorted(Corruption(float(at), *rest) for at, *rest in (line.split(" ", 2) for line in lines))

    def order(self, name, *faults):
        """With the setting `vendors`, gives an HSM its rules and these faults."""
        lines = [f"vendor {rule}" for rule in self.rules.get(name, "").split()] + list(faults)
        if name in self.settings.quirks:
            lines.append(f"quirks {self.settings.quirks[name]}")
        (new := self.folder / "control.new").write_text("\n".join(lines) + "\n")
        new.rename(self.folder / f"{name}.control")

    def calls(self, name):
        """With the setting `vendors`, the functions that have been called on an HSM."""
        return self.read(f"{name}.calls").split()

    def definition(self, name, token, **variables):
        """With the setting `vendors`, the options of `endpoints add` and `connections qualify` for an endpoint."""
        variables = self._vendor_environment(name, token) | variables
        options = ["--module", self.fault_module, "--token", f"pkcs11:token={token}"]
        options += ["--pin-file", self.pin_file(token)]
        return options + [f"--environment={key}={value}" for key, value in variables.items()]

    def _module_variables(self, token):
        if not self.settings.awkward or self.settings.hsm != "softhsm":
            return self.settings.module_variables
        is_shared = token in self.tokens[::2]
        habits = {
            "FAULTY_MODULE_REUSES_HANDLES": "shared" if is_shared else "1",
            "FAULTY_MODULE_SHUFFLES_SEARCHES": "1",
        }
        return habits | self.settings.module_variables

    def _vendor_environment(self, name, token):
        return self._module_variables(token) | {
            "SOFTHSM2_CONF": str(self.folder / token / "softhsm2.conf"),
            "FAULTY_MODULE_TARGET": SOFTHSM,
            "FAULTY_MODULE_CONTROL": str(self.folder / f"{name}.control"),
            "FAULTY_MODULE_LOG": str(self.folder / f"{name}.calls"),
        }


def has_condition(status, code):
    return bool(status) and any(one["code"] == code for one in status["conditions"])


def is_running(process):
    """False once all threads of a process have stopped or ended."""
    with suppress(FileNotFoundError, ProcessLookupError):
        states = [
            path.read_text().rpartition(")")[2].split()[0] for path in Path(f"/proc/{process}/task").glob("*/stat")
        ]
        return not set(states) <= set("TZX")
    return Path(f"/proc/{process}").exists()


def port_of(address):
    return int(address.rpartition(":")[2])
