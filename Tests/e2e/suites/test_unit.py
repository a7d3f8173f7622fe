"""The Swift unit tests: all test targets but ClusterTests."""

import pytest

# These show that the simulator finds faults, not that the product has none.
SENSITIVITY = r"SimulationTests\.(?:CoverageTests|PlantedBugTests/aPlantedBugIsFound)"
FURTHER_SEEDS = r"SimulationTests\.SimulationTests/furtherSeedsPass"

# Targets that wait for threads, processes or sockets. Each group has its own process: the tests that only compute would
# occupy its threads until the timeouts of these expire.
WAITING = [
    "PKCS11Tests|TokenOperationsTests|SoftwareVaultTests",
    "ChildProcessTests|StorageTests|SystemdNotifyTests",
    "RingLinkTests",
    "TokenHostLinkTests|TokenHostTests",
    "ClusterTransportTests",
    "ApplicationGatewayTests",
    "ManagementAPITests",
    "CommandLineTests",
    "PKCS11ProviderTests",
    "CoordinatorTests|ReleasedTests|ScriptTests",
]


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.unit
@pytest.mark.limit(2400)
@pytest.mark.needs("unit")
def test_computing(swift_tests):
    others = "|".join(["ClusterTests", "SimulationTests", *WAITING])
    swift_tests(rf"(?!(?:{others})\.)", silence=1200)


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.limit(3600)
def test_simulation(swift_tests):
    swift_tests(rf"(?!{SENSITIVITY}|{FURTHER_SEEDS})SimulationTests\.", silence=2400)


@pytest.mark.long
@pytest.mark.limit(3600)
def test_further_seeds(swift_tests):
    swift_tests(FURTHER_SEEDS, silence=2400)


@pytest.mark.long
@pytest.mark.limit(3600)
def test_simulator_sensitivity(swift_tests):
    swift_tests(SENSITIVITY, silence=2400)


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.unit
@pytest.mark.limit(1200)
@pytest.mark.parametrize("targets", WAITING)
@pytest.mark.needs("unit")
def test_waiting(swift_tests, targets):
    swift_tests(rf"(?:{targets})\.", silence=240)
