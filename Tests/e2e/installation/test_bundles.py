"""Bundles, renewal and off-site backups, without systemd. Tests/machines runs the installation page."""

import shutil
from contextlib import closing

import pytest
import yaml

from e2e.support.commands import REPOSITORY, eventually, run, wait_for
from e2e.support.cryptoki import HEADER, SOFTHSM

pytestmark = [pytest.mark.short, pytest.mark.stream(3), pytest.mark.cluster(shared=True, nodes=1)]


def metric(cluster, series):
    with closing(cluster.connect()) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith(f"hsmcluster_{series} "))


def reissued(cluster, stem, authority, days):
    """The certificate with another lifetime, which may be negative."""
    x509 = ["openssl", "x509", "-copy_extensions", "copyall"]
    request = cluster.run(*x509, "-x509toreq", "-in", f"{stem}.pem", "-key", f"{stem}.key").stdout
    signer = ["-CA", f"{authority}/ca.pem", "-CAkey", f"{authority}/ca.key"]
    return cluster.run(*x509, "-req", "-days", days, *signer, stdin=request).stdout


def due(cluster):
    return [(each["kind"], each["name"]) for each in cluster.status()["expiries"]]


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
    setup(*cluster, "--site", "west=1")
    assert "has been edited" in setup(*install, ok=False)
    assert file.read_text() == edited
    setup(*install, "--edited", "replace")
    assert yaml.safe_load(file.read_text()) == node | {"site": "west"}


def test_an_application_is_onboarded_and_renewed(cluster, tmp_path):
    sources = REPOSITORY / "cluster/provider"
    installer = shutil.copy(sources / "hsmcluster-provider", tmp_path)
    (tmp_path / cluster.provider.name).symlink_to(cluster.provider)
    run("cc", f"-I{HEADER.parents[1]}", sources / "check.c", "-o", tmp_path / "hsmcluster-check")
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

    blocked = f"127.0.0.1:{cluster.port + 202}"
    cluster.cli(*setup, "web", "--address", f"127.0.0.1:{cluster.port + 201}", "--address", blocked)
    done = cluster.run(*install, ok=False)
    assert done.returncode == 3 and f"FAILED  connection to {blocked}" in done.text
    cluster.write("server/web.pin", "web:wrong\n")
    assert "FAILED  login" in cluster.run(*install, ok=False).text


def test_tokens_and_replaced_passwords_are_reported(cluster):
    cluster.cli("access", "add", "cms", "--role", "front-end")
    cluster.cli("access", "link", "cms")
    cluster.cli("access", "token", "cms", "--days", 5)
    cluster.add_partition("dns")
    cluster.cli("users", "passwd", "dns", "--overlap", "24h", stdin="another password\n")
    assert due(cluster) == [("password", "dns"), ("token", "cms")]


def test_a_backup_counts_only_when_it_is_copied(cluster):
    assert "not copied" in cluster.cli("backup", "b", "--copy-command", "false", ok=False).text
    assert metric(cluster, "backup_age_seconds") == float("inf")
    (copier := cluster.write("copier", '#!/bin/sh\ncp "$1" "$1.copy"\n')).chmod(0o700)
    cluster.json("backup", "a b", HSMCLUSTER_BACKUP_COPY_COMMAND=copier)
    cluster.cli("backup", "verify", "a b.copy")
    assert metric(cluster, "backup_age_seconds") < float("inf")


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
def test_etcd_certificates_are_reported(cluster):
    members = yaml.safe_load(cluster.read("node-1/node.yaml"))["controlPlane"]["etcd"]["endpoints"]
    expected = {("etcd", name) for name in [*members, "controlPlane.etcd.tls.certificate"]}
    wait_for("the members' certificates", lambda: cluster.status() and set(due(cluster)) == expected)
