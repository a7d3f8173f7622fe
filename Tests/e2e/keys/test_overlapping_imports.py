"""The cluster accepts a master key once, also if two imports of it overlap."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.support.session import check_value

pytestmark = pytest.mark.short


def import_each_twice(cluster, rounds):
    def run(component):
        options = "--type=aes256", "--component", component, "--check-value", check_value(value), "--yes"
        return cluster.cli("master-keys", "import", *options, ok=None)

    for number in range(rounds):
        value = bytes(range(number, number + 32))
        component = cluster.write(f"component-{number}", f"{value.hex()}\n{check_value(value)}\n")
        component.chmod(0o600)
        with ThreadPoolExecutor() as pool:
            accepted, rejected = sorted(pool.map(run, [component] * 2), key=lambda done: done.returncode)
        assert accepted.returncode == 0 != rejected.returncode, accepted.text + rejected.text
        assert "this key" in rejected.text
        keys = [key for key in cluster.json("master-keys", "list") if key.get("kcv") == check_value(value)]
        assert [key["active"] for key in keys] == [True]


@pytest.mark.cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
def test_overlapping_imports_into_distant_hsms(cluster):
    for name in cluster.endpoints:
        cluster.order(name, "distance 10")
    import_each_twice(cluster, 2)


def with_passphrase(cluster, configuration):
    configuration["softwareStore"] = {"passphrase": {"file": str(cluster.write("passphrase", "x" * 32))}}


@pytest.mark.cluster(nodes=1, key=False, change=with_passphrase)
def test_overlapping_imports_into_the_software_key_store(cluster):
    cluster.json("key-stores", "add", "System Keystore", "--software")
    import_each_twice(cluster, 8)
