"""Checks all Swift files. Tests/lint checks the other languages."""

import pytest

pytestmark = [pytest.mark.short, pytest.mark.basic, pytest.mark.unit, pytest.mark.limit(1800)]


def test_swift_format(script):
    paths = "Package.swift", "Sources", "Tests", "benchmarks"
    script("swift", "format", "lint", "--strict", "--parallel", "--recursive", *paths, silence=1800)
