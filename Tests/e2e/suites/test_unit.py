"""The Swift unit tests: all test targets but ClusterTests."""

import pytest

pytestmark = [pytest.mark.short, pytest.mark.basic]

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


@pytest.mark.unit
@pytest.mark.limit(2400)
def test_computing(swift_tests):
    others = "|".join(["ClusterTests", "SimulationTests", *WAITING])
    swift_tests(rf"(?!(?:{others})\.)", silence=1200, low_priority=True)


@pytest.mark.limit(3600)
def test_simulation(swift_tests):
    swift_tests(r"SimulationTests\.", silence=2400, low_priority=True)


@pytest.mark.unit
@pytest.mark.limit(600)
@pytest.mark.parametrize("targets", WAITING)
def test_waiting(swift_tests, targets):
    swift_tests(rf"(?:{targets})\.", silence=240)
