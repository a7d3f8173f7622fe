"""A cluster that the commands of docs/operate/install.md set up, on empty tokens and with default settings.

Each machine is a folder, each node has a loopback address, and this process starts the nodes in place of systemd.
"""

import os
import re
import shlex
import shutil
import subprocess
from signal import SIGKILL

from e2e.support import cache
from e2e.support.cluster import Cluster
from e2e.support.commands import REPOSITORY, Failure, send, wait_for
from e2e.support.cryptoki import HEADER

PAGE = REPOSITORY / "docs/operate/install.md"
PROVIDER_SOURCES = REPOSITORY / "cluster/provider"
NODES = {f"127.0.0.{node}": f"node-{node}" for node in (1, 2, 3)}
FOLDERS = NODES | {"127.0.0.9": "server"}
# The comment that begins a block, and the folders in which the block runs.
MACHINES = {
    "the CA's machine and each node": ["ca", *NODES.values()],
    "the CA's machine": ["ca"],
    "each node": list(NODES.values()),
    "the application server": ["server"],
}


def commands():
    """Yields the machine and the words of each command on the page."""
    text = PAGE.read_text().replace("\\\n", "").replace("10.0.0.", "127.0.0.")
    for block in re.findall(r"```sh\n(.*?)```", text, re.DOTALL):
        comment, *lines = block.splitlines()
        for machine in MACHINES[comment.removeprefix("# On ")]:
            for line in lines:
                yield machine, shlex.split(line)


class InstalledCluster(Cluster):
    """Has those HSMs of the page that `vendors` names. `model` has rules of the fault module that always apply."""

    def __init__(self, programs, port, keep, vendors, model):
        super().__init__(programs, port, keep, vendors=vendors)
        self.model, self.tokens = model, list(vendors)

    def create(self):
        for machine in "ca", *FOLDERS.values():
            (self.folder / machine).mkdir()
        # Cluster looks for the administrator's certificate there.
        (self.folder / "client").symlink_to("ca")
        shutil.copy(cache.fault_module(), self.fault_module)
        for name in self.tokens:
            self.connect_hsm(name, self.rules[name])
        for machine, words in commands():
            self._follow(self.folder / machine, words)

    def connect_hsm(self, name, vendor):
        """Makes an empty HSM reachable from all nodes."""
        self.create_token(name)
        self.rules[name] = vendor
        self.routes += [(node, name) for node in self.nodes]
        self.order(name)

    def stop(self):
        def processes():
            return [process for node in self.nodes for process in self.processes(node)]

        super().stop()
        send(SIGKILL, processes())
        wait_for("the token hosts to end", lambda: not processes())

    def api_address(self, node):
        return f"127.0.0.{node}:{self.port + 100}"

    def order(self, name, *faults):
        super().order(name, *self.model, *faults)

    def _vendor_environment(self, name, token):
        shared = {"FAULTY_MODULE_SHARED": str(self.folder / f"{token}.capacity")}
        return super()._vendor_environment(name, token) | shared

    def _follow(self, machine, words):
        match words:
            case ["apt", "install", "--yes", "./hsmcluster_*.deb"]:
                pass
            case ["apt", "install", "--yes", "./hsmcluster-provider_*.deb"]:
                self._unpack_provider(machine)
            case ["scp", file, host]:
                shutil.copy(machine / file, self.folder / FOLDERS[host.removesuffix(":")])
            case ["export", assignment]:
                name, value = assignment.split("=")
                self.environment[name] = value.replace("$PWD", str(machine))
            case ["hsmcluster", "setup", "cluster", *_]:
                self.cli(*self._with_own_hsms(words[1:]), "--base-port", self.port, cwd=machine)
            case ["hsmcluster", "setup", "install", pattern]:
                self._install_node(machine, *machine.glob(pattern))
            case ["hsmcluster", "setup", "application", *_]:
                self.leader()
                # The page prescribes this option for a CMS.
                self.cli(*words[1:], "--partition", "default", cwd=machine)
            case ["hsmcluster", "status"]:
                wait_for("the HSMs to be in service", lambda: all(map(self.is_in_service, self.tokens)))
                self.cli("status", cwd=machine)
            case ["hsmcluster-provider", *arguments, "--account", _]:
                self.run(machine / words[0], *arguments, "--account", os.geteuid(), "--to", "etc", cwd=machine)
                self.environment["HSMCLUSTER_PROVIDER_CONF"] = str(machine / "etc/provider.conf")
                self.pin_file().symlink_to(*machine.glob("etc/*.pin"))
            case _:
                raise Failure(f"{PAGE.name} has an unknown command: {shlex.join(words)}")

    def is_in_service(self, name):
        return self.endpoint_status(name).get("state") == "in service"

    def _with_own_hsms(self, words):
        remaining = iter(words)
        for word in remaining:
            if word == "--module":
                next(remaining)
                yield from (word, self.fault_module)
            elif word != "--hsm":
                yield word
            elif (name := next(remaining).partition(",")[0]) in self.tokens:
                variables = [f"env.{key}={value}" for key, value in self._vendor_environment(name, name).items()]
                yield from (word, ",".join([name, f"label={name}", *variables]))

    def _unpack_provider(self, machine):
        (machine / self.provider.name).symlink_to(self.provider)
        self.run("cc", f"-I{HEADER.parents[1]}", PROVIDER_SOURCES / "check.c", "-o", machine / "hsmcluster-check")
        shutil.copy(PROVIDER_SOURCES / "hsmcluster-provider", machine)

    def _install_node(self, machine, bundle):
        pins = "".join(f"{self.pin(name).decode()}\n" for name in self.tokens)
        self.cli("setup", "install", bundle, "--to", machine, stdin=pins)
        bundle.unlink()
        with self.editing(machine.name.removeprefix("node-")) as configuration:
            configuration["stateDirectory"] = str(machine / "state")
        with (machine / "log").open("w") as log:
            command = [self.bin / "hsmclusterd", "--config", machine / "node.yaml"]
            self.children.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
