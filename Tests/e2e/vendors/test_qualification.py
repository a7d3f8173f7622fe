"""`endpoints qualify` runs the code that serves real keys, predicts what works, and leaves nothing behind."""

import json
from concurrent.futures import ThreadPoolExecutor
from signal import SIGKILL

import pytest

from e2e.support.commands import wait_for
from e2e.vendors.cms import connect, direct

TWO = {"hsm-a": "", "hsm-b": ""}
CAPABILITIES = ("generate", "import", "export")


def qualify(cluster, *arguments, types=(), ok=True):
    chosen = [f"--key-type={name}" for name in types]
    (report,) = json.loads(cluster.cli("endpoints", "qualify", *arguments, *chosen, "--output=json", ok=ok).stdout)
    return report


def lacks(report):
    return {entry["name"]: [name for name in CAPABILITIES if not entry[name]] for entry in report["keyTypes"]}


def trial_keys(cluster, name):
    with direct(cluster, name) as token:
        return token.find("HSMCluster trial key")


def without_last_endpoint(_, configuration):
    configuration["endpoints"].pop()


@pytest.mark.short
@pytest.mark.cluster(vendors=TWO, nodes=1)
def test_report_names_refusals_faults_and_crashes(cluster, tmp_path):
    cluster.order("hsm-b", "vendor no-p521", "vendor no-des-encrypt", "vendor no-digest-verify")
    file = tmp_path / "report.json"
    report = qualify(cluster, "hsm-b", "--report", file, types=("master-aes256", "des-ede3", "p256", "p521"))
    assert lacks(report) == {"master-aes256": [], "des-ede3": [], "p256": [], "p521": list(CAPABILITIES)}
    uses = {entry["name"]: entry["refusedUses"] for entry in report["keyTypes"]}
    assert uses["p256"] == [{"mechanism": "CKM_ECDSA", "function": "verify"}]
    assert {use["function"] for use in uses["des-ede3"]} == {"encrypt"}
    (published,) = json.loads(file.read_text())
    trials = published["hsm"]["trials"]
    assert not [step for step in report["steps"] if step["name"].startswith("exchange")]
    failed = {(trial["function"], trial["returnValue"]) for trial in trials if not trial["passed"]}
    assert {(function, "CKR_CURVE_NOT_SUPPORTED") for function in ("C_GenerateKeyPair", "C_UnwrapKey")} <= failed
    passed = {trial["name"] for trial in trials if trial["passed"]}
    assert {"sign the audit log", "restore (sign): proof", "combine components", "diversify"} <= passed
    for secret in (cluster.pin_file("hsm-b").read_text(), "hsm-b", str(cluster.folder)):
        assert secret not in file.read_text(), "the report identifies the token"
    assert "master-aes256" in cluster.cli("endpoints", "qualify", "--key-type=p1", ok=False).stderr

    cluster.order("hsm-b", "C_Decrypt corrupt")
    assert "another proof" in json.dumps(qualify(cluster, "hsm-b", types=["aes128"], ok=False)["steps"])

    for function, text in ("C_Sign", "does not match the public key"), ("C_WrapKey", "wrapped a test key wrongly"):
        cluster.order("hsm-b", f"{function} corrupt")
        report = qualify(cluster, "hsm-b", types=["p256"], ok=False)
        assert any(step["outcome"] == "failed" and text in step["detail"] for step in report["steps"])
    assert "import an exported key (sign)" in {
        trial["name"] for trial in report["hsm"]["trials"] if not trial["passed"]
    }

    # Only the trials of a key type verify, and they have stored a key by then.
    cluster.order("hsm-a", "C_Verify crash")
    steps = json.dumps(qualify(cluster, "hsm-a", types=["p384"], ok=False)["steps"])
    assert "C_VerifyInit with CKM_ECDSA" in steps and "crashed the module" in steps
    assert [trial_keys(cluster, name) for name in TWO] == [[], []]


@pytest.mark.long
@pytest.mark.cluster(vendors={"hsm-a": "", "hsm-b": "no-p521"}, nodes=2)
def test_check_renews_the_record_and_no_route_hides_a_crash(cluster):
    qualify(cluster, "hsm-b", types=["p521"])
    generation = ("keys", "generate", "curve", "--type=p521")
    assert "hsm-b" in cluster.cli(*generation, ok=False).stderr
    cluster.rules["hsm-b"] = ""
    cluster.order("hsm-b")
    cluster.json("endpoints", "check", "hsm-b")
    cluster.json(*generation)
    cluster.order("hsm-b", "C_CopyObject crash")
    assert "C_CopyObject has crashed" in json.dumps(qualify(cluster, "hsm-b", types=["p256"], ok=False)["steps"])
    cluster.order("hsm-b")
    wait_for("the removal of the keys", lambda: not trial_keys(cluster, "hsm-b"))
    cluster.order("hsm-a", "C_DeriveKey crash")
    assert "C_DeriveKey with" in json.dumps(qualify(cluster, "hsm-a", types=["p256"], ok=False)["steps"])


@pytest.mark.long
@pytest.mark.cluster(vendors=TWO, nodes=1)
def test_keys_of_a_killed_node_are_removed_when_it_returns(cluster):
    cluster.order("hsm-a", "C_Verify freeze")
    with ThreadPoolExecutor() as pool:
        pool.submit(cluster.cli, "endpoints", "qualify", "hsm-a", "--key-type=p256", "--timeout=5", ok=None)
        wait_for("a stored key", lambda: trial_keys(cluster, "hsm-a"))
        cluster.interrupt(SIGKILL, cluster.processes(1))
    assert trial_keys(cluster, "hsm-a")
    cluster.order("hsm-a")
    cluster.script("start", "node", 1)
    wait_for("the removal of the keys", lambda: not trial_keys(cluster, "hsm-a"))


@pytest.mark.long
@pytest.mark.cluster(vendors=TWO, nodes=1)
def test_report_names_a_call_that_does_not_return(cluster):
    cluster.order("hsm-a", "C_Verify hang")
    report = qualify(cluster, "hsm-a", types=["p256"], ok=False)
    (trial,) = [trial for trial in report["hsm"]["trials"] if trial.get("function") == "C_Verify"]
    assert (trial["keyType"], trial["error"]) == ("p256", "C_Verify did not return")
    assert not trial_keys(cluster, "hsm-a")


@pytest.mark.long
@pytest.mark.limit(900)
@pytest.mark.cluster(vendors=TWO | {"hsm-c": "primus-import-only"}, nodes=1, change=without_last_endpoint)
def test_distant_import_only_hsm_before_it_is_added(cluster):
    cluster.create_token("hsm-c")
    cluster.order("hsm-c", "distance 200")
    report = qualify(cluster, *cluster.definition("hsm-c", "hsm-c"), types=["rsa2048"])
    assert lacks(report) == {"rsa2048": ["export"]}
    assert any(trial["name"] == "adopt (sign): proof" and trial["passed"] for trial in report["hsm"]["trials"])
    with direct(cluster, "hsm-c") as token:
        assert token.module.find(token.handle) == [], "objects left behind"


def outcomes(report):
    return {step["name"]: step["outcome"] for step in report["steps"]}


# Together, these calls make the trials of the policy outlast a request, although none of them counts as hung.
SLOW_CALLS = ["C_CopyObject delay=10500 once", "C_GenerateRandom delay=10500 once"]


@pytest.mark.parametrize(
    "rules",
    [
        pytest.param(SLOW_CALLS, id="slow", marks=pytest.mark.short),
        pytest.param(["distance 100"], id="distant", marks=pytest.mark.long),
    ],
)
@pytest.mark.cluster(vendors=TWO | {"hsm-c": ""}, nodes=1, change=without_last_endpoint)
def test_checks_wait_for_trials_that_outlast_a_request(cluster, rules):
    for name in (*TWO, "hsm-c"):
        cluster.order(name, *rules)
    with ThreadPoolExecutor() as pool:
        member = pool.submit(cluster.json, "endpoints", "check", "hsm-a")
        new = pool.submit(
            cluster.json, "endpoints", "add", "new", *cluster.definition("hsm-c", "hsm-c"), "--check-only"
        )
        status, plain = cluster.call("/v1/endpoints/hsm-b/check")
    assert set(outcomes(member.result()[0]).values()) == set(outcomes(new.result()).values()) == {"passed"}
    assert status == 200 and plain["passed"] and "progress" not in plain, "a client that asks only once"


@pytest.mark.long
@pytest.mark.cluster(vendors=TWO, nodes=1)
def test_check_names_a_call_that_does_not_return(cluster):
    cluster.order("hsm-a", "C_CopyObject hang")
    assert "C_CopyObject did not return" in cluster.cli("endpoints", "check", "hsm-a", ok=False).text


@pytest.mark.long
@pytest.mark.parametrize("fault", ["C_WrapKey 0x5", "C_UnwrapKey 0x2"])
@pytest.mark.cluster(vendors=TWO, nodes=1)
def test_passing_fault_during_a_check_is_not_recorded_as_policy(cluster, fault):
    cms = connect(cluster)
    cms.generate("before", ENCRYPT=True)
    assert cluster.cli("endpoints", "check").returncode == 0
    for name in TWO:
        cluster.order(name, fault)
    assert "worked earlier with the same firmware" in " ".join(cluster.cli("endpoints", "check", ok=False).text.split())
    for name in TWO:
        cluster.order(name)
    cms.encrypt(cms.generate("after", ENCRYPT=True))
