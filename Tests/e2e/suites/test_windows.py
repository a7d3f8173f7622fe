"""The provider for Windows, under Wine."""

import pytest

# The tests share the folder in which the library is built.
pytestmark = [pytest.mark.xdist_group("windows"), pytest.mark.needs("windows")]


@pytest.fixture
def windows(script, programs, base_port):
    def windows(*arguments, **environment):
        variables = [f"{name}={value}" for name, value in {"HSMCLUSTER_BIN": programs, **environment}.items()]
        script("env", *variables, "Tests/windows/run", "--base-port", base_port, *arguments, silence=1800)

    return windows


@pytest.mark.short
@pytest.mark.limit(3600)
def test_windows_serves_a_cms(windows):
    windows("steps", "files")


@pytest.mark.long
@pytest.mark.limit(None)
def test_windows(windows, pytestconfig):
    windows("--seconds", 600 if pytestconfig.option.full else 60)


@pytest.mark.long
@pytest.mark.limit(None)
def test_windows_in_a_partition(windows):
    windows("--seconds", 60, HSMCLUSTER_TEST_PARTITION="work")
