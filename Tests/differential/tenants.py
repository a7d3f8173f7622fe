"""Helpers for the partition tests: administration through the command line and the API, and logged-in sessions."""

import http.client
import json
import os
import ssl
import subprocess
import time
from contextlib import contextmanager

from cryptoki import OS_LOCKING, READ_WRITE, Buffer, Mechanism, Module, TokenError, Words

from cluster import PATIENCE_SECONDS, Failure

PASSWORD = "correct horse"
BLOCK = bytes(16)
P256 = bytes.fromhex("06082a8648ce3d030107")
KEY_WRAP = Mechanism("AES_KEY_WRAP")
AES = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES"}


def expect(actual, wanted):
    if actual != wanted:
        raise Failure(f"expected {wanted!r}, got {actual!r}")


def eventually(read, wanted):
    deadline = time.monotonic() + PATIENCE_SECONDS / 4
    while (actual := read()) != wanted and time.monotonic() < deadline:
        time.sleep(0.2)
    expect(actual, wanted)


class Admin:
    def __init__(self, cluster):
        self.cluster = cluster
        self.password = (cluster.folder / "secrets/application.pin").read_text().strip().partition(":")[2]

    def attempt(self, *arguments, password=PASSWORD):
        return subprocess.run(
            [self.cluster.bin / "hsmcluster", *map(str, arguments), "--output", "json"],
            env=os.environ | {"HSMCLUSTER_CONFIG": str(self.cluster.folder / "client/client.yaml")},
            input=password + "\n",
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def __call__(self, *arguments, **options):
        done = self.attempt(*arguments, **options)
        if done.returncode != 0:
            raise Failure(f"hsmcluster {arguments}: {done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    def error(self, *arguments):
        """The error code of a command, or None."""
        done = self.attempt(*arguments)
        return json.loads((done.stdout or done.stderr).splitlines()[-1])["code"] if done.returncode else None

    def tenant(self, name, *options):
        """Creates a partition and a user of the same name. Returns the slot."""
        slot = self("partitions", "create", name, *options)["slot"]
        self("users", "add", name, "--partition", name)
        return slot

    def api(self, path, body=None, token=None):
        """The status and the JSON of a request, with a token or else the administrator's certificate."""
        folder, headers = self.cluster.folder, {"Content-Type": "application/json"}
        context = ssl.create_default_context(cafile=folder / "ca/ca.pem")
        if token:
            headers["Authorization"] = f"Bearer {token}"
        else:
            context.load_cert_chain(folder / "client/admin.pem", folder / "client/admin.key")
        address = self.cluster.apis[1].removeprefix("https://")
        connection = http.client.HTTPSConnection(address, context=context, timeout=PATIENCE_SECONDS)
        try:
            connection.request(*(("GET", path, None) if body is None else ("POST", path, json.dumps(body))), headers)
            response = connection.getresponse()
            return response.status, json.load(response)
        finally:
            connection.close()

    @contextmanager
    def provider(self, local=True, library=None):
        os.environ.update(self.cluster.client("tenant", local=local))
        module = Module(library or self.cluster.provider)
        module.require("C_Initialize", OS_LOCKING)
        try:
            yield module
        finally:
            module.call("C_Finalize", None)


class Session:
    def __init__(self, module, slot, user=None, password=PASSWORD):
        self.module = module
        self.handle = module.require("C_OpenSession", slot, READ_WRITE, None, None, Words())
        if user:
            expect(self.login(user, password), "CKR_OK")

    def __call__(self, function, *arguments):
        return self.module.require(function, self.handle, *arguments)

    def code(self, function, *arguments):
        return self.module.call(function, self.handle, *arguments)[0]

    def login(self, user, password=PASSWORD):
        return self.code("C_Login", "CKU_USER", f"{user}:{password}".encode())

    def find(self, label, **template):
        return self.module.find(self.handle, LABEL=label.encode(), **template)

    def labels(self):
        return sorted(self.get(handle, "LABEL").decode() for handle in self.module.find(self.handle))

    def get(self, handle, name):
        return self.module.attribute(self.handle, handle, name)

    def flags(self, handle, *names):
        return [self.get(handle, name) == b"\1" for name in names]

    def aes(self, label="", **template):
        template = {"TOKEN": True, "LABEL": label.encode(), "VALUE_LEN": 32} | template
        return self("C_GenerateKey", Mechanism("AES_KEY_GEN"), template, Words())

    def pair(self, label, curve=P256, mechanism="EC_KEY_PAIR_GEN", **public):
        common = {"TOKEN": True, "LABEL": label.encode(), "ID": label.encode()}
        templates = common | {"EC_PARAMS": curve} | public, common | {"SIGN": True}
        return self("C_GenerateKeyPair", Mechanism(mechanism), *templates, Words(), Words())

    def create(self, label, **template):
        return self("C_CreateObject", {"TOKEN": True, "LABEL": label.encode()} | template, Words())

    def use(self, function, mechanism, key, data=BLOCK):
        self(f"C_{function}Init", Mechanism(mechanism), key)
        return self(f"C_{function}", data, Buffer(512))

    def encrypt(self, key):
        return self.use("Encrypt", "AES_ECB", key)

    def verify(self, mechanism, key, signature):
        self("C_VerifyInit", Mechanism(mechanism), key)
        self("C_Verify", BLOCK, signature)

    def wrap(self, wrapping, key):
        return self("C_WrapKey", KEY_WRAP, wrapping, key, Buffer(512))

    def unwrap(self, wrapping, wrapped, **template):
        return self("C_UnwrapKey", KEY_WRAP, wrapping, wrapped, AES | template, Words())


def outcome(action, *arguments, **options):
    """The PKCS#11 return value of a helper, without its prefix."""
    try:
        action(*arguments, **options)
    except TokenError as error:
        return error.code.removeprefix("CKR_")
    return "OK"
