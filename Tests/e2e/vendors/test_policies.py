"""Single behaviours on restrictive, shared and distant HSMs."""

import json
import os
import signal
import sysconfig
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import REPOSITORY, execute, send, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import check_value, software_encrypt
from e2e.vendors.cms import BLOCK, PRESETS, STORED, attempt, card_key, ceremony, connect, direct

pytestmark = pytest.mark.long


TWO = {"hsm-a": "", "hsm-b": ""}
THREE = TWO | {"hsm-c": ""}
FOUND_UNDER_RULE = {
    "": [],
    "always-sensitive": ["no-readable-keys"],
    "no-plain-export": ["no-readable-keys"],
    "no-export": ["no-readable-keys", "no-export"],
    "no-private-wrap": ["no-private-export"],
    "no-plain-import": ["no-plain-import"],
    "no-import": ["no-plain-import", "no-import"],
    "no-session-objects": ["no-session-objects"],
    "no-destroy": ["no-destroy"],
    "invalidation": ["invalidation"],
    "unique-id": ["unique-id"],
    "always-private": ["always-private"],
    "always-modifiable": ["always-modifiable"],
    "no-copy": ["no-copy"],
    "no-wrap-decrypt": ["no-wrap-decrypt"],
    "no-extractable-token-keys": ["no-extractable-token-keys"],
    "derive-unlisted": ["no-derive"],
    "derive-refused": ["no-derive"],
    # SoftHSM has no other hash for OAEP.
    "no-oaep-sha1": ["no-import", "no-export"],
    "unwrap-needs-length": [],
}


def hsms(rules, nodes=1, **settings):
    return pytest.mark.cluster(vendors=rules, nodes=nodes, **settings)


def without_last_endpoint(_, configuration):
    configuration["endpoints"].pop()


def warnings(cluster):
    return " ".join(cluster.json("status").get("warnings", []))


@pytest.mark.limit(600)
@hsms(TWO | {"hsm-c": "luna"}, change=without_last_endpoint)
def test_qualify_finds_every_rule(cluster):
    cluster.create_token("hsm-c")
    (report,) = cluster.json("connections", "qualify", *cluster.definition("hsm-c", "hsm-c"), "--key-type=aes256")
    assert report["restrictions"] == ["no-readable-keys", "no-plain-import", "no-private-export"], "before adding"
    for secret in (cluster.pin_file("hsm-c").read_text(), "hsm-c", str(cluster.folder)):
        assert secret not in json.dumps(report), "the report identifies the token"
    with direct(cluster, "hsm-c") as token:
        assert token.module.find(token.handle) == [], "objects left behind"
    for rule, found in FOUND_UNDER_RULE.items():
        cluster.rules["hsm-a"] = rule
        cluster.order("hsm-a")
        attempt(cluster, "connections", "qualify", "hsm-a", "--key-type=aes256")
        assert cluster.endpoint("hsm-a")["restrictions"] == found, rule


@hsms(THREE)
def test_refusal_moves_to_next_hsm(cluster):
    for rule in ("no-session-objects", "no-export", "always-sensitive", "derive-refused"):
        cluster.order("hsm-b")
        cluster.json("connections", "qualify", "hsm-b", "--key-type=aes256")
        cluster.order("hsm-b", f"vendor {rule}")
        for _ in THREE:
            assert cluster.generate("--use", "derive")["use"] == ["derive"], "uses"
    assert (cluster.folder / "node-1/log").read_text().count("generating on") <= 12, "one attempt per key"


@hsms({"hsm-a": "luna", "hsm-b": "luna", "hsm-c": "aws"})
def test_uses_are_not_widened_silently(cluster):
    for _ in THREE:
        key = cluster.generate("--use", "derive")
        wait_for("all replicas", lambda key=key: cluster.holders(key["label"]) == list(THREE))
    for key in cluster.json("masterkey", "list"):
        assert [replica.get("addedUse") for replica in key["replicas"]] == [None, None, ["encrypt"]], "added uses"
        with direct(cluster, "hsm-a") as token:
            assert token.get(token.key(key["label"]), "ENCRYPT") == b"\0", "CKA_ENCRYPT"
        with direct(cluster, "hsm-c") as token:
            assert {card_key(cluster, key["label"]) for _ in THREE} == {token.encrypt(token.key(key["label"]))}, (
                "card keys"
            )


@hsms({"hsm-a": ""})
def test_shared_store_is_detected_and_awaited(cluster):
    with ThreadPoolExecutor() as pool:
        first = cluster.generate()["label"]
        cluster.rules["twin"] = "other-serial"
        cluster.order("twin")
        cluster.json("endpoints", "add", "twin", *cluster.definition("twin", "hsm-a"))
        wait_for("the detection", lambda: "same key store as hsm-a" in warnings(cluster))
        assert cluster.holders(first) == ["hsm-a"], "replicas"
        cluster.json("endpoints", "share", "hsm-a", "twin", "--store", "group")
        cluster.await_service()
        assert cluster.holders(first) == ["hsm-a", "twin"], "replicas after the declaration"
        cluster.order("twin", "vendor replication-lag")
        pending = pool.submit(cluster.generate)
        time.sleep(3)
        assert pending.done() is False, "acknowledged before every path had the key"
        cluster.order("twin")
        assert [replica["verified"] for replica in pending.result()["replicas"]] == [True, True], "verified paths"
        with direct(cluster, "hsm-a") as token:
            for label, extractable in ((first, b"\1"), (pending.result()["label"], b"\0")):
                assert [token.get(key, "EXTRACTABLE") for key in token.find(label)] == [extractable], label
        cluster.json("endpoints", "share", "twin", "--undo")
        assert cluster.holders(first) == ["hsm-a"], "replicas without the declaration"


@hsms(TWO)
def test_independent_hsms_cannot_be_shared(cluster):
    status, output = attempt(cluster, "endpoints", "share", *TWO, "--store", "group")
    assert status != 0, output
    assert "not one key store" in output
    assert cluster.holders(cluster.generate()["label"]) == list(TWO), "replicas"


@hsms(dict.fromkeys(THREE, "no-export"), change=without_last_endpoint)
def test_imports_need_no_export(cluster):
    wrapping, first, second = (os.urandom(32) for _ in range(3))
    for name in TWO:
        with direct(cluster, name) as token:
            token.import_key("KEK", wrapping, UNWRAP=True)
    (path := cluster.folder / "wrapped").write_text(aes_key_wrap(wrapping, first).hex())
    how = ["--wrapped", path, "--wrapping-key", "KEK", "--wrapping", "aes-kw", "--check-value", check_value(first)]
    label = cluster.json("masterkey", "import", "--algorithm", "aes256", "--yes", *how)["label"]
    assert card_key(cluster, label) == software_encrypt(first, BLOCK), "the wrapped key"
    label = ceremony(cluster, second)["label"]
    cluster.json("endpoints", "add", "hsm-c", *cluster.definition("hsm-c", "hsm-c"))
    cluster.await_service()
    assert "import it again" in warnings(cluster)
    assert ceremony(cluster, second)["label"] == label, "the repeated import"
    wait_for("the new replica", lambda: cluster.holders(label) == list(THREE))
    cluster.json("endpoints", "remove", "hsm-c", "--yes")


def use_nss(cluster, configuration):
    for endpoint in configuration["endpoints"]:
        name = endpoint["name"]
        variable, _, value = execute(
            REPOSITORY / "Tests/Support/stacks/nss", cluster.folder / f"nss-{name}", name
        ).partition("=")
        module = f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}/libsoftokn3.so"
        endpoint["environment"] |= {variable: value.strip(), "FAULTY_MODULE_TARGET": module}
        cluster.pin_file(name).write_text("12345678")


@pytest.mark.needs("token")
@hsms(dict.fromkeys(TWO, "no-oaep-sha1"), change=use_nss)
def test_oaep_uses_sha256(cluster):
    assert "no-oaep-sha1" in cluster.endpoint("hsm-a")["restrictions"]
    for key in (cluster.generate(), ceremony(cluster, os.urandom(32))):
        assert cluster.holders(key["label"]) == list(TWO), "replicas"


@hsms(THREE | {"hsm-b": "aws"})
def test_adoption_keeps_uses_and_originals(cluster):
    cms = connect(cluster)
    for name, label, is_narrowed in (
        ("hsm-a", "CMS MK 4150", False),
        ("hsm-b", "CMS MK 4151", False),
        ("hsm-a", "CMS MK 4152", True),
    ):
        with direct(cluster, name) as token:
            token.import_key(
                label,
                value := os.urandom(32),
                ENCRYPT=True,
                DECRYPT=False,
                SIGN=False,
                WRAP=False,
                UNWRAP=False,
                EXTRACTABLE=True,
            )
        adopt = ["masterkey", "adopt", label, "--endpoint", name, "--check-value", check_value(value), "--yes"]
        if is_narrowed:
            assert cluster.json(*adopt, "--use", "derive")["use"] == ["derive"], "uses"
            wait_for("all replicas", lambda label=label: cluster.holders(label) == list(THREE))
        assert "encrypt" in cluster.json(*adopt)["use"]
        wait_for("all replicas", lambda label=label: cluster.holders(label) == list(THREE))
        for other in THREE:
            with direct(cluster, other) as token:
                assert [token.encrypt(key) for key in token.find(label)] == [software_encrypt(value, BLOCK)], other
        assert cms.encrypt(cms.key(label, ENCRYPT=True)) == software_encrypt(value, BLOCK), label
    with direct(cluster, "hsm-a") as token:
        token.import_key("CMS MK 4153", value := os.urandom(32), ENCRYPT=True, DERIVE=False, EXTRACTABLE=True)
    adopt = ["masterkey", "adopt", "CMS MK 4153", "--endpoint", "hsm-a", "--check-value", check_value(value)]
    assert "derive" not in cluster.json(*adopt, "--yes")["use"], "derivation"
    assert "derivation cannot be added" in attempt(cluster, *adopt, "--yes", "--use", "derive")[1]


@hsms(TWO)
def test_application_keys_are_adopted(cluster):
    with direct(cluster, "hsm-a") as token:
        token.generate_pair("web", EXTRACTABLE=True)
        blocks = {label: token.encrypt(token.generate(label, EXTRACTABLE=label == "db")) for label in ("db", "fixed")}
    adopt = ["keys", "adopt", "--endpoint", "hsm-a", "--all"]
    status, output = attempt(cluster, *adopt)
    assert (status, output.count('"error"')) == (1, 1), output
    assert "--allow-single-replica" in output
    assert [one["object"]["adopted"] for one in cluster.json(*adopt, "--allow-single-replica")] == [True] * 4, "adopted"
    application = connect(cluster)
    assert application.encrypt(application.key("fixed")) == blocks["fixed"], "the single replica"
    with direct(cluster, "hsm-a") as token:
        assert [len(token.find(label)) for label in ("db", "fixed", "web")] == [1, 1, 2], "originals"
    cluster.order("hsm-a", "operations 0x30")
    assert [application.encrypt(key) for key in application.find("db")] == [blocks["db"]], "the replicated key"
    signature = application.sign(application.key("web", CLASS="CKO_PRIVATE_KEY", ID=b"web"))
    application.verify("ECDSA", application.key("web", CLASS="CKO_PUBLIC_KEY"), signature)


def change_pin(cluster, name):
    with direct(cluster, name) as token:
        token("C_SetPIN", cluster.pin_file(name).read_bytes(), b"another-pin")


@hsms(TWO, nodes=3)
def test_changed_pin_costs_one_attempt(cluster):
    before = {name: cluster.calls(name).count("C_Login") for name in TWO}
    change_pin(cluster, "hsm-a")
    cluster.script("kill", "tokenhost", "hsm-a")
    # The token hosts of hsm-b keep running and only lose their login.
    cluster.order("hsm-b", "C_GetSessionInfo logout", "C_Login 0xA0")
    wait_for("the rejections", lambda: all(cluster.endpoint(name)["state"] == "credential error" for name in TWO))
    time.sleep(7)
    assert [cluster.calls(name).count("C_Login") - before[name] for name in TWO] == [1, 1], "attempts"


@hsms({"hsm-a": ""}, nodes=3)
def test_lost_login_on_only_hsm_fails_no_call(cluster):
    cms = connect(cluster)
    key = cms.import_key("CMS MK 00", value := os.urandom(32))
    before = cluster.calls("hsm-a").count("C_Login")
    cluster.order("hsm-a", "C_EncryptInit drop once")
    for _ in range(50):
        assert cms.encrypt(key) == software_encrypt(value, BLOCK), "a block"
    assert cluster.calls("hsm-a").count("C_Login") > before, "a new login"


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("hsm-b", id="two-hsms", marks=hsms(TWO, nodes=3)),
        pytest.param("hsm-a", id="only-hsm", marks=hsms({"hsm-a": ""}, nodes=3)),
    ],
)
def test_pin_rotation_fails_no_call(cluster, name):
    """The procedure in docs/operate/nodes-and-hsms.md, while an application works over TLS."""
    with ThreadPoolExecutor() as pool:
        cms, done = connect(cluster), threading.Event()
        key = cms.import_key("CMS MK 00", value := os.urandom(32))
        has_other = len(cluster.rules) > 1

        def work():
            while not done.wait(0.02):
                assert cms.encrypt(key) == software_encrypt(value, BLOCK), "a block"

        load = pool.submit(work)
        try:
            if has_other:
                cluster.json("endpoints", "drain", name, "--yes")
            change_pin(cluster, name)
            cluster.pin_file(name).write_text("another-pin")
            for node in (1, 2, 3):
                before = cluster.calls(name).count("C_Login")
                send(signal.SIGTERM, cluster.processes(node)[1:])
                wait_for("the login", lambda before=before: cluster.calls(name).count("C_Login") > before)
                wait_for("the check", lambda: attempt(cluster, "connections", "check")[0] == 0)
            if has_other:
                cluster.json("endpoints", "enable", name)
            cluster.await_service()
        finally:
            done.set()
        load.result()
        assert [log for log in cluster.folder.glob("node-*/log") if "CKR_PIN_INCORRECT" in log.read_text()] == [], (
            "rejections"
        )
        assert cluster.holders(cluster.generate()["label"]) == list(cluster.rules), "replicas of a new key"


@hsms({"hsm-a": ""})
def test_single_hsm_generates_under_every_preset(cluster):
    cms = connect(cluster)
    for number, preset in enumerate(PRESETS):
        cluster.order("hsm-a", f"vendor {preset}")
        cluster.json("connections", "qualify", "hsm-a", "--key-type=aes256")
        key = cms.import_key(f"CMS MK 0{number}", value := os.urandom(32))
        assert cms.encrypt(key) == software_encrypt(value, BLOCK), f"the imported key on {preset}"
        assert len(card_key(cluster, cluster.generate()["label"])) == len(BLOCK), f"a card key on {preset}"
        public, private = cms.generate_pair(preset)
        cms.verify("ECDSA", public, cms.sign(private))


@pytest.mark.limit(600)
@hsms(TWO, awkward=False)
def test_adoption_does_not_wait_for_large_token(cluster):
    # The token host must not see the objects before the distance applies.
    cluster.order("hsm-b", "C_FindObjectsInit 0x31")
    values = {"hsm-a": ("CMS MK 4150", os.urandom(32)), "hsm-b": ("CMS MK 4151", os.urandom(32))}
    for name, (label, value) in values.items():
        with direct(cluster, name) as token:
            for number in range(600 if name == "hsm-b" else 0):
                token.generate(f"other {number}")
            token.import_key(label, value, EXTRACTABLE=True)
    cluster.order("hsm-b", "distance 100")
    found = cluster.json("masterkey", "discover", ok=False)
    assert [key["label"] for key in found["keys"]] == ["CMS MK 4150"], "keys on the small token"
    assert [one["endpoint"] for one in found["unseen"]] == ["hsm-b"], "tokens that are still being read"
    label, value = values["hsm-b"]
    cluster.json("masterkey", "adopt", label, "--endpoint", "hsm-b", "--check-value", check_value(value), "--yes")
    assert card_key(cluster, label) == software_encrypt(value, BLOCK), "a card key"


@pytest.mark.limit(600)
@hsms(TWO)
def test_overdue_verification_is_reported(cluster):
    def verified_at():
        return {one["endpoint"]: one["verifiedAt"] for one in cluster.json("masterkey", "list")[0]["replicas"]}

    cluster.generate()
    cluster.order("hsm-b", "C_FindObjectsInit 0x31")
    time.sleep(150)
    assert "overdue" not in warnings(cluster), "an early warning"
    wait_for("the warning", lambda: "replicas on hsm-b is overdue" in warnings(cluster))
    assert "hsm-a is overdue" not in warnings(cluster), "a warning about the working HSM"
    times = verified_at()
    assert times["hsm-a"] > times["hsm-b"], f"a later verification on hsm-a in {times}"
    cluster.order("hsm-b")
    wait_for("the end of the warning", lambda: "overdue" not in warnings(cluster))
    assert verified_at()["hsm-b"] > times["hsm-b"], "a new verification"


@pytest.mark.limit(600)
@hsms(TWO | {"hsm-b": "invalidation"}, awkward=False)
def test_label_search_and_loss_on_distant_hsm(cluster):
    with ThreadPoolExecutor() as pool:
        first = cluster.generate()["label"]
        cluster.order("hsm-b", "C_FindObjectsInit 0x31")
        with direct(cluster, "hsm-b") as token:
            for number in range(300):
                token.generate(f"other {number}")
            token.generate("CMS MK 4100")
            # The key's CKA_ID and all seven alternatives are taken.
            identity = token.get(token.key(first), "ID")
            taken = [identity] + [identity + b"HSMC" + bytes([number]) for number in range(1, 8)]
            for identifier in taken:
                (invalidated := cluster.folder / f"hsm-b.control.invalidated-{identifier.hex()}").touch()
            token("C_DestroyObject", token.key(first))
        pending = pool.submit(cluster.generate)
        time.sleep(4)
        assert len(cluster.json("masterkey", "list")) == 1, "labels while an HSM does not answer"
        cluster.order("hsm-b", "distance 30")
        assert pending.result()["label"] == "CMS MK 4101", "the next free label"
        wait_for("the cause of the missing replica", lambda: "invalidated key" in warnings(cluster))
        assert cluster.holders(first) == ["hsm-a"], "replicas"
        invalidated.unlink()
        cluster.json("connections", "qualify", "hsm-b", "--key-type=aes256")
        wait_for("the repair", lambda: cluster.holders(first) == list(TWO))


@hsms(TWO)
def test_slow_rsa_generation_is_no_hang(cluster):
    application, processes = connect(cluster), cluster.processes(1)
    for name in TWO:
        # The leader's scans wait in the module meanwhile.
        cluster.order(name, "C_GenerateKeyPair block=32000")
    public, private = {"TOKEN": True, "MODULUS_BITS": 4096}, STORED | {"SIGN": True}
    _, key = application("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words())
    assert len(application.sign(key, "SHA256_RSA_PKCS")) == 512, "signature bytes"
    assert cluster.processes(1) == processes, "processes"
