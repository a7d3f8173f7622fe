"""What operators do to a running cluster. Like a fault, each action is a context manager that undoes its effect.

Faults can be in effect meanwhile, so each command is repeated until it succeeds.
"""

import uuid
from contextlib import contextmanager

from e2e.support.commands import REPOSITORY, Failure, wait_for

PARTITIONS = ["web", "mail"]
# The labels of the keys that KEY_ACTIONS change. The test creates them in the first of PARTITIONS.
MOVED, DELETED, RESTORED = CHANGING_KEYS = ["moved", "deleted", "restored"]
BACKUP = "cluster.backup"
SHARES = ["--share", "vault.share-1", "--share", "vault.share-2"]


def insist(cluster, *arguments):
    """All attempts have one request ID, so the command takes effect once."""
    options, errors = ("--request-id", uuid.uuid4(), "--timeout", 10), []

    def succeeds():
        done = cluster.cli(*arguments, *options, ok=None)
        errors.append(done.text)
        return done.returncode == 0

    try:
        wait_for(f"hsmcluster {' '.join(arguments)}", succeeds)
    except Failure as failure:
        raise Failure(f"{failure}: {errors[-1]}") from None


def await_keys(cluster, what, condition):
    """Waits until the list of `keys states` meets the condition."""
    wait_for(what, lambda: (keys := cluster.try_json("keys", "states", "--timeout", 10)) and condition(keys))


@contextmanager
def drain_and_enable(cluster, rng):
    name = rng.choice(cluster.endpoints)
    insist(cluster, "endpoints", "drain", name, "--yes")
    yield
    insist(cluster, "endpoints", "enable", name)


@contextmanager
def refill(cluster, rng):
    """Empties a SoftHSM token while its token hosts keep their sessions and handles."""
    # Two HSMs are spared. A refilled one cannot restore older session keys, and checking their results takes two.
    name = rng.choice(cluster.endpoints[:-2] or cluster.endpoints[:1])
    await_keys(cluster, "other sources", lambda keys: all(set(key["sources"]) != {name} for key in keys))
    token = {"SOFTHSM2_CONF": cluster.folder / name / "softhsm2.conf", "TOKEN_PIN": cluster.pin(name).decode()}
    cluster.run(REPOSITORY / "Tests/Support/token", "zeroize", name, **token)
    wait_for(f"{name} to be zeroized", lambda: cluster.endpoint_status(name).get("state") == "zeroized")
    insist(cluster, "endpoints", "refill", name, "--yes")
    yield


@contextmanager
def move(cluster, _):
    home, other = PARTITIONS
    # Without --partition, because a repeated command finds the key in the new partition.
    insist(cluster, "keys", "move", MOVED, "--to", other)
    yield
    insist(cluster, "keys", "move", MOVED, "--to", home)


@contextmanager
def delete_and_undelete(cluster, _):
    insist(cluster, "keys", "destroy", DELETED, "--partition", PARTITIONS[0], "--yes")
    yield
    insist(cluster, "keys", "undelete", DELETED, "--yes")


def back_up(cluster):
    """Prepares for purge_and_restore."""
    cluster.json("recovery-keys", "create", "vault", "--shares", 2, "--threshold", 2)
    cluster.json("recovery-keys", "add", "vault", "vault.pem", "--yes")
    wait_for("a complete backup", lambda: (cluster.try_json("backup", BACKUP) or {}).get("excluded") == [])


@contextmanager
def purge_and_restore(cluster, _):
    insist(cluster, "keys", "destroy", RESTORED, "--partition", PARTITIONS[0], "--yes")
    insist(cluster, "keys", "purge", RESTORED, "--yes")
    yield
    await_keys(cluster, "the purge", lambda keys: all(key["label"] != RESTORED for key in keys))
    insist(cluster, "backup", "restore", BACKUP, "--only", RESTORED, *SHARES)


KEY_ACTIONS = {action.__name__.replace("_", "-"): action for action in (move, delete_and_undelete, purge_and_restore)}
