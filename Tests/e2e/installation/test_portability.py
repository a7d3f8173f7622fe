"""The packaged files run on the C and C++ runtimes of RHEL 9."""

import shutil

import pytest

from e2e.support.commands import REPOSITORY, run

pytestmark = [pytest.mark.usefixtures("package"), pytest.mark.needs("portability")]

FILES = ["hsmclusterd", "hsmtokend", "hsmcluster", "hsmcluster-bench", "libhsmcluster-pkcs11.so"]


@pytest.mark.short
def test_symbol_versions(programs):
    check = REPOSITORY / "cluster/link/check-symbols"
    run(check, *(programs / name for name in FILES))
    assert "needs GLIBC_2.3" in run(check, run("cc", "-print-file-name=libstdc++.so.6").stdout.strip(), ok=False).text


@pytest.mark.short
def test_three_programs_share_one_file(programs, tmp_path):
    for number, name in enumerate(["hsmclusterd", "hsmcluster", "hsmcluster-bench"]):
        assert (programs / name).samefile(programs / "hsmclusterd")
        (link := tmp_path / str(number)).symlink_to(programs / name)
        assert f"USAGE: {name} " in run(link, "--help").stdout


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba")
def test_a_cluster_runs_on_glibc_2_34(programs, new_cluster, tmp_path):
    conda, copies = tmp_path / "conda", tmp_path / "bin"
    # Debian's builds of the other libraries need a newer glibc themselves.
    packages = ["sysroot_linux-64=2.34", "libstdcxx-ng=11", "libgcc-ng=11", "expat<2.5"]
    run("micromamba", "create", "--yes", "--prefix", conda, "--channel", "conda-forge", *packages)
    run("micromamba", "create", "--yes", "--prefix", tmp_path / "crypt", "--channel", "conda-forge", "libxcrypt1")
    sysroot = conda / "x86_64-conda-linux-gnu/sysroot/lib64"
    search = f"{sysroot}:{conda}/lib:{tmp_path}/crypt/lib:/usr/lib/x86_64-linux-gnu"
    copies.mkdir()
    for name in FILES:
        copy = shutil.copy(programs / name, copies)
        if not name.endswith(".so"):
            run("patchelf", "--set-interpreter", sysroot / "ld-linux-x86-64.so.2", copy)
            run("patchelf", "--force-rpath", "--set-rpath", search, copy)
    run(copies / "hsmcluster-bench", "--help")
    cluster = new_cluster(programs=copies, nodes=1)
    derive = ["derive", "--key", "CMS MK 4099", "--data", "00" * 16, "--pin-file", cluster.pin_file()]
    done = cluster.cli(*derive, LD_DEBUG="libs")
    assert f"calling init: {sysroot}/libc.so.6" in done.stderr
    assert done.stdout == cluster.run(programs / "hsmcluster", *derive).stdout
