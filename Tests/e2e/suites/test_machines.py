"""The package and the procedures of docs/operate, on machines with systemd in their own network namespaces."""

from pathlib import Path

import pytest

pytestmark = [pytest.mark.long, pytest.mark.root]


@pytest.mark.limit(5400)
@pytest.mark.parametrize("debian", [12, 13])
def test_package_on_machines(script, programs, previous_package, pytestconfig, debian):
    package = pytestconfig.option.package
    source = ["--package", Path(package).resolve()] if package else ["--bin", programs]
    script("Tests/machines", *source, "--previous", previous_package, "--debian", debian, "--yes")
