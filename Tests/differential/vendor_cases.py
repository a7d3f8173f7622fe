"""Single behaviours on restrictive, shared and distant HSMs. Each function is one case of `vendors`."""

import json
import os
import signal
import sysconfig
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cryptography.hazmat.primitives.keywrap import aes_key_wrap
from cryptoki import Mechanism, Words
from front_end import software_encrypt
from vendor_cluster import BLOCK, STORED, expect, expect_in, vendor_cluster
from vendor_workflow import PRESETS, card_key, ceremony, check_value

from cluster import REPOSITORY, execute, send, wait_for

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
    "no-extractable-token-keys": ["no-extractable-token-keys"],
    "derive-unlisted": ["no-derive"],
    "derive-refused": ["no-derive"],
    # SoftHSM has no other hash for OAEP.
    "no-oaep-sha1": ["no-import", "no-export"],
    "unwrap-needs-length": [],
}


def without_last_endpoint(_, configuration):
    configuration["endpoints"].pop()


def warnings(cluster):
    return " ".join(cluster.run("status").get("warnings", []))


def qualify_finds_every_rule(options):
    with vendor_cluster(options, TWO | {"hsm-c": "luna"}, change=without_last_endpoint) as cluster:
        (report,) = cluster.run("connections", "qualify", *cluster.definition("hsm-c", "hsm-c"))
        expect(report["restrictions"], ["no-readable-keys", "no-plain-import", "no-private-export"], "before adding")
        for secret in (cluster.pin_file("hsm-c").read_text(), "hsm-c", str(cluster.folder)):
            expect(secret in json.dumps(report), False, "the report identifies the token")
        with cluster.direct("hsm-c") as token:
            expect(token.module.find(token.session), [], "objects left behind")
        for rule, found in FOUND_UNDER_RULE.items():
            cluster.rules["hsm-a"] = rule
            cluster.order("hsm-a")
            cluster.attempt("connections", "qualify", "hsm-a")
            expect(cluster.endpoint("hsm-a")["restrictions"], found, rule)


def refusal_moves_to_next_hsm(options):
    with vendor_cluster(options, THREE) as cluster:
        for rule in ("no-session-objects", "no-export", "always-sensitive", "derive-refused"):
            cluster.order("hsm-b")
            cluster.run("connections", "qualify", "hsm-b")
            cluster.order("hsm-b", f"vendor {rule}")
            for _ in THREE:
                expect(cluster.generate("--use", "derive")["use"], ["derive"], "uses")
        expect((cluster.folder / "node-1/log").read_text().count("generating on") <= 12, True, "one attempt per key")


def uses_are_not_widened_silently(options):
    with vendor_cluster(options, {"hsm-a": "luna", "hsm-b": "luna", "hsm-c": "aws"}) as cluster:
        for _ in THREE:
            key = cluster.generate("--use", "derive")
            wait_for("all replicas", lambda key=key: cluster.holders(key["label"]) == list(THREE))
        for key in cluster.run("masterkey", "list"):
            expect([replica.get("addedUse") for replica in key["replicas"]], [None, None, ["encrypt"]], "added uses")
            with cluster.direct("hsm-a") as token:
                expect(token.attribute(token.key(key["label"]), "ENCRYPT"), b"\0", "CKA_ENCRYPT")
            with cluster.direct("hsm-c") as token:
                expect(
                    {card_key(cluster, key["label"]) for _ in THREE},
                    {token.encrypt(token.key(key["label"]))},
                    "card keys",
                )


def shared_store_is_detected_and_awaited(options):
    with vendor_cluster(options, {"hsm-a": ""}) as cluster, ThreadPoolExecutor() as pool:
        first = cluster.generate()["label"]
        cluster.rules["twin"] = "other-serial"
        cluster.order("twin")
        cluster.run("endpoints", "add", "twin", *cluster.definition("twin", "hsm-a"))
        wait_for("the detection", lambda: "same key store as hsm-a" in warnings(cluster))
        expect(cluster.holders(first), ["hsm-a"], "replicas")
        cluster.run("endpoints", "share", "hsm-a", "twin", "--store", "group")
        cluster.await_service()
        expect(cluster.holders(first), ["hsm-a", "twin"], "replicas after the declaration")
        cluster.order("twin", "vendor replication-lag")
        pending = pool.submit(cluster.generate)
        time.sleep(3)
        expect(pending.done(), False, "acknowledged before every path had the key")
        cluster.order("twin")
        expect([replica["verified"] for replica in pending.result()["replicas"]], [True, True], "verified paths")
        with cluster.direct("hsm-a") as token:
            for label, extractable in ((first, b"\1"), (pending.result()["label"], b"\0")):
                expect([token.attribute(key, "EXTRACTABLE") for key in token.find(label)], [extractable], label)
        cluster.run("endpoints", "share", "twin", "--undo")
        expect(cluster.holders(first), ["hsm-a"], "replicas without the declaration")


def independent_hsms_cannot_be_shared(options):
    with vendor_cluster(options, TWO) as cluster:
        status, output = cluster.attempt("endpoints", "share", *TWO, "--store", "group")
        expect(status != 0, True, output)
        expect_in("not one key store", output)
        expect(cluster.holders(cluster.generate()["label"]), list(TWO), "replicas")


def imports_need_no_export(options):
    with vendor_cluster(options, dict.fromkeys(THREE, "no-export"), change=without_last_endpoint) as cluster:
        wrapping, first, second = (os.urandom(32) for _ in range(3))
        for name in TWO:
            with cluster.direct(name) as token:
                token.create("KEK", wrapping, UNWRAP=True)
        (path := cluster.folder / "wrapped").write_text(aes_key_wrap(wrapping, first).hex())
        how = ["--wrapped", path, "--wrapping-key", "KEK", "--wrapping", "aes-kw", "--check-value", check_value(first)]
        label = cluster.run("masterkey", "import", "--algorithm", "aes256", "--yes", *how)["label"]
        expect(card_key(cluster, label), software_encrypt(first, BLOCK), "the wrapped key")
        label = ceremony(cluster, second)["label"]
        cluster.run("endpoints", "add", "hsm-c", *cluster.definition("hsm-c", "hsm-c"))
        cluster.await_service()
        expect_in("import it again", warnings(cluster))
        expect(ceremony(cluster, second)["label"], label, "the repeated import")
        wait_for("the new replica", lambda: cluster.holders(label) == list(THREE))
        cluster.run("endpoints", "remove", "hsm-c", "--yes")


def oaep_uses_sha256(options):
    def use_nss(cluster, configuration):
        for endpoint in configuration["endpoints"]:
            name = endpoint["name"]
            variable, _, value = execute(
                REPOSITORY / "Tests/Support/stacks/nss", cluster.folder / f"nss-{name}", name
            ).partition("=")
            module = f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}/libsoftokn3.so"
            endpoint["environment"] |= {variable: value.strip(), "FAULTY_MODULE_TARGET": module}
            cluster.pin_file(name).write_text("12345678")

    with vendor_cluster(options, dict.fromkeys(TWO, "no-oaep-sha1"), change=use_nss) as cluster:
        expect_in("no-oaep-sha1", cluster.endpoint("hsm-a")["restrictions"])
        for key in (cluster.generate(), ceremony(cluster, os.urandom(32))):
            expect(cluster.holders(key["label"]), list(TWO), "replicas")


def adoption_keeps_uses_and_originals(options):
    with vendor_cluster(options, THREE | {"hsm-b": "aws"}) as cluster:
        cms = cluster.application()
        for name, label, is_narrowed in (
            ("hsm-a", "CMS MK 4150", False),
            ("hsm-b", "CMS MK 4151", False),
            ("hsm-a", "CMS MK 4152", True),
        ):
            with cluster.direct(name) as token:
                token.create(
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
                expect(cluster.run(*adopt, "--use", "derive")["use"], ["derive"], "uses")
                wait_for("all replicas", lambda label=label: cluster.holders(label) == list(THREE))
            expect_in("encrypt", cluster.run(*adopt)["use"])
            wait_for("all replicas", lambda label=label: cluster.holders(label) == list(THREE))
            for other in THREE:
                with cluster.direct(other) as token:
                    expect([token.encrypt(key) for key in token.find(label)], [software_encrypt(value, BLOCK)], other)
            expect(cms.encrypt(cms.key(label, ENCRYPT=True)), software_encrypt(value, BLOCK), label)
        with cluster.direct("hsm-a") as token:
            token.create("CMS MK 4153", value := os.urandom(32), ENCRYPT=True, DERIVE=False, EXTRACTABLE=True)
        adopt = ["masterkey", "adopt", "CMS MK 4153", "--endpoint", "hsm-a", "--check-value", check_value(value)]
        expect("derive" in cluster.run(*adopt, "--yes")["use"], False, "derivation")
        expect_in("derivation cannot be added", cluster.attempt(*adopt, "--yes", "--use", "derive")[1])


def application_keys_are_adopted(options):
    with vendor_cluster(options, TWO) as cluster:
        with cluster.direct("hsm-a") as token:
            token.generate_pair("web", EXTRACTABLE=True)
            blocks = {
                label: token.encrypt(token.generate(label, EXTRACTABLE=label == "db")) for label in ("db", "fixed")
            }
        adopt = ["keys", "adopt", "--endpoint", "hsm-a", "--all"]
        status, output = cluster.attempt(*adopt)
        expect((status, output.count('"error"')), (1, 1), output)
        expect_in("--allow-single-replica", output)
        expect(
            [one["object"]["adopted"] for one in cluster.run(*adopt, "--allow-single-replica")], [True] * 4, "adopted"
        )
        application = cluster.application()
        expect(application.encrypt(application.key("fixed")), blocks["fixed"], "the single replica")
        with cluster.direct("hsm-a") as token:
            expect([len(token.find(label)) for label in ("db", "fixed", "web")], [1, 1, 2], "originals")
        cluster.order("hsm-a", "operations 0x30")
        expect([application.encrypt(key) for key in application.find("db")], [blocks["db"]], "the replicated key")
        signature = application.sign(application.key("web", CLASS="CKO_PRIVATE_KEY", ID=b"web"))
        application.verify(application.key("web", CLASS="CKO_PUBLIC_KEY"), signature)


def change_pin(cluster, name):
    with cluster.direct(name) as token:
        token.call("C_SetPIN", cluster.pin_file(name).read_bytes(), b"another-pin")


def changed_pin_costs_one_attempt(options):
    with vendor_cluster(options, TWO, nodes=3) as cluster:
        before = {name: cluster.calls(name).count("C_Login") for name in TWO}
        change_pin(cluster, "hsm-a")
        cluster.script("kill", "tokenhost", "hsm-a")
        # The token hosts of hsm-b keep running and only lose their login.
        cluster.order("hsm-b", "C_GetSessionInfo logout", "C_Login 0xA0")
        wait_for("the rejections", lambda: all(cluster.endpoint(name)["state"] == "credential error" for name in TWO))
        time.sleep(7)
        expect([cluster.calls(name).count("C_Login") - before[name] for name in TWO], [1, 1], "attempts")


def lost_login_on_only_hsm_fails_no_call(options):
    with vendor_cluster(options, {"hsm-a": ""}, nodes=3) as cluster:
        cms = cluster.application()
        key = cms.create("CMS MK 00", value := os.urandom(32))
        before = cluster.calls("hsm-a").count("C_Login")
        cluster.order("hsm-a", "C_EncryptInit drop once")
        for _ in range(50):
            expect(cms.encrypt(key), software_encrypt(value, BLOCK), "a block")
        expect(cluster.calls("hsm-a").count("C_Login") > before, True, "a new login")


def rotate_pin(options, rules, name):
    """The procedure in docs/operate/nodes-and-hsms.md, while an application works over TLS."""
    with vendor_cluster(options, rules, nodes=3) as cluster, ThreadPoolExecutor() as pool:
        cms, done = cluster.application(), threading.Event()
        key = cms.create("CMS MK 00", value := os.urandom(32))
        has_other = len(rules) > 1

        def work():
            while not done.wait(0.02):
                expect(cms.encrypt(key), software_encrypt(value, BLOCK), "a block")

        load = pool.submit(work)
        try:
            if has_other:
                cluster.run("endpoints", "drain", name)
            change_pin(cluster, name)
            cluster.pin_file(name).write_text("another-pin")
            for node in (1, 2, 3):
                before = cluster.calls(name).count("C_Login")
                send(signal.SIGTERM, cluster.processes(node)[1:])
                wait_for("the login", lambda before=before: cluster.calls(name).count("C_Login") > before)
                wait_for("the check", lambda: cluster.attempt("connections", "check")[0] == 0)
            if has_other:
                cluster.run("endpoints", "enable", name)
            cluster.await_service()
        finally:
            done.set()
        load.result()
        expect(
            [log for log in cluster.folder.glob("node-*/log") if "CKR_PIN_INCORRECT" in log.read_text()],
            [],
            "rejections",
        )
        expect(cluster.holders(cluster.generate()["label"]), list(rules), "replicas of a new key")


def pin_rotation_fails_no_call(options):
    rotate_pin(options, TWO, "hsm-b")


def pin_rotation_on_only_hsm_fails_no_call(options):
    rotate_pin(options, {"hsm-a": ""}, "hsm-a")


def single_hsm_generates_under_every_preset(options):
    with vendor_cluster(options, {"hsm-a": ""}) as cluster:
        cms = cluster.application()
        for number, preset in enumerate(PRESETS):
            cluster.order("hsm-a", f"vendor {preset}")
            cluster.run("connections", "qualify", "hsm-a")
            key = cms.create(f"CMS MK 0{number}", value := os.urandom(32))
            expect(cms.encrypt(key), software_encrypt(value, BLOCK), f"the imported key on {preset}")
            expect(len(card_key(cluster, cluster.generate()["label"])), len(BLOCK), f"a card key on {preset}")
            public, private = cms.generate_pair(preset)
            cms.verify(public, cms.sign(private))


def adoption_does_not_wait_for_large_token(options):
    with vendor_cluster(options, TWO) as cluster:
        # The token host must not see the objects before the distance applies.
        cluster.order("hsm-b", "C_FindObjectsInit 0x31")
        values = {"hsm-a": ("CMS MK 4150", os.urandom(32)), "hsm-b": ("CMS MK 4151", os.urandom(32))}
        for name, (label, value) in values.items():
            with cluster.direct(name) as token:
                for number in range(600 if name == "hsm-b" else 0):
                    token.generate(f"other {number}")
                token.create(label, value, EXTRACTABLE=True)
        cluster.order("hsm-b", "distance 100")
        found = cluster.run("masterkey", "discover")
        expect([key["label"] for key in found["keys"]], ["CMS MK 4150"], "keys on the small token")
        expect([one["endpoint"] for one in found["unseen"]], ["hsm-b"], "tokens that are still being read")
        label, value = values["hsm-b"]
        cluster.run("masterkey", "adopt", label, "--endpoint", "hsm-b", "--check-value", check_value(value), "--yes")
        expect(card_key(cluster, label), software_encrypt(value, BLOCK), "a card key")


def overdue_verification_is_reported(options):
    def verified_at():
        return {one["endpoint"]: one["verifiedAt"] for one in cluster.run("masterkey", "list")[0]["replicas"]}

    with vendor_cluster(options, TWO) as cluster:
        cluster.generate()
        cluster.order("hsm-b", "C_FindObjectsInit 0x31")
        time.sleep(150)
        expect("overdue" in warnings(cluster), False, "an early warning")
        wait_for("the warning", lambda: "replicas on hsm-b is overdue" in warnings(cluster))
        expect("hsm-a is overdue" in warnings(cluster), False, "a warning about the working HSM")
        times = verified_at()
        expect(times["hsm-a"] > times["hsm-b"], True, f"a later verification on hsm-a in {times}")
        cluster.order("hsm-b")
        wait_for("the end of the warning", lambda: "overdue" not in warnings(cluster))
        expect(verified_at()["hsm-b"] > times["hsm-b"], True, "a new verification")


def label_search_and_loss_on_distant_hsm(options):
    with vendor_cluster(options, TWO | {"hsm-b": "invalidation"}) as cluster, ThreadPoolExecutor() as pool:
        first = cluster.generate()["label"]
        cluster.order("hsm-b", "C_FindObjectsInit 0x31")
        with cluster.direct("hsm-b") as token:
            for number in range(300):
                token.generate(f"other {number}")
            token.generate("CMS MK 4100")
            invalidated = cluster.folder / f"hsm-b.control.invalidated-{token.attribute(token.key(first), 'ID').hex()}"
            invalidated.touch()
            token.call("C_DestroyObject", token.key(first))
        pending = pool.submit(cluster.generate)
        time.sleep(4)
        expect(len(cluster.run("masterkey", "list")), 1, "labels while an HSM does not answer")
        cluster.order("hsm-b", "distance 30")
        expect(pending.result()["label"], "CMS MK 4101", "the next free label")
        wait_for("the cause of the missing replica", lambda: "invalidated key" in warnings(cluster))
        expect(cluster.holders(first), ["hsm-a"], "replicas")
        invalidated.unlink()
        cluster.run("connections", "qualify", "hsm-b")
        wait_for("the repair", lambda: cluster.holders(first) == list(TWO))


def slow_rsa_generation_is_no_hang(options):
    with vendor_cluster(options, TWO) as cluster:
        application, processes = cluster.application(), cluster.processes(1)
        for name in TWO:
            # The leader's scans wait in the module meanwhile.
            cluster.order(name, "C_GenerateKeyPair block=32000")
        public, private = {"TOKEN": True, "MODULUS_BITS": 4096}, STORED | {"SIGN": True}
        _, key = application.call(
            "C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words()
        )
        expect(len(application.sign(key, "SHA256_RSA_PKCS")), 512, "signature bytes")
        expect(cluster.processes(1), processes, "processes")


CASES = [
    qualify_finds_every_rule,
    refusal_moves_to_next_hsm,
    uses_are_not_widened_silently,
    shared_store_is_detected_and_awaited,
    independent_hsms_cannot_be_shared,
    imports_need_no_export,
    oaep_uses_sha256,
    adoption_keeps_uses_and_originals,
    application_keys_are_adopted,
    changed_pin_costs_one_attempt,
    lost_login_on_only_hsm_fails_no_call,
    pin_rotation_fails_no_call,
    pin_rotation_on_only_hsm_fails_no_call,
    single_hsm_generates_under_every_preset,
    adoption_does_not_wait_for_large_token,
    overdue_verification_is_reported,
    label_search_and_loss_on_distant_hsm,
    slow_rsa_generation_is_no_hang,
]
