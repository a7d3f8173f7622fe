"""A cluster whose certificates come from an issuing CA below a corporate root, in the formats that such CAs deliver."""

import re

import pytest

PASS = "-passout pass:secret"
TLS = {
    1: "authority: ../issuing.der, certificate: ../n1.pfx, passphraseFile: ../passphrase",
    2: "authority: ../issuing.utf16, certificate: ../n2.der, key: ../n2.p8, passphraseFile: ../passphrase",
    3: "authority: ../issuing.p7b, certificate: ../n3.chain, key: ../n3.encrypted, passphraseFile: ../passphrase",
}


def issue(cluster, name, issuer, holder=None, key="ec -pkeyopt ec_paramgen_curve:P-256", usage="serverAuth,clientAuth"):
    command = f"openssl req -x509 -newkey {key} -noenc -keyout {name}.key -out {name}.pem -subj /CN={name}"
    if issuer:
        command += f" -CA {issuer}.pem -CAkey {issuer}.key"
    if holder:
        command += f" -addext basicConstraints=CA:FALSE -addext extendedKeyUsage={usage}"
        command += f" -addext subjectAltName=URI:hsmcluster://local/{holder},IP:127.0.0.1"
    cluster.run(*command.split())


def with_tls(cluster, path, tls):
    return re.sub("(?m)^tls: .*", f"tls: {{ {tls} }}", cluster.read(path))


def prepare(cluster):
    for name, issuer in (("root", None), ("issuing", "root"), ("sibling", "root")):
        issue(cluster, name, issuer)
    for node in cluster.nodes:
        issue(cluster, f"n{node}", "issuing", f"node/{node}", key="rsa:2048")
        cluster.write(f"node-{node}/node.yaml", with_tls(cluster, f"node-{node}/node.yaml", TLS[node]))
    issue(cluster, "admin", "issuing", "client/admin")
    issue(cluster, "cousin", "sibling", "client/admin")
    cluster.write("cas.pem", cluster.read("issuing.pem") + cluster.read("root.pem"))
    for command in (
        "x509 -in issuing.pem -outform DER -out issuing.der",
        "crl2pkcs7 -nocrl -certfile issuing.pem -outform DER -out issuing.p7b",
        f"pkcs12 -export -in n1.pem -inkey n1.key -certfile cas.pem -out n1.pfx {PASS}",
        f"pkcs12 -export -in admin.pem -inkey admin.key -out admin.p12 -legacy {PASS}",
        "x509 -in n2.pem -outform DER -out n2.der",
        f"pkcs8 -topk8 -in n2.key -outform DER -out n2.p8 {PASS}",
        f"rsa -in n3.key -traditional -aes256 -out n3.encrypted {PASS}",
        "pkey -in admin.key -outform DER -out admin.der",
    ):
        cluster.run("openssl", *command.split())
    (cluster.folder / "issuing.utf16").write_text(cluster.read("issuing.pem"), encoding="utf-16", newline="\r\n")
    cluster.write("n3.chain", "".join("\ufeff" + cluster.read(f"{name}.pem") for name in ("root", "issuing", "n3")))
    cluster.write("passphrase", "\ufeffsecret\r\n")
    client = "authority: ../issuing.der, certificate: ../admin.p12, passphraseFile: ../passphrase"
    cluster.write("client/client.yaml", with_tls(cluster, "client/client.yaml", client))
    cluster.start()


pytestmark = [pytest.mark.long, pytest.mark.cluster(shared=True, start=False, prepare=prepare)]


def provider(cluster, **files):
    text = re.sub("(?m)^(ca|certificate|key) =.*", "", cluster.read("client/provider-remote.conf"))
    cluster.write(
        "p.conf", text + "".join(f"{key.replace('_', '-')} = {cluster.folder / name}\n" for key, name in files.items())
    )
    return {"HSMCLUSTER_PROVIDER_CONF": str(cluster.folder / "p.conf")}


def test_every_format_works_on_every_port(cluster):
    for node in cluster.nodes:
        cluster.cli("masterkey", "list", node=node)
    cluster.cli("status", "--cert", "admin.pem", "--key", "admin.der")
    cluster.cli("status", "--cert", "admin.p12", "--key-passphrase-file", "passphrase")
    assert "passphrase" in cluster.cli("status", "--cert", "admin.p12", ok=False).text
    files = provider(cluster, ca="issuing.der", certificate="n1.pfx", key="n1.pfx", passphrase_file="passphrase")
    assert "CMS MK" in cluster.pkcs11_tool("-O", **files).text


def test_another_ca_of_the_same_root_is_not_trusted(cluster):
    cluster.write("cousin.chain", cluster.read("cousin.pem") + cluster.read("sibling.pem") + cluster.read("root.pem"))
    cluster.cli("status", "--cert", "cousin.chain", "--key", "cousin.key", ok=False)
    cluster.cli("status", "--ca", "sibling.pem", ok=False)
    cluster.pkcs11_tool("-O", **provider(cluster, ca="cas.pem", certificate="admin.pem", key="admin.key"))
    cluster.pkcs11_tool("-O", ok=False, **provider(cluster, ca="cas.pem", certificate="cousin.chain", key="cousin.key"))


def test_check_loads_what_a_start_loads(cluster):
    issue(cluster, "server", "issuing", "node/1", usage="serverAuth")
    issue(cluster, "weak", "issuing", "node/1", key="rsa:1024")
    pair = "authority: ../{}.pem, certificate: ../{}.pem, key: ../{}.key".format
    cluster.write("wrong", "wrong")
    for tls, cause in (
        (TLS[1], None),
        (TLS[1].replace("../passphrase", "../wrong"), "passphrase"),
        (TLS[1].rpartition(",")[0], "passphraseFile"),
        (TLS[1].replace("issuing.der", "wrong"), "wrong"),
        (TLS[2], "node/2"),
        (pair("sibling", "n1", "n1"), "sibling.pem"),
        (pair("issuing", "n1", "n2"), "n2.key"),
        (pair("issuing", "server", "server"), "clientAuth"),
        (pair("issuing", "weak", "weak"), "weak.pem"),
    ):
        cluster.write("node-1/check.yaml", with_tls(cluster, "node-1/node.yaml", tls))
        done = cluster.run(cluster.bin / "hsmclusterd", "--config", "node-1/check.yaml", "--check", ok=cause is None)
        assert cause is None or (done.returncode == 78 and cause in done.text), done.text
