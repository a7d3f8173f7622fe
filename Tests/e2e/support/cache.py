"""Files that take long to make. Processes share them through the folder HSMCLUSTER_TEST_CACHE, if that is set."""

import functools
import hashlib
import os
import shutil
import tempfile
from pathlib import Path

from e2e.support.commands import REPOSITORY, locked, run, wait_for
from e2e.support.cryptoki import HEADER

# Stands for the cluster's folder in cached configuration files.
FOLDER = "@FOLDER@"


@functools.cache
def _private_directory():
    """Removed when the process exits."""
    return tempfile.TemporaryDirectory(prefix="hsmcluster-cache-")


def _cached(key, fill):
    """The folder for this key. The first process fills it, while the others wait."""
    root = os.environ.get("HSMCLUSTER_TEST_CACHE") or _private_directory().name
    folder = Path(root, hashlib.sha256(repr(key).encode()).hexdigest()[:16])
    (lock := folder.with_suffix(".lock")).touch()
    with locked(lock):
        if not folder.exists():
            fill(new := Path(tempfile.mkdtemp(dir=root)))
            new.rename(folder)
    return folder


def _library(name, source, *options):
    command = "cc", "-O1", "-shared", "-fPIC", REPOSITORY / "Tests/Support" / source, *options
    return _cached(name, lambda folder: run(*command, "-o", folder / name)) / name


def fault_module():
    return _library("faulty.so", "FaultyModule/FaultyModule.c", f"-I{HEADER.parents[1]}")


def disk_fault_library():
    return _library("faulty-disk.so", "faulty-disk.c", "-ldl")


def _copy_cluster(source, target, old, new):
    shutil.copytree(source, target, dirs_exist_ok=True)
    for file in target.glob("*/*.conf"):
        file.write_text(file.read_text().replace(str(old), str(new)))


def place_files(cluster, options):
    """Gives a new cluster what cluster/local/up creates with these options.

    The options include the port, so clusters that run at the same time have different certificates.
    """

    def fill(folder):
        cluster.script("up", *options)
        _copy_cluster(cluster.folder, folder, cluster.folder, FOLDER)

    stored = _cached((cluster.bin, options), fill)
    if not (cluster.folder / "settings").exists():
        _copy_cluster(stored, cluster.folder, FOLDER, cluster.folder)


def _copy_token(name, source, target):
    shutil.rmtree(target / name / "tokens", ignore_errors=True)
    shutil.copytree(source / name / "tokens", target / name / "tokens")
    (target / "secrets").mkdir(exist_ok=True)
    for pin in f"secrets/{name}.pin", f"secrets/{name}.so-pin":
        shutil.copy(source / pin, target / pin)


def _enrol(cluster, name, folder):
    with type(cluster)(cluster.bin, cluster.port, nodes=1, endpoints=[name], key=False, start=False) as maker:
        maker.create()
        maker.start()
        wait_for("the transport key", lambda: "profile" in maker.endpoint_status(name))
        maker.stop()
        token = {"SOFTHSM2_CONF": maker.folder / name / "softhsm2.conf", "TOKEN_PIN": maker.pin(name).decode()}
        run(REPOSITORY / "Tests/Support/token", "disown", name, **token)
        _copy_token(name, maker.folder, folder)


def place_enrolled_tokens(cluster, names):
    """Replaces a new cluster's empty tokens with ones that have a transport key and no owner.

    Generating these RSA keys is a third of the processor time of a cluster's start. Each name has its own key.
    """
    for name in names:
        _copy_token(name, _cached((cluster.bin, name), functools.partial(_enrol, cluster, name)), cluster.folder)
