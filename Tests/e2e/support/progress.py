"""The pytest plugin that prints a line for each finished test, and names the running tests during a silence.

It replaces --verbose, with which pytest-xdist 3.1 may run a worker outside of its main thread. The time limits need
that thread for signals.
"""

import threading
import time

import pytest

from e2e.support.scheduling import without_group

SILENCE_SECONDS = 60


def pytest_configure(config):
    if config.option.verbose == 0 and not config.option.swift_filter and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Progress(config))


class Progress:
    def __init__(self, config):
        self.config, self.session = config, None
        self.started, self.outcomes, self.finished = {}, {}, 0
        self.timer = None

    def write(self, line):
        writer = self.config.get_terminal_writer()
        writer.line(line)
        writer.flush()
        self.restart_timer()

    def restart_timer(self):
        if self.timer:
            self.timer.cancel()
        self.timer = threading.Timer(SILENCE_SECONDS, self.name_running_tests)
        self.timer.daemon = True
        self.timer.start()

    def name_running_tests(self):
        if running := list(self.started):
            self.write(f"running: {', '.join(map(without_group, running))}")

    def pytest_sessionstart(self, session):
        self.session = session
        self.config.pluginmanager.getplugin("terminalreporter").showfspath = False
        self.restart_timer()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_report_teststatus(self):
        """Removes pytest's dots."""
        outcome = yield
        category, _, word = outcome.get_result()
        outcome.force_result((category, "", word))

    def pytest_runtest_logstart(self, nodeid):
        self.started[nodeid] = time.monotonic()

    def pytest_runtest_logreport(self, report):
        if not report.passed:
            self.outcomes[report.nodeid] = report.outcome
        # A run that is interrupted may never reach the summary.
        if report.failed:
            self.write("\n".join(report.longreprtext.splitlines()[-15:]))

    def pytest_runtest_logfinish(self, nodeid):
        self.finished += 1
        outcome, seconds = self.outcomes.pop(nodeid, "passed"), time.monotonic() - self.started.pop(nodeid)
        count = f"[{self.finished}/{self.session.testscollected}]"
        self.write(f"{count} {outcome} {without_group(nodeid)} ({seconds:.0f} s)")
