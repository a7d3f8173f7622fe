"""The CMS workflow, with failover, on each vendor preset. The results must equal the table in the manual."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from e2e.support.commands import REPOSITORY, wait_for
from e2e.support.cryptoki import TokenError, Words
from e2e.support.session import software_encrypt
from e2e.vendors.cms import BLOCK, PRESETS, STORED, attempt, card_key, ceremony, connect

SHORT = ["primus-import-only", "primus-cluster"]
MIXED = {"hsm-a": "primus-import-only", "hsm-b": "luna", "hsm-c": "aws", "hsm-d": "nshield"}
IMPORT_ONLY = dict.fromkeys(["hsm-a", "hsm-b"], "primus-import-only")
PRIVATE_DATA = {"CLASS": "CKO_DATA", "TOKEN": True, "PRIVATE": True, "VALUE": b"private"}


def documented(preset):
    page = (REPOSITORY / "docs/reference/hsm-compatibility.md").read_text()
    # The table of return values has rows of the same names.
    lines = page[page.index("| Preset | Import keys |") :].splitlines()
    row = next(line for line in lines if line.startswith(f"| `{preset}` |"))
    return [cell.strip() for cell in row.split("|")[2:-1]]


def unless_rejected(step, *codes):
    """The result of a step, or None if it was rejected with one of these codes."""
    try:
        return step()
    except TokenError as error:
        if error.code not in codes:
            raise
        return None


class Workflow:
    """Each step returns whether it was possible, and adds checks that must hold while any one HSM is down."""

    def __init__(self, cluster):
        self.cluster, self.cms, self.checks = cluster, connect(cluster), []
        self.value = os.urandom(32)

    def check(self, what, compute, wanted):
        def check():
            assert compute() == wanted, what

        self.checks.append(check)

    def import_keys(self):
        key = self.cms.import_key("CMS MK 00", self.value)
        self.check("the copied master key", lambda: self.cms.encrypt(key), software_encrypt(self.value, BLOCK))
        label = ceremony(self.cluster, value := os.urandom(32))["label"]
        self.check("a card key", lambda: card_key(self.cluster, label), software_encrypt(value, BLOCK))
        private = rsa.generate_private_key(65537, 2048)
        parts = private.private_numbers()
        numbers = {
            "MODULUS": parts.public_numbers.n,
            "PUBLIC_EXPONENT": parts.public_numbers.e,
            "PRIVATE_EXPONENT": parts.d,
            "PRIME_1": parts.p,
            "PRIME_2": parts.q,
            "EXPONENT_1": parts.dmp1,
            "EXPONENT_2": parts.dmq1,
            "COEFFICIENT": parts.iqmp,
        }
        template = {name: number.to_bytes((number.bit_length() + 7) // 8) for name, number in numbers.items()}
        template |= STORED | {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_RSA", "SIGN": True}
        signer = self.cms("C_CreateObject", template, Words())
        signature = private.sign(BLOCK, padding.PKCS1v15(), hashes.SHA256())
        self.check("an RSA signature", lambda: self.cms.sign(signer, "SHA256_RSA_PKCS"), signature)
        data = self.cms("C_CreateObject", PRIVATE_DATA, Words())
        self.check("a private data object", lambda: self.cms.get(data, "VALUE"), b"private")
        return True

    def generate_master_keys(self):
        before = len(self.cluster.json("masterkey", "list"))
        status, output = attempt(self.cluster, "masterkey", "generate", "--algorithm", "aes256", "--yes")
        assert (attempt(self.cluster, "connections", "check", "hsm-a")[0] == 0) == (status == 0), "the check agrees"
        key = unless_rejected(lambda: self.cms.generate("CMS MK 4200"), "CKR_ACTION_PROHIBITED")
        assert (key is not None) == (status == 0), f"PKCS#11 agrees with {output}"
        if key is None:
            assert "hsm-policy" in output
            assert "hsm-a, hsm-b (no-ex" in output
            assert len(self.cluster.json("masterkey", "list")) == before, "labels after the rejection"
            return False
        label = json.loads(output)["label"]
        self.check("a generated card key", lambda: card_key(self.cluster, label), card_key(self.cluster, label))
        self.check("the generated master key", lambda: self.cms.encrypt(key), self.cms.encrypt(key))
        return True

    def generate_key_pair(self):
        pair = unless_rejected(lambda: self.cms.generate_pair("signer"), "CKR_ACTION_PROHIBITED")
        if pair:
            self.checks.append(lambda: self.cms.verify("ECDSA", pair[0], self.cms.sign(pair[1])))
        return pair is not None

    def read_derived_key(self):
        codes = "CKR_MECHANISM_INVALID", "CKR_ATTRIBUTE_SENSITIVE", "CKR_ATTRIBUTE_VALUE_INVALID"
        master = self.cms.key("CMS MK 00")
        values = {unless_rejected(lambda: self.cms.derive(master, BLOCK), *codes) for _ in range(20)}
        assert values - {None, software_encrypt(self.value, BLOCK)} == set(), "wrong derived keys"
        return None not in values

    def fail_over(self):
        """Returns whether generated session keys survive too."""
        wait_for(
            "all replicas", lambda: not any(one.get("missingKeys") for one in self.cluster.json("endpoints", "list"))
        )
        keys = [self.cms.generate("session", TOKEN=False, ENCRYPT=True, EXTRACTABLE=False) for _ in range(12)]
        blocks, survives = [self.cms.encrypt(key) for key in keys], True
        for name in self.cluster.rules:
            self.cluster.order(name, "operations 0x30")
            self.cluster.script("kill", "tokenhost", name)
            for check in self.checks:
                check()
            lost = "CKR_KEY_HANDLE_INVALID", "CKR_OBJECT_HANDLE_INVALID", "CKR_DEVICE_ERROR"
            survives = survives and unless_rejected(lambda: [self.cms.encrypt(key) for key in keys], *lost) == blocks
            self.cluster.order(name)
            self.cluster.await_service()
        return survives


@pytest.mark.parametrize(
    "preset",
    [
        pytest.param(preset, marks=pytest.mark.short if preset in SHORT else pytest.mark.long)
        for preset in [*PRESETS, "mixed"]
    ],
)
def test_workflow_matches_the_documented_table(new_cluster, preset):
    rules = MIXED if preset == "mixed" else {"hsm-a": preset, "hsm-b": preset}
    paths = {"hsm-b": "hsm-a"} if preset == "primus-cluster" else {}
    work = Workflow(new_cluster(nodes=1, vendors=rules, paths=paths))
    steps = work.import_keys, work.generate_master_keys, work.generate_key_pair, work.read_derived_key, work.fail_over
    assert ["Yes" if step() else "No" for step in steps] == documented(preset)


@pytest.mark.short
def test_token_hosts_share_the_first_imported_storage_key(new_cluster):
    """Each token host offers its own value, and the offers arrive before the log has chosen one."""
    cms = connect(new_cluster(nodes=1, vendors=IMPORT_ONLY))

    def store(session):
        return session.get(session("C_CreateObject", PRIVATE_DATA, Words()), "VALUE")

    sessions = [cms.another() for _ in range(8)]
    with ThreadPoolExecutor(len(sessions)) as pool:
        assert set(pool.map(store, sessions)) == {b"private"}


@pytest.mark.short
def test_the_provider_logs_why_there_is_no_storage_key(new_cluster, capfd):
    cluster = new_cluster(nodes=1, vendors=IMPORT_ONLY)
    cluster.cli("endpoints", "drain", "hsm-b", "--yes")
    assert connect(cluster).code("C_CreateObject", PRIVATE_DATA, Words()) == "CKR_DEVICE_ERROR"
    assert "the cluster cannot create the key that encrypts private data: " in capfd.readouterr().err


@pytest.mark.short
def test_full_hsms_have_no_room_for_the_storage_key(new_cluster):
    cluster = new_cluster(nodes=1, vendors={"hsm-a": "", "hsm-b": ""})
    for name in cluster.endpoints:
        cluster.order(name, "vendor full")
    assert connect(cluster).code("C_CreateObject", PRIVATE_DATA, Words()) == "CKR_DEVICE_MEMORY"
    # One attempt for each token host that the provider asks.
    assert cluster.read("node-1/log").count("cannot generate the storage key") <= len(cluster.endpoints)
