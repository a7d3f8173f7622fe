"""The packaged files run on the C and C++ runtimes of RHEL 9."""

import pytest

from e2e.support.commands import REPOSITORY, run

pytestmark = [pytest.mark.stream(3), pytest.mark.usefixtures("package")]

FILES = ["hsmclusterd", "hsmtokend", "hsmcluster", "hsmcluster-bench", "libhsmcluster-pkcs11.so"]


@pytest.mark.short
def test_symbol_versions(programs):
    check = REPOSITORY / "cluster/link/check-symbols"
    run(check, *(programs / name for name in FILES))
    assert "needs GLIBC_2.3" in run(check, run("cc", "-print-file-name=libstdc++.so.6").stdout.strip(), ok=False).text
