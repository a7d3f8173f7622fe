"""Tests/ClusterTests: the Swift tests on real processes. They choose free ports above 10200."""

import itertools
import re

import pytest

from e2e.suites.patterns import pattern_for

# Suites and functions.
BASIC = [
    "ChaosHistoryTests",
    "everyStepOfTheWayToUpdatedCardsSurvivesTheLossOfTheLeaderAndAnHSM",
    "upPrintsALeaderAndAKeyOnThreeEndpoints",
    "killedLeaderIsReplacedAndTheNextLabelIsTheNextNumber",
    "restartOfAllNodesLosesNothing",
    "aNodeWithDamagedFilesIsRepairedAndCountsAgain",
    "aNodeThatLostItsDatabasesRejoins",
    "missingReplicaIsRepairedWhenTheEndpointReturns",
    "killedTokenHostIsReplacedWithoutAnyoneNoticing",
    "wrongPINIsTriedOnceAndNeverAgain",
    "noSecretShowsInLogsOrCommandLines",
    "anApprovalOutlivesTheLeaderThatWasAsked",
    "theCommandLineWorksFromAMachineWithoutTokenHosts",
    "aForeignClientWorksWithKeysInTheCluster",
    "aTPMIsRefusedForMasterKeysInOneSentenceAndSignsForApplications",
]
BASIC_PATTERN = rf"ClusterTests\.(?:.*/)?(?:{'|'.join(BASIC)})[/(]"
# Continuous integration has time for these suites besides the basic tests. All others run before a release.
SHORT = ["BadInputTests", "CMSTests", "RemoteApplicationTests"]
SHORT_PATTERN = rf"ClusterTests\..*/(?:{'|'.join(SHORT)})/"
CLIENTS_PATTERN = r"ClusterTests\..*/furtherClientsWorkWithKeysInTheCluster\("
# Above the time limit in ClusterScenarios.swift, which fails only the test that hangs.
SILENCE = 540
# More shards balance the workers better, but each one starts its own shared cluster.
BASIC_SHARDS, SHORT_SHARDS, OTHER_SHARDS = 3, 1, 8


@pytest.fixture
def run_shard(swift_tests, programs, functions):
    """Divides the matching functions into nearly equal shards of whole suites, and runs one of them.

    Returns the functions of the shard that were skipped.
    """

    def run_shard(pattern, shard, shards):
        matching, selected = [name for name in functions if re.match(pattern, name)], []
        for _, suite in itertools.groupby(matching, key=lambda name: name.rpartition("/")[0]):
            names = list(suite)
            if matching.index(names[0]) * shards // len(matching) == shard:
                selected += names
        assert selected, "the shard is empty; use fewer shards"
        passed = swift_tests(pattern_for(selected), SILENCE, HSMCLUSTER_BIN=programs)
        return [name for name in selected if not any(name in test for test in passed)]

    return run_shard


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.limit(1800)
@pytest.mark.needs("token", "tpm")
@pytest.mark.parametrize("shard", range(BASIC_SHARDS))
def test_basic_scenarios(run_shard, functions, pytestconfig, shard):
    assert [name for name in BASIC if not any(name in test for test in functions)] == [], "renamed"
    skipped = run_shard(BASIC_PATTERN, shard, BASIC_SHARDS)
    assert skipped == [] or pytestconfig.option.swift_filter


@pytest.mark.short
@pytest.mark.limit(2400)
@pytest.mark.parametrize("shard", range(SHORT_SHARDS))
def test_short_scenarios(run_shard, functions, shard):
    assert [name for name in SHORT if not any(f"/{name}/" in test for test in functions)] == [], "renamed"
    run_shard(f"(?!{BASIC_PATTERN}){SHORT_PATTERN}", shard, SHORT_SHARDS)


@pytest.mark.long
@pytest.mark.limit(2400)
@pytest.mark.needs("client", "load_balancer", "token", "tpm")
@pytest.mark.parametrize("shard", range(OTHER_SHARDS))
def test_other_scenarios(run_shard, shard):
    run_shard(rf"(?!{BASIC_PATTERN}|{SHORT_PATTERN}|{CLIENTS_PATTERN})ClusterTests\.", shard, OTHER_SHARDS)


@pytest.mark.long
@pytest.mark.limit(1800)
@pytest.mark.needs("client")
def test_further_clients(swift_tests, programs):
    swift_tests(CLIENTS_PATTERN, SILENCE, HSMCLUSTER_BIN=programs)
