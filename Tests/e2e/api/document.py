"""The OpenAPI document of a running node."""

import json
import re

from e2e.support.proxy import HOST


def localized(cluster, text):
    """Replaces the addresses and files in examples with the cluster's own, so that no other host is contacted."""

    def address(match):
        return f"{HOST}:{cluster.port + int(match[2]) - 7100 + int(match[1])}"

    text = re.sub(r"10\.0\.0\.(\d):(7[123]00)", address, text)
    assert "10.0.0." not in text
    return text.replace('"/etc/', f'"{cluster.folder}/')


def save_document(cluster):
    status, document = cluster.call("/v1/openapi.json", by=None)
    assert status == 200, document
    return cluster.write("openapi.json", localized(cluster, json.dumps(document)))
