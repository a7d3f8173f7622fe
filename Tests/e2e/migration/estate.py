"""An application's token with varied objects, and what an unmodified client observes of them."""

import ctypes
import os
import re
import signal
import subprocess
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from types import SimpleNamespace

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.serialization import Encoding

from e2e.support.cluster import MODULES, NSS_VARIABLES, STACKS
from e2e.support.commands import send, wait_for
from e2e.support.cryptoki import HEADER, Buffer, Frame, Mechanism, Module, Pointer, Query, TokenError, Words, words
from e2e.support.session import AES, BLOCK, P256, Session

USES = ("ENCRYPT", "DECRYPT", "SIGN", "VERIFY", "WRAP", "UNWRAP", "DERIVE")
KEY = {"TOKEN": True, "PRIVATE": True, "SENSITIVE": True}
DIGEST = bytes(range(32))
CBC = Mechanism("AES_CBC", BLOCK)
# What a client reads, by class.
OBSERVED = {
    "DATA": ["APPLICATION", "VALUE"],
    "CERTIFICATE": ["ID", "SUBJECT", "ISSUER", "SERIAL_NUMBER", "VALUE"],
    "PUBLIC_KEY": ["ID", "KEY_TYPE", "SUBJECT", "VERIFY"],
    "PRIVATE_KEY": ["ID", "KEY_TYPE", "SUBJECT", "SIGN", "DECRYPT", "SENSITIVE", "EXTRACTABLE"],
    "SECRET_KEY": ["ID", "KEY_TYPE", *USES, "SENSITIVE", "EXTRACTABLE"],
}


def only(*uses):
    return {use: use in uses for use in USES}


class ListedModule(Module):
    """A module that exports no function but C_GetFunctionList, as NSS does."""

    def __init__(self, path):
        super().__init__(path)
        table = self.require("C_GetFunctionList", Words())
        names = re.findall(r"^ +CK_(C_\w+) \1;", HEADER.read_text(), re.M)[:68]
        entries = Frame.read(table + 8, len(names))
        function = ctypes.CFUNCTYPE(ctypes.c_ulong)
        self.loaded = self.library
        self.library = SimpleNamespace(**dict(zip(names, map(function, entries), strict=True)))


@contextmanager
def direct(cluster, name):
    """A logged-in session on a SoftHSM or NSS token, without the cluster."""
    if cluster.settings.hsm == "softhsm":
        with cluster.direct(name) as session:
            yield session
        return
    printed = cluster.run(STACKS / "nss", cluster.folder / name / "nss", name, **NSS_VARIABLES).stdout
    os.environ.update(NSS_VARIABLES)
    module, parameters = ListedModule(MODULES["nss"]), printed.partition("=")[2].strip().encode() + b"\0"
    text = ctypes.cast(ctypes.c_char_p(parameters), ctypes.c_void_p).value
    module.require("C_Initialize", Pointer(words(0, 0, 0, 0, "CKF_OS_LOCKING_OK", text, 0)))
    try:
        session = Session(module, 2)
        session("C_Login", "CKU_USER", cluster.pin(name))
        yield session
    finally:
        module.call("C_Finalize", None)


def secret(session, label, value, identifier=None, **attributes):
    template = AES | KEY | only("ENCRYPT", "DECRYPT") | {"ID": identifier or label.encode(), "VALUE": value}
    return session.create(label, **template | {"EXTRACTABLE": True} | attributes)


def data(session, label, value, private=True):
    return session.create(label, CLASS="CKO_DATA", APPLICATION=b"cms", VALUE=value, PRIVATE=private)


def certificate(session, label, number, **attributes):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string(f"CN={number}")
    value = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now).sign(key, hashes.SHA256())
    names = {"SUBJECT": name.public_bytes(), "ISSUER": name.public_bytes(), "SERIAL_NUMBER": b"\2\1\1"}
    template = {"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": 0, "ID": label.encode(), "PRIVATE": False} | names
    return session.create(label, VALUE=value.public_bytes(Encoding.DER), **template | attributes)


def pair(session, label, is_rsa=False, **private):
    common = {"TOKEN": True, "LABEL": label.encode(), "ID": label.encode(), "SUBJECT": b"0\0"}
    size = {"MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"} if is_rsa else {"EC_PARAMS": P256}
    public = common | size | {"VERIFY": True, "PRIVATE": False}
    private = common | KEY | {"SIGN": True, "DECRYPT": False, "EXTRACTABLE": True} | private
    mechanism = Mechanism("RSA_PKCS_KEY_PAIR_GEN" if is_rsa else "EC_KEY_PAIR_GEN")
    return session("C_GenerateKeyPair", mechanism, public, private, Words(), Words())


def fill(session, rng, count, prefix="", is_softhsm=True):
    """Creates about `count` objects. NSS stores no data objects, private certificates or lists of mechanisms."""
    number = 0
    while number < count:
        label, kind = f"{prefix}object {number}", number % 10
        if kind < 4:
            uses = only("ENCRYPT", *rng.sample(USES, 2))
            limit = {"ALLOWED_MECHANISMS": words("CKM_AES_CBC")} if kind == 3 and is_softhsm else {}
            secret(session, label, rng.randbytes(rng.choice((16, 24, 32))), rng.randbytes(8), **uses, **limit)
        elif kind == 4:
            pair(session, label, is_rsa=number == 4 and not prefix)
            number += 1
        elif kind < 8 or not is_softhsm:
            certificate(session, label, rng.getrandbits(60), PRIVATE=kind == 7 and is_softhsm)
        else:
            data(session, label, rng.randbytes(rng.randrange(1, 300)), private=kind == 8)
        number += 1


def attempt(action, *arguments):
    try:
        return action(*arguments)
    except TokenError:
        return None


def encrypt_cbc(session, key):
    session("C_EncryptInit", CBC, key)
    return session("C_Encrypt", BLOCK, Buffer(64))


def read(session, handle, attribute):
    # NSS reads a number only into a buffer of exactly its size.
    query = Query([attribute], 8 if attribute == "KEY_TYPE" else 1024)
    return session.module.call("C_GetAttributeValue", session.handle, handle, query)[1][attribute]


def signs_for_public_half(session, key, label):
    """An RSA signature, or whether an ECDSA signature fits the public key with the same label."""
    if read(session, key, "KEY_TYPE") == words("CKK_RSA"):
        return session.use("Sign", "RSA_PKCS", key, DIGEST)
    signature = session.use("Sign", "ECDSA", key, DIGEST)
    (half,) = session.module.find(session.handle, CLASS="CKO_PUBLIC_KEY", LABEL=label)
    point = session.get(half, "EC_POINT")[-65:]
    numbers = (int.from_bytes(part, "big") for part in (signature[:32], signature[32:]))
    ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point).verify(
        utils.encode_dss_signature(*numbers), DIGEST, ec.ECDSA(utils.Prehashed(hashes.SHA256()))
    )
    return point


def observe(session, skips_cluster=False, signs=True):
    """The attributes and results of every object, by class and label."""
    seen = {}
    for name, attributes in OBSERVED.items():
        for handle in session.module.find(session.handle, CLASS=f"CKO_{name}", TOKEN=True):
            label = session.get(handle, "LABEL")
            if skips_cluster and label.startswith(b"HSMCluster "):
                continue
            found = {attribute: read(session, handle, attribute) for attribute in ["PRIVATE", *attributes]}
            if name == "SECRET_KEY":
                found["ECB"], found["CBC"] = attempt(session.encrypt, handle), attempt(encrypt_cbc, session, handle)
            elif name == "PRIVATE_KEY" and signs:
                found["signature"] = signs_for_public_half(session, handle, label)
            if label.startswith(b"CMS MK"):
                # The cluster exports no master key.
                del found["EXTRACTABLE"]
            seen.setdefault((name, label), []).append(found)
    return {name: sorted(objects, key=repr) for name, objects in seen.items()}


def served(cluster):
    with cluster.application() as session:
        return observe(session)


def on_token(cluster, name, **options):
    with direct(cluster, name) as token:
        return observe(token, **options)


def report(cluster, *arguments, ok=True, **options):
    """The JSON report of `hsmcluster endpoints adopt|compare|hand-over`."""
    return cluster.json("endpoints", *arguments, "--yes", ok=ok, **options)


def differences(result):
    """The errors and the unaccepted differences in a report, by label."""
    found = {}
    for one in result["objects"]:
        kinds = [each["kind"] for each in one["object"].get("differences", []) if not each["accepted"]]
        if kinds or "error" in one:
            found[one["object"]["label"]] = one.get("error", kinds)
    return found


def conditions(cluster):
    return {one["code"]: one for one in cluster.json("status", ok=None)["conditions"]}


def metrics(cluster):
    with closing(cluster.connect()) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()


def kill_during(cluster, arguments, has_begun, token_hosts=False, before_start=lambda: None):
    """Kills the command and every node as soon as a step has begun, and starts the nodes again."""
    command = [cluster.bin / "hsmcluster", "endpoints", *arguments, "--yes"]
    with subprocess.Popen(command, env=os.environ | cluster.environment, stdout=subprocess.PIPE, text=True) as child:
        while child.poll() is None and not has_begun():
            pass
        processes = [one for node in cluster.nodes for one in cluster.processes(node)[: None if token_hosts else 1]]
        send(signal.SIGKILL, [child.pid, *processes])
        assert child.wait() in (0, -signal.SIGKILL), child.stdout.read()
    before_start()
    for node in cluster.nodes:
        wait_for("the node to end", lambda node=node: "hsmclusterd" not in programs(cluster, node))
        cluster.script("start", "node", node)
    wait_for("the nodes", lambda: cluster.try_json("endpoints", "list"))


def programs(cluster, node):
    return [os.path.basename(os.path.realpath(f"/proc/{process}/exe")) for process in cluster.processes(node)]


def has_audited(cluster, action):
    return any(record["action"] == action for record in cluster.call("/v1/audit?limit=1000")[1]["records"])
