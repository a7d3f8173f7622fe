"""The pytest plugin behind Tests/run, Tests/packaged and Tests/release: parts, resumption and the last line."""

import collections
import json
import re
from pathlib import Path

import pytest

from e2e.support.scheduling import without_group


def pytest_addoption(parser):
    add = parser.getgroup("runner").addoption
    add("--part", action="append", default=[], metavar="NAME", help="only this folder, file or function, without test_")
    add("--list", action="store_true", help="list the selected tests instead of running them")
    add("--results", metavar="FILE", help="record passed tests in this file, and do not repeat those in it")
    add("--full", action="store_true", help="give the long tests their full durations")
    add("--long-simulations", action="store_true", help="run all seeds; for an optimized Swift test program")
    add("--hours", type=int, metavar="N", help="the approximate total duration of chaos and seeds")
    add("--swift-tests", metavar="FILE", help="the Swift test program; default: that of the debug build")
    add("--swift-filter", action="append", metavar="EXPRESSION", help="only the matching Swift tests; repeatable")


def pytest_configure(config):
    config.pluginmanager.register(Runner(config))


def part_name(name):
    return name.removeprefix("test_").removesuffix(".py").replace("_", "-")


def is_in_part(item, part):
    """A part names a test's folder, file or function, or several of them as --list and the shell's completion do."""
    path, bracket, parameters = part.removeprefix("Tests/e2e/").rstrip("/").partition("[")
    if bracket and item.name != item.originalname + bracket + parameters:
        return False
    names = item.path.parent.name, item.path.stem, item.originalname
    return set(map(part_name, re.split("/|::", path))) <= set(map(part_name, names))


class Runner:
    def __init__(self, config):
        self.config = config
        self.is_worker = hasattr(config, "workerinput")
        self.file = config.option.results and Path(config.option.results)
        self.recorded = json.loads(self.file.read_text()) if self.file and self.file.exists() else {}
        # The selected tests that are not repeated.
        self.earlier = []
        self.reports = collections.defaultdict(list)
        self.total = collections.Counter()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_collection_modifyitems(self, items):
        parts = self.config.option.part
        for part in parts:
            if not any(is_in_part(item, part) for item in items):
                raise pytest.UsageError(
                    f"unknown part '{part}'; --list shows the folders, files and functions, "
                    "and Tests/run --filter selects Swift tests"
                )
        yield
        wanted = [item for item in items if not parts or any(is_in_part(item, part) for part in parts)]
        selected = {without_group(item.nodeid): item for item in wanted}
        self.earlier = [name for name in selected if name in self.recorded]
        remaining = [item for name, item in selected.items() if name not in self.recorded]
        self.config.hook.pytest_deselected(items=[item for item in items if item not in remaining])
        items[:] = remaining
        if self.is_worker:
            self.config.workeroutput["earlier"] = self.earlier

    def pytest_testnodedown(self, node):
        """Only the workers collect tests."""
        self.earlier = getattr(node, "workeroutput", {}).get("earlier", self.earlier)

    def pytest_collectreport(self, report):
        self.total["failed"] += report.failed

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if session.testsfailed or not self.config.option.list:
            return None
        for item in session.items:
            needs = " ".join(sorted({name for marker in item.iter_markers("needs") for name in marker.args}))
            self.config.get_terminal_writer().line(item.nodeid + (f" (needs {needs})" if needs else ""))
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report):
        """A group of Swift tests in which --swift-filter selects nothing has not passed."""
        if report.when == "call" and report.passed and ("counts", {"passed": 0}) in report.user_properties:
            return "deselected", "", "DESELECTED"
        return None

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
            self.record(without_group(report.nodeid), counts["passed"], sum(each.duration for each in reports))
        self.total.update(counts)

    def record(self, name, passed, seconds):
        if not self.file or self.is_worker:
            return
        self.recorded[name] = {"passed": passed, "seconds": round(seconds)}
        new = self.file.with_suffix(".new")
        new.write_text(json.dumps(self.recorded, indent=2) + "\n")
        new.replace(self.file)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, exitstatus):
        yield
        if self.is_worker:
            return
        write = self.config.get_terminal_writer().line
        for name in self.earlier:
            write(f"{name}: passed earlier, in {self.recorded[name]['seconds']} s")
            self.total["passed"] += self.recorded[name]["passed"]
        if self.config.option.list or self.config.option.collectonly:
            return
        if exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
            self.total["failed"] = max(self.total["failed"], 1)
        if self.total["skipped"]:
            write(f"{self.total['skipped']} skipped")
        write(f"{self.total['passed']} passed, {self.total['failed']} failed")
