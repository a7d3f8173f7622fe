"""Tries every rule of key_rules.py in every key state with every role, and requires a rule for every operation."""

import itertools
from types import SimpleNamespace

import pytest

from e2e.partitions import key_rules as rules
from e2e.support.cluster import Cluster
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, Session, outcome

USES = dict.fromkeys(["ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE"], True)
TRANSITIONS = {
    "active": "activate",
    "suspended": "suspend",
    "deactivated": "deactivate",
    "compromised": "compromise",
    "destroyed": "destroy",
}
# Any other error would pass for a denial although the test is broken.
DENIALS = {
    "USER_NOT_LOGGED_IN",
    "KEY_HANDLE_INVALID",
    "OBJECT_HANDLE_INVALID",
    "WRAPPING_KEY_HANDLE_INVALID",
    "UNWRAPPING_KEY_HANDLE_INVALID",
    "KEY_FUNCTION_NOT_PERMITTED",
    "KEY_INDIGESTIBLE",
    "KEY_UNEXTRACTABLE",
    "ACTION_PROHIBITED",
    "TOKEN_WRITE_PROTECTED",
}
KEY_ERRORS = {"key-state", "key-unknown", "master-key-unknown", "foreign-key-unknown"}


def words(*texts):
    return {word for text in texts for word in text.split()}


@pytest.mark.short
@pytest.mark.unit
def test_every_operation_has_a_rule():
    declared = {
        *rules.cases("OperationWire/OperationRequest.swift", "DataFunction"),
        *rules.cases("OperationWire/OperationRequest.swift", "Operation"),
        *rules.cases("ClusterModel/ApplicationObject.swift", "ObjectRequest"),
    }
    tried = words(*(call.declarations for call in rules.CALLS.values()))
    assert declared == tried | words(*rules.CALLS_WITHOUT_RULE.values())
    tried = {*rules.APPLICATION_KEY_REQUESTS, *rules.MASTER_KEY_REQUESTS, *rules.CARD_REQUESTS}
    assert rules.api_operations() == tried | words(*rules.REQUESTS_WITHOUT_RULE.values())
    assert set(rules.STATES) == rules.ALWAYS == set(TRANSITIONS)
    assert set(rules.USER_ROLES) == rules.EVERYONE


def require(cluster, path, body=None, **options):
    status, answer = cluster.call(path, body, **options)
    assert status < 300, answer
    return answer


def enter(cluster, label, state):
    require(cluster, "/v1/key-states", {"key": label, "action": TRANSITIONS[state], "force": True})


def samples(session, label):
    secret = session.key(label)
    return SimpleNamespace(
        label=label,
        secret=secret,
        mac=session.use("Sign", "AES_CMAC", secret),
        wrapped=session.wrap(secret, session.aes(TOKEN=False, EXTRACTABLE=True)),
    )


def application_key(session, label):
    session.create(label, **AES, **USES, VALUE=rules.VALUE, EXTRACTABLE=True)
    return samples(session, label)


def master_keys(session):
    """One for each state. The last one is the current master key, and stays active."""
    labels = {state: f"CMS MK {number}" for number, state in enumerate(reversed(rules.STATES), 5000)}
    for label in labels.values():
        session.aes(label, **USES)
    return {state: samples(session, label) for state, label in labels.items()}


def rsa_key(session, label):
    common = {"TOKEN": True, "LABEL": label.encode()}
    public = common | {"MODULUS_BITS": 1024, "PUBLIC_EXPONENT": b"\1\0\1"}
    private = common | {"SIGN": True, "SIGN_RECOVER": True}
    return session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words())[1]


def call_mismatches(session, role, keys, is_master):
    for (name, call), (state, key) in itertools.product(rules.CALLS.items(), keys.items()):
        states = call.master_states if is_master else call.states
        if states is None:
            continue
        # A failed call must not leave an operation open for the next one.
        own = session.another()
        code = outcome(call.attempt, own, key)
        own("C_CloseSession")
        # SoftHSM has no C_SignRecover, so its error shows that the call was let through.
        allowed = {"OK", "FUNCTION_NOT_SUPPORTED"} if name == "sign with recovery" else {"OK"}
        if code not in (allowed if role in call.roles and state in states else DENIALS):
            yield f"{name} with the {state} key {key.label} as {role}: {code}"


@pytest.mark.cluster(nodes=1, prepare=Cluster.settle)
@pytest.mark.parametrize(
    "local",
    [pytest.param(False, marks=pytest.mark.short, id="tls"), pytest.param(True, marks=pytest.mark.long, id="local")],
)
def test_pkcs11_calls_obey_the_rules(cluster, local):
    cluster.json("partitions", "change", "default", "--allow-export", "true")
    for role in rules.USER_ROLES:
        cluster.add_user(role, "--partition", "default", "--role", role)
    other = cluster.add_partition("other")
    with cluster.module(local=local) as module:
        session = Session(module, 1, "user")
        masters = master_keys(session)
        keys = {state: application_key(session, state) for state in rules.STATES}
        for state, key in keys.items():
            key.private = rsa_key(session, f"rsa {state}")
    for state in set(rules.STATES) - {"active"}:
        for label in (state, f"rsa {state}", masters[state].label):
            enter(cluster, label, state)
    mismatches = []
    # `user` comes last, because it destroys the keys.
    for slot, role in [(1, None), (other, "other"), *((1, role) for role in reversed(rules.USER_ROLES))]:
        with cluster.module(local=local) as module:
            session = Session(module, slot, role)
            mismatches += call_mismatches(session, role, masters, is_master=True)
            mismatches += call_mismatches(session, role, keys, is_master=False)
    assert not mismatches, "\n".join(mismatches)


def request_mismatches(cluster, tokens, requests, state, subject):
    """`subject` returns what a role's request names."""
    for (name, request), (role, token) in itertools.product(requests.items(), tokens.items()):
        status, answer = cluster.call(*request.make(subject(role)), token=token)
        if role not in request.roles:
            is_right = status == 403
        elif state in request.states:
            is_right = status < 300
        else:
            is_right = status >= 400 and (answer["code"] in KEY_ERRORS or "object of a cluster" in answer["detail"])
        if not is_right:
            yield f"{name} with a key that is {state} as {role}: {status} {answer}"


def prepare_cards(cluster, serials):
    """A new card, one that waits for its new key, and one that has it."""

    def register(steps):
        serial = f"{next(serials):08X}"
        require(cluster, "/v1/credentials", {"type": "staff", "key": "factory", "credentials": [{"serial": serial}]})
        path, attempt = f"/v1/credentials/staff/{serial}", None
        if steps:
            require(cluster, f"{path}/update", {})
        for step in range(steps):
            attempt = require(cluster, f"{path}/challenges", {"challenge": "00" * 8})["attempt"]
            require(cluster, f"{path}/outcomes", {"attempt": attempt, "accepted": True})
            if step < steps - 1:
                require(cluster, f"{path}/keys", {"attempt": attempt})
        return path, attempt

    authenticated, attempt = register(1)
    return SimpleNamespace(new=register(0)[0], authenticated=authenticated, attempt=attempt, updated=register(2)[0])


@pytest.mark.short
@pytest.mark.cluster(nodes=1, prepare=Cluster.settle)
def test_api_requests_obey_the_rules(cluster):
    tokens = {}
    for role in rules.ACCOUNT_ROLES:
        require(cluster, "/v1/accounts", {"name": role, "roles": [role]})
        tokens[role] = require(cluster, f"/v1/accounts/{role}/tokens", {})["token"]
    cluster.json("partitions", "create", "other")
    with cluster.application() as session:
        masters = master_keys(session)
        keys = {state: application_key(session, state) for state in rules.STATES}
    mismatches = []
    for state, key in keys.items():
        key.number = cluster.json("keys", "show", state)["id"]
        enter(cluster, state, state)
        enter(cluster, masters[state].label, state)
        for requests, named in [(rules.APPLICATION_KEY_REQUESTS, key), (rules.MASTER_KEY_REQUESTS, masters[state])]:
            mismatches += request_mismatches(cluster, tokens, requests, state, lambda _, named=named: named)

    require(cluster, "/v1/credential-types", {"name": "staff", "family": "minidriver"})
    serials = itertools.count(0x0A000000)
    # An unanswered challenge counts against a card's tries, so each permitted role has its own cards.
    cards = {(state, side): prepare_cards(cluster, serials) for state in rules.EXISTING for side in (True, False)}
    for state in rules.EXISTING:
        enter(cluster, masters["active"].label, state)
        mismatches += request_mismatches(
            cluster, tokens, rules.CARD_REQUESTS, state, lambda role, state=state: cards[state, role == "front-end"]
        )
    assert not mismatches, "\n".join(mismatches)
