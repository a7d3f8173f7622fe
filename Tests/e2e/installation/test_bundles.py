"""Bundles, renewal and off-site backups, without systemd. Tests/machines runs the installation page."""

import re
import shutil
from contextlib import closing

import pytest
import yaml

from e2e.support.commands import REPOSITORY, eventually, run, wait_for
from e2e.support.cryptoki import HEADER, SOFTHSM

pytestmark = pytest.mark.cluster(shared=True, nodes=1)

SOURCES = REPOSITORY / "cluster/provider"


def metric(cluster, series):
    with closing(cluster.connect()) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith(f"hsmcluster_{series} "))


def reissued(cluster, stem, authority, days, *options):
    """The certificate with another lifetime, which may be negative."""
    x509 = ["openssl", "x509", "-copy_extensions", "copyall"]
    request = cluster.run(*x509, "-x509toreq", "-in", f"{stem}.pem", "-key", f"{stem}.key").stdout
    signer = ["-CA", f"{authority}/ca.pem", "-CAkey", f"{authority}/ca.key"]
    return cluster.run(*x509, "-req", "-days", days, *options, *signer, stdin=request).stdout


def due(cluster):
    return [(each["kind"], each["name"]) for each in cluster.status()["expiries"]]


@pytest.mark.short
def test_a_node_bundle_installs_whole_or_not_at_all(programs, tmp_path):
    def setup(*arguments, **options):
        return run(programs / "hsmcluster", "setup", *arguments, cwd=tmp_path, **options).text

    cluster = ["cluster", "test", "127.0.0.1", "127.0.0.2"]
    setup(*cluster, "--site", "east=1", "--module", SOFTHSM, "--hsm", "a,label=it's A,nodes=1", "--hsm", "b,nodes=2")
    text, file = (tmp_path / "node-1.bundle").read_text(), tmp_path / "etc/node.yaml"
    assert (tmp_path / "ca.key").read_text() not in text
    keys = [(tmp_path / f"node-{node}.key").read_text() for node in (1, 2)]
    for bad, reason in [
        (text[:-20], "incomplete"),
        (text.replace("[file ca.pem]", "[file ../ca.pem]"), "damaged"),
        (text.replace(*keys), "is not the key"),
        (text.replace("127.0.0.1:7200", "127.0.0.3:7200"), "does not name 127.0.0.3"),
    ]:
        (tmp_path / "bad").write_text(bad)
        assert reason in setup("install", "bad", "--to", "etc", stdin="1234\n", ok=False)
        assert list(tmp_path.glob("etc/*")) == []
    install = ["install", "node-1.bundle", "--to", "etc"]
    setup(*install, stdin="1234\n")
    node = yaml.safe_load(file.read_text())
    assert (node["site"], node["listen"]["applications"]) == ("east", "127.0.0.1:7300")
    assert node["endpoints"][0]["token"] == "pkcs11:token=it%27s%20A"
    assert [(pin.name, pin.stat().st_mode & 0o77) for pin in tmp_path.glob("etc/*.pin")] == [("a.pin", 0)]
    assert "This machine is node 1" in setup("install", "node-2.bundle", "--to", "etc", ok=False)

    file.write_text(edited := file.read_text() + "allowTLS12: true\n")
    setup(*install)
    client = (tmp_path / "client.yaml").read_text()
    setup("cluster", "test", "--site", "west=1", "--hsm", "b,label=B", "--no-bootstrap")
    assert (tmp_path / "client.yaml").read_text() == client
    setup("cluster", "test", "127.0.0.1", "--bootstrap")
    node["endpoints"][1]["token"] = "pkcs11:token=B"
    assert "has been edited" in setup(*install, ok=False)
    assert file.read_text() == edited
    setup(*install, "--edited", "replace")
    assert yaml.safe_load(file.read_text()) == node | {"site": "west"}
    assert "HSM b names node 2" in setup("cluster", "test", "--witness", 2, ok=False)
    setup("cluster", "test", "--witness", 2, "--forget-hsm", "b")
    setup(*install)
    assert yaml.safe_load(file.read_text())["endpoints"] == node["endpoints"][:1]


@pytest.mark.short
def test_a_rotated_ca_leaves_the_bundles(programs, tmp_path):
    def cli(*arguments):
        run(programs / "hsmcluster", *arguments, cwd=tmp_path)

    cli("setup", "cluster", "test", "127.0.0.1")
    cli("certificates", "init", "test", "--to", "new")
    old, new = ((tmp_path / name).read_text() for name in ("ca.pem", "new/ca.pem"))
    for trusted in new + old, new:
        (tmp_path / "ca.pem").write_text(trusted)
        cli("certificates", "renew", "--authority", "new", "node-1.pem", "admin.pem")
        cli("setup", "install", "node-1.bundle", "--to", "etc")
        assert (tmp_path / "etc/ca.pem").read_text() == trusted


@pytest.fixture
def installer(cluster, tmp_path):
    """As in the tar archive."""
    (tmp_path / cluster.provider.name).symlink_to(cluster.provider)
    run("cc", f"-I{HEADER.parents[1]}", SOURCES / "check.c", "-o", tmp_path / "hsmcluster-check")
    return shutil.copy(SOURCES / "hsmcluster-provider", tmp_path)


@pytest.mark.short
def test_an_application_is_onboarded_and_renewed(cluster, installer):
    install = [installer, "install", "ca/web.bundle", "--to", "server"]
    setup = ["setup", "application", "--authority", "ca"]

    assert "roles of the account" in cluster.cli(*setup, "admin", ok=False).text
    assert cluster.json(*setup, "web", "--days", 2)["tokenLabel"] == "web"
    assert "ok      HSM operation" in cluster.run(*install).text
    assert due(cluster) == [("client", "web")]
    assert "certificate of client web" in cluster.cli("doctor", ok=False).text
    end = metric(cluster, 'credential_expiry_timestamp_seconds{kind="client",name="web"}')
    assert end == cluster.status()["expiries"][0]["expiresAt"]

    cluster.cli("certificates", "client", "stolen", "--days", 2, "--authority", "ca", "--to", "ca/stolen")
    cluster.cli("certificates", "revoke", "ca/stolen.pem")
    web = [{"name": "client web", "file": "ca/web.bundle"}]
    assert cluster.json("renew", "--authority", "ca")["renewed"] == web
    assert cluster.json("renew", "--authority", "ca")["notInstalled"] == web
    cluster.run(*install)
    eventually(lambda: due(cluster), [])

    installed = {path: path.read_bytes() for path in (cluster.folder / "server").iterdir()}
    outdated = cluster.read("ca/web.bundle").replace(cluster.read("ca/web.pem"), reissued(cluster, "ca/web", "ca", -1))
    cluster.write("ca/web.bundle", outdated)
    assert "no file was changed" in cluster.run(*install, ok=False).text
    assert {path: path.read_bytes() for path in (cluster.folder / "server").iterdir()} == installed
    assert "has expired" in cluster.run(*install, "--force", ok=False).text
    assert cluster.read("server/web.pem") in outdated

    blocked = f"127.0.0.1:{cluster.port + 202}"
    cluster.cli(*setup, "web", "--address", f"127.0.0.1:{cluster.port + 201}", "--address", blocked)
    cluster.cli(*setup, "web")
    done = cluster.run(*install, ok=False)
    assert done.returncode == 3 and f"FAILED  connection to {blocked}" in done.text
    cluster.write("server/web.pin", "web:wrong\n")
    assert "FAILED  login" in cluster.run(*install, ok=False).text


@pytest.mark.short
def test_a_revoked_key_stays_revoked_across_renewals(cluster, installer):
    setup = "setup", "application", "leaked", "--authority", "ca"
    renew = "certificates", "renew", "--authority", "ca", "ca/leaked.pem"
    install = installer, "install", "ca/leaked.bundle", "--to", "leaked"
    cluster.cli(*setup)
    cluster.run(*install)
    cluster.cli(*renew)
    cluster.cli("certificates", "revoke", "ca/leaked.pem")
    assert "revoked" in cluster.run(installer, "check", "--to", "leaked", ok=False).text
    assert "has been revoked" in cluster.cli(*renew, ok=False).text
    assert "gets a new key" in cluster.cli(*setup).text
    cluster.cli(*renew)
    cluster.run(*install)


@pytest.mark.short
def test_tokens_and_replaced_passwords_are_reported(cluster):
    cluster.cli("access", "add", "cms", "--role", "front-end")
    cluster.cli("access", "link", "cms")
    cluster.cli("access", "token", "cms", "--days", 5)
    cluster.add_partition("dns")
    cluster.cli("users", "passwd", "dns", "--overlap", "24h", stdin="another password\n")
    assert due(cluster) == [("password", "dns"), ("token", "cms")]

    assert cluster.call("/v1/accounts/cms/tokens", {"seconds": 30 * 86400 + 1})[0] == 201
    eventually(lambda: due(cluster).count(("token", "cms")), 2)
    assert "issued for 30 days or less" in cluster.cli("renew", "--authority", "ca", ok=False).text
    (successor,) = cluster.folder.glob("ca/cms-*.token")
    assert cluster.call("/v1/status", token=successor.read_text().strip())[0] == 200


@pytest.mark.short
def test_a_backup_counts_only_when_it_is_copied(cluster):
    assert "not copied" in cluster.cli("backup", "b", "--copy-command", "false", ok=False).text
    assert metric(cluster, "backup_age_seconds") == float("inf")
    (copier := cluster.write("copier", '#!/bin/sh\ncp "$1" "$1.copy"\n')).chmod(0o700)
    cluster.json("backup", "a b", HSMCLUSTER_BACKUP_COPY_COMMAND=copier)
    cluster.cli("backup", "verify", "a b.copy")
    assert metric(cluster, "backup_age_seconds") < float("inf")


@pytest.mark.short
def test_check_names_the_fault_of_a_certificate(cluster):
    configuration = yaml.safe_load(cluster.read("node-1/node.yaml"))
    configuration["tls"] |= {"certificate": "bad.pem", "key": "bad.key"}
    cluster.write("node-1/bad.yaml", yaml.safe_dump(configuration))
    cluster.cli("certificates", "node", 1, "127.0.0.1", "--authority", "ca", "--to", "node-1/bad")
    check = cluster.bin / "hsmclusterd", "--check", "--config", "node-1/bad.yaml"
    cluster.run(*check)
    for lifetime, reason in ([-1], "expired"), ([9, "-sha1"], "SHA-1|too weak"):
        cluster.write("node-1/bad.pem", reissued(cluster, "node-1/bad", "ca", *lifetime))
        assert re.search(reason, cluster.run(*check, ok=False).text)


@pytest.mark.short
def test_an_expired_certificate_is_reported_as_expired(cluster):
    cluster.write("old.pem", reissued(cluster, "client/admin", "ca", -1))
    assert "old.pem has expired" in cluster.cli("status", "--cert", "old.pem", ok=False).text
    cluster.write("old-ca.pem", reissued(cluster, "ca/ca", "ca", -1))
    assert "issued its certificate has expired" in cluster.cli("status", "--ca", "old-ca.pem", ok=False).text


def shorten_etcd_certificates(cluster):
    for name in "member", "client":
        cluster.write(f"etcd/{name}.pem", reissued(cluster, f"etcd/{name}", "etcd", 3))
    cluster.start()


@pytest.mark.cluster(shared=False, control_plane="etcd", start=False, key=False, prepare=shorten_etcd_certificates)
@pytest.mark.short
@pytest.mark.needs("control_plane")
def test_etcd_certificates_are_reported(cluster):
    members = yaml.safe_load(cluster.read("node-1/node.yaml"))["controlPlane"]["etcd"]["endpoints"]
    expected = {("etcd", name) for name in [*members, "controlPlane.etcd.tls.certificate"]}
    wait_for("the members' certificates", lambda: cluster.status() and set(due(cluster)) == expected)


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba")
@pytest.mark.usefixtures("installer")
def test_powershell_installs_only_a_working_bundle(cluster, tmp_path):
    """With the Linux provider: Wine has no PowerShell."""
    run("micromamba", "create", "--yes", "--prefix", tmp_path / "conda", "--channel", "conda-forge", "powershell")
    cluster.cli("setup", "application", "desk", "--system", "windows", "--authority", "ca")
    cluster.cli("setup", "application", "desk", "--authority", "ca")
    (folder := tmp_path / "Program Data").mkdir()
    script = f"""$ErrorActionPreference = 'Stop'; . '{SOURCES}/windows/bundle.ps1'
        exit (Install-Bundle (Read-Bundle ca/desk.bundle) '{folder}' {tmp_path}/hsmcluster-check {cluster.provider})"""
    shell = "sh", "-c", 'umask 077; exec pwsh -Command "$0"', script
    install = "micromamba", "run", "--prefix", tmp_path / "conda", *shell
    quiet = {"POWERSHELL_TELEMETRY_OPTOUT": 1, "POWERSHELL_UPDATECHECK": "Off"}
    assert "ok      HSM operation" in cluster.run(*install, **quiet).text
    installed = {path.name: path.read_text() for path in folder.iterdir()}
    assert f"key = {folder}/desk.key" in installed["provider.conf"]
    cluster.write("ca/desk.bundle", cluster.read("ca/desk.bundle").replace("\ndesk:", "\ndesk:outdated"))
    assert "FAILED  login" in cluster.run(*install, ok=False, **quiet).text
    assert {path.name: path.read_text() for path in folder.iterdir()} == installed
