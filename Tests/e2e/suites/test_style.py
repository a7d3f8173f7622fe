"""Checks all Swift files and bash scripts. Tests/lint checks the other languages."""

import pytest

from e2e.support.commands import REPOSITORY

pytestmark = [pytest.mark.short, pytest.mark.basic, pytest.mark.unit, pytest.mark.limit(1800)]

SHEBANG = b"#!/usr/bin/env bash\n"


def is_bash(path):
    with path.open("rb") as file:
        return path.suffix == ".sh" or file.read(len(SHEBANG)) == SHEBANG


def test_swift_format(script):
    paths = "Package.swift", "Sources", "Tests", "benchmarks"
    script("swift", "format", "lint", "--strict", "--parallel", "--recursive", *paths, silence=1800)


def test_shell_scripts(script):
    paths = [path for folder in (".ci", "benchmarks", "cluster", "Tests") for path in (REPOSITORY / folder).rglob("*")]
    scripts = sorted(path.relative_to(REPOSITORY) for path in paths if path.is_file() and is_bash(path))
    script("shellcheck", "--external-sources", *scripts, silence=1800)
