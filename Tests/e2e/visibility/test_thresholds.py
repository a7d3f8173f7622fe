"""The alerts for credentials and backups fire on their side of each threshold."""

import pytest
import yaml

from e2e.support.commands import REPOSITORY, run

pytestmark = pytest.mark.needs("prometheus")

DAY = 86400
EXPIRY = 'hsmcluster_credential_expiry_timestamp_seconds{kind="client",name="cms",instance="%d"}'
BACKUP = 'hsmcluster_backup_age_seconds{instance="%d"}'


@pytest.mark.short
@pytest.mark.parametrize(
    ("alert", "series", "nodes", "fires"),
    [
        ("CredentialExpires", EXPIRY, [31 * DAY, 365 * DAY], False),
        ("CredentialExpires", EXPIRY, [29 * DAY, 365 * DAY], True),
        ("BackupOverdue", BACKUP, [DAY, "+Inf"], False),
        ("BackupOverdue", BACKUP, [3 * DAY, "+Inf"], True),
        ("BackupOverdue", BACKUP, ["+Inf", "+Inf"], True),
    ],
)
def test_alert(tmp_path, alert, series, nodes, fires):
    inputs = [{"series": series % node, "values": " ".join([str(value)] * 70)} for node, value in enumerate(nodes)]
    query = {
        "expr": f'count(ALERTS{{alertname="HSMCluster{alert}",alertstate="firing"}})',
        "eval_time": "65m",
        "exp_samples": [{"labels": "{}", "value": 1}] if fires else [],
    }
    tests = [{"interval": "1m", "input_series": inputs, "promql_expr_test": [query]}]
    rules = [str(REPOSITORY / "cluster/monitoring/alerts.yml")]
    (tmp_path / "test.yml").write_text(yaml.safe_dump({"rule_files": rules, "tests": tests}))
    assert "SUCCESS" in run("promtool", "test", "rules", tmp_path / "test.yml").text
