"""Tries every operation as every kind of user on every interface, and compares the result with the documentation."""

import pytest

from e2e.support.cluster import Cluster
from e2e.support.commands import REPOSITORY
from e2e.support.cryptoki import Words
from e2e.support.session import BLOCK, Session, outcome

PAGE = REPOSITORY / "docs/reference/key-access.md"
ROLES = ["user", "use-only", "observer"]
ACCOUNT_ROLES = ["administrator", "custodian", "auditor", "front-end", "help-desk"]
USES = dict.fromkeys(["SIGN", "VERIFY", "ENCRYPT", "EXTRACTABLE"], True)
DENIALS = {
    "USER_NOT_LOGGED_IN",
    "KEY_HANDLE_INVALID",
    "OBJECT_HANDLE_INVALID",
    "KEY_FUNCTION_NOT_PERMITTED",
    "ACTION_PROHIBITED",
}


def allowed(action, *arguments):
    code = outcome(action, *arguments)
    assert code in {"OK", *DENIALS}, "neither success nor a denial"
    return code == "OK"


def operations(session, key, data, signature):
    """Handles are the same in all slots, so a user of another partition tries the real ones."""
    return {
        "Find": bool(session.find("target")),
        "Verify": allowed(session.verify, "AES_CMAC", key, signature),
        "Sign": allowed(session.use, "Sign", "AES_CMAC", key),
        "Read data": allowed(session.get, data, "VALUE"),
        "Export": allowed(lambda: session.wrap(session.aes(TOKEN=False, WRAP=True), key)),
        "Copy": allowed(session, "C_CopyObject", key, {"LABEL": b"copy"}, Words()),
        "Change": allowed(session, "C_SetAttributeValue", key, {"ID": b"new"}),
        "Destroy": allowed(session, "C_DestroyObject", key),
    }


def pkcs11_rows(cluster, slots, owner, local):
    """The owner's `user` comes last, because it destroys the key."""
    rows = {}
    with cluster.module(local=local) as module:
        session = Session(module, slots[owner], f"{owner}-user")
        key, data = session.aes("target", **USES), session.create("note", CLASS="CKO_DATA", VALUE=b"secret")
        signature = session.use("Sign", "AES_CMAC", key)
    (other,) = set(slots) - {owner}
    callers = [(owner, None)] + [(name, role) for name in (other, owner) for role in reversed(ROLES)]
    for name, role in callers:
        with cluster.module(local=local) as module:
            if name != owner:
                assert Session(module, slots[owner]).login(f"{name}-{role}") == "CKR_PIN_INCORRECT"
            session = Session(module, slots[name], role and f"{name}-{role}")
            row = operations(session, key, data, signature)
            if name == owner:
                assert allowed(session.aes) == row["Destroy"]
            rows["same" if name == owner else "other", role or "no login"] = row
    return dict(reversed(rows.items()))


def api_row(cluster, role):
    cluster.call("/v1/accounts", {"name": role, "roles": [role]})
    token = cluster.call(f"/v1/accounts/{role}/tokens", {})[1]["token"]
    number = cluster.call("/v1/keys", {"label": role, "type": "aes256", "partition": "table"})[1]["id"]
    signing = {"mechanism": "AES_CMAC", "data": BLOCK.hex()}
    requests = {
        "List": ("/v1/keys", None),
        "Show": (f"/v1/keys/{number}", None),
        "Sign, slot 1": ("/v1/keys/sign", signing | {"key": "api"}),
        "Sign, other slot": ("/v1/keys/sign", signing | {"key": role}),
        "Generate": ("/v1/keys", {"label": "generated", "type": "aes256", "partition": "table"}),
        "Move": ("/v1/keys/move", {"ids": [number], "to": "default"}),
        "Destroy": (f"/v1/keys/{number}/destroy", {}),
        "Change users": ("/v1/users/table-user/enable", {}),
    }
    statuses = {name: cluster.call(*request, token=token)[0] for name, request in requests.items()}
    assert set(statuses.values()) - {200, 201, 403, 404} == set()
    return {name: status < 300 for name, status in statuses.items()}


def markdown(headings, rows):
    headings = [*headings, *next(iter(rows.values()))]
    lines = [headings] + [[*names, *("yes" if cell else "no" for cell in row.values())] for names, row in rows.items()]
    lines = [f"| {' | '.join(line)} |" for line in lines]
    return "\n".join([lines[0], "|---" * len(headings) + "|", *lines[1:]])


@pytest.mark.short
@pytest.mark.cluster(prepare=Cluster.settle)
def test_access_matches_the_documented_table(cluster):
    slots = {"default": 1, "table": cluster.json("partitions", "create", "table", "--allow-export")["slot"]}
    cluster.json("partitions", "change", "default", "--allow-export", "true")
    cluster.json("keys", "generate", "api", "--type", "aes256")
    for name in slots:
        for role in ROLES:
            cluster.add_user(f"{name}-{role}", "--partition", name, "--role", role)
    tables = [markdown(["Role"], {(role,): api_row(cluster, role) for role in ACCOUNT_ROLES})]
    for owner in slots:
        for local in (True, False):
            tables.append(markdown(["Partition", "Role"], pkcs11_rows(cluster, slots, owner, local)))
    cluster.json("partitions", "change", "default", "--allow-export", "false")
    for table in tables:
        assert f"\n{table}\n" in PAGE.read_text(), f"{PAGE.name} does not have this table:\n{table}"
