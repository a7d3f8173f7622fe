"""Checks what slow HSMs, paused applications and lost nodes do to calls in progress and to what they hold on HSMs."""

import hashlib
import hmac
import multiprocessing
import queue
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from e2e.support.commands import PATIENCE_SECONDS, send, wait_for
from e2e.support.cryptoki import Buffer, Mechanism, Words, words
from e2e.support.faults import module_rules, together
from e2e.support.session import AES, BLOCK, PASSWORD, SESSION_KEY, Session, outcome, software_encrypt

PARTITION = "cms"
VALUE = bytes(range(32))
PIECE = bytes(range(256)) * 1024
# One piece more than the provider keeps for a replay.
TOO_LONG_TO_REPLAY = 129
KINDS_OF_CALLS = ("encrypt", "search", "change_token", "log_in", "stream")
PSS = words("CKM_SHA384", "CKG_MGF1_SHA384", 48)


def prepare(cluster):
    slot = cluster.add_partition(PARTITION)
    with cluster.module() as module:
        session = Session(module, slot, PARTITION)
        session.create("aes", **AES, ENCRYPT=True, DERIVE=True, VALUE=VALUE)
        session.create("hmac", CLASS="CKO_SECRET_KEY", KEY_TYPE="CKK_GENERIC_SECRET", SIGN=True, VALUE=VALUE)
    return slot


pytestmark = pytest.mark.cluster(shared=True, faults=True, prepare=prepare)


@pytest.fixture
def session(cluster):
    cluster.settle()
    with cluster.module() as module:
        yield Session(module, cluster.prepared, PARTITION)


def token_hosts(cluster, nodes=None):
    return [
        host
        for node in nodes or cluster.nodes
        for host in cluster.json("sessions", "--run-directory", f"node-{node}/run")
    ]


def held(cluster, nodes=None):
    """The HSM sessions, session objects and streams that all token hosts hold for applications."""
    total = Counter()
    for host in token_hosts(cluster, nodes):
        for application in host["applications"]:
            total.update({kind: application[kind] for kind in ("sessions", "objects", "streams")})
    return +total


def software_cbc(data):
    return Cipher(algorithms.AES(VALUE), modes.CBC(BLOCK)).encryptor().update(data)


def derive_and_use(session, master):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, len(BLOCK)))
    key = session("C_DeriveKey", how, master, SESSION_KEY | {"ENCRYPT": True}, Words())
    assert session.encrypt(key) == software_encrypt(software_encrypt(VALUE))
    return key


def encrypt_in_parts(session, key, parts):
    session("C_EncryptInit", Mechanism("AES_CBC", BLOCK), key)
    output = b"".join(session("C_EncryptUpdate", part, Buffer(len(part))) for part in parts)
    assert output + session("C_EncryptFinal", Buffer(16)) == software_cbc(b"".join(parts))


@pytest.mark.short
@pytest.mark.parametrize("local", [False, True], ids=["tls", "local"])
def test_hedged_calls_release_everything(cluster, local):
    cluster.settle()
    slow = [f"{function} delay=600 share=300" for function in ("C_DeriveKey", "C_EncryptInit")]
    with cluster.module(local=local) as module:
        first = Session(module, cluster.prepared, PARTITION)
        master = first.key("aes")

        def work(lasting):
            end = time.monotonic() + 3
            while time.monotonic() < end:
                brief = first.another()
                outcome(derive_and_use, brief, master)
                brief("C_CloseSession")
                outcome(lambda: lasting("C_DestroyObject", derive_and_use(lasting, master)))
                outcome(encrypt_in_parts, lasting, master, [BLOCK])

        def is_reduced_to(*kinds):
            # A request that found no room is sent during a later call.
            outcome(first.encrypt, master)
            return set(held(cluster)) <= set(kinds)

        lasting = [first.another() for _ in range(6)]
        with module_rules(cluster, cluster.routes, slow), ThreadPoolExecutor(len(lasting)) as pool:
            list(pool.map(work, lasting))
        assert held(cluster)["sessions"] > 0
        wait_for("the release of all objects and streams", lambda: is_reduced_to("sessions"))
        for one in lasting:
            one("C_CloseSession")
        wait_for("the release of all sessions", is_reduced_to)


def run_application(cluster, environment, started, stop, results):
    """Repeats each kind of call on its own thread, and reports the return values."""
    with cluster.module(environment) as module:
        first = Session(module, cluster.prepared, PARTITION)
        key, other_slot = first.key("aes"), Session(module, module.slot())

        def encrypt(session):
            assert session.encrypt(key) == software_encrypt(VALUE)

        def search(session):
            assert session.find("aes") == [key]

        def change_token(session):
            session("C_DestroyObject", session.create("paused", CLASS="CKO_DATA", PRIVATE=False, VALUE=BLOCK))

        def log_in(_):
            other_slot("C_Login", "CKU_USER", cluster.pin())
            other_slot("C_Logout")

        def stream(session):
            encrypt_in_parts(session, key, [BLOCK] * 20)

        def repeat(action):
            session, codes = first.another(), set()
            codes.add(outcome(action, session))
            started.release()
            while not stop.value:
                codes.add(outcome(action, session))
            return action.__name__, codes

        with ThreadPoolExecutor(len(KINDS_OF_CALLS)) as pool:
            results.put(dict(pool.map(repeat, [encrypt, search, change_token, log_in, stream])))


@pytest.mark.parametrize(
    ("pauses", "loses_links"),
    [
        # Longer than the deadlines of a call and of a login. A paused machine does not acknowledge TCP segments, so
        # the nodes may drop its connections.
        pytest.param([5.5], True, marks=pytest.mark.short, id="migration"),
        pytest.param([3] * 10, False, marks=pytest.mark.long, id="repeated"),
        # Longer than the deadline of a change, and than an idle link is trusted.
        pytest.param([40], True, marks=pytest.mark.long, id="long"),
    ],
)
def test_a_paused_application_gets_no_error(cluster, pauses, loses_links):
    cluster.settle()
    context = multiprocessing.get_context("fork")
    started, stop, results = context.Semaphore(0), context.RawValue("b", 0), context.Queue()
    children = [
        context.Process(target=run_application, args=(cluster, environment, started, stop, results), daemon=True)
        for environment in (cluster.client("remote"), cluster.client("local", local=True))
    ]
    for child in children:
        child.start()
    try:
        for _ in range(len(children) * len(KINDS_OF_CALLS)):
            assert started.acquire(timeout=PATIENCE_SECONDS)
        for seconds in pauses:
            send(SIGSTOP, [child.pid for child in children])
            resets = [proxy.broken(silent=False) for proxy in cluster.client_proxies.values()]
            with together(resets) if loses_links else nullcontext():
                time.sleep(seconds)
            send(SIGCONT, [child.pid for child in children])
            time.sleep(0.3)
        stop.value = 1
        for _ in children:
            assert results.get(timeout=PATIENCE_SECONDS) == {kind: {"OK"} for kind in KINDS_OF_CALLS}
    finally:
        for child in children:
            child.kill()
            child.join()


@pytest.mark.short
def test_repeated_creation_of_private_data_yields_one_object(cluster, session):
    def create(label):
        return outcome(session.create, label, CLASS="CKO_DATA", TOKEN=True, PRIVATE=True, VALUE=BLOCK)

    def count():
        return sum(
            one.get("label") == "repeated" for one in cluster.json("keys", "list", "--all", "--partition", PARTITION)
        )

    assert create("first") == "OK"
    withheld, proxies = queue.Queue(), cluster.client_proxies.values()
    with ThreadPoolExecutor(1) as pool:
        for proxy in proxies:
            proxy.withheld = withheld
        creation = pool.submit(create, "repeated")
        # Only the responses that were sent before the object existed are delivered.
        while not creation.done():
            batch = [withheld.get() for _ in range(withheld.qsize())]
            if count():
                break
            for sink, data in batch:
                with suppress(OSError):
                    sink.sendall(data)
        with together(proxy.broken(silent=False) for proxy in proxies):
            for proxy in proxies:
                proxy.withheld = None
            assert creation.result() == "DEVICE_ERROR"
    wait_for("the repetition", lambda: create("repeated") == "OK")
    assert count() == 1


def lose_all_streams(cluster):
    hosts = [process for node in cluster.nodes for process in cluster.processes(node, "endpoints/")]
    cluster.interrupt(SIGKILL, hosts)
    wait_for("new token hosts", lambda: all(host["state"] == "serving" for host in token_hosts(cluster)))
    cluster.settle()


def rsa_pair(session, **private):
    public = {"TOKEN": True, "VERIFY": True, "MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}
    private |= {"TOKEN": True, "SIGN": True}
    handles = session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words())
    return *handles, rsa.RSAPublicNumbers(65537, int.from_bytes(session.get(handles[0], "MODULUS"))).public_key()


def begin(session, function, mechanism, *key, pieces):
    """Begins an operation in a new session, which it returns."""
    own = session.another()
    own(f"C_{function}Init", mechanism, *key)
    for _ in range(pieces):
        own(f"C_{function}Update", PIECE)
    return own


def end(session, function):
    session(f"C_{function}Update", PIECE)
    return session(f"C_{function}Final", Buffer(512))


@pytest.mark.short
def test_long_operations_survive_the_loss_of_all_token_hosts(cluster, session):
    pkcs1, count = Mechanism("SHA256_RSA_PKCS"), TOO_LONG_TO_REPLAY
    public, private, reference = rsa_pair(session)
    _, restricted, restricted_reference = rsa_pair(session, ALLOWED_MECHANISMS=words("CKM_SHA256_RSA_PKCS"))
    _, guarded, guarded_reference = rsa_pair(session, ALWAYS_AUTHENTICATE=True)
    secret = session("C_CreateObject", AES | {"VALUE": VALUE, "SENSITIVE": False, "EXTRACTABLE": True}, Words())
    expected = end(begin(session, "Sign", pkcs1, private, pieces=count), "Sign")
    reference.verify(expected, PIECE * (count + 1), padding.PKCS1v15(), hashes.SHA256())

    signing = begin(session, "Sign", pkcs1, private, pieces=count)
    pss = begin(session, "Sign", Mechanism("SHA384_RSA_PKCS_PSS", PSS), private, pieces=count)
    right, wrong = (begin(session, "Verify", pkcs1, public, pieces=count + 1 - missing) for missing in (0, 1))
    authenticated = begin(session, "Sign", pkcs1, guarded, pieces=0)
    authenticated("C_Login", "CKU_CONTEXT_SPECIFIC", f"{PARTITION}:{PASSWORD}".encode())
    authenticated("C_SignUpdate", PIECE * count)
    wait_for("signatures to hold no stream", lambda: not held(cluster)["streams"])
    digest = begin(session, "Digest", Mechanism("SHA512"), pieces=count)
    replayed = begin(session, "Sign", pkcs1, restricted, pieces=8)
    mac = begin(session, "Sign", Mechanism("SHA256_HMAC"), session.key("hmac"), pieces=8)
    with_key = begin(session, "Digest", Mechanism("SHA256"), pieces=8)
    with_key("C_DigestKey", secret)

    lose_all_streams(cluster)

    long, short = PIECE * (count + 1), PIECE * 9
    assert end(signing, "Sign") == expected
    reference.verify(end(pss, "Sign"), long, padding.PSS(padding.MGF1(hashes.SHA384()), 48), hashes.SHA384())
    assert [one.code("C_VerifyFinal", expected) for one in (right, wrong)] == ["CKR_OK", "CKR_SIGNATURE_INVALID"]
    guarded_reference.verify(end(authenticated, "Sign"), long, padding.PKCS1v15(), hashes.SHA256())
    assert end(digest, "Digest") == hashlib.sha512(long).digest()
    restricted_reference.verify(end(replayed, "Sign"), short, padding.PKCS1v15(), hashes.SHA256())
    assert end(mac, "Sign") == hmac.digest(VALUE, short, "sha256")
    assert end(with_key, "Digest") == hashlib.sha256(PIECE * 8 + VALUE + PIECE).digest()


@pytest.mark.short
def test_hashing_in_the_provider_follows_the_mechanism_and_the_key(session):
    _, private, reference = rsa_pair(session)
    for hash_function in (hashes.SHA1, hashes.SHA224, hashes.SHA384, hashes.SHA512, hashes.MD5):
        signing = begin(session, "Sign", Mechanism(f"{hash_function.name.upper()}_RSA_PKCS"), private, pieces=1)
        reference.verify(end(signing, "Sign"), PIECE * 2, padding.PKCS1v15(), hash_function())
    # The parameter names another hash function than the mechanism.
    mismatch = Mechanism("SHA256_RSA_PKCS_PSS", PSS)
    assert outcome(begin, session, "Sign", mismatch, private, pieces=2) != "OK"
    # C_SignInit does not ask an HSM about such a key.
    _, raw_only, _ = rsa_pair(session, ALWAYS_AUTHENTICATE=True, ALLOWED_MECHANISMS=words("CKM_RSA_PKCS"))
    forbidden = begin(session, "Sign", Mechanism("SHA256_RSA_PKCS"), raw_only, pieces=0)
    forbidden("C_Login", "CKU_CONTEXT_SPECIFIC", f"{PARTITION}:{PASSWORD}".encode())
    assert forbidden.code("C_SignUpdate", PIECE * 2) == "CKR_MECHANISM_INVALID"


@pytest.mark.long
def test_a_stopping_node_lets_a_stream_finish(cluster, session):
    mac = begin(session, "Sign", Mechanism("SHA256_HMAC"), session.key("hmac"), pieces=TOO_LONG_TO_REPLAY)
    wait_for("the end of hedged streams", lambda: held(cluster)["streams"] == 1)
    (node,) = [node for node in cluster.nodes if held(cluster, [node])["streams"]]
    mac("C_SignUpdate", BLOCK)
    send(SIGTERM, cluster.processes(node, "node.yaml"))
    for _ in range(30):
        mac("C_SignUpdate", BLOCK)
        time.sleep(0.05)
    assert end(mac, "Sign") == hmac.digest(VALUE, PIECE * TOO_LONG_TO_REPLAY + BLOCK * 31 + PIECE, "sha256")
    wait_for(f"node {node} to stop", lambda: not cluster.processes(node, "node.yaml"))
    cluster.script("start", "node", node)
    cluster.settle()


@pytest.mark.long
@pytest.mark.needs("token")
@pytest.mark.cluster(shared=False, faults=False, prepare=None, hsm="nss", nodes=1, key=False)
def test_a_long_ecdsa_signature_is_hashed_in_the_provider(cluster):
    """SoftHSM has no ECDSA mechanism that hashes."""
    with cluster.application() as session:
        public, private = session.pair("ecdsa", VERIFY=True)
        reference = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), session.get(public, "EC_POINT")[-65:])
        for hash_function in (hashes.SHA256, hashes.SHA512):
            mechanism = Mechanism(f"ECDSA_{hash_function.name.upper()}")
            signing = begin(session, "Sign", mechanism, private, pieces=2)
            wait_for("the signature to hold no stream", lambda: not held(cluster)["streams"])
            signature = end(signing, "Sign")
            encoded = utils.encode_dss_signature(int.from_bytes(signature[:32]), int.from_bytes(signature[32:]))
            reference.verify(encoded, PIECE * 3, ec.ECDSA(hash_function()))
            begin(session, "Verify", mechanism, public, pieces=3)("C_VerifyFinal", signature)
