"""The pytest plugin that arranges the queue from which the workers of pytest-xdist take groups of tests."""

import collections
import math
import re

import pytest

DEFAULT_LIMIT_SECONDS = 300


def limit_of(item):
    marker = item.get_closest_marker("limit")
    return marker.args[0] if marker else DEFAULT_LIMIT_SECONDS


def without_group(nodeid):
    """pytest-xdist appends the group to the name of a test."""
    return re.sub(r"@[^]@]*$", "", nodeid)


def group_of(item):
    """The tests of a group run on one worker, in their order."""
    if marker := item.get_closest_marker("xdist_group"):
        return marker.args[0]
    # These share the folder in which the previous release is built.
    if "previous_programs" in item.fixturenames:
        return "previous-release"
    # The tests of a file may share a cluster, unless they only start other suites.
    return None if item.path.parent.name == "suites" else item.nodeid.partition("::")[0]


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config, items):
    if not hasattr(config, "workerinput"):
        yield
        return
    for item in items:
        if not item.get_closest_marker("xdist_group") and (group := group_of(item)):
            item.add_marker(pytest.mark.xdist_group(group))
    yield
    groups = collections.defaultdict(list)
    for item in items:
        groups[group_of(item) or item.nodeid].append(item)
    # Long groups start first, so that the workers finish together. Time limits serve as estimates.
    ordered = sorted(groups.values(), key=lambda group: -sum(limit_of(item) or math.inf for item in group))
    items[:] = [item for group in ordered for item in group]
