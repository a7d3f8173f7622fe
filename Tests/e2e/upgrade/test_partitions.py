"""A rolling upgrade from the programs that --upgrade-from names."""

import pytest

from e2e.support.commands import eventually
from e2e.support.session import Session


@pytest.mark.long
@pytest.mark.limit(3600)
def test_an_upgraded_cluster_keeps_its_keys_users_and_providers(new_cluster, programs, previous_programs):
    cluster = new_cluster(programs=previous_programs, faults=True)
    older, cluster.bin = cluster.provider, programs

    def results(session):
        return [session.encrypt(session.find(label)[0]) for label in ("old", "CMS MK 4100")]

    with cluster.module(local=True, library=older) as module:
        session = Session(module, 1, "app", cluster.password)
        for label in "old", "CMS MK 4100":
            session.aes(label)
        before = results(session)
        for node in cluster.nodes:
            if node != 1:
                cluster.json("partitions", "create", f"before-{node}", node=1)
            cluster.script("kill", "node", node, "--process-only")
            cluster.script("start", "node", node)
            cluster.settle()
            session.aes(f"after node {node}")
            assert results(session) == before
        eventually(lambda: cluster.error("partitions", "create", "new"), None)
        assert results(session) == before
    slot = cluster.add_partition("listed", "--public-objects")
    with cluster.module() as module:
        Session(module, slot, "listed").pair("listed pair")
    with cluster.module(library=older) as module:
        session = Session(module, 1, "app", cluster.password)
        assert results(session) == before
        assert {"", "listed pair"}.isdisjoint(session.labels())
    cluster.json("partitions", "change", "default", "--public-directory", "false")
    with cluster.module(local=True, library=older) as module:
        assert Session(module, 1).login("app", cluster.password) == "CKR_OK"
    with cluster.module(local=True) as module:
        assert results(Session(module, 1, "app", cluster.password)) == before


@pytest.mark.long
@pytest.mark.limit(3600)
def test_public_objects_and_user_bindings_work_during_an_upgrade(new_cluster, programs, previous_programs):
    cluster = new_cluster(programs=previous_programs, faults=True)
    slot = cluster.add_partition("web")
    cluster.json("users", "change", "web", "--certificate", "application")
    cluster.json("keys", "generate", "tls", "--partition", "web", "--type", "p256")
    older, cluster.bin = cluster.provider, programs
    with cluster.module() as module:
        session = Session(module, slot)
        eventually(session.labels, ["tls"])
        cluster.script("kill", "node", 1)
        cluster.script("start", "node", 1)
        cluster.settle()
        eventually(session.labels, ["tls"])
    with cluster.module(library=older) as module:
        session = Session(module, slot)
        assert (session.labels(), session.login("web"), session.labels()) == (["tls"], "CKR_OK", ["tls", "tls"])
    cluster.json("users", "change", "web", "--local-account", "root", node=1)
