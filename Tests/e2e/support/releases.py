"""Fixtures for the previous release, from which a rolling upgrade is supported."""

import tempfile
from pathlib import Path

import pytest

from e2e.support.commands import REPOSITORY, run

# Release 0.4.0.
PREVIOUS_RELEASE = "e372065a"


@pytest.fixture(scope="session")
def previous_sources():
    folder = REPOSITORY / f".build/release-{PREVIOUS_RELEASE}"
    if not folder.exists():
        folder.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as work:
            run("git", "archive", "--prefix=sources/", f"--output={work}/sources.tar", PREVIOUS_RELEASE, cwd=REPOSITORY)
            run("tar", "--extract", "--file", "sources.tar", cwd=work)
            Path(work, "sources").rename(folder)
    return folder


@pytest.fixture(scope="session")
def previous_programs(pytestconfig, request):
    """The folder in --upgrade-from, or a debug build. A test's time limit must allow an hour for that build."""
    if folder := pytestconfig.option.upgrade_from:
        return Path(folder).resolve()
    sources = request.getfixturevalue("previous_sources")
    options = "-debug-info-format", "none", "--disable-index-store"
    for product in "hsmclusterd", "hsmtokend", "hsmcluster", "hsmcluster-bench", "hsmcluster-pkcs11":
        run("swift", "build", *options, "--product", product, cwd=sources, timeout=None)
    return sources / ".build/debug"


@pytest.fixture(scope="session")
def previous_package(previous_sources, previous_programs, tmp_path_factory):
    """Built by that release's own script. The tilde sorts it before every package of the current commit."""
    folder = tmp_path_factory.mktemp("previous")
    options = "--yes", "--bin", previous_programs, "--to", folder, "--version", f"0.4.0~0.{PREVIOUS_RELEASE}"
    run(previous_sources / "cluster/package", *options, timeout=None, DEB_COMPRESSION="-Znone")
    return next(folder.glob("hsmcluster_*.deb"))
