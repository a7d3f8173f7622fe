"""Pieces that an HSM accepts directly also work through the cluster, which merges them in batches and replays."""

import hashlib
import os
from itertools import product

import pytest
from cryptography.hazmat.primitives.ciphers.algorithms import AES as SOFTWARE_AES
from cryptography.hazmat.primitives.cmac import CMAC

from e2e.support.cryptoki import Buffer, Mechanism
from e2e.support.faults import module_rules, reconfigure
from e2e.support.session import AES, Session, outcome, software_encrypt

PARTITION = "pieces"
VALUE = bytes(range(32))
PIECE = 1008
DEADLINE = 8


def prepare(cluster):
    reconfigure(cluster, routing={"hedge": "4s", "deadline": f"{DEADLINE}s"})
    return cluster.add_partition(PARTITION)


pytestmark = pytest.mark.cluster(shared=True, nodes=1, faults=True, prepare=prepare)


@pytest.fixture
def client(cluster):
    cluster.settle()
    with cluster.module() as module:
        session = Session(module, cluster.prepared, PARTITION)
        found = session.find("key")
        uses = {"ENCRYPT": True, "SIGN": True, "VERIFY": True}
        yield session, found[0] if found else session.create("key", **AES, **uses, VALUE=VALUE)


def software_mac(data):
    mac = CMAC(SOFTWARE_AES(VALUE))
    mac.update(data)
    return mac.finalize()


def feed(session, function, data, *output, piece=PIECE):
    return [session(f"C_{function}Update", data[at : at + piece], *output) for at in range(0, len(data), piece)]


def sign(session, key, data, piece=PIECE):
    session("C_SignInit", Mechanism("AES_CMAC"), key)
    feed(session, "Sign", data, piece=piece)
    return session("C_SignFinal", Buffer(16))


def verify(session, key, data, signature):
    session("C_VerifyInit", Mechanism("AES_CMAC"), key)
    feed(session, "Verify", data)
    session("C_VerifyFinal", signature)


@pytest.mark.short
@pytest.mark.parametrize(("limit", "size"), [(PIECE, 3000), (16_384, 20_000), (16_384, 300_000), (200_000, 600_000)])
def test_an_hsm_limits_the_input_of_a_call(cluster, client, limit, size):
    session, data = client[0], os.urandom(size)
    with module_rules(cluster, cluster.routes, [f"input-limit {limit}"]):
        assert sign(*client, data) == software_mac(data)
        assert outcome(verify, *client, data, software_mac(data)) == "OK"
        assert outcome(verify, *client, data, bytes(16)) == "SIGNATURE_INVALID"
        session("C_DigestInit", Mechanism("SHA256"))
        feed(session, "Digest", data)
        assert session("C_DigestFinal", Buffer(32)) == hashlib.sha256(data).digest()
        assert outcome(sign, *client, data, piece=size) == "DATA_LEN_RANGE"


@pytest.mark.short
def test_an_encryption_is_replayed_within_the_limit(cluster, client):
    (session, key), data = client, os.urandom(40 * PIECE)
    with module_rules(cluster, cluster.routes, [f"input-limit {PIECE}"]):
        session("C_EncryptInit", Mechanism("AES_ECB"), key)
        output = feed(session, "Encrypt", data[: 30 * PIECE], Buffer(PIECE))
        with module_rules(cluster, cluster.routes, ["C_EncryptUpdate 0x30 once"]):
            output += feed(session, "Encrypt", data[30 * PIECE :], Buffer(PIECE))
        assert b"".join(output) + session("C_EncryptFinal", Buffer(16)) == software_encrypt(VALUE, data)


@pytest.mark.short
def test_a_limit_is_not_taken_for_a_wrong_master_key_result(cluster):
    label = cluster.json("masterkey", "generate", "--algorithm", "aes256", "--use", "derive,sign", "--yes")["label"]
    cluster.settle()
    with cluster.application() as session:
        key = session.key(label)
        for strict, size in product((1, 2, 3), (20_000, 20_000, 300_000)):
            routes = [route for name in cluster.endpoints[:strict] for route in cluster.routes_to(name)]
            data = os.urandom(size)
            expected = session.use("Sign", "AES_CMAC", key, data)
            with module_rules(cluster, routes, ["input-limit 16384"]):
                assert sign(session, key, data, piece=8000) == expected
    assert all(cluster.endpoint_status(name)["inService"] for name in cluster.endpoints)


@pytest.mark.short
@pytest.mark.parametrize("calls", [1, 400], ids=["gateway", "channel"])
def test_a_slow_upload_is_not_taken_for_silence(cluster, client, calls, monkeypatch):
    (session, key), data = client, os.urandom(400_000)
    for _ in range(calls):
        session.encrypt(key)
    proxy = cluster.client_proxies[1]
    monkeypatch.setattr(proxy, "upload_rate", 250_000)
    assert session.use("Sign", "AES_CMAC", key, data) == software_mac(data)


@pytest.mark.long
@pytest.mark.parametrize("size", [260_000, 300_000], ids=["buffered", "streamed"])
def test_a_batch_would_outlast_the_deadline(cluster, client, size):
    data = os.urandom(size)
    with module_rules(cluster, cluster.routes, [f"input-rate {240_000 // DEADLINE}"]):
        assert sign(*client, data) == software_mac(data)
