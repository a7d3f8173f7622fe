"""Lifetimes, single use, revocation, and callers without credentials."""

import fcntl
import http.client
import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import pytest

from e2e.security.people import add_person, assert_not_stored
from e2e.support.commands import wait_for
from e2e.support.cryptoki import OK, SOFTHSM

YEAR = {"seconds": 366 * 86400}


def vary_settings(cluster, configuration):
    configuration["keyProtection"] = {"restrictMasterKeys": True}
    if configuration["node"] == 2:
        configuration["allowTLS12"] = True
        configuration["keyProtection"]["ignoreAttributes"] = ["0x80000001"]


def prepare(cluster):
    """Returns the instructions that cluster/local/up prints."""
    cluster.cli("certificates", "renew", "--authority", "ca", "--days", 5, "client/admin.pem")
    return cluster.start()


pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, change=vary_settings, start=False, prepare=prepare)]


def test_doctor_compares_settings_and_watches_administrators(cluster):
    def subjects():
        return [
            each["subject"] for each in cluster.json("doctor", ok=False) if each["subject"].startswith(("set", "admin"))
        ]

    settings = ["setting allowTLS12", "setting keyProtection.ignoreAttributes"]
    assert subjects() == [*settings, "administrators"]
    add_person(cluster, "anna", "administrator")
    cluster.cli("access", "me", by="anna")
    assert subjects() == settings


def test_a_link_starts_one_short_session(cluster):
    step = next(line for line in cluster.prepared.splitlines() if "accounts link" in line)
    link = re.search(r"hsmc_\w+", cluster.run("bash", "-c", step).stdout)[0]
    assert cluster.call("/v1/status", token=link)[0] == 401
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda node: cluster.call("/v1/me/token", YEAR, token=link, node=node), cluster.nodes))
    assert sorted(status for status, _ in results) == [201, 401, 401], results
    session = next(body for status, body in results if status == 201)
    assert datetime.fromisoformat(session["expiresAt"]).timestamp() <= time.time() + 12 * 3600
    renewed = cluster.call("/v1/me/token", YEAR | {"comment": "sign-in link"}, token=session["token"])[1]
    assert renewed["expiresAt"] == session["expiresAt"]
    assert cluster.call("/v1/me/token", YEAR, token=renewed["token"])[1]["expiresAt"] == session["expiresAt"]
    assert_not_stored(cluster, bytes.fromhex(session["token"][5:]))


def test_strangers_are_rejected_on_every_port(cluster):
    cluster.cli("certificates", "init", "local", "--to", "other")
    cluster.cli("certificates", "client", "admin", "--authority", "other", "--to", "client/stranger")
    assert cluster.cli("status", by="stranger", ok=False).returncode == 77
    assert cluster.call("/v1/status", by=None)[0] == 401
    for old, new in (("client/application.", "client/stranger."), ("ca/ca.pem", "other/ca.pem")):
        cluster.write("stranger.conf", cluster.read("client/provider-remote.conf").replace(old, new))
        cluster.pkcs11_tool("-O", ok=False, HSMCLUSTER_PROVIDER_CONF=str(cluster.folder / "stranger.conf"))
    for port in (cluster.port + 3, cluster.port + 103, cluster.port + 203):
        client = ("openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-ign_eof")
        assert "protocol version" in cluster.run(*client, "-tls1_2", ok=False).text
        assert (
            "alert" in cluster.run(*client, "-cert", "client/stranger.pem", "-key", "client/stranger.key", ok=None).text
        )


def test_keys_need_a_login_and_a_role(cluster):
    assert "CMS MK" not in cluster.run("pkcs11-tool", "--module", cluster.provider, "-O").text
    assert "CMS MK" in cluster.pkcs11_tool("-O").text
    cluster.pkcs11_tool("--read-object", "--type", "secrkey", "--label", "CMS MK 4099", ok=False)
    assert cluster.call("/v1/status", by="application")[0] == 403
    add_person(cluster, "otto", "administrator")
    assert cluster.call("/v1/master-keys", {"algorithm": "aes256"}, by="otto")[0] == 403
    assert_not_stored(cluster, cluster.environment["PIN"].partition(":")[2].encode())


def test_only_named_callers_compute_card_keys(cluster):
    cluster.pkcs11_tool("--keygen", "--key-type", "AES:32", "--label", "CMS MK 4100", "--id", "41")
    signer = cluster.json("masterkey", "generate", "--algorithm", "aes256", "--use", "derive,sign", "--yes")["label"]
    add_person(cluster, "desk", "front-end")
    derive = {"master": "CMS MK 4100", "method": "ecb-encrypt-data", "input": "78" * 16, "bits": 128}
    assert "key" not in cluster.call("/v1/diversifications", derive, by="desk")[1]
    for path, body in {
        "/v1/diversifications": derive | {"reveal": True},
        "/v1/keys/sign": {"key": signer, "mechanism": "AES_CMAC", "data": "01"},
    }.items():
        assert cluster.call(path, body, by="desk")[1]["code"] == "reveal-not-allowed", path
    encrypt = ("--encrypt", "--mechanism", "AES-ECB", "--id", "41", "--output-file", "card.key")
    assert "CKR_KEY_FUNCTION_NOT_PERMITTED" in cluster.pkcs11_tool(*encrypt, stdin="x" * 16, ok=False).text
    cluster.cli("users", "add", "admin", stdin="listed-user\n")
    cluster.pkcs11_tool(*encrypt, stdin="x" * 16, PIN="admin:listed-user")
    revealed = cluster.call("/v1/diversifications", derive | {"reveal": True})[1]["key"]
    assert (cluster.folder / "card.key").read_bytes() == bytes.fromhex(revealed)


def test_no_program_is_dumpable(programs):
    assert_not_dumpable(programs / "hsmtokend", "--configuration")
    assert_not_dumpable(programs / "hsmclusterd", "--config")
    assert_not_dumpable(programs / "hsmcluster", "status", "--config")


def assert_not_dumpable(program, *arguments):
    """The kernel then gives the files in /proc to root:root (proc(5)), so the process runs in another group."""
    group = ["setpriv", "--regid=65534", "--clear-groups"] if os.geteuid() == 0 else []
    # A full pipe keeps the process from reporting the missing file and exiting.
    reader, writer = os.pipe()
    os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
    with subprocess.Popen([*group, program, *arguments, "/nonexistent"], stderr=writer) as host:
        process = Path(f"/proc/{host.pid}")
        try:
            wait_for("the program to start", lambda: (process / "comm").read_text() == f"{program.name}\n")
            wait_for(
                "the process to become undumpable",
                lambda: (status := (process / "environ").stat()).st_uid == status.st_gid == 0,
            )
            assert host.poll() is None
        finally:
            host.kill()
            os.close(reader)
            os.close(writer)


def test_other_local_users_reach_neither_state_nor_keys(cluster):
    for name in ("catalog.sqlite", "audit-spool.json"):
        assert (cluster.folder / "node-1" / name).stat().st_mode & 0o077 == 0, name
    if os.geteuid() != 0:
        return
    cluster.write("local.conf", f"run-directory = {cluster.folder}/node-1/run\n")
    cluster.run("cp", cluster.provider, "provider.so")
    cluster.run("chmod", "a+rX", ".", "node-1", "local.conf", "provider.so")
    tool = ("pkcs11-tool", "--module", cluster.folder / "provider.so", "--login", "--pin", "env:PIN", "-O")
    local = {"HSMCLUSTER_PROVIDER_CONF": str(cluster.folder / "local.conf")}
    assert "CMS MK" in cluster.run(*tool, **local).text
    denied = cluster.run("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", *tool, ok=False, **local).text
    assert "CKR_" in denied or "No slot" in denied, denied
    cluster.run("chmod", "go=", ".", "node-1")


def test_an_endpoint_cannot_set_loader_variables(cluster):
    hsm = {"name": "x", "module": SOFTHSM, "token": "pkcs11:token=x", "pin": {"file": str(cluster.folder / "none")}}
    assert cluster.call("/v1/endpoints", hsm | {"environment": {"LD_PRELOAD": "none.so"}})[0] == 400


def test_revocation_ends_connections_and_event_streams(cluster):
    add_person(cluster, "olga", "administrator")
    token = cluster.json("access", "token", "olga")
    streams = []
    for by, headers in (("olga", {}), (None, {"Authorization": f"Bearer {token['token']}"})):
        connection = cluster.connect(by, node=2)
        connection.request("GET", "/v1/events", headers=headers)
        streams.append(connection.getresponse())
        assert streams[-1].status == 200
    idle = cluster.connect("olga")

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
    cluster.cli("certificates", "revoke", "client/olga.pem")
    cluster.cli("access", "revoke", "olga", token["id"])
    assert status() == 401
    for stream in streams:
        wait_for("the stream to end", lambda stream=stream: has_ended(stream))
    cluster.cli("certificates", "client", "olga", "--authority", "ca", "--to", "client/olga2")
    cluster.cli("status", by="olga2")


def test_revocation_ends_a_pkcs11_session(cluster):
    with cluster.application(cluster.environment) as session:
        session("C_GenerateRandom", bytes(8))
        serial = cluster.run("openssl", "x509", "-in", "client/application.pem", "-noout", "-serial").stdout.strip()[7:]
        cluster.cli("certificates", "revoke", "--holder", "client application", "--serial", serial)
        wait_for("the session to end", lambda: session.code("C_GenerateRandom", bytes(8)) != OK)
    cluster.script("kill", "node", 2)
    cluster.script("start", "node", 2)
    cluster.pkcs11_tool("-O", ok=False)
    cluster.settle()


def test_a_revoked_node_is_cut_off_until_it_has_a_new_certificate(cluster):
    def has_quorum(node):
        return cluster.call("/v1/policy", node=node)[0] == 200

    wait_for("a quorum", lambda: has_quorum(2))
    node = cluster.json("status")["leader"]
    cluster.cli("certificates", "revoke", f"node-{node}/node.pem", ok=False)
    cluster.cli("certificates", "revoke", f"node-{node}/node.pem", "--yes")
    wait_for("the node to lose its quorum", lambda: not has_quorum(node) and has_quorum(node % 3 + 1))
    cluster.cli("certificates", "node", node, "127.0.0.1", "--authority", "ca", "--to", "new")
    for suffix in ("pem", "key"):
        cluster.write(f"node-{node}/node.{suffix}", cluster.read(f"new.{suffix}"))
    wait_for("the node to return", lambda: has_quorum(node))
