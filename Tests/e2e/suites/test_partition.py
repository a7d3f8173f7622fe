"""Repeats the provider's tests in a partition.

With HSMCLUSTER_TEST_PARTITION set, the fixtures of all three kinds of tests put the application into a partition of
that name. Tests that create their own partitions, such as those in `partitions` and `keys`, are left out.
"""

import sys

import pytest

VARIABLES = {"HSMCLUSTER_TEST_PARTITION": "work"}
END_TO_END = [
    "failover/test_node_health.py",
    "pkcs11/test_differential.py",
    "protection/test_key_protection.py",
    "routing",
    "vendors/test_hsm_differences.py",
]
SCENARIOS = [
    "ClientTests",
    "CMSTests",
    "RemoteApplicationTests",
    "UnlikeEndpointTests/endpointsOfThreeMakers",
    "CertificateTests/theAuthorityIsChangedWhileApplicationsWork",
]


@pytest.mark.short
@pytest.mark.basic
@pytest.mark.unit
@pytest.mark.limit(600)
def test_unit_tests_in_a_partition(swift_tests):
    swift_tests(r"PKCS11ProviderTests\.ProviderTests/", silence=240, **VARIABLES)


@pytest.mark.long
@pytest.mark.limit(3600)
@pytest.mark.needs("client", "token")
def test_scenarios_in_a_partition(swift_tests, programs):
    """Includes all of Tests/clients."""
    passed = swift_tests(rf"ClusterTests\..*/(?:{'|'.join(SCENARIOS)})", 540, HSMCLUSTER_BIN=programs, **VARIABLES)
    assert [name for name in SCENARIOS if not any(name in test for test in passed)] == [], "renamed or skipped"


@pytest.mark.long
@pytest.mark.limit(3600)
@pytest.mark.needs("routing", "token")
def test_end_to_end_in_a_partition(script, programs, base_port):
    command = [
        sys.executable,
        "-B",
        "-m",
        "pytest",
        "-v",
        "-m",
        "short",
        f"--bin={programs}",
        f"--base-port={base_port}",
    ]
    variables = [f"{name}={value}" for name, value in VARIABLES.items()]
    script("env", *variables, *command, *(f"Tests/e2e/{part}" for part in END_TO_END))
