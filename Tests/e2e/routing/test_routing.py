"""Checks how applications reach token hosts: costs, relaying, searches, connection limits and lost connections."""

import json
import multiprocessing
import os
import re
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from e2e.routing.costs import assert_within, rounds, switches_per_operation
from e2e.support.commands import PATIENCE_SECONDS, execute, wait_for
from e2e.support.cryptoki import OS_LOCKING, PARTITION, Buffer, Mechanism, Module, Words
from e2e.support.faults import first_node_silent, isolated, powered_off, reconfigure, routes_cut, together
from e2e.support.proxy import HOST
from e2e.support.session import FIRST_KEY, KEY_GENERATION, P256, SESSION_KEY, Session, software_encrypt

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, faults=True), pytest.mark.needs("routing")]


WORKERS = 500


@pytest.fixture(autouse=True)
def settled(cluster):
    cluster.settle()


def without_certificate(cluster):
    environment = cluster.client("local")
    Path(environment["HSMCLUSTER_PROVIDER_CONF"]).write_text(f"run-directory = {cluster.folder}/node-1/run\n")
    return environment


def card_key(session, label=FIRST_KEY):
    (master,) = session.find(label)
    return session.derive(master)


def log_in(cluster, earlier):
    session = earlier.another()
    session("C_Login", "CKU_USER", cluster.pin())
    return session


def new_master_key(cluster, node):
    command = ("masterkey", "generate", "--algorithm", "aes256", "--yes")
    if PARTITION:
        label = os.urandom(8).hex()
        command = ("keys", "generate", label, "--partition", PARTITION, "--type", "aes256", "--use", "derive")
    return wait_for("a master key", lambda: cluster.try_json(*command, node=node))["label"]


def test_a_card_takes_three_round_trips(cluster):
    how, counts, blocks = Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(16), 16)), [], set()
    with rounds(cluster) as delivered, cluster.application(cluster.client("counted")) as session:
        session("C_CloseSession")
        for _ in range(30):
            before = len(delivered)
            session = log_in(cluster, session)
            (master,) = session.find(FIRST_KEY)
            key = session("C_DeriveKey", how, master, SESSION_KEY | {"ENCRYPT": True}, Words())
            session("C_EncryptInit", Mechanism("AES_ECB"), key)
            blocks.add(session("C_Encrypt", bytes(16), Buffer(16)))
            session("C_DestroyObject", key)
            session("C_CloseSession")
            counts.append(len(delivered) - before)
        assert blocks == {software_encrypt(card_key(log_in(cluster, session)), bytes(16))}
    print(f"round trips per card: {counts}")
    # A busy machine can split a round in two, but cannot merge two.
    # A partition's keys can be renamed or destroyed, so each search there asks a node.
    assert min(counts[1:]) == (4 if PARTITION else 3)


def test_a_new_public_key_is_read_without_a_round_trip(cluster):
    counts, templates = [], ({"TOKEN": False, "EC_PARAMS": P256, "VERIFY": True}, {"TOKEN": False, "SIGN": True})
    with rounds(cluster) as delivered, cluster.application(cluster.client("counted")) as session:
        for _ in range(10):
            before = len(delivered)
            public, private = session("C_GenerateKeyPair", Mechanism("EC_KEY_PAIR_GEN"), *templates, Words(), Words())
            point = session.get(public, "EC_POINT")
            counts.append(len(delivered) - before)
        signature = session.use("Sign", "ECDSA", private, bytes(32))
        copy = session.create(
            "copy", TOKEN=False, CLASS="CKO_PUBLIC_KEY", KEY_TYPE="CKK_EC", EC_PARAMS=P256, EC_POINT=point, VERIFY=True
        )
        session.verify("ECDSA", copy, signature, bytes(32))
    assert min(counts[1:]) == 1


def test_an_operation_takes_few_context_switches(cluster):
    # The caller and two workers may block, and with several callers also the one that reads for all.
    assert_within({1: 4, 8: 4}, lambda: {threads: switches_per_operation(cluster, threads) for threads in (1, 8)})


def test_a_node_without_hsms_relays_for_every_interface(cluster):
    diversify = ("diversify", "--master", FIRST_KEY, "--method", "an10922", "--input", "0478", "--node")
    with cluster.application(cluster.client("direct", nodes=[2])) as session:
        expected = card_key(session)
    with routes_cut(cluster, [route for route in cluster.routes if route[0] == 1], silent=False):
        for environment in (cluster.client("one-node", nodes=[1]), without_certificate(cluster)):
            with cluster.application(environment) as session:
                assert card_key(session) == expected
        first, second = (cluster.try_json(*diversify, cluster.url(node)) for node in (1, 2))
        assert first["kcv"] == second["kcv"]
        relayed = {name: {2, 3} for name in cluster.endpoints}
        administrator = ("--cert", cluster.folder / "client/admin.pem", "--key", cluster.folder / "client/admin.key")
        wait_for("readiness to list the relays", lambda: ready_routes(cluster, *administrator) == relayed)
        assert ready_routes(cluster) == {}


def ready_routes(cluster, *options):
    url = cluster.url(1) + "/healthz/ready"
    readiness = json.loads(execute("curl", "--noproxy", "*", "--cacert", cluster.folder / "ca/ca.pem", *options, url))
    return {name: set(nodes) for name, nodes in readiness.get("endpoints", {}).items()}


def test_a_local_application_leaves_its_frozen_node(cluster):
    with cluster.application(cluster.client("beside", local=True)) as session:
        # The search opens the link to the local node, which then looks like a working relay.
        assert session.find("none") == []
        expected = card_key(session)
        with first_node_silent(cluster, None):
            assert card_key(session) == expected


def test_a_search_finds_what_another_node_has_acknowledged(cluster):
    for environment in (cluster.client("one-node", nodes=[1]), without_certificate(cluster)):
        with cluster.application(environment) as session:
            for _ in range(3):
                assert len(card_key(session, new_master_key(cluster, 2))) == 16
    with cluster.application(cluster.client("beside", local=True)) as session, isolated(cluster, [1]):
        assert len(card_key(session, new_master_key(cluster, 2))) == 16


def test_an_unreachable_cluster_is_not_a_missing_key(cluster):
    cuts = [proxy.broken(silent=False) for proxy in cluster.client_proxies.values()]
    with cluster.application(cluster.client("cut")) as session, together(cuts):
        assert session.code("C_FindObjectsInit", {"LABEL": b"CMS MK 9999"}) == "CKR_DEVICE_ERROR"


def test_an_application_that_starts_during_an_outage_waits_for_its_token(cluster):
    with cluster.application() as session:
        slot, expected = session.slot, card_key(session)
    with ExitStack() as outage:
        outage.enter_context(together(proxy.broken(silent=False) for proxy in cluster.client_proxies.values()))
        with cluster.module() as module:
            assert module.call("C_GetTokenInfo", slot, Words(26))[0] == "CKR_TOKEN_NOT_PRESENT"
            session = Session(module, slot)
            outage.close()
            wait_for("a login", lambda: session.login("app", cluster.password) == "CKR_OK")
            assert card_key(session) == expected
            assert module.call("C_GetSlotInfo", 99, Words(14))[0] == "CKR_SLOT_ID_INVALID"


def test_slots_are_opened_after_the_application_has_lost_access_to_its_key(cluster):
    with cluster.application() as session:
        expected = card_key(session)
    key = cluster.folder / "client/application.key"
    with cluster.module() as module, ExitStack() as cleanup:
        cleanup.callback(key.rename(key.with_suffix(".hidden")).rename, key)
        # Slot 1 takes the connections of C_Initialize, so that a partition needs new ones.
        Session(module, 1)
        assert card_key(Session(module, module.slot(), "app", cluster.password)) == expected


def test_a_slow_name_lookup_outlasts_fork_finalize_and_dlclose(cluster):
    library, environment = cluster.folder / "name-service.so", cluster.client("names", nodes=[1, 2])
    execute("cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("name-service.c"))
    file = Path(environment["HSMCLUSTER_PROVIDER_CONF"])
    file.write_text(file.read_text().replace(HOST, "fast.test", 1).replace(HOST, "slow.test"))
    environment |= {"LD_PRELOAD": str(library), "NAME_SERVICE_RELEASE": str(cluster.folder / "release")}
    assert cluster.spawn("e2e.routing.slow_lookup", environment=environment).wait(PATIENCE_SECONDS) == 0


@pytest.mark.long
def test_one_certificate_serves_500_workers_after_the_loss_of_a_node(cluster):
    context = multiprocessing.get_context("fork")
    barrier, busy = context.Barrier(WORKERS + 1), context.Semaphore(4)
    # Without the proxies, which need threads for each connection.
    os.environ["HSMCLUSTER_PROVIDER_CONF"] = str(cluster.folder / "client/provider-remote.conf")
    module = Module(cluster.provider)

    def work():
        try:
            with busy:
                module.require("C_Initialize", OS_LOCKING)
                session = Session(module, module.slot(), "app", cluster.password)
                expected = card_key(session)
            barrier.wait(PATIENCE_SECONDS)
            barrier.wait(PATIENCE_SECONDS)
            with busy:
                assert card_key(session) == expected
            barrier.wait(PATIENCE_SECONDS)
        except Exception:
            if not barrier.broken:
                barrier.abort()
                raise

    workers = [context.Process(target=work, daemon=True) for _ in range(WORKERS)]
    for worker in workers:
        worker.start()
    barrier.wait(PATIENCE_SECONDS)
    with powered_off(cluster, [1]):
        barrier.wait(PATIENCE_SECONDS)
        barrier.wait(PATIENCE_SECONDS)
        for worker in workers:
            worker.join()
    cluster.settle()


def new_session_key(session):
    """Returns a function that encrypts a block with the key."""
    key = session("C_GenerateKey", KEY_GENERATION, SESSION_KEY | {"ENCRYPT": True}, Words())

    def encrypt():
        session("C_EncryptInit", Mechanism("AES_ECB"), key)
        return session("C_Encrypt", bytes(16), Buffer(16))

    return encrypt


def test_a_derived_key_outlives_its_base_key_and_any_hsm(cluster):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(16), 16))
    with cluster.application(cluster.client("derived")) as session:
        for name in cluster.endpoints:
            template = {"TOKEN": True, "VALUE_LEN": 16, "DERIVE": True}
            base = session("C_GenerateKey", KEY_GENERATION, template, Words())
            expected = session.derive(base)
            template = SESSION_KEY | {"SENSITIVE": False, "ENCRYPT": True}
            key = session("C_DeriveKey", how, base, template, Words())
            session("C_DestroyObject", base)
            session("C_SetAttributeValue", key, {"LABEL": b"changed"})
            with routes_cut(cluster, [route for route in cluster.routes if route[1] == name], silent=False):
                session("C_EncryptInit", Mechanism("AES_ECB"), key)
                block = session("C_Encrypt", bytes(16), Buffer(16))
                assert session.get(key, "LABEL") == b"changed"
            assert block == software_encrypt(expected, bytes(16))
            cluster.settle()


def test_a_key_outlives_a_chain_of_base_keys_and_any_hsm(cluster):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(16), 16))
    template = SESSION_KEY | {"SENSITIVE": False, "ENCRYPT": True, "DERIVE": True}
    with cluster.application(cluster.client("chain")) as session:
        for name in cluster.endpoints:
            token_key = {"TOKEN": True, "VALUE_LEN": 16, "DERIVE": True}
            base = session("C_GenerateKey", KEY_GENERATION, token_key, Words())
            expected = software_encrypt(session.derive(base), bytes(16))
            middle = session("C_DeriveKey", how, base, template, Words())
            keys = [session("C_DeriveKey", how, middle, template, Words())]
            session("C_DestroyObject", base)
            keys.append(session("C_DeriveKey", how, middle, template, Words()))
            session("C_DestroyObject", middle)
            with routes_cut(cluster, [route for route in cluster.routes if route[1] == name], silent=False):
                for key in keys:
                    session("C_EncryptInit", Mechanism("AES_ECB"), key)
                    block = session("C_Encrypt", bytes(16), Buffer(16))
                    assert block == software_encrypt(expected, bytes(16))
            cluster.settle()


def test_session_keys_pass_over_an_hsm_that_was_added_later(cluster):
    assert cluster.try_json("endpoints", "remove", "hsm-c", "--yes")
    with cluster.application(cluster.client("older")) as session:
        keys = [(encrypt, encrypt()) for encrypt in (new_session_key(session) for _ in range(8))]
        assert cluster.try_json("endpoints", "enable", "hsm-c")
        cluster.settle()
        for name in ("hsm-a", "hsm-b"):
            with routes_cut(cluster, [route for route in cluster.routes if route[1] == name], silent=False):
                for encrypt, expected in keys:
                    assert encrypt() == expected
                    # Equal HSMs take turns of 100 ms.
                    time.sleep(0.11)
            cluster.settle()


# This test leaves the configuration changed.
def test_a_rejected_client_is_told_which_limit_to_raise(cluster):
    reconfigure(cluster, limits={"connectionsPerClient": 1})
    with cluster.application(cluster.client("limited", nodes=[1])):
        said = execute("sh", "-c", 'pkcs11-tool --module "$0" --list-token-slots 2>&1 || true', cluster.provider)
    assert re.search("connection rejected: node 1 .* raise limits.connectionsPerClient", said), said


def without_session_key_failover(_, configuration):
    configuration["keyProtection"] = {"sessionKeyFailover": False}


# Each token has one token host. Several on one SoftHSM token can corrupt each other's view of it, and the key would be
# lost when one is replaced for that reason.
@pytest.mark.cluster(topology="attached", change=without_session_key_failover)
def test_a_session_key_without_a_wrapped_copy_survives_its_connection(cluster):
    with cluster.application(cluster.client("cut")) as session:
        encrypt = new_session_key(session)
        expected = encrypt()
        with together(proxy.broken(silent=False) for proxy in cluster.client_proxies.values()):
            assert session.code("C_FindObjectsInit", {"LABEL": b"none"}) == "CKR_DEVICE_ERROR"
        assert encrypt() == expected
        for proxy in cluster.client_proxies.values():
            with proxy.broken(silent=False):
                assert encrypt() == expected

        def encrypt_with(key):
            session("C_EncryptInit", Mechanism("AES_ECB"), key)
            return session("C_Encrypt", bytes(16), Buffer(16))

        # The same holds for a key whose base key had no wrapped copy and has been destroyed.
        base = session("C_GenerateKey", KEY_GENERATION, {"VALUE_LEN": 16, "DERIVE": True}, Words())
        how = Mechanism("AES_ECB_ENCRYPT_DATA", (bytes(16), 16))
        key = session("C_DeriveKey", how, base, SESSION_KEY | {"ENCRYPT": True}, Words())
        expected = encrypt_with(key)
        session("C_DestroyObject", base)
        for proxy in cluster.client_proxies.values():
            with proxy.broken(silent=False):
                assert encrypt_with(key) == expected
