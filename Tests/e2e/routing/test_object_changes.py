"""A change to one token object costs a connected application the size of that object, in every partition."""

import os

import pytest

from e2e.routing.costs import assert_within, received_bytes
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
        assert_within({"bytes": OBJECTS * OBJECT_BYTES // 8}, change)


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
