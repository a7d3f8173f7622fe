"""Accounts with their own certificates, their approval requests, and what the nodes record about them."""

import uuid
from contextlib import suppress


def add_person(cluster, name, *roles):
    cluster.cli("certificates", "client", name, "--authority", "ca", "--to", f"client/{name}")
    assert cluster.call("/v1/accounts", {"name": name, "roles": roles})[0] == 201


def request_approval(cluster, *arguments, by):
    """Runs a command that must wait for approval, and returns the approval request."""
    request = str(uuid.uuid4())
    done = cluster.cli(*arguments, "--request-id", request, "--output", "json", by=by, ok=False)
    assert "approval-needed" in done.text, done.text
    return approval(cluster, request)


def approval(cluster, request):
    return next(each for each in cluster.json("approvals", "list") if each["id"] == request)


def run_approved(cluster, *arguments, by, approvers):
    request = request_approval(cluster, *arguments, by=by)["id"]
    for name in approvers:
        cluster.cli("approvals", "approve", request, by=name)
    return cluster.json("approvals", "carry-out", request, by=by)


def audit_records(cluster, action):
    """Empty while the cluster is unavailable, so that callers can poll."""
    page = cluster.try_json("audit", "list", "--limit", 1000)
    return [each for each in page["records"] if each["action"] == action] if page else []


def assert_not_stored(cluster, secret):
    for path in cluster.folder.glob("node-*/**/*"):
        with suppress(FileNotFoundError):
            content = path.read_bytes() if path.is_file() else b""
            assert secret not in content and secret.hex().encode() not in content.lower(), path
