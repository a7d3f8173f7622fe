"""A local cluster with several people, each with their own certificate."""

import http.client
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
RULES = ["generate", "import", "key-stores", "endpoint-removal", "accounts"]
NODES = (1, 2, 3)
# Only ends a hang.
PATIENCE = 90


def wait_for(condition):
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.5)
    return result


class Cluster:
    def __init__(self, options):
        self.bin, self.port = options.bin.resolve(), options.base_port
        self.folder = Path(tempfile.mkdtemp(prefix="hsmcluster-", dir="/tmp"))
        self.provider = self.bin / "libhsmcluster-pkcs11.so"
        self.environment = os.environ | {
            "HSMCLUSTER_BIN": str(self.bin),
            "HSMCLUSTER_CONFIG": str(self.folder / "client/client.yaml"),
            "HSMCLUSTER_PROVIDER_CONF": str(self.folder / "client/provider-remote.conf"),
        }

    def __enter__(self):
        os.umask(0o077)
        self.script("up", "--yes", "--no-start", "--base-port", self.port)
        self.environment["PIN"] = self.read("secrets/application.pin").strip()
        return self

    def __exit__(self, *_):
        self.script("down")
        shutil.rmtree(self.folder)

    def read(self, path):
        return (self.folder / path).read_text()

    def write(self, path, text):
        (self.folder / path).write_text(text)

    def configure(self, line, nodes=NODES):
        for node in nodes:
            self.write(f"node-{node}/node.yaml", self.read(f"node-{node}/node.yaml") + line + "\n")

    def run(self, *command, ok=True, stdin="", **variables):
        """Runs a program in the cluster's folder. `ok` is the expected success, or None for either."""
        done = subprocess.run(
            list(map(str, command)),
            env=self.environment | variables,
            cwd=self.folder,
            input=stdin,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=4 * PATIENCE,
            check=False,
        )
        done.text = done.stdout + done.stderr
        assert ok in (None, done.returncode == 0), f"{done.args} exited with {done.returncode}:\n{done.text}"
        return done

    def script(self, name, *arguments):
        return self.run(REPOSITORY / "cluster/local" / name, "--dir", self.folder, *arguments).text

    def cli(self, *arguments, by=None, **options):
        identity = ["--cert", f"client/{by}.pem", "--key", f"client/{by}.key"] if by else []
        return self.run(self.bin / "hsmcluster", *arguments, *identity, **options)

    def json(self, *arguments, **options):
        return json.loads(self.cli(*arguments, "--output", "json", **options).stdout)

    def pkcs11(self, *arguments, **options):
        return self.run("pkcs11-tool", "--module", self.provider, "--login", "--pin", "env:PIN", *arguments, **options)

    def person(self, name, *roles):
        self.cli("certificates", "client", name, "--authority", "ca", "--to", f"client/{name}")
        assert self.call("/v1/accounts", {"name": name, "roles": roles})[0] == 201

    def url(self, node):
        return f"https://127.0.0.1:{self.port + 100 + node}"

    def connect(self, by, node=1):
        trust = ssl.create_default_context(cafile=self.folder / "ca/ca.pem")
        if by:
            trust.load_cert_chain(self.folder / f"client/{by}.pem", self.folder / f"client/{by}.key")
        return http.client.HTTPSConnection("127.0.0.1", self.port + 100 + node, context=trust, timeout=PATIENCE)

    def call(self, path, body=None, by="admin", token=None, node=1, headers=()):
        """The status and JSON of a request; a POST if there is a body."""
        connection = self.connect(None if token else by, node)
        headers = {"Content-Type": "application/json", **dict(headers)}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        result = response.status, json.load(response)
        connection.close()
        return result

    def request(self, *arguments, by, **options):
        """Runs a command that must wait for approval, and returns the approval request."""
        request = str(uuid.uuid4())
        done = self.cli(*arguments, "--request-id", request, "--output", "json", by=by, ok=False, **options)
        assert "approval-needed" in done.text, done.text
        return self.approval(request)

    def approval(self, request):
        return next(each for each in self.json("approvals", "list") if each["id"] == request)

    def approved(self, *arguments, by, approvers):
        request = self.request(*arguments, by=by)["id"]
        for name in approvers:
            self.cli("approvals", "approve", request, by=name)
        return self.json("approvals", "carry-out", request, by=by)

    def records(self, action):
        done = self.cli("audit", "list", "--limit", 1000, "--output", "json", ok=None)
        records = json.loads(done.stdout)["records"] if done.returncode == 0 else []
        return [each for each in records if each["action"] == action]

    def assert_not_stored(self, secret):
        for path in self.folder.glob("node-*/**/*"):
            try:
                content = path.read_bytes() if path.is_file() else b""
            except FileNotFoundError:
                continue
            assert secret not in content and secret.hex().encode() not in content.lower(), path
