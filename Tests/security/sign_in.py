"""Lifetimes, single use, revocation, and callers without credentials."""

import fcntl
import http.client
import importlib
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from harness import NODES, REPOSITORY, SOFTHSM, wait_for

YEAR = {"seconds": 366 * 86400}


def prepare(c):
    c.configure("allowTLS12: true", nodes=[2])
    c.configure("keyProtection: { restrictMasterKeys: true }", nodes=[1, 3])
    c.configure("keyProtection: { restrictMasterKeys: true, ignoreAttributes: [0x80000001] }", nodes=[2])
    c.cli("certificates", "renew", "--authority", "ca", "--days", 5, "client/admin.pem")
    c.printed = c.script("up", "--yes")


def test_doctor_compares_settings_and_watches_administrators(c):
    def subjects():
        return [each["subject"] for each in c.json("doctor", ok=False) if each["subject"].startswith(("set", "admin"))]

    settings = ["setting allowTLS12", "setting keyProtection.ignoreAttributes"]
    assert subjects() == [*settings, "administrators"]
    c.person("anna", "administrator")
    c.cli("access", "me", by="anna")
    assert subjects() == settings


def test_a_link_starts_one_short_session(c):
    step = next(line for line in c.printed.splitlines() if "access link" in line)
    link = re.search(r"hsmc_\w+", c.run("bash", "-c", step).stdout)[0]
    assert c.call("/v1/status", token=link)[0] == 401
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda node: c.call("/v1/me/token", YEAR, token=link, node=node), NODES))
    assert sorted(status for status, _ in results) == [201, 401, 401], results
    session = next(body for status, body in results if status == 201)
    assert datetime.fromisoformat(session["expiresAt"]).timestamp() <= time.time() + 12 * 3600
    renewed = c.call("/v1/me/token", YEAR | {"comment": "sign-in link"}, token=session["token"])[1]
    assert renewed["expiresAt"] == session["expiresAt"]
    assert c.call("/v1/me/token", YEAR, token=renewed["token"])[1]["expiresAt"] == session["expiresAt"]
    c.assert_not_stored(bytes.fromhex(session["token"][5:]))


def test_strangers_are_rejected_on_every_port(c):
    c.cli("certificates", "init", "local", "--to", "other")
    c.cli("certificates", "client", "admin", "--authority", "other", "--to", "client/stranger")
    assert c.cli("status", by="stranger", ok=False).returncode == 77
    assert c.call("/v1/status", by=None)[0] == 401
    for old, new in (("client/application.", "client/stranger."), ("ca/ca.pem", "other/ca.pem")):
        c.write("stranger.conf", c.read("client/provider-remote.conf").replace(old, new))
        c.pkcs11("-O", ok=False, HSMCLUSTER_PROVIDER_CONF=str(c.folder / "stranger.conf"))
    for port in (c.port + 3, c.port + 103, c.port + 203):
        client = ("openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-ign_eof")
        assert "protocol version" in c.run(*client, "-tls1_2", ok=False).text
        assert "alert" in c.run(*client, "-cert", "client/stranger.pem", "-key", "client/stranger.key", ok=None).text


def test_keys_need_a_login_and_a_role(c):
    assert "CMS MK" not in c.run("pkcs11-tool", "--module", c.provider, "-O").text
    assert "CMS MK" in c.pkcs11("-O").text
    c.pkcs11("--read-object", "--type", "secrkey", "--label", "CMS MK 4099", ok=False)
    assert c.call("/v1/status", by="application")[0] == 403
    assert c.call("/v1/master-keys", {"algorithm": "aes256"}, by="anna")[0] == 403
    c.assert_not_stored(c.environment["PIN"].partition(":")[2].encode())


def test_only_named_callers_compute_card_keys(c):
    c.pkcs11("--keygen", "--key-type", "AES:32", "--label", "CMS MK 4100", "--id", "41")
    signer = c.json("masterkey", "generate", "--algorithm", "aes256", "--use", "derive,sign", "--yes")["label"]
    c.person("desk", "front-end")
    derive = {"master": "CMS MK 4100", "method": "ecb-encrypt-data", "input": "78" * 16, "bits": 128}
    assert "key" not in c.call("/v1/diversifications", derive, by="desk")[1]
    for path, body in {
        "/v1/diversifications": derive | {"reveal": True},
        "/v1/keys/sign": {"key": signer, "mechanism": "AES_CMAC", "data": "01"},
    }.items():
        assert c.call(path, body, by="desk")[1]["code"] == "reveal-not-allowed", path
    encrypt = ("--encrypt", "--mechanism", "AES-ECB", "--id", "41", "--output-file", "card.key")
    assert "CKR_KEY_FUNCTION_NOT_PERMITTED" in c.pkcs11(*encrypt, stdin="x" * 16, ok=False).text
    c.cli("users", "add", "admin", stdin="listed-user\n")
    c.pkcs11(*encrypt, stdin="x" * 16, PIN="admin:listed-user")
    revealed = c.call("/v1/diversifications", derive | {"reveal": True})[1]["key"]
    assert (c.folder / "card.key").read_bytes() == bytes.fromhex(revealed)


def test_no_program_is_dumpable(c):
    assert_not_dumpable(c.bin / "hsmtokend", "--configuration")
    assert_not_dumpable(c.bin / "hsmclusterd", "--config")
    assert_not_dumpable(c.bin / "hsmcluster", "status", "--config")


def assert_not_dumpable(program, *arguments):
    """The kernel then gives the files in /proc to root:root (proc(5)), so the process runs in another group."""
    group = ["setpriv", "--regid=65534", "--clear-groups"] if os.geteuid() == 0 else []
    # A full pipe keeps the process from reporting the missing file and exiting.
    reader, writer = os.pipe()
    os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
    with subprocess.Popen([*group, program, *arguments, "/nonexistent"], stderr=writer) as host:
        process = Path(f"/proc/{host.pid}")
        try:
            wait_for(lambda: (process / "comm").read_text() == f"{program.name}\n")
            wait_for(lambda: (status := (process / "environ").stat()).st_uid == status.st_gid == 0)
            assert host.poll() is None
        finally:
            host.kill()
            os.close(reader)
            os.close(writer)


def test_other_local_users_reach_neither_state_nor_keys(c):
    for name in ("catalog.sqlite", "audit-spool.json"):
        assert (c.folder / "node-1" / name).stat().st_mode & 0o077 == 0, name
    if os.geteuid() != 0:
        return
    c.write("local.conf", f"run-directory = {c.folder}/node-1/run\n")
    c.run("cp", c.provider, "provider.so")
    c.run("chmod", "a+rX", ".", "node-1", "local.conf", "provider.so")
    tool = ("pkcs11-tool", "--module", c.folder / "provider.so", "--login", "--pin", "env:PIN", "-O")
    local = {"HSMCLUSTER_PROVIDER_CONF": str(c.folder / "local.conf")}
    assert "CMS MK" in c.run(*tool, **local).text
    denied = c.run("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", *tool, ok=False, **local).text
    assert "CKR_" in denied or "No slot" in denied, denied
    c.run("chmod", "go=", ".", "node-1")


def test_an_endpoint_cannot_set_loader_variables(c):
    hsm = {"name": "x", "module": SOFTHSM, "token": "pkcs11:token=x", "pin": {"file": str(c.folder / "none")}}
    assert c.call("/v1/endpoints", hsm | {"environment": {"LD_PRELOAD": "none.so"}})[0] == 400


def test_revocation_ends_connections_and_event_streams(c):
    token = c.json("access", "token", "anna")
    streams = []
    for by, headers in (("anna", {}), (None, {"Authorization": f"Bearer {token['token']}"})):
        connection = c.connect(by, node=2)
        connection.request("GET", "/v1/events", headers=headers)
        streams.append(connection.getresponse())
        assert streams[-1].status == 200
    idle = c.connect("anna")

    def status():
        idle.request("GET", "/v1/me")
        response = idle.getresponse()
        response.read()
        return response.status

    def has_ended(stream):
        with suppress(http.client.IncompleteRead, ConnectionError):
            return not stream.read1()
        return True

    assert status() == 200
    c.cli("certificates", "revoke", "client/anna.pem")
    c.cli("access", "revoke", "anna", token["id"])
    assert status() == 401
    for stream in streams:
        wait_for(lambda stream=stream: has_ended(stream))
    c.cli("certificates", "client", "anna", "--authority", "ca", "--to", "client/anna2")
    c.cli("status", by="anna2")


def test_revocation_ends_a_pkcs11_session(c):
    sys.path.append(str(REPOSITORY / "Tests/differential"))
    os.environ["HSMCLUSTER_PROVIDER_CONF"] = c.environment["HSMCLUSTER_PROVIDER_CONF"]
    module = importlib.import_module("cryptoki").Module(c.provider)
    session = module.connect(c.environment["PIN"].encode())
    module.require("C_GenerateRandom", session, bytes(8))
    serial = c.run("openssl", "x509", "-in", "client/application.pem", "-noout", "-serial").stdout.strip()[7:]
    c.cli("certificates", "revoke", "--holder", "client application", "--serial", serial)
    wait_for(lambda: module.call("C_GenerateRandom", session, bytes(8))[0] != "CKR_OK")
    module.call("C_Finalize", None)
    c.script("kill", "node", 2)
    c.script("start", "node", 2)
    c.pkcs11("-O", ok=False)


def test_a_revoked_node_is_cut_off_until_it_has_a_new_certificate(c):
    def has_quorum(node):
        return c.call("/v1/policy", node=node)[0] == 200

    wait_for(lambda: has_quorum(2))
    node = c.json("status")["leader"]
    c.cli("certificates", "revoke", f"node-{node}/node.pem", ok=False)
    c.cli("certificates", "revoke", f"node-{node}/node.pem", "--yes")
    wait_for(lambda: not has_quorum(node) and has_quorum(node % 3 + 1))
    c.cli("certificates", "node", node, "127.0.0.1", "--authority", "ca", "--to", "new")
    for suffix in ("pem", "key"):
        c.write(f"node-{node}/node.{suffix}", c.read(f"new.{suffix}"))
    wait_for(lambda: has_quorum(node))
