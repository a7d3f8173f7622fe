"""A change to one token object costs the nodes and the applications the size of that object, in every partition."""

import os
import tempfile
from pathlib import Path

import pytest

from e2e.routing.costs import assert_within, received_bytes
from e2e.support.commands import eventually
from e2e.support.session import PASSWORD, Session

OBJECT_BYTES = 4000
OBJECTS = 70

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True)]


def note(session, label):
    value = os.urandom(OBJECT_BYTES)
    return session.create(label, CLASS="CKO_DATA", PRIVATE=False, VALUE=value), value


@pytest.mark.parametrize("partition", ["default", "onboarded"])
def test_application_receives_only_the_changed_object(cluster, partition):
    slot = None if partition == "default" else cluster.add_partition(partition)
    with cluster.module() if slot else cluster.application() as opened:
        session = Session(opened, slot, partition) if slot else opened
        for number in range(OBJECTS):
            note(session, f"note {number}")

        def change():
            before = received_bytes()
            handle, value = note(session, "added")
            assert session.find("added", VALUE=value) == [handle]
            session("C_DestroyObject", handle)
            assert session.find("added") == []
            return {"bytes": sum(count - before.get(name, 0) for name, count in received_bytes().items())}

        assert change()["bytes"] > OBJECT_BYTES
        # The object comes from one of the three nodes.
        assert_within({"bytes": 2 * OBJECT_BYTES}, change)


def test_application_sees_changes_that_it_has_missed(cluster):
    slot = cluster.add_partition("missed")
    labels, login = [], ("--login", "--pin", f"missed:{PASSWORD}")
    with cluster.module() as module:
        session = Session(module, slot, "missed")
        for label in "first", "second":
            note(session, label)
        # Changes through another client arrive at once. The second group is more than a node remembers.
        for count in 2, 40:
            for number in range(count):
                labels.append(f"note {count} {number:02}")
                (cluster.folder / "value").write_bytes(os.urandom(OBJECT_BYTES))
                write = "--write-object", cluster.folder / "value", "--type", "data", "--label", labels[-1]
                cluster.run("pkcs11-tool", "--module", cluster.provider, "--slot", slot, *login, *write)
            assert session.labels() == sorted(["first", "second", *labels])
        cluster.json("keys", "move", "first", "--partition", "missed", "--to", "default")
        assert session.labels() == sorted(["second", *labels])


def published_bytes(cluster, work):
    """A lower bound for what node 1 writes to its run directory during `work`."""
    files = [path for path in (cluster.folder / "node-1/run").iterdir() if path.is_file() and path.suffix != ".new"]
    with tempfile.TemporaryDirectory(dir=cluster.folder) as links:
        # A second link keeps a replaced file's inode from being used again.
        for path in files:
            os.link(path, Path(links) / path.name)
        before = {path: path.stat() for path in files}
        work()
        after = {path: path.stat() for path in files}
    return sum(
        now.st_size - (before[path].st_size if now.st_ino == before[path].st_ino else 0) for path, now in after.items()
    )


@pytest.mark.cluster(nodes=1, shared=False)
@pytest.mark.parametrize("partition", ["default", "onboarded"])
def test_node_writes_only_the_changes_and_they_outlast_it(cluster, partition):
    slot = None if partition == "default" else cluster.add_partition(partition)
    whole = cluster.folder / "node-1/run/directory"

    def application():
        return cluster.module(local=True) if slot else cluster.application(local=True)

    with application() as opened:
        session = Session(opened, slot, partition) if slot else opened
        for number in range(OBJECTS):
            note(session, f"note {number}")
        # A list names the HSMs that have its keys, so its first key takes a new snapshot.
        session.aes("first", TOKEN=True)

        def change():
            handle = session.aes("key", TOKEN=True, ENCRYPT=True)
            session.encrypt(handle)
            session("C_DestroyObject", handle)

        assert_within({"bytes": OBJECTS * OBJECT_BYTES // 16}, lambda: {"bytes": published_bytes(cluster, change)})
        if not slot:
            # An older provider opens this file, has the node confirm a search, and reads it again.
            note(session, "before an older provider")
            whole.read_bytes()
            assert len(session.find("before an older provider")) == 1
            assert b"before an older provider" in whole.read_bytes()
            note(session, "after an older provider")
            assert len(session.find("after an older provider")) == 1
            assert b"after an older provider" in whole.read_bytes()
        expected = session.encrypt(session.aes("last", TOKEN=True, ENCRYPT=True))
        labels = session.labels()
    for action in ("kill", "node", 1, "--process-only"), ("start", "node", 1):
        cluster.script(*action)
        with application() as opened:
            session = Session(opened, slot, partition) if slot else opened
            assert session.labels() == labels
            assert session.encrypt(session.key("last")) == expected


@pytest.mark.cluster(nodes=1, shared=False)
def test_objects_that_are_no_longer_listed_leave_the_files_that_applications_can_read(cluster):
    def files_with_label():
        files = [cluster.folder / "node-1/run" / name for name in ("directory", "directory-journal")]
        return sum(b"a private label" in file.read_bytes() for file in files)

    with cluster.application() as session:
        session.aes("a private label", TOKEN=True, PRIVATE=True)
    eventually(files_with_label, 2)
    cluster.json("partitions", "change", "default", "--public-directory", "false")
    eventually(files_with_label, 0)
