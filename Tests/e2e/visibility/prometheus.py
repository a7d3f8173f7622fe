"""Evaluates the shipped alert rules on the metrics of a running cluster.

The rules wait for up to an hour. So each node is scraped before and after some work, and promtool is given an hour in
which every minute repeats that: gauges keep their last value, and counters keep their increase.
"""

import re
import time
from contextlib import closing

import yaml

from e2e.support.commands import REPOSITORY, run

RULES = REPOSITORY / "cluster/monitoring/alerts.yml"
MINUTES = 65


def scrape(cluster, node, **options):
    """The values by series, or None if the node does not respond."""
    try:
        with closing(cluster.connect(node=node, **options)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
    except OSError:
        return None
    pairs = (line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
    return {series: float(value) for series, value in pairs}


def firing(cluster, work=lambda: None):
    """The names of the alerts that fire, without their prefix."""
    used = set(re.findall(r"\w+", RULES.read_text()))
    before = {node: scrape(cluster, node) or {} for node in cluster.nodes}
    work()
    inputs = []
    for node in cluster.nodes:
        after = scrape(cluster, node)
        for series, value in ((after or {}) | {"up": int(after is not None)}).items():
            name, _, labels = series.removesuffix("}").partition("{")
            if name in used:
                values = extended(name, before[node].get(series, 0), value)
                inputs.append({"series": f'{name}{{job="hsmcluster",instance="{node}",{labels}}}', "values": values})
    query = {"expr": 'ALERTS{alertstate="firing"}', "eval_time": f"{MINUTES}m", "exp_samples": []}
    tests = [{"interval": "1m", "input_series": inputs, "promql_expr_test": [query]}]
    text = yaml.dump({"rule_files": [str(RULES)], "tests": tests}, Dumper=yaml.CSafeDumper)
    file = cluster.write("alerts-test.yml", text)
    result = run("promtool", "test", "rules", file, ok=None)
    names = set(re.findall(r'alertname=\\?"HSMCluster(\w+)', result.text))
    assert names or "SUCCESS" in result.text, result.text
    return names


def extended(name, before, after):
    if after == float("inf"):
        return " ".join(["+Inf"] * (MINUTES + 1))
    # The clock of promtool starts at 0.
    start = after - time.time() if name.endswith("_timestamp_seconds") else after
    step = max(after - before, 0) if name.endswith(("_total", "_count", "_bucket")) else 0
    return f"{start:.0f}+{step:.0f}x{MINUTES}"
