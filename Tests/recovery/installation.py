"""A local cluster as an operator, an application and a smart card see it."""

import hashlib
import json
import os
import re
import shutil
import ssl
import subprocess
import tempfile
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPSConnection
from pathlib import Path

import yaml
from cryptoki import SOFTHSM, Buffer, Mechanism, Module, Words

from cluster import REPOSITORY, execute, wait_for

HSMS = ["hsm-a", "hsm-b", "hsm-c"]
MASTER = "CMS MK 4099"
# opencryptoki has no CKM_SHA256_RSA_PKCS.
DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420") + hashlib.sha256(b"message").digest()


class Installation(ExitStack):
    def __init__(self, programs, port):
        super().__init__()
        self.bin, self.port = programs.resolve(), port
        self.folder = Path(tempfile.mkdtemp(prefix="hsmcluster-", dir="/tmp"))
        self.callback(shutil.rmtree, self.folder)
        self.launcher = []

    def __exit__(self, kind, *rest):
        for log in sorted(self.folder.glob("node-*/log")) if kind else []:
            print(
                f"--- {log}", *[line for line in log.read_text().splitlines() if "audit=" not in line][-12:], sep="\n"
            )
        if (self.folder / "settings").exists():
            self.callback(self.script, "down")
        return super().__exit__(kind, *rest)

    def script(self, name, *arguments, launcher=()):
        path = REPOSITORY / "cluster/local" / name
        execute(*launcher, path, "--dir", self.folder, *arguments, HSMCLUSTER_BIN=str(self.bin))

    def start(self, nodes, *options):
        self.script("up", "--yes", "--base-port", self.port, "--nodes", nodes, *options)

    def attempt(self, *arguments):
        return subprocess.run(
            [self.bin / "hsmcluster", *map(str, arguments), "--output", "json"],
            env=os.environ | {"HSMCLUSTER_CONFIG": str(self.folder / "client/client.yaml")},
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )

    def ask(self, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode == 0, done
        return json.loads(done.stdout or "null")

    def refused(self, code, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode != 0, done
        problem = json.loads(done.stderr.splitlines()[-1])
        assert problem["code"] == code, done
        return problem

    def get(self, path):
        """Reads from the API directly, which is cheaper for polling. Returns None while the node is unavailable."""
        trust = ssl.create_default_context(cafile=self.folder / "ca/ca.pem")
        trust.load_cert_chain(self.folder / "client/admin.pem", self.folder / "client/admin.key")
        with (
            suppress(OSError),
            closing(HTTPSConnection("127.0.0.1", self.port + 101, context=trust, timeout=60)) as node,
        ):
            node.request("GET", path)
            if (response := node.getresponse()).status == 200:
                return json.load(response)
        return None

    def read(self, path):
        return wait_for(path, lambda: self.get(path))

    def key_states(self):
        return {key["label"]: key for key in self.read("/v1/key-states")}

    def warns(self, text):
        return any(text in warning for warning in self.read("/v1/status")["warnings"])

    def await_endpoints(self, state, names):
        def reached():
            status = self.read("/v1/status")
            found = {each["name"] for each in status.get("endpoints", []) if each["state"] == state}
            return status.get("leader") and found >= set(names)

        wait_for(f"{names} to be {state}", reached)

    def await_ownership(self, condition):
        wait_for(
            condition, lambda: {token["condition"] for token in self.ask("backup", "status")["tokens"]} == {condition}
        )

    def card_key(self, master=MASTER):
        return self.ask("diversify", "--master", master, "--method", "an10922", "--input", "04782E21801D80", "--reveal")

    def rotate(self):
        return self.ask("masterkey", "generate", "--algorithm", "aes256", "--yes")["label"]

    def enrol_recovery_key(self, name):
        self.ask("recovery-keys", "create", name, "--shares", 3, "--threshold", 2)
        self.ask("recovery-keys", "add", name, f"{name}.pem", "--yes")
        wait_for("wrapped keys", lambda: not self.warns("not yet wrapped"))
        return ["--share", self.folder / f"{name}.share-3", "--share", self.folder / f"{name}.share-1"]

    def create_token(self, name):
        script = 'source "$0/lib.sh"; source "$0/materials.sh"; make_token "$1"'
        execute("bash", "-c", script, REPOSITORY / "cluster/local", name, DIR=str(self.folder))

    def tool(self, name, *arguments):
        """Runs pkcs11-tool directly on a SoftHSM token."""
        return execute(
            *("pkcs11-tool", "--module", SOFTHSM, "--token-label", name, *arguments),
            SOFTHSM2_CONF=str(self.folder / name / "softhsm2.conf"),
            PIN=(self.folder / f"secrets/{name}.pin").read_text(),
            SO_PIN=(self.folder / f"secrets/{name}.so-pin").read_text(),
        )

    def replicas(self, name):
        """The label and CKA_EXTRACTABLE of each replica that is really on a token."""
        text = self.tool(name, "--login", "--pin", "env:PIN", "--list-objects")
        found = re.findall(r"^(?:Secret|Private) Key Object.*?label: +(.*?)$.*?Access: +(.*?)$", text, re.S | re.M)
        return sorted(
            (label, "extractable" in access.split(", ")) for label, access in found if "transport" not in label
        )

    def restore(self, backup, change=lambda configuration: None, options=()):
        """Destroys every node's state, and starts again from a backup. Returns the report."""
        self.script("down")
        nodes = sorted(self.folder.glob("node-*"))
        for node in nodes:
            for path in node.iterdir():
                if path.is_dir():
                    shutil.rmtree(path)
                elif not path.name.startswith("node."):
                    path.unlink()
            configuration = yaml.safe_load((node / "node.yaml").read_text())
            change(configuration)
            (node / "node.yaml").write_text(yaml.safe_dump(configuration, sort_keys=False))
        report = execute(self.bin / "hsmclusterd", "restore", backup, "--config", nodes[0] / "node.yaml", *options)
        for number in range(1, len(nodes) + 1):
            self.script("start", "node", number, launcher=self.launcher)
        return report

    @contextmanager
    def application(self):
        os.environ["HSMCLUSTER_PROVIDER_CONF"] = str(self.folder / "client/provider.conf")
        module = Module(self.bin / "libhsmcluster-pkcs11.so")
        try:
            yield Application(module, module.connect((self.folder / "secrets/application.pin").read_bytes().strip()))
        finally:
            module.call("C_Finalize", None)


class Application:
    def __init__(self, module, session):
        self.module, self.session = module, session

    def call(self, function, *arguments):
        return self.module.require(function, self.session, *arguments)

    def find(self, label, **template):
        return self.module.find(self.session, LABEL=label.encode(), **template)

    def generate_rsa(self, label):
        common = {"TOKEN": True, "LABEL": label.encode()}
        public = common | {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}
        self.call("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, common, Words(), Words())

    def generate_aes(self, label):
        template = {"TOKEN": True, "LABEL": label.encode(), "VALUE_LEN": 32}
        return self.call("C_GenerateKey", Mechanism("AES_KEY_GEN"), template, Words())

    def sign(self, label):
        (key,) = self.find(label, CLASS="CKO_PRIVATE_KEY")
        self.call("C_SignInit", Mechanism("RSA_PKCS"), key)
        return self.call("C_Sign", DIGEST_INFO, Buffer(256))

    def cipher(self, label, direction="Encrypt"):
        (key,) = self.find(label)
        self.call(f"C_{direction}Init", Mechanism("AES_ECB"), key)
        return self.call(f"C_{direction}", bytes(16), Buffer(16))

    def derive(self, label):
        (master,) = self.find(label)
        template = {
            "CLASS": "CKO_SECRET_KEY",
            "KEY_TYPE": "CKK_AES",
            "VALUE_LEN": 16,
            "SENSITIVE": False,
            "EXTRACTABLE": True,
        }
        key = self.call("C_DeriveKey", Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(16), 16)), master, template, Words())
        value = self.module.attribute(self.session, key, "VALUE")
        self.call("C_DestroyObject", key)
        return value

    def destroy(self, label):
        for handle in self.find(label):
            self.call("C_DestroyObject", handle)


class Card:
    """A minidriver card with three tries."""

    def __init__(self, site, serial):
        self.site, self.name, self.key, self.tries = site, ("staff", serial), "00" * 24, 3
        site.ask("credentials", "types", "define", "staff", "--family", "minidriver")
        (site.folder / "cards.csv").write_text(f"serial\n{serial}\n")
        site.ask("credentials", "import", "cards.csv", "--type", "staff", "--card-key", "factory")

    def authenticate(self, purpose="unblock"):
        """Returns the attempt if the card accepts the response."""
        challenge = os.urandom(8)
        answer = self.site.ask("credentials", purpose, *self.name, "--challenge", challenge.hex())
        expected = subprocess.check_output(["openssl", "enc", "-des-ede3", "-nopad", "-K", self.key], input=challenge)
        accepted = bytes.fromhex(answer["response"]) == expected
        self.tries = 3 if accepted else self.tries - 1
        assert self.tries > 0, "the card is blocked"
        outcome = "--accepted" if accepted else "--refused"
        self.site.ask("credentials", "report", *self.name, "--attempt", answer["attempt"], outcome)
        return answer["attempt"] if accepted else None

    def update(self):
        self.site.ask("credentials", "update", *self.name)
        attempt = self.authenticate("update")
        self.key = self.site.ask("credentials", "update", *self.name, "--new-key", attempt)["value"]
        assert self.authenticate("update")
