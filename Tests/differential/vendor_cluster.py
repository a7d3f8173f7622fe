"""A local cluster whose HSMs enforce the vendor rules of the fault module, and an application that uses it."""

import copy
import json
import os
import shutil
import subprocess
from contextlib import contextmanager

import yaml
from cryptoki import HEADER, SOFTHSM, Buffer, Mechanism, Module, Words
from front_end import AES_KEY, KEY_GENERATION

from cluster import PATIENCE_SECONDS, REPOSITORY, Cluster, Failure, execute, wait_for

STORED = {"TOKEN": True, "PRIVATE": True, "SENSITIVE": True}
BLOCK = bytes(range(16))
P256 = bytes.fromhex("06082a8648ce3d030107")


def expect(actual, wanted, what):
    if actual != wanted:
        raise Failure(f"{what}: expected {wanted!r}, got {actual!r}")


def expect_in(part, text):
    if part not in text:
        raise Failure(f"expected {part!r} in {text!r}")


@contextmanager
def vendor_cluster(options, rules, nodes=1, paths=None, change=None):
    """Starts a cluster with one endpoint for each entry of `rules`.

    `paths` maps an endpoint to the one whose token it opens, and `change` edits each node's configuration.
    """
    cluster = VendorCluster(options)
    try:
        cluster.start(options, rules, nodes, paths or {}, change)
        yield cluster
    except Exception:
        cluster.show_logs()
        raise
    finally:
        cluster.stop()
        if options.keep:
            print(f"The logs are in {cluster.folder}.")
        else:
            shutil.rmtree(cluster.folder)


class VendorCluster(Cluster):
    def start(self, options, rules, nodes, paths, change):
        self.rules, self.module = dict(rules), self.folder / "faulty.so"
        sizes = ["--nodes", nodes, "--endpoints", ",".join(rules)]
        self.script("up", "--yes", "--no-start", "--base-port", options.base_port, *sizes)
        source = REPOSITORY / "Tests/Support/FaultyModule/FaultyModule.c"
        execute("cc", "-O1", "-shared", "-fPIC", f"-I{HEADER.parents[1]}", source, "-o", self.module)
        for name in rules:
            self.order(name)
        for node in range(1, nodes + 1):
            path = self.folder / f"node-{node}/node.yaml"
            configuration = yaml.safe_load(path.read_text())
            for endpoint in configuration["endpoints"]:
                token = paths.get(endpoint["name"], endpoint["name"])
                endpoint |= {
                    "module": str(self.module),
                    "token": f"pkcs11:token={token}",
                    "pin": {"file": str(self.pin_file(token))},
                    "environment": self.environment(endpoint["name"], token),
                }
            if change:
                change(self, configuration)
            path.write_text(yaml.safe_dump(configuration, sort_keys=False))
            self.applications = configuration["listen"]["applications"]
            self.script("start", "node", node)
        self.leader()
        wait_for(
            "the endpoints", lambda: len(self.command("endpoints", "list") or []) == len(configuration["endpoints"])
        )
        for name, token in paths.items():
            self.run("endpoints", "share", name, token, "--store", token)
        self.await_service()
        self.run("keystore", "add", "HSM")

    def environment(self, name, token):
        return {
            "SOFTHSM2_CONF": str(self.folder / token / "softhsm2.conf"),
            "FAULTY_MODULE_TARGET": SOFTHSM,
            "FAULTY_MODULE_CONTROL": str(self.folder / f"{name}.control"),
            "FAULTY_MODULE_LOG": str(self.folder / f"{name}.calls"),
        }

    def definition(self, name, token, **variables):
        """The options that describe an endpoint to `endpoints add` and `connections qualify`."""
        options = ["--module", self.module, "--token", f"pkcs11:token={token}", "--pin-file", self.pin_file(token)]
        return options + [
            f"--environment={key}={value}" for key, value in (self.environment(name, token) | variables).items()
        ]

    def pin_file(self, name):
        return self.folder / f"secrets/{name}.pin"

    def order(self, name, *faults):
        """Gives the HSM its rules and these faults."""
        lines = [f"vendor {rule}" for rule in self.rules.get(name, "").split()] + list(faults)
        (new := self.folder / "control.new").write_text("\n".join(lines) + "\n")
        new.rename(self.folder / f"{name}.control")

    def calls(self, name):
        return (self.folder / f"{name}.calls").read_text().split()

    def attempt(self, *arguments):
        """The exit status of hsmcluster and all of its output."""
        done = subprocess.run(
            [self.bin / "hsmcluster", *map(str, arguments), "--output", "json"],
            env=os.environ | {"HSMCLUSTER_CONFIG": str(self.folder / "client/client.yaml")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )
        return done.returncode, done.stdout + (done.stderr if done.returncode else "")

    def run(self, *arguments):
        status, output = self.attempt(*arguments)
        expect(status, 0, f"hsmcluster {' '.join(map(str, arguments))}: {output}")
        return json.loads(output)

    def generate(self, *options):
        return self.run("masterkey", "generate", "--algorithm", "aes256", "--yes", *options)

    def endpoint(self, name):
        return next(endpoint for endpoint in self.run("endpoints", "list") if endpoint["name"] == name)

    def holders(self, label):
        key = next(key for key in self.run("masterkey", "list") if key["label"] == label)
        return [replica["endpoint"] for replica in key["replicas"] if replica["verified"]]

    def await_service(self):
        def serves(endpoint):
            states = [seen["state"] for seen in endpoint["observedBy"]]
            return endpoint["inService"] and states == ["in service"] * len(endpoint["nodes"])

        wait_for(
            "all endpoints to serve", lambda: (found := self.command("endpoints", "list")) and all(map(serves, found))
        )

    @contextmanager
    def direct(self, name):
        """An application that uses the token without the cluster and without its rules."""
        os.environ["SOFTHSM2_CONF"] = str(self.folder / name / "softhsm2.conf")
        application = Application(SOFTHSM, self.pin_file(name))
        try:
            yield application
        finally:
            application.module.call("C_Finalize", None)

    def application(self, local=False):
        """An application of the cluster, by default over TLS. A process can have only one."""
        settings = {
            "run-directory": self.folder / ("node-1/run" if local else "client/nothing"),
            "nodes": self.applications,
            "ca": self.folder / "ca/ca.pem",
            "certificate": self.folder / "client/application.pem",
            "key": self.folder / "client/application.key",
        }
        path = self.folder / "client/vendors.conf"
        path.write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
        os.environ["HSMCLUSTER_PROVIDER_CONF"] = str(path)
        return Application(self.provider, self.pin_file("application"))


class Application:
    def __init__(self, library, pin_file):
        self.module = Module(library)
        self.session = self.module.connect(pin_file.read_bytes().strip())

    def with_new_session(self):
        other = copy.copy(self)
        other.session = self.module.open_session()
        return other

    def call(self, function, *arguments):
        return self.module.require(function, self.session, *arguments)

    def find(self, label, **template):
        return self.module.find(self.session, LABEL=label.encode(), **template)

    def key(self, label, **template):
        return wait_for(label, lambda: self.find(label, **template))[0]

    def attribute(self, handle, name):
        return self.module.attribute(self.session, handle, name)

    def create(self, label, value, **attributes):
        template = AES_KEY | STORED | {"LABEL": label.encode(), "VALUE": value}
        return self.call("C_CreateObject", template | attributes, Words())

    def generate(self, label, **attributes):
        template = AES_KEY | STORED | {"LABEL": label.encode(), "VALUE_LEN": 32}
        return self.call("C_GenerateKey", KEY_GENERATION, template | attributes, Words())

    def generate_pair(self, label, **attributes):
        names = {"LABEL": label.encode(), "ID": label.encode()}
        public = names | {"TOKEN": True, "VERIFY": True, "EC_PARAMS": P256}
        private = names | STORED | {"SIGN": True} | attributes
        return self.call("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), public, private, Words(), Words())

    def encrypt(self, key):
        self.call("C_EncryptInit", Mechanism("AES_ECB"), key)
        return self.call("C_Encrypt", BLOCK, Buffer(16))

    def sign(self, key, mechanism="ECDSA"):
        self.call("C_SignInit", Mechanism(mechanism), key)
        return self.call("C_Sign", BLOCK, Buffer(512))

    def verify(self, key, signature):
        self.call("C_VerifyInit", Mechanism("ECDSA"), key)
        self.call("C_Verify", BLOCK, signature)
