"""Moving the catalog to etcd gives etcd's administrators control of the cluster."""

import pytest

from e2e.security.people import add_person, request_approval, run_approved
from e2e.support.commands import wait_for

pytestmark = pytest.mark.needs("control_plane")


def prepare(cluster):
    for name in ("anna", "otto", "olga"):
        add_person(cluster, name, "administrator")
    cluster.cli("policy", "require", "endpoint-addition")


@pytest.mark.long
@pytest.mark.cluster(prepare=prepare)
def test_migration_needs_configuration_and_approval(cluster):
    migrate = ("controlplane", "migrate", "--to", "etcd")
    assert cluster.call("/v1/controlplane/migrate", {"to": "etcd"}, by="anna")[1]["code"] == "migration-blocked"
    assert cluster.call("/v1/controlplane/migrate", {"to": "other"}, by="anna")[0] == 400
    cluster.script("start", "etcd", "all")
    for node in cluster.nodes:
        cluster.script("kill", "node", node)
        cluster.script("start", "node", node)
        cluster.settle()
    wait_for(
        "the restarted nodes",
        lambda: "approval-needed" in cluster.cli(*migrate, "--output", "json", by="anna", ok=False).text,
    )
    assert "prefix /hsmcluster/local/" in request_approval(cluster, *migrate, by="anna")["subject"]
    assert cluster.json("controlplane", "status")["engine"] == "builtin"
    run_approved(cluster, *migrate, by="anna", approvers=["otto"])
    assert cluster.json("controlplane", "status")["engine"] == "etcd"
    assert cluster.json("masterkey", "generate", "--algorithm", "aes256", "--yes")["label"] == "CMS MK 4100"
