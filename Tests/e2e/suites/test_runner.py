"""How Tests/run selects tests."""

import re
import subprocess
import sys

import pytest

from e2e.support.commands import REPOSITORY

pytestmark = [pytest.mark.short, pytest.mark.unit]


@pytest.fixture
def list_tests(swift_program):
    def list_tests(expression, *options):
        release = ["--release"] if swift_program.parent.name == "release" else []
        command = [REPOSITORY / "Tests/run", *release, "--skip-build", "--list", "--filter", expression, *options]
        return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)

    return list_tests


def test_a_listed_name_selects_its_test(list_tests, functions):
    name = next(name for name in functions if name.endswith(":)"))
    result = list_tests(name)
    assert (result.returncode, result.stdout) == (0, name + "\n"), result.stderr


def test_repeated_filters_add_up(list_tests, functions):
    first, last = functions[0], functions[-1]
    result = list_tests(first, f"--filter={last}")
    assert sorted(result.stdout.splitlines()) == [first, last], result.stderr


def test_an_invalid_expression_is_a_usage_error(list_tests):
    result = list_tests("(")
    assert result.returncode == 64
    assert "--filter is not a regular expression" in result.stderr


@pytest.mark.parametrize(
    "part", ["test_style.py", "Tests/e2e/suites/test_style.py", "suites/test_style.py::test_swift_format"]
)
def test_a_listed_file_selects_its_tests(part):
    command = [REPOSITORY / "Tests/run", "--list", part]
    listed = subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL)
    assert listed == "suites/test_style.py::test_swift_format\n"


def test_only_the_tests_whose_names_match_run_and_count(swift_program):
    command = [sys.executable, "-m", "pytest", REPOSITORY / "Tests/e2e/suites/test_unit.py"]
    command += [f"--swift-tests={swift_program}", r"--swift-filter=aPreVoteChangesNothing\(\)$"]
    command += ["--swift-filter=aLaterFilterThatMatchesNothing"]
    *_, summary, last = subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL).splitlines()
    assert re.search(r"\b1 passed, \d+ deselected", summary)
    assert last == "1 passed, 0 failed"


def test_a_part_selects_a_grouped_test_on_a_worker():
    command = [sys.executable, "-m", "pytest", REPOSITORY / "Tests/e2e/visibility/test_alerts.py"]
    command += ["--numprocesses=1", "--dist=loadgroup", "--part=every-rule-is-tested"]
    assert subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL).endswith("\n1 passed, 0 failed\n")
