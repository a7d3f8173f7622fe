"""Runs the commands of docs/operate/performance.md on a cluster with two partitions."""

import json
import os
import subprocess
from signal import SIGTERM

import pytest

from e2e.support import cache
from e2e.support.cluster import MODULES, NSS_VARIABLES, STACKS
from e2e.support.commands import PATIENCE_SECONDS, wait_for
from e2e.support.cryptoki import SOFTHSM
from e2e.support.session import PASSWORD

LABEL = "<b>a|*b*"
TOKEN_URI = "pkcs11:token=%3Cb%3Ea%7C%2Ab%2A"
HSM_PIN = "12345678"


def prepare(cluster):
    cluster.json("partitions", "create", "web")
    for user, role in (("nginx", "user"), ("signer", "use-only")):
        cluster.add_user(user, "--partition", "web", "--role", role)
        cluster.write(f"{user}.pin", f"{user}:{PASSWORD}\n")
    cluster.write("wrong.pin", "nginx:wrong\n")
    cluster.write("hsm.pin", HSM_PIN)
    cluster.environment |= cluster.create_token("reference")
    cluster.run("softhsm2-util", "--init-token", "--free", "--label", LABEL, "--pin", HSM_PIN, "--so-pin", HSM_PIN)


pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, nodes=1, prepare=prepare), pytest.mark.needs("token")]


@pytest.fixture(autouse=True)
def no_keys_remain(cluster):
    yield
    assert "bench-" not in cluster.cli("keys", "list", "--all").stdout
    assert {path.name for path in (cluster.folder / "reference").rglob("*.object")} == {"token.object"}


def compare(cluster, *options, pin="nginx.pin", token=TOKEN_URI):
    return (
        *(cluster.bin / "hsmcluster-bench", "compare", "--module", SOFTHSM, "--pin-file", "hsm.pin"),
        *(("--token", token) if token else ()),
        *("--cluster-pin-file", pin, "--rounds", "1", "--seconds", "0.2", "--operations", "derive", *options),
    )


def test_compare_finds_the_partition_and_charts_both_sides(cluster):
    done = cluster.run(*compare(cluster, "ecdsa-p256", "--threads", 1, 2, "--output", "json"))
    result = json.loads(done.stdout)
    assert (result["hsm"]["label"], result["cluster"]["label"], result["transports"]) == (LABEL, "web", ["TLS"])
    assert [row["threads"] for row in result["rows"]] == [1, 2, 1, 2]
    assert [entry["operation"] for entry in result["saturation"]] == ["derive", "ecdsa-p256"]
    for side in ("direct", "cluster"):
        assert all(row[side][0]["operations"] for row in result["rows"])
        one, two = (row[side][0]["perSecond"] for row in result["rows"][:2])
        assert result["saturation"][0][side]["reached"] == (one >= 0.9 * two)
    assert "[4/4]" in done.stderr
    page = cluster.read("hsmcluster-benchmark.html")
    assert [page.count(f"<title>{title}<") for title in ("Throughput", "p50 latency", "p99 latency")] == [2, 2, 2]
    assert page.count("<polyline") == 12
    assert "&lt;b&gt;a|*b*" in page
    assert LABEL not in page


def test_compare_runs_a_card_transaction_and_names_the_size_of_the_cluster(cluster):
    result = json.loads(cluster.run(*compare(cluster, "card", "--threads", 2, "--output", "json")).stdout)
    assert (result["cluster"]["nodes"], result["cluster"]["hsms"]) == (1, len(cluster.json("endpoints", "list")))
    assert "nodes" not in result["hsm"]
    assert result["rows"][-1]["operation"] == "card"
    assert all(result["rows"][-1][side][0]["operations"] for side in ("direct", "cluster"))
    assert "cluster HSMs in service" in cluster.read("hsmcluster-benchmark.html")


def test_compare_names_the_transport_that_was_used(cluster):
    both = cluster.client("both", local=True)
    text = cluster.run(*compare(cluster, "--threads", 1, pin=cluster.pin_file()), **both).stdout
    assert "| transport | shared memory |" in text
    assert "not reached with 1 thread" in text
    assert r"\<b\>a\|\*b\*" in text


def test_compare_passes_an_initialization_string_only_to_the_hsm(cluster):
    variable, _, value = cluster.run(STACKS / "nss", "nss", "nss", **NSS_VARIABLES).stdout.partition("=")
    command = compare(cluster, "--module", MODULES["nss"], "--threads", 1, "--output", "json", token="pkcs11:token=nss")
    command = [word if word != "derive" else "aes-cmac" for word in command]
    result = json.loads(cluster.run(*command, **NSS_VARIABLES, **{variable: value.strip()}).stdout)
    assert (result["hsm"]["label"], len(result["rows"]), result["problems"]) == ("nss", 1, [])


def test_errors_name_the_remedy(cluster):
    for command, remedy in (
        (compare(cluster, token=None), "'pkcs11:token=reference'"),
        (compare(cluster, pin="wrong.pin"), "--cluster-pin-file must contain"),
        (compare(cluster, "--cluster-token", "pkcs11:token=other"), "'web'; check --cluster-token"),
        (compare(cluster, pin="signer.pin"), "needs the role 'user'"),
    ):
        assert remedy in cluster.run(*command, ok=False).stderr


def test_an_interrupted_comparison_removes_its_keys(cluster):
    command, environment = compare(cluster, "--seconds", "600"), os.environ | cluster.environment
    with subprocess.Popen(command, cwd=cluster.folder, env=environment, stderr=subprocess.PIPE, text=True) as process:
        assert any(line.startswith("[1/") for line in process.stderr)
        # As when the terminal closes, further output fails.
        process.stderr.close()
        process.terminate()
        assert process.wait(PATIENCE_SECONDS) == 1


def test_a_measurement_ends_only_after_its_login(cluster):
    control, calls = cluster.folder / "login.control", cluster.folder / "login.calls"
    control.write_text("C_Login freeze\n")
    variables = {"FAULTY_MODULE_TARGET": SOFTHSM, "FAULTY_MODULE_CONTROL": control, "FAULTY_MODULE_LOG": calls}
    command = [cluster.bin / "hsmcluster-bench", "drive", "--module", cache.fault_module(), "--operation", "derive"]
    command += ["--token", TOKEN_URI, "--pin-file", "hsm.pin"]
    with subprocess.Popen(command, cwd=cluster.folder, env=os.environ | cluster.environment | variables) as process:
        try:
            wait_for("the login", lambda: calls.exists() and "C_Login" in calls.read_text())
            process.terminate()
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(0.3)
        finally:
            control.write_text("")
        assert process.wait(PATIENCE_SECONDS) == -SIGTERM


def test_custom_loads_find_the_partition(cluster):
    def bench(*arguments):
        options = ("--module", cluster.provider, "--pin-file", "nginx.pin")
        return cluster.run(cluster.bin / "hsmcluster-bench", *arguments, *options).stdout

    bench("make-keys", "--operation", "aes-cmac")
    assert "bench-aes" in cluster.cli("keys", "list", "--all").stdout
    bench("drive", "--operation", "aes-cmac", "--processes", 2, "--seconds", 0.1, "--warm-up", 0, "--warm-up-calls", 5)
    bench("remove-keys")
