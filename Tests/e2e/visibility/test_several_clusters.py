"""Every alert rule and dashboard panel keeps the clusters in one Prometheus apart."""

import json
import re

import pytest
import yaml

from e2e.support.commands import run
from e2e.visibility.prometheus import RULES

pytestmark = [pytest.mark.short, pytest.mark.needs("prometheus")]

LABELS = ["job", "cluster", "namespace", "env", "environment"]
ALERTS = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
PANELS = json.loads(RULES.with_name("dashboard.json").read_text())["panels"]
QUERIES = [target for panel in PANELS for target in panel["targets"]]
AGGREGATION = r"\b(?:sum|min|max|avg|count|group|stddev|stdvar|topk|bottomk|quantile|count_values)"
# These cross clusters on purpose, and the scenarios below cover them.
EXCEPTIONS = [
    "or on () absent(hsmcluster_is_leader)",
    "unless on (instance) hsmcluster_is_leader",
    "max without (cluster) (hsmcluster_info)",
]
JOB = {"job": "hsmcluster"}
OUTAGE = ["KeysUnusable", "NoLeader", "OneEndpointLeft", "EndpointOut", "KeyCreationBlocked"]


def selector(labels):
    return "{" + ",".join(f'{name}="{value}"' for name, value in labels.items()) + "}"


def nodes(name, labels, healthy=True, values="{}+0x15", up=None):
    """The series of two nodes at different sites. `values` formats each value as a series of promtool."""
    found = []
    for node in (1, 2):
        target = labels | {"instance": f"{name}-{node}", "site": node}
        answer = {"answer": "yes" if healthy else "no"}
        metrics = [
            ("info", {"exported_cluster" if "cluster" in labels else "cluster": name, "node": node}, 1),
            ("is_leader", {}, healthy and node == 1),
            ("has_quorum", {}, healthy),
            *(("availability", answer | {"question": question}, 1) for question in ("use_keys", "create_keys")),
            *(("endpoint_in_service", {"endpoint": endpoint}, healthy) for endpoint in ("hsm-a", "hsm-b")),
        ]
        found.append({"series": "up" + selector(target), "values": up or values.format(1)})
        for metric, own, value in metrics:
            found.append(
                {"series": f"hsmcluster_{metric}{selector(own | target)}", "values": values.format(int(value))}
            )
    return found


def query(expression, samples):
    expected = [{"labels": selector(labels), "value": value} for labels, value in samples]
    return {"expr": expression, "eval_time": "12m", "exp_samples": expected}


def firing(names, labels):
    """Exactly these alerts fire, and only for the cluster with these labels."""
    expression = f'group by (alertname, {", ".join(LABELS)}) (ALERTS{{alertstate="firing"}})'
    return query(expression, [(labels | {"alertname": f"HSMCluster{name}"}, 1) for name in names])


@pytest.fixture
def check(tmp_path):
    def evaluate(series, *queries, **more):
        tests = [{"interval": "1m", "input_series": series, "promql_expr_test": list(queries)} | more]
        (tmp_path / "test.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
        run("promtool", "test", "rules", tmp_path / "test.yml")

    return evaluate


def test_no_expression_mixes_clusters():
    for expression in (one["expr"] for one in ALERTS + QUERIES):
        text = re.sub("|".join(map(re.escape, EXCEPTIONS)), "", expression)
        assert not re.search(rf'(?:{AGGREGATION}|absent\w*|scalar)\s*\(|job="', text), expression
        for keyword, names in re.findall(r"\b(by|on|without|ignoring)\s*\(([^)]*)\)", text):
            wanted = set(LABELS) if keyword in ("by", "on") else set()
            assert set(re.findall(r"\w+", names)) & set(LABELS) == wanted, expression


def test_every_summary_and_legend_names_the_cluster():
    for text in [rule["annotations"]["summary"] for rule in ALERTS] + [one["legendFormat"] for one in QUERIES]:
        assert set(re.findall(r"\w+", " ".join(re.findall(r"{{.*?}}", text)))) >= set(LABELS), text


@pytest.mark.parametrize("label", LABELS)
def test_healthy_cluster_hides_no_outage(check, label):
    own, staging = JOB | {label: "production"}, nodes("staging", JOB | {label: "staging"})
    check(staging + nodes("production", own), firing([], own))
    rule = next(rule for rule in ALERTS if rule["alert"] == "HSMClusterNoLeader")
    texts = rule["annotations"] | {"summary": f"The cluster has no leader ({' '.join(own.values())})"}
    page = {"exp_labels": own | rule["labels"], "exp_annotations": texts}
    check(
        staging + nodes("production", own, healthy=False),
        firing(OUTAGE, own),
        alert_rule_test=[{"alertname": rule["alert"], "eval_time": "12m", "exp_alerts": [page]}],
    )
    check(staging + nodes("production", own, values="{} stale", up="1 0+0x15"), firing(["NoLeader", "NodeDown"], own))
    check(staging + nodes("production", own, values="{} stale"), firing(["NoLeader"], own))


def test_cluster_that_never_responded_pages(check):
    own = {"job": "hsmcluster-production"}
    series = nodes("staging", JOB) + nodes("production", own, values="_", up="0+0x15")
    check(series, firing(["NoLeader", "NodeDown"], own))


def test_single_cluster_needs_no_label(check):
    check([*nodes("only", JOB), {"series": 'up{job="web",instance="web"}', "values": "0+0x15"}], firing([], JOB))
    check(nodes("only", JOB, healthy=False), firing(OUTAGE, JOB))
    check(nodes("only", JOB, values="_", up="0+0x15"), firing(["NoLeader", "NodeDown"], JOB))
    check([], firing(["NoLeader"], {}))


def test_adding_a_label_does_not_page(check):
    series = nodes("only", JOB, values="{} stale") + nodes("only", JOB | {"cluster": "new"}, values="_ {}+0x15")
    check(series, firing([], JOB))


def test_indistinguishable_clusters_are_reported(check):
    check(nodes("one", JOB | {"tier": 1}) + nodes("two", JOB | {"tier": 2}), firing(["TargetsMixed"], JOB))


@pytest.mark.parametrize("label", LABELS)
def test_panels_show_each_cluster(check, label):
    production, staging = JOB | {label: "production"}, JOB | {label: "staging"}
    panels = {panel["title"]: panel["targets"][0]["expr"] for panel in PANELS}
    check(
        nodes("production", production, healthy=False) + nodes("staging", staging),
        query(panels["Leader"], [(staging | {"node": 1}, 1)]),
        query(panels["Nodes up"], [(production, 2), (staging, 2)]),
        query(panels["Endpoints in service"], [(production, 0), (staging, 2)]),
    )


def test_every_panel_query_is_valid(check):
    check([], *(query(one["expr"].replace("$__rate_interval", "5m"), []) for one in QUERIES))
