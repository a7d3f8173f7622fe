"""A CMS and its operator on models of vendors' HSMs. Its templates are ones that every vendor accepts."""

import os

from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, P256, Session, check_value

PRESETS = ["primus-import-only", "primus-wrapped-export", "primus-cluster", "luna", "aws", "nshield"]
STORED = {"TOKEN": True, "PRIVATE": True, "SENSITIVE": True}
BLOCK = bytes(range(16))


class Application(Session):
    def import_key(self, label, value, **attributes):
        return self.create(label, **AES | STORED | {"VALUE": value} | attributes)

    def generate(self, label, **attributes):
        return self.aes(label, **AES | STORED | attributes)

    def generate_pair(self, label, **attributes):
        names = {"LABEL": label.encode(), "ID": label.encode()}
        public = names | {"TOKEN": True, "VERIFY": True, "EC_PARAMS": P256}
        private = names | STORED | {"SIGN": True} | attributes
        return self("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), public, private, Words(), Words())

    def encrypt(self, key, data=BLOCK):
        return super().encrypt(key, data)

    def sign(self, key, mechanism="ECDSA"):
        return self.use("Sign", mechanism, key, BLOCK)

    def verify(self, mechanism, key, signature, data=BLOCK):
        super().verify(mechanism, key, signature, data)


def connect(cluster):
    """An application that knows only the last node, and stays connected over TLS as long as the cluster runs."""
    return cluster.enter_context(cluster.application(kind=Application, nodes=cluster.nodes[-1:]))


def direct(cluster, name):
    return cluster.direct(name, Application)


def destroy_transport_key(cluster, name):
    with direct(cluster, name) as token:
        for handle in token.module.find(token.handle, KEY_TYPE="CKK_RSA"):
            token("C_DestroyObject", handle)


def await_storage_key(cluster, names):
    """Waits until these HSMs have the storage key, which must be the cluster's only key."""
    eventually(lambda: [sorted(state["replicas"]) for state in cluster.call("/v1/key-states")[1]], [sorted(names)])


def connect_with_storage_key(cluster, names):
    """An application whose first session key has made the cluster create the storage key on these HSMs."""
    cms = connect(cluster)
    cms.aes(TOKEN=False)
    await_storage_key(cluster, names)
    return cms


def requests(cluster, function, action):
    """How often hsm-b receives the function during the action."""
    before = cluster.calls("hsm-b").count(function)
    action()
    return cluster.calls("hsm-b").count(function) - before


def await_exclusion(cluster, function, action):
    wait_for("calls without hsm-b", lambda: requests(cluster, function, action) == 0)


def attempt(cluster, *arguments):
    """The exit status of hsmcluster and its JSON output, followed by the error if it failed."""
    done = cluster.cli(*arguments, "--output", "json", ok=None)
    return done.returncode, done.text if done.returncode else done.stdout


def ceremony(cluster, key):
    first, options = os.urandom(len(key)), []
    for number, component in enumerate([first, bytes(a ^ b for a, b in zip(first, key, strict=True))]):
        (path := cluster.folder / f"component-{number}").touch(0o600)
        path.write_text(f"{component.hex()}\n{check_value(component)}\n")
        options += ["--component", path]
    return cluster.json(
        "masterkey", "import", "--algorithm", "aes256", "--check-value", check_value(key), "--yes", *options
    )


def card_key(cluster, label):
    options = ["--method", "ecb-encrypt-data", "--input", BLOCK.hex(), "--bits", 128, "--reveal"]
    return bytes.fromhex(cluster.json("diversify", "--master", label, *options)["key"])
