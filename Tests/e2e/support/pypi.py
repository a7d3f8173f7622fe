"""Test tools from PyPI, each in its own folder of the user's cache."""

import os
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from e2e.support.commands import execute


def installed(requirement, *options):
    """The folder of a package such as `name==1.0`. Installs it with these options of pip if it is missing."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "hsmcluster"
    folder = cache / f"{requirement.replace('==', '-')}-{sys.implementation.cache_tag}"
    if not folder.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as scratch:
            new = Path(scratch) / "packages"
            execute(sys.executable, "-m", "pip", "install", "--quiet", "--target", new, *options, requirement)
            # A concurrent run may have been faster.
            with suppress(OSError):
                new.rename(folder)
    return folder
