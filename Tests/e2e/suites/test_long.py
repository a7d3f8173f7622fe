"""The long suites. Each function is a part of Tests/release, and each script has its own --help."""

import os
import time

import pytest

# The durations depend on options, so a hang is detected by missing output instead of a time limit.
pytestmark = [pytest.mark.long, pytest.mark.limit(None)]


@pytest.fixture
def seed():
    """Differs from run to run, because earlier seeds have passed."""
    return int(time.time() / 60)


@pytest.mark.limit(3600)
def test_upgrade(swift_tests, programs, previous_sources, previous_programs):
    previous = {"HSMCLUSTER_RELEASE": previous_sources, "HSMCLUSTER_RELEASE_BIN": previous_programs}
    swift_tests(r"ClusterTests\..*UpgradeTests", silence=600, HSMCLUSTER_BIN=programs, **previous)


@pytest.mark.exclusive
def test_ratios(script, programs):
    script("benchmarks/check", "--bin", programs, "--provider", programs / "libhsmcluster-pkcs11.so", silence=1200)


@pytest.mark.standalone
def test_provider(script):
    script("cluster/provider/build")


# A round takes about five seconds.
@pytest.mark.parametrize("engine", ["builtin", "etcd"])
@pytest.mark.needs("control_plane")
def test_chaos(script, programs, swift_program, pytestconfig, seed, engine):
    rounds, rounds_per_hour = {"builtin": (60, 360), "etcd": (20, 60)}[engine]
    if hours := pytestconfig.option.hours:
        rounds = hours * rounds_per_hour
    options = ["--rounds", rounds, "--seed", seed, "--control-plane", engine, "--test-program", swift_program]
    script("env", f"HSMCLUSTER_BIN={programs}", "Tests/chaos", *options)


@pytest.mark.xdist_group("simulator")
@pytest.mark.standalone
def test_seeds(script, pytestconfig, seed):
    # Within 400 seeds, every fault must have occurred while each other one was active.
    script("Tests/simulate", "--seeds", 3000 if pytestconfig.option.full else 1000, "--coverage", 400)
    # A seed takes about 250 ms of CPU time.
    per_core = 6000 * hours if (hours := pytestconfig.option.hours) else 1000
    script("Tests/simulate", "--seeds", per_core * len(os.sched_getaffinity(0)), "--seed", seed * 1000)


@pytest.mark.xdist_group("simulator")
@pytest.mark.standalone
def test_bugs(script, pytestconfig):
    script("Tests/planted-bugs", "--check")
    # This run only measures: it rewrites the table, and does not fail if a bug is not found.
    if pytestconfig.option.full:
        script("Tests/planted-bugs", silence=1200)


def test_links(script, swift_program, pytestconfig):
    links = 100_000 if pytestconfig.option.full else 20_000
    script("Tests/soak", "--links", links, "--test-program", swift_program, silence=links // 40)


@pytest.mark.standalone
def test_decoders(script, pytestconfig):
    script("Tests/Fuzzing/run", "--seconds", 300 if pytestconfig.option.full else 20)
