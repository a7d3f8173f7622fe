"""Recovery procedures on a local cluster, and the application and smart card that observe their results."""

import hashlib
import json
import os
import re
import shutil
import subprocess
from contextlib import suppress

from e2e.support.commands import wait_for
from e2e.support.cryptoki import OK, SOFTHSM, Mechanism, TokenError, Words
from e2e.support.session import FIRST_KEY, Session

HSMS = ["hsm-a", "hsm-b", "hsm-c"]
# opencryptoki has no CKM_SHA256_RSA_PKCS.
DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420") + hashlib.sha256(b"message").digest()


def rejected(cluster, code, *arguments):
    """Runs a command that must fail with this error code, and returns the error."""
    done = cluster.cli(*arguments, "--output", "json", ok=False)
    problem = json.loads(done.stderr.splitlines()[-1])
    assert problem["code"] == code, done
    return problem


def error_of(function, *arguments):
    try:
        function(*arguments)
    except TokenError as error:
        return error.code
    return OK


def read(cluster, path):
    """Reads from the API directly, which is cheaper for polling. Waits while the node is unavailable."""

    def attempt():
        with suppress(OSError):
            status, body = cluster.call(path)
            if status == 200:
                return body
        return None

    return wait_for(path, attempt)


def key_states(cluster):
    return {key["label"]: key for key in read(cluster, "/v1/key-states")}


def warns(cluster, text):
    return any(text in warning for warning in read(cluster, "/v1/status")["warnings"])


def await_endpoints(cluster, state, names):
    def reached():
        status = read(cluster, "/v1/status")
        found = {each["name"] for each in status.get("endpoints", []) if each["state"] == state}
        return status.get("leader") and found >= set(names)

    wait_for(f"{names} to be {state}", reached)


def await_ownership(cluster, condition):
    wait_for(
        condition, lambda: {token["condition"] for token in cluster.json("backup", "status")["tokens"]} == {condition}
    )


def card_key(cluster, master=FIRST_KEY):
    return cluster.json("diversify", "--master", master, "--method", "an10922", "--input", "04782E21801D80", "--reveal")


def enrol_recovery_key(cluster, name):
    cluster.json("recovery-keys", "create", name, "--shares", 3, "--threshold", 2)
    cluster.json("recovery-keys", "add", name, f"{name}.pem", "--yes")
    wait_for("wrapped keys", lambda: not warns(cluster, "not yet wrapped"))
    return ["--share", cluster.folder / f"{name}.share-3", "--share", cluster.folder / f"{name}.share-1"]


def token_tool(cluster, name, *arguments):
    """Runs pkcs11-tool directly on a SoftHSM token."""
    return cluster.run(
        *("pkcs11-tool", "--module", SOFTHSM, "--token-label", name, *arguments),
        SOFTHSM2_CONF=cluster.folder / name / "softhsm2.conf",
        PIN=cluster.read(f"secrets/{name}.pin"),
        SO_PIN=cluster.read(f"secrets/{name}.so-pin"),
    ).stdout


def replicas(cluster, name):
    """The label and CKA_EXTRACTABLE of each replica that is really on a token."""
    text = token_tool(cluster, name, "--login", "--pin", "env:PIN", "--list-objects")
    found = re.findall(r"^(?:Secret|Private) Key Object.*?label: +(.*?)$.*?Access: +(.*?)$", text, re.S | re.M)
    return sorted((label, "extractable" in access.split(", ")) for label, access in found if "transport" not in label)


def restore(cluster, backup, *options, change=lambda configuration: None, launcher=()):
    """Destroys every node's state, and starts again from a backup. Returns the report."""
    cluster.script("down")
    for node in cluster.nodes:
        for path in (cluster.folder / f"node-{node}").iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            elif not path.name.startswith("node."):
                path.unlink()
        with cluster.editing(node) as configuration:
            change(configuration)
    report = cluster.run(
        cluster.bin / "hsmclusterd", "restore", backup, "--config", "node-1/node.yaml", *options
    ).stdout
    for node in cluster.nodes:
        cluster.script("start", "node", node, launcher=launcher)
    return report


def connected(cluster):
    """A context manager for an application on the machine of a node."""
    return cluster.application({"HSMCLUSTER_PROVIDER_CONF": str(cluster.folder / "client/provider.conf")}, Application)


class Application(Session):
    """Names its keys by label."""

    def generate_rsa(self, label):
        common = {"TOKEN": True, "LABEL": label.encode()}
        public = common | {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}
        self("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, common, Words(), Words())

    def sign(self, label):
        (key,) = self.find(label, CLASS="CKO_PRIVATE_KEY")
        return self.use("Sign", "RSA_PKCS", key, DIGEST_INFO)

    def cipher(self, label, direction="Encrypt"):
        (key,) = self.find(label)
        return self.use(direction, "AES_ECB", key)

    def card_key(self, label):
        (master,) = self.find(label)
        return self.derive(master)

    def destroy(self, label):
        for handle in self.find(label):
            self("C_DestroyObject", handle)


class Card:
    """A minidriver card with three tries."""

    def __init__(self, cluster, serial):
        self.cluster, self.name, self.key, self.tries = cluster, ("staff", serial), "00" * 24, 3
        cluster.json("credentials", "types", "define", "staff", "--family", "minidriver")
        (cluster.folder / "cards.csv").write_text(f"serial\n{serial}\n")
        cluster.json("credentials", "import", "cards.csv", "--type", "staff", "--card-key", "factory")

    def authenticate(self, purpose="unblock"):
        """Returns the attempt if the card accepts the response."""
        challenge = os.urandom(8)
        answer = self.cluster.json("credentials", purpose, *self.name, "--challenge", challenge.hex())
        expected = subprocess.check_output(["openssl", "enc", "-des-ede3", "-nopad", "-K", self.key], input=challenge)
        accepted = bytes.fromhex(answer["response"]) == expected
        self.tries = 3 if accepted else self.tries - 1
        assert self.tries > 0, "the card is blocked"
        outcome = "--accepted" if accepted else "--refused"
        self.cluster.json("credentials", "report", *self.name, "--attempt", answer["attempt"], outcome)
        return answer["attempt"] if accepted else None

    def update(self):
        self.cluster.json("credentials", "update", *self.name)
        attempt = self.authenticate("update")
        self.key = self.cluster.json("credentials", "update", *self.name, "--new-key", attempt)["value"]
        assert self.authenticate("update")
