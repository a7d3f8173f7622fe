"""Tests who sees a partition's public objects without a login, and that unset attributes are empty."""

import os
import pwd

import pytest

from e2e.support.commands import REPOSITORY, eventually, execute, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import P256, PASSWORD, Session, outcome

# Each node has its own HSM, so a client of one node reaches the others through a relay.
pytestmark = pytest.mark.cluster(shared=True, topology="attached")

CERTIFICATE = {"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": 0, "VALUE": b"0\0"}
NOTE = {"CLASS": "CKO_DATA", "PRIVATE": False}


def without_certificate(cluster):
    path = cluster.folder / "client/account.conf"
    path.write_text(f"run-directory = {cluster.folder}/node-1/run\n")
    return {"HSMCLUSTER_PROVIDER_CONF": str(path)}


def fill(cluster, name):
    """Creates a partition with a key pair, a note and a secret. Returns its slot and a signature."""
    slot = cluster.add_partition(name)
    with cluster.module() as module:
        session = Session(module, slot, name)
        _, private = session.pair("pair", VERIFY=True)
        session.create(f"note-{name}", **NOTE, VALUE=b"for members")
        session.create("secret", CLASS="CKO_DATA", VALUE=b"secret")
        return slot, session.use("Sign", "ECDSA", private)


@pytest.mark.short
@pytest.mark.parametrize("option", ["--certificate", "--local-account"])
def test_members_see_public_objects_for_as_long_as_they_belong(cluster, option):
    name, is_local = option.strip("-"), option == "--local-account"
    own = pwd.getpwuid(os.geteuid()).pw_name if is_local else "application"
    (slot, signature), (other, _) = fill(cluster, name), fill(cluster, f"other-{name}")
    note = f"note-{name}"
    with cluster.module(without_certificate(cluster) if is_local else None) as module:
        session = Session(module, slot)
        assert session.labels() == []
        cluster.json("users", "change", name, option, own)
        assert (session.labels(), Session(module, other).labels()) == ([note, "pair"], [])
        (public,) = session.find("pair")
        assert session.get(session.key(note), "VALUE") == b"for members"
        session.verify("ECDSA", public, signature)
        assert outcome(session.verify, "ECDSA", public, signature[::-1]) == "SIGNATURE_INVALID"
        files = [path for path in (cluster.folder / "node-1/run").iterdir() if path.suffix != ".new"]
        shared = [path for path in files if path.is_file() and path.stat().st_mode & 0o044]
        assert [path.name for path in shared if note.encode() in path.read_bytes()] == []

        assert session.login(name) == "CKR_OK"
        assert session.labels() == [note, "pair", "pair", "secret"]
        assert session.find("pair", CLASS="CKO_PUBLIC_KEY") == [public]
        session("C_Logout")
        cluster.json("keys", "destroy", note, "--partition", name, "--yes")
        cluster.json("keys", "generate", "later", "--partition", name, "--type", "p256")
        assert session.labels() == ["later", "pair"]
        session.verify("ECDSA", public, signature)

        for change, is_member in [
            (["disable", name], False),
            (["enable", name], True),
            (["change", name, option, "somebody-else"], False),
            (["change", name, option, os.geteuid() if is_local else own], True),
            (["change", name, "--partition", "default"], False),
            (["change", name, "--partition", name], True),
            (["remove", name, "--yes"], False),
        ]:
            cluster.json("users", *change)
            assert session.labels() == (["later", "pair"] if is_member else []), change


@pytest.mark.short
def test_a_binding_admits_only_its_clients(cluster):
    slot, _ = fill(cluster, "bound")
    clients = [without_certificate(cluster), cluster.client("member"), cluster.new_client("stranger")]

    def admitted():
        results = []
        for environment in clients:
            with cluster.module(environment) as module:
                session = Session(module, slot)
                results.append((session.labels() != [], session.login("bound")))
        return results

    member, stranger = (True, "CKR_OK"), (False, "CKR_PIN_INCORRECT")
    account = str(os.geteuid())
    assert cluster.json("users", "change", "bound", "--local-account", account)["localAccount"] == account
    assert admitted() == [member, stranger, stranger]
    cluster.json("users", "change", "bound", "--certificate", "application")
    assert admitted() == [member, member, stranger]
    cluster.json("users", "change", "bound", "--local-account", "")
    assert admitted() == [stranger, member, stranger]
    assert cluster.error("users", "change", "bound", "--local-account", "a, b") == "invalid-request"


@pytest.mark.short
@pytest.mark.parametrize("token", [True, False], ids=["token", "session"])
def test_unset_attributes_are_empty(cluster, token):
    name = f"empty-{int(token)}"
    slot = cluster.add_partition(name)
    with cluster.module() as module:
        session = Session(module, slot, name)
        public, private = session.pair("pair") if token else session_pair(session)
        secret = session.aes(TOKEN=token)
        certificate = session.create("", TOKEN=token, **CERTIFICATE, SUBJECT=b"0\0")
        note = session.create("", TOKEN=token, **NOTE)
        session.create("sealed", TOKEN=token, CLASS="CKO_DATA", VALUE=b"secret")
        dates, hashes = ["START_DATE", "END_DATE"], ["HASH_OF_SUBJECT_PUBLIC_KEY", "HASH_OF_ISSUER_PUBLIC_KEY"]
        for handle, names in [
            (public, ["SUBJECT", "PUBLIC_KEY_INFO", *dates]),
            (private, ["SUBJECT", "PUBLIC_KEY_INFO", *dates]),
            (secret, ["LABEL", *dates]),
            (certificate, ["ID", "ISSUER", "SERIAL_NUMBER", "URL", "PUBLIC_KEY_INFO", *dates, *hashes]),
            (note, ["APPLICATION", "OBJECT_ID", "VALUE"]),
        ]:
            for attribute in names:
                assert session.get(handle, attribute) == b"", attribute
                assert handle in module.find(session.handle, **{attribute: b""}), attribute
        assert sorted(module.find(session.handle, SUBJECT=b"")) == sorted([public, private])
        assert module.find(session.handle, CLASS="CKO_DATA", VALUE=b"") == [note]
        for handle, attribute in (secret, "SUBJECT"), (note, "SUBJECT"), (public, "ISSUER"), (certificate, "OBJECT_ID"):
            assert outcome(session.get, handle, attribute) == "ATTRIBUTE_TYPE_INVALID", attribute


def session_pair(session):
    templates = {"EC_PARAMS": P256}, {"SIGN": True}
    return session("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), *templates, Words(), Words())


@pytest.mark.parametrize(
    "client",
    [
        pytest.param("ssh-ca", marks=pytest.mark.short),
        *(pytest.param(name, marks=pytest.mark.long) for name in ("openvpn", "p11tool-export", "openssl-provider")),
    ],
)
@pytest.mark.needs("client")
def test_clients_that_read_before_they_log_in(cluster, client):
    cluster.add_partition(client)
    cluster.json("users", "change", client, "--certificate", "application")
    folder = cluster.folder / client
    folder.mkdir()
    variables = {"MODULE": cluster.provider, "TOKEN": client, "APP_PIN": f"{client}:{PASSWORD}"}
    try:
        execute(
            REPOSITORY / "Tests/clients/run",
            *("--here", "no", client),
            cwd=folder,
            PORT=cluster.port + 199,
            **variables | cluster.client(client),
        )
    finally:
        # The next client must not find this partition's objects.
        cluster.json("users", "disable", client)


@pytest.mark.long
def test_a_revoked_certificate_receives_no_further_objects(cluster):
    slot, _ = fill(cluster, "revoked")
    cluster.json("users", "change", "revoked", "--certificate", "stolen")
    environment = cluster.new_client("stolen")
    with cluster.module(environment) as module:
        session = Session(module, slot)
        assert len(session.find("pair")) == 1
        cluster.cli("certificates", "revoke", "client/stolen.pem")
        cluster.json("keys", "generate", "later", "--partition", "revoked", "--type", "p256")
        assert outcome(session.find, "later") == "DEVICE_ERROR"


# Leaves one HSM in service.
@pytest.mark.long
def test_membership_holds_through_a_relay_and_a_failover(cluster):
    slot, signature = fill(cluster, "far")
    cluster.json(
        "users", "change", "far", "--certificate", "application", "--local-account", pwd.getpwuid(os.geteuid()).pw_name
    )
    stranger, visible = cluster.new_client("outsider", nodes=[1]), ["note-far", "pair"]

    with cluster.module() as module:
        session = Session(module, slot)
        public = session.key("pair")
        cluster.script("kill", "node", 2)
        wait_for("a leader", lambda: cluster.error("keys", "destroy", "secret", "--partition", "far", "--yes") is None)
        assert (session.labels(), session.find("pair")) == (visible, [public])
        session.verify("ECDSA", public, signature)

    cluster.script("kill", "endpoint", cluster.endpoints[0])
    for environment, expected in [
        (cluster.client("relayed", nodes=[1]), visible),
        (without_certificate(cluster), visible),
        (stranger, []),
    ]:
        with cluster.module(environment) as module:
            session = Session(module, slot)
            eventually(lambda session=session: outcome(session.labels), "OK")
            assert session.labels() == expected
