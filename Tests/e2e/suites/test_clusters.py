"""Tests/ClusterTests: the Swift tests on real processes. They choose free ports above 10200."""

import pytest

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
    "endpointsOfThreeMakersHoldTheSameKeysAndServeForEachOther",
    "aTPMIsRefusedForMasterKeysInOneSentenceAndSignsForApplications",
]
BASIC_PATTERN = rf"ClusterTests\.(?:.*/)?(?:{'|'.join(BASIC)})[/(]"
LONG_PATTERN = r"ClusterTests\..*/furtherClientsWorkWithKeysInTheCluster\("
# Above the time limit in ClusterScenarios.swift, which fails only the test that hangs.
SILENCE = 540


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.limit(1800)
def test_basic_scenarios(swift_tests, programs, pytestconfig):
    passed = swift_tests(BASIC_PATTERN, SILENCE, HSMCLUSTER_BIN=programs)
    if not pytestconfig.option.swift_filter:
        assert [name for name in BASIC if not any(name in test for test in passed)] == [], "renamed or skipped"


@pytest.mark.short
@pytest.mark.limit(3600)
def test_other_scenarios(swift_tests, programs):
    swift_tests(rf"(?!{BASIC_PATTERN}|{LONG_PATTERN})ClusterTests\.", SILENCE, HSMCLUSTER_BIN=programs)


@pytest.mark.long
@pytest.mark.limit(1800)
def test_further_clients(swift_tests, programs):
    swift_tests(LONG_PATTERN, SILENCE, HSMCLUSTER_BIN=programs)
