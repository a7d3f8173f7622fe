"""The package and the procedures of docs/operate, on machines with systemd in their own network namespaces."""

import pytest

pytestmark = [pytest.mark.short, pytest.mark.stream(3), pytest.mark.root]


@pytest.mark.limit(1800)
def test_package_on_machines(script, programs, pytestconfig):
    package = pytestconfig.option.package
    script("Tests/machines", *(["--package", package.resolve()] if package else ["--bin", programs]), "--yes")
