"""Files that take long to make, and that the clusters of one process can share."""

import functools
import shutil
import tempfile
from pathlib import Path

from e2e.support.commands import REPOSITORY, run, wait_for
from e2e.support.cryptoki import HEADER


@functools.cache
def _directory():
    """Removed when the process exits."""
    return tempfile.TemporaryDirectory(prefix="hsmcluster-cache-")


@functools.cache
def fault_module():
    source, module = REPOSITORY / "Tests/Support/FaultyModule/FaultyModule.c", Path(_directory().name, "faulty.so")
    run("cc", "-O1", "-shared", "-fPIC", f"-I{HEADER.parents[1]}", source, "-o", module)
    return module


@functools.cache
def disk_fault_library():
    library = Path(_directory().name, "faulty-disk.so")
    run("cc", "-O1", "-shared", "-fPIC", REPOSITORY / "Tests/Support/faulty-disk.c", "-o", library, "-ldl")
    return library


def _copy_token(name, source, target):
    shutil.rmtree(target / name / "tokens", ignore_errors=True)
    shutil.copytree(source / name / "tokens", target / name / "tokens")
    (target / "secrets").mkdir(exist_ok=True)
    for pin in f"secrets/{name}.pin", f"secrets/{name}.so-pin":
        shutil.copy(source / pin, target / pin)


def _enrolled(cluster):
    return {one["name"] for one in (cluster.status() or {}).get("endpoints", []) if "profile" in one}


def place_enrolled_tokens(cluster, names):
    """Replaces a new cluster's empty tokens with ones that have a transport key and no owner.

    Generating these RSA keys is a third of the processor time of a cluster's start. Each name has its own key.
    """
    cache = Path(_directory().name, *cluster.bin.parts[1:])
    if missing := [name for name in names if not (cache / name).exists()]:
        with type(cluster)(cluster.bin, cluster.port, nodes=1, endpoints=missing, key=False, start=False) as maker:
            maker.create()
            maker.start()
            wait_for("the transport keys", lambda: _enrolled(maker) == set(missing))
            maker.stop()
            for name in missing:
                token = {"SOFTHSM2_CONF": maker.folder / name / "softhsm2.conf", "TOKEN_PIN": maker.pin(name).decode()}
                run(REPOSITORY / "Tests/Support/token", "disown", name, **token)
                _copy_token(name, maker.folder, cache)
    for name in names:
        _copy_token(name, cache, cluster.folder)
