"""The pytest plugin behind Tests/run, Tests/packaged and Tests/release: parts, resumption and the last line."""

import collections
import json
from pathlib import Path

import pytest

from e2e.support.commands import locked

# Equal to those that Tests/Support/testing.sh starts.
STREAMS = (1, 2, 3, 4)


def pytest_addoption(parser):
    add = parser.getgroup("runner").addoption
    add("--part", action="append", default=[], metavar="NAME", help="only this folder, file or function, without test_")
    add("--stream", type=int, choices=STREAMS, help="only the tests of this stream")
    add("--list", action="store_true", help="list the selected tests instead of running them")
    add("--results", type=Path, metavar="FILE", help="record passed tests in this file, and do not repeat those in it")
    add("--full", action="store_true", help="give the long tests their full durations")
    add("--hours", type=int, metavar="N", help="the approximate total duration of chaos and seeds")
    add("--swift-tests", type=Path, metavar="FILE", help="the Swift test program; default: that of the debug build")
    add("--swift-filter", metavar="EXPRESSION", help="only the Swift tests whose names match")


def pytest_configure(config):
    config.pluginmanager.register(Runner(config))


def parts_of(item):
    """The names that select a test: its folder, its file and its function."""
    names = item.path.parent.name, item.path.stem, item.originalname
    return {name.removeprefix("test_").replace("_", "-") for name in names}


def stream_of(item):
    marker = item.get_closest_marker("stream")
    if marker and marker.args[0] not in STREAMS:
        raise pytest.UsageError(f"{item.nodeid} would never run: its stream is not one of {STREAMS}")
    return marker.args[0] if marker else 1


class Runner:
    def __init__(self, config):
        self.config = config
        self.file = config.option.results
        self.recorded = self.read_record()
        self.earlier = []
        self.reports = collections.defaultdict(list)
        self.total = collections.Counter()

    def read_record(self):
        return json.loads(self.file.read_text()) if self.file and self.file.exists() else {}

    @pytest.hookimpl(hookwrapper=True)
    def pytest_collection_modifyitems(self, items):
        wanted = {name.replace("_", "-") for name in self.config.option.part}
        if unknown := wanted.difference(*map(parts_of, items)):
            raise pytest.UsageError(f"unknown part '{min(unknown)}'; --list shows the folders, files and functions")
        yield
        selected = [item for item in items if not wanted or wanted & parts_of(item)]
        selected = [item for item in selected if self.config.option.stream in (None, stream_of(item))]
        self.earlier = [item.nodeid for item in selected if item.nodeid in self.recorded]
        remaining = [item for item in selected if item.nodeid not in self.recorded]
        self.config.hook.pytest_deselected(items=[item for item in items if item not in remaining])
        items[:] = remaining

    def pytest_collectreport(self, report):
        self.total["failed"] += report.failed

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if session.testsfailed:
            return None
        write = self.config.get_terminal_writer().line
        for name in self.earlier:
            write(f"{name}: passed earlier, in {self.recorded[name]['seconds']} s")
            self.total["passed"] += self.recorded[name]["passed"]
        if not self.config.option.list:
            return None
        for item in session.items:
            write(item.nodeid)
        return True

    def pytest_runtest_logreport(self, report):
        reports = self.reports[report.nodeid]
        reports.append(report)
        if report.when != "teardown":
            return
        # A test that runs another suite reports that suite's counts.
        counts = collections.Counter(dict(report.user_properties).get("counts"))
        if any(each.failed for each in reports):
            counts["failed"] = max(counts["failed"], 1)
        elif any(each.skipped for each in reports):
            counts["skipped"] += 1
        else:
            counts.setdefault("passed", 1)
            self.record(report.nodeid, counts["passed"], sum(each.duration for each in reports))
        self.total.update(counts)

    def record(self, name, passed, seconds):
        if not self.file:
            return
        lock, new = self.file.with_suffix(".lock"), self.file.with_suffix(".new")
        lock.touch()
        # All streams share the file.
        with locked(lock):
            recorded = self.read_record() | {name: {"passed": passed, "seconds": round(seconds)}}
            new.write_text(json.dumps(recorded, indent=2) + "\n")
            new.replace(self.file)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, exitstatus):
        yield
        if self.config.option.list or self.config.option.collectonly:
            return
        if exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
            self.total["failed"] = max(self.total["failed"], 1)
        write = self.config.get_terminal_writer().line
        if self.total["skipped"]:
            write(f"{self.total['skipped']} skipped")
        write(f"{self.total['passed']} passed, {self.total['failed']} failed")
