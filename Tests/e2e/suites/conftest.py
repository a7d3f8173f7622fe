"""Runs the suites that are written in Swift or shell, and counts their tests."""

import collections
import contextlib
import json
import os
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from e2e.suites.patterns import pattern_for
from e2e.support.commands import REPOSITORY

# The Swift test program's exit code if no test matches.
NO_SWIFT_TESTS = 69
CONCURRENT_TESTS = 4


def stop(process):
    """Ends the process group, after its scripts have had time to clean up."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(30)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def stream(command, silence, environment):
    """Prints a program's output as it comes. Returns the last lines, and the exit code or the reason for a stop."""
    tail, idle = b"", 0
    process = subprocess.Popen(
        command,
        cwd=REPOSITORY,
        env=os.environ | {name: str(value) for name, value in environment.items()},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    print(flush=True)
    try:
        # A daemon that the program has started can keep the pipe open, so the end of the output is not awaited.
        while idle < silence:
            status = process.poll()
            ready = select.select([process.stdout], [], [], 1 if status is None else 0)[0]
            if chunk := ready and os.read(process.stdout.fileno(), 1 << 16):
                sys.stdout.buffer.write(chunk)
                sys.stdout.buffer.flush()
                tail, idle = (tail + chunk)[-4000:], 0
            elif status is not None:
                break
            else:
                idle += 1
                if ready:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        process.wait(1)
        else:
            status = f"no output for {silence} s"
    finally:
        stop(process)
        process.stdout.close()
    return tail.decode(errors="replace"), status


@pytest.fixture
def execute(capfd, pytestconfig):
    def execute(command, silence, environment):
        # A worker has no terminal, so its output is kept for the report of a failure.
        with contextlib.nullcontext() if hasattr(pytestconfig, "workerinput") else capfd.disabled():
            return stream([str(word) for word in command], silence, environment)

    return execute


@pytest.fixture
def script(execute, record_property):
    """Runs a program of the repository. It has hung if it prints nothing for `silence` seconds."""

    def script(*command, silence=600):
        tail, status = execute(command, silence, {})
        if counts := re.search(r"^(\d+) passed, (\d+) failed\n\Z", tail, re.MULTILINE):
            record_property("counts", {"passed": int(counts[1]), "failed": int(counts[2])})
        if status != 0:
            pytest.fail(f"{' '.join(map(str, command))} ended with: {status}\n{tail}", pytrace=False)

    return script


@pytest.fixture(scope="session")
def swift_program(pytestconfig):
    return Path(pytestconfig.option.swift_tests or REPOSITORY / ".build/debug/HSMClusterPackageTests.xctest").resolve()


@pytest.fixture(scope="session")
def functions(swift_program):
    """The names of all Swift test functions."""
    command = [swift_program, "--testing-library", "swift-testing", "--list-tests"]
    return sorted(subprocess.check_output(command, text=True).splitlines())


@pytest.fixture
def scratch():
    """A folder for the Swift tests' clusters, so that none outlives a test process that crashed."""
    folder = Path(tempfile.mkdtemp(prefix="hsmcluster-tests.", dir="/tmp"))
    yield folder
    for settings in folder.glob("*/settings"):
        subprocess.run([REPOSITORY / "cluster/local/down", "--wipe", "--dir", settings.parent], timeout=120)
    # The disk tests mount small file systems.
    for line in Path("/proc/mounts").read_text().splitlines():
        if Path(mounted := line.split()[1]).is_relative_to(folder):
            subprocess.run(["umount", "--lazy", mounted])
    shutil.rmtree(folder, ignore_errors=True)


def read_events(file):
    """Returns the outcome of each test function in swift-testing's event stream, and the recorded issues.

    The stream is complete up to the last event even if the process crashes, but that event can be truncated.
    """
    planned, outcomes, issues, default = [], {}, [], "never ended"
    for line in file.read_text(errors="replace").split("\n"):
        try:
            payload = json.loads(line)["payload"]
        except ValueError:
            continue
        match payload["kind"]:
            case "function":
                planned.append(payload["id"])
            case "testSkipped":
                outcomes[payload["testID"]] = "skipped"
            case "testEnded":
                symbol = payload["messages"][0]["symbol"] if payload["messages"] else "pass"
                outcomes.setdefault(payload["testID"], {"fail": "failed", "skip": "skipped"}.get(symbol, "passed"))
            case "issueRecorded" if not payload["issue"]["isKnown"]:
                text = "\n".join(message["text"] for message in payload["messages"])
                issues.append(f"{payload.get('testID')}: {text[:1500]}")
            case "runEnded":
                default = None
    return {name: outcome for name in planned if (outcome := outcomes.get(name, default))}, issues


@pytest.fixture
def swift_tests(execute, record_property, swift_program, functions, scratch, pytestconfig):
    """Runs the Swift test functions whose names start with a match of `pattern`, in one process."""

    def swift_tests(pattern, silence, **environment):
        events, only = scratch / "events.jsonl", pytestconfig.option.swift_filter
        if only:
            # The test program would match the filter against the name and the source location, unlike --list.
            wanted = [name for name in functions if any(re.search(expression, name) for expression in only)]
            pattern = pattern_for([name for name in wanted if re.match(pattern, name)])
            if not pattern:
                record_property("counts", {"passed": 0})
                return []
        events.touch()
        # Not swift test, which locks the build database: two of these can run at once. The parenthesis restricts
        # the match to functions; a matching suite includes all its tests.
        command = [swift_program, "--testing-library", "swift-testing", "--event-stream-output-path", events]
        command += ["--filter", rf"^(?={pattern}).*\("]
        settings = {
            "HSMCLUSTER_TEST_DIR": scratch,
            "HSMCLUSTER_CLUSTER_TESTS": 1,
            # Overrides Tests/Support/SerialTests, because the patterns select tests that can run together.
            "SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH": CONCURRENT_TESTS,
        }
        if pytestconfig.option.long_simulations:
            settings["HSMCLUSTER_LONG_SIMULATIONS"] = 1
        tail, status = execute(command, silence, settings | environment)
        outcomes, issues = read_events(events)
        counts = collections.Counter(outcomes.values())
        failures = [f"{outcome}: {name}" for name, outcome in outcomes.items() if outcome not in ("passed", "skipped")]
        record_property("counts", {"passed": counts["passed"], "failed": len(failures), "skipped": counts["skipped"]})
        if failures or status not in (0, NO_SWIFT_TESTS):
            details = issues[:5] or [tail]
            pytest.fail("\n".join([f"the test program ended with: {status}", *failures, *details]), pytrace=False)
        assert counts["passed"] or only, "no test ran"
        return [name for name, outcome in outcomes.items() if outcome == "passed"]

    return swift_tests
