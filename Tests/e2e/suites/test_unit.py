"""The Swift unit tests: all test targets but ClusterTests."""

import pytest

pytestmark = [pytest.mark.short, pytest.mark.basic, pytest.mark.unit]

# Targets that wait for threads, processes or sockets. Each group has its own process: the tests that only compute all
# start at once, and would delay these until their timeouts expire.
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
]


@pytest.mark.limit(1200)
def test_computing(swift_tests):
    swift_tests(rf"(?!(?:{'|'.join(['ClusterTests', *WAITING])})\.)", silence=480)


@pytest.mark.limit(600)
@pytest.mark.parametrize("targets", WAITING)
def test_waiting(swift_tests, targets):
    swift_tests(rf"(?:{targets})\.", silence=240)
