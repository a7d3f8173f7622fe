"""Moving the catalog to etcd gives etcd's administrators control of the cluster."""

from harness import NODES, wait_for


def prepare(c):
    c.script("up", "--yes")
    for name in ("anna", "otto", "olga"):
        c.person(name, "administrator")
    c.cli("policy", "require", "endpoint-addition")


def test_migration_needs_configuration_and_approval(c):
    migrate = ("controlplane", "migrate", "--to", "etcd")
    assert c.call("/v1/controlplane/migrate", {"to": "etcd"}, by="anna")[1]["code"] == "migration-blocked"
    assert c.call("/v1/controlplane/migrate", {"to": "other"}, by="anna")[0] == 400
    c.script("start", "etcd", "all")
    for node in NODES:
        c.script("kill", "node", node)
        c.script("start", "node", node)
    wait_for(lambda: "approval-needed" in c.cli(*migrate, "--output", "json", by="anna", ok=False).text)
    assert "prefix /hsmcluster/local/" in c.request(*migrate, by="anna")["subject"]
    assert c.json("controlplane", "status")["engine"] == "builtin"
    c.approved(*migrate, by="anna", approvers=["otto"])
    assert c.json("controlplane", "status")["engine"] == "etcd"
    assert c.json("masterkey", "generate", "--algorithm", "aes256", "--yes")["label"] == "CMS MK 4100"
