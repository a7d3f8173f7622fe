"""Requests that are repeated with the same Idempotency-Key."""

import uuid

import pytest


@pytest.mark.short
def test_a_repeated_generation_with_other_uses_is_a_conflict(cluster):
    headers = {"Idempotency-Key": str(uuid.uuid4())}

    def generate(node, *uses):
        return cluster.call("/v1/master-keys", {"algorithm": "aes256", "use": uses}, node=node, headers=headers)

    status, first = generate(1, "derive", "sign")
    assert status == 201, first
    status, problem = generate(2, "derive")
    assert (status, problem.get("code")) == (409, "request-id-conflict"), problem
    status, again = generate(3, "sign", "derive")
    assert (status, again["label"]) == (201, first["label"])
    assert len(cluster.json("masterkey", "list")) == 2
