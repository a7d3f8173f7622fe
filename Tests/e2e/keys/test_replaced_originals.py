"""Adoption and `keys move` identify keys and certificates by their values, not by label and CKA_ID."""

import os
import re
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding

from e2e.support.commands import eventually, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, P256, check_value, outcome, software_encrypt


def add_partitions(cluster):
    return {name: cluster.json("partitions", "create", name) for name in ("retired", "web")}


pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(shared=True, nodes=1, endpoints=["hsm-a", "hsm-b"], prepare=add_partitions),
]

PAIRS = {
    "ECDSA": ("EC_KEY_PAIR_GEN", {"EC_PARAMS": P256}),
    "EDDSA": ("EC_EDWARDS_KEY_PAIR_GEN", {"EC_PARAMS": bytes.fromhex("06032b6570")}),
    "RSA_PKCS": ("RSA_PKCS_KEY_PAIR_GEN", {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}),
}
CERTIFICATE = {"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": 0, "SUBJECT": b"0\0"}


def destroy(token, label, **template):
    for handle in token.find(label, **template):
        token("C_DestroyObject", handle)


def put_secret(cluster, label, value=None, **template):
    """Creates or replaces a key on hsm-a, and returns its value."""
    value = value or os.urandom(32)
    defaults = AES | {"ID": b"\1", "SENSITIVE": True, "EXTRACTABLE": True, "DERIVE": True}
    with cluster.direct("hsm-a") as token:
        destroy(token, label)
        token.create(label, VALUE=value, **defaults | template)
    return value


def generate_pair(session, label, kind, identifier, **private):
    mechanism, public = PAIRS[kind]
    common = {"TOKEN": True, "LABEL": label.encode(), "ID": identifier}
    templates = common | public | {"VERIFY": True}, common | private | {"SIGN": True, "SENSITIVE": True}
    half, _ = session("C_GenerateKeyPair", Mechanism(mechanism), *templates, Words(), Words())
    if kind == "RSA_PKCS":
        return rsa.RSAPublicNumbers(65537, int.from_bytes(session.get(half, "MODULUS"), "big")).public_key()
    point = session.get(half, "EC_POINT")
    if kind == "EDDSA":
        return ed25519.Ed25519PublicKey.from_public_bytes(point[-32:])
    return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point[-65:])


def certify(session, label, key, identifier):
    name, now = x509.Name.from_rfc4514_string("CN=test"), datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key, x509.random_serial_number(), now, now)
    value = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(Encoding.DER)
    session.create(label, ID=identifier, VALUE=value, **CERTIFICATE)
    return value


def adopt(cluster, label, *options, ok=True):
    """The errors by object type."""
    results = cluster.json("keys", "adopt", label, "--endpoint", "hsm-a", "--allow-single-replica", *options, ok=ok)
    assert all(one["object"]["adopted"] != ("error" in one) for one in results), results
    return {one["object"]["type"]: one["error"] for one in results if "error" in one}


def follow(cluster, error):
    """Runs the command that an error recommends."""
    return cluster.json(*re.search(r"'hsmcluster (.*?)'", error)[1].replace("PARTITION", "retired").split(), "--yes")


def assert_serves(cluster, label, value):
    with cluster.application() as session:
        eventually(lambda: [session.encrypt(key) for key in session.find(label)], [software_encrypt(value)])


def assert_original(cluster, label, value):
    with cluster.direct("hsm-a") as token:
        assert [token.encrypt(key) for key in token.find(label)] == [software_encrypt(value)]
    assert cluster.endpoint("hsm-a")["inService"]


@pytest.mark.parametrize("extractable", [True, False])
def test_replaced_secret_key(cluster, extractable):
    label = f"database-{extractable}"
    old = put_secret(cluster, label, EXTRACTABLE=extractable)
    adopt(cluster, label)
    adopt(cluster, label)
    number = cluster.json("keys", "show", label)["id"]
    new = put_secret(cluster, label, EXTRACTABLE=extractable)
    assert f"differs from object {number}" in cluster.cli("keys", "adopt", "--endpoint", "hsm-a").stdout
    error = adopt(cluster, label, "--allow-same-name", ok=False)["secret-key"]
    assert_serves(cluster, label, old)
    follow(cluster, error)
    # The application could be using that partition.
    assert "partition retired" in adopt(cluster, label, ok=False)["secret-key"]
    adopt(cluster, label, "--allow-same-name")
    adopt(cluster, label)
    assert_serves(cluster, label, new)
    assert_original(cluster, label, new)
    cluster.json("keys", "move", label, "--partition", "default", "--to", "web")
    cluster.json("keys", "move", number, "--to", "default")
    assert_serves(cluster, label, old)


@pytest.mark.parametrize("kind", PAIRS)
def test_replaced_pair_and_renewed_certificate(cluster, kind):
    def replace():
        with cluster.direct("hsm-a") as token:
            destroy(token, kind)
            key = generate_pair(token, kind, kind, b"\2", EXTRACTABLE=kind != "ECDSA")
            certify(token, kind, key, b"\2")
        return key

    replace()
    adopt(cluster, kind)
    key = replace()
    errors = adopt(cluster, kind, ok=False)
    assert sorted(errors) == ["certificate", "private-key", "public-key"]
    assert sorted(one["kind"] for one in follow(cluster, errors["private-key"])) == sorted(errors)
    adopt(cluster, kind, "--allow-same-name")
    with cluster.direct("hsm-a") as token:
        destroy(token, kind, CLASS="CKO_CERTIFICATE")
        renewed = certify(token, kind, key, b"\2")
    errors = adopt(cluster, kind, ok=False)
    assert list(errors) == ["certificate"]
    follow(cluster, errors["certificate"])
    adopt(cluster, kind, "--allow-same-name")
    with cluster.application() as session:
        eventually(
            lambda: [session.get(one, "VALUE") for one in session.find(kind, CLASS="CKO_CERTIFICATE")], [renewed]
        )
        signature = session.use("Sign", kind, session.key(kind, CLASS="CKO_PRIVATE_KEY"))
    with cluster.direct("hsm-a") as token:
        token.verify(kind, token.key(kind, CLASS="CKO_PUBLIC_KEY"), signature)


def test_only_a_revoked_value_stays_out(cluster):
    old = put_secret(cluster, "leaked")
    adopt(cluster, "leaked")
    cluster.json("keys", "destroy", "leaked", "--yes")
    adopt(cluster, "leaked")
    assert_serves(cluster, "leaked", old)
    number = cluster.json("keys", "show", "leaked")["id"]
    cluster.json("keys", "compromise", number, "--yes")
    for command in ("destroy", "purge"):
        cluster.json("keys", command, number, "--yes")
        assert "compromised" in adopt(cluster, "leaked", ok=False)["secret-key"]
    new = put_secret(cluster, "leaked")
    adopt(cluster, "leaked")
    assert_serves(cluster, "leaked", new)
    assert_original(cluster, "leaked", new)


def test_lost_replica_is_not_copied_from_another_key(cluster):
    old = put_secret(cluster, "fixed", EXTRACTABLE=False)
    adopt(cluster, "fixed")
    replica = f"HSMCluster key {cluster.json('keys', 'show', 'fixed')['id']}"
    new = put_secret(cluster, "fixed", EXTRACTABLE=False)
    with cluster.direct("hsm-a") as token:
        token("C_DestroyObject", token.key(replica))
    wait_for("the repair", lambda: re.search("copying .*fixed.* to hsm-a failed", cluster.read("node-1/log")))
    with cluster.direct("hsm-a") as token:
        assert not token.find(replica)
    with cluster.application() as session:
        assert "OK" not in [outcome(session.encrypt, key) for key in session.find("fixed")]
    assert_original(cluster, "fixed", new)
    put_secret(cluster, "fixed", old, EXTRACTABLE=False)
    wait_for("the replica", lambda: cluster.json("keys", "show", "fixed")["replicas"][0]["verified"])
    assert_serves(cluster, "fixed", old)


def test_replaced_master_key(cluster):
    def adoption(label, value, endpoint="hsm-a"):
        return "master-keys", "adopt", label, "--endpoint", endpoint, "--check-value", check_value(value), "--yes"

    label, unused, replica = "CMS MK 4200", "CMS MK 4201", "HSMCluster key MK 4200"
    old = put_secret(cluster, label)
    cluster.json(*adoption(label, old))
    for identifier in (b"\2", b"\1"):
        new = put_secret(cluster, label, ID=identifier)
        for command in (adoption(label, old), (*adoption(label, old), "--use", "encrypt"), adoption(label, new)):
            text = cluster.cli(*command, ok=False).text
            assert check_value(old) in text and check_value(new) in text and "unused master key label" in text
    wait_for("the conflict", lambda: cluster.status()["recovery"]["labelConflicts"])

    # A repair through the other HSM must not put the new key in the place of a lost replica.
    with cluster.direct("hsm-a") as token:
        token("C_DestroyObject", token.key(replica))
    cluster.json(*adoption(label, old, "hsm-b"), "--use", "encrypt")

    def repaired():
        with cluster.direct("hsm-a") as token:
            return {token.encrypt(key) for key in token.find(replica)}

    assert wait_for("the replica", repaired) == {software_encrypt(old)}
    assert_original(cluster, label, new)
    with cluster.direct("hsm-a") as token:
        token("C_SetAttributeValue", token.key(label), {"LABEL": unused.encode()})
    cluster.json(*adoption(unused, new))
    assert_serves(cluster, label, old)
    assert_serves(cluster, unused, new)


def test_move_leaves_certificates_of_other_keys(cluster):
    def move(label):
        return sorted(one["label"] for one in cluster.json("keys", "move", label, "--to", "web"))

    with cluster.application() as session:
        for name in ("a", "b", "c"):
            key = generate_pair(session, name, "ECDSA", b"\3")
            certify(session, f"{name}-first", key, b"\3")
            certify(session, f"{name}-renewed", key, b"\3")
        # The public keys of these are unknown.
        for label in ("a", "unreadable"):
            session.create(label, ID=b"\3", VALUE=b"0\0", **CERTIFICATE)
    assert move("a") == ["a", "a", "a-first", "a-renewed"]
    assert move("b-first") == ["b", "b-first", "b-renewed"]
