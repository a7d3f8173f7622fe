"""Tests partitions, application users and the key inventory on a local cluster."""

import re
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from e2e.support.commands import REPOSITORY, eventually, execute
from e2e.support.cryptoki import Buffer, words
from e2e.support.session import AES, PASSWORD, Session, outcome, software_encrypt

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, faults=True)]

VALUE = bytes(range(32, 64))


def readable_files(cluster):
    """Everything in the run directory that a member of the service's group can read."""
    paths = [path for path in (cluster.folder / "node-1/run").iterdir() if path.suffix != ".new"]
    return b"".join(path.read_bytes() for path in paths if path.is_file() and path.stat().st_mode & 0o044)


def test_partitions_hide_their_objects_and_can_exchange_them(cluster):
    with cluster.module(local=True) as module:
        first = Session(module, 1, "app", cluster.password)
        key = first.aes("moving-key")
        data = first.create("moving-data", CLASS="CKO_DATA", VALUE=b"secret")
        first.pair("hidden-pair", PRIVATE=True)
        result = first.encrypt(key)
        slot = cluster.add_partition("shop", "--label", "Web shop")
        assert first.encrypt(key) == result
        second = Session(module, slot, "shop")
        assert module.require("C_GetSlotList", True, Buffer(64, 8))[-8:] == words(slot)
        assert second.labels() == []
        second.pair("shop-pair")
        pin = cluster.folder / "shop.pin"
        pin.write_text(f"shop:{PASSWORD}")
        sign = "sign", "--key", "shop-pair", "--mechanism", "ECDSA", "--pin-file", pin, "--token-label"
        assert [cluster.error(*sign, label) for label in ("Web shop", "unknown")] == [None, "refused"]
        assert cluster.error(*sign, "Web shop", "--input", "missing-file") == "usage"
        assert outcome(second.encrypt, first.aes(TOKEN=False)) == "KEY_HANDLE_INVALID"
        assert re.findall(b"CMS MK|moving-|-pair", readable_files(cluster)) == []

        cluster.json("keys", "move", "moving-key", "moving-data", "--to", "shop")
        assert second.labels() == ["moving-data", "moving-key", "shop-pair", "shop-pair"]
        assert (second.encrypt(key), second.get(data, "VALUE")) == (result, b"secret")
        assert (first.find("moving-key"), outcome(first.encrypt, key)) == ([], "KEY_HANDLE_INVALID")
        assert cluster.error("keys", "move", "CMS MK 4099", "--to", "shop") == "invalid-request"
        eventually(lambda: [use["user"] for use in cluster.json("keys", "show", key)["useCounts"]], ["app", "shop"])
        assert cluster.json("keys", "show", key)["creator"] == "application app"

        # As in a Java key store, the label is only on the certificate.
        certificate = {"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": 0, "SUBJECT": b"0\0", "VALUE": b"0\0"}
        second.create("alias", ID=b"shop-pair", **certificate)
        cluster.json("keys", "move", "alias", "--to", "default")
        assert second.labels() == ["moving-data", "moving-key"]

    assert cluster.error("partitions", "delete", "shop", "--yes") == "partition-not-empty"
    for label in "moving-key", "moving-data", "shop-pair":
        cluster.json("keys", "destroy", label, "--yes")
    cluster.json("users", "remove", "shop", "--yes")
    cluster.json("partitions", "delete", "shop", "--yes")
    assert cluster.json("partitions", "create", "shop")["slot"] == slot + 1


@pytest.mark.parametrize("local", [False, True], ids=["tls", "local"])
def test_public_objects_need_no_login_if_the_partition_lists_them(cluster, local):
    name = f"listed-{int(local)}"
    slot, other = cluster.add_partition(name), cluster.add_partition(f"other-{int(local)}", "--public-objects")
    with cluster.module() as module:
        session = Session(module, slot, name)
        _, private = session.pair(name, VERIFY=True)
        signature = session.use("Sign", "ECDSA", private)
        session.create("public-note", CLASS="CKO_DATA", PRIVATE=False, VALUE=b"for all")
        session.create("private-note", CLASS="CKO_DATA", VALUE=b"secret")
    with cluster.module(local=local) as module:
        anonymous = Session(module, slot)
        assert anonymous.labels() == []
        assert cluster.json("partitions", "change", name, "--public-objects", "true")["publicObjects"] is True
        assert anonymous.labels() == [name, "public-note"]
        assert anonymous.get(anonymous.key("public-note"), "VALUE") == b"for all"
        anonymous.verify("ECDSA", anonymous.key(name), signature)
        assert outcome(anonymous.use, "Sign", "ECDSA", private) == "KEY_HANDLE_INVALID"
        assert (Session(module, other).labels(), Session(module, 1).find("public-note")) == ([], [])
        assert b"private-note" not in readable_files(cluster)

        cluster.json("keys", "destroy", "public-note", "--partition", name, "--yes")
        assert anonymous.labels() == [name]
        cluster.json("partitions", "change", name, "--public-objects", "false")
        assert anonymous.labels() == []
        assert anonymous.login(name) == "CKR_OK"
        assert anonymous.labels() == [name, name, "private-note"]
        anonymous("C_Logout")
        cluster.json("keys", "destroy", name, "--partition", name, "--yes")
        assert anonymous.labels() == []
    assert cluster.error("partitions", "change", "default", "--public-objects", "false") == "invalid-request"


def test_a_second_cms_has_unique_labels_and_a_quota(cluster):
    before = [key["label"] for key in cluster.json("masterkey", "list")]
    slot = cluster.add_partition("cms-2", "--quota", 3)
    with cluster.module() as module, ThreadPoolExecutor() as pool:
        session = Session(module, slot, "cms-2")
        results = pool.map(lambda _: outcome(Session(module, slot).aes, "CMS MK 4099"), range(3))
        assert sorted(results) == ["ATTRIBUTE_VALUE_INVALID", "ATTRIBUTE_VALUE_INVALID", "OK"]
        imported = session.create("CMS MK 00", **AES, VALUE=VALUE)
        assert session.encrypt(imported) == software_encrypt(VALUE)
        other = session.aes("other")
        assert session.code("C_SetAttributeValue", other, {"LABEL": b"CMS MK 00"}) == "CKR_ATTRIBUTE_VALUE_INVALID"
        assert outcome(session.aes) == "DEVICE_MEMORY"
        session("C_DestroyObject", other)
        session.aes()
        # The list then takes more than one page.
        for number in range(10):
            session.create("large", CLASS="CKO_DATA", PRIVATE=False, VALUE=bytes([number]) * 30_000)
        assert len(session.find("large")) == 10
    assert cluster.error("keys", "move", imported, "--to", "default") == "invalid-request"
    assert [key["label"] for key in cluster.json("masterkey", "list")] == before


def test_a_master_key_label_never_gets_a_second_key(cluster):
    slots = {name: cluster.add_partition(name) for name in ("cms-3", "cms-4")}
    labels = ["CMS MK 6001", "CMS MK 6002", "CMS MK 6003"]
    with cluster.module() as module:
        session, neighbour = (Session(module, slot, name) for name, slot in slots.items())
        purged, renamed, moved, other = map(session.aes, [*labels, "unrelated"])
        session("C_DestroyObject", purged)
        cluster.json("keys", "purge", purged, "--yes")
        session("C_SetAttributeValue", renamed, {"LABEL": b"retired"})
        cluster.json("keys", "move", moved, "--to", "cms-4")
        for label in labels:
            assert outcome(session.aes, label) == "ATTRIBUTE_VALUE_INVALID"
            assert outcome(session.create, label, **AES, VALUE=VALUE) == "ATTRIBUTE_VALUE_INVALID"
            renaming = outcome(session, "C_SetAttributeValue", other, {"LABEL": label.encode()})
            assert renaming == "ATTRIBUTE_VALUE_INVALID"
        assert cluster.error("keys", "move", neighbour.aes(labels[0]), "--to", "cms-3") == "label-taken"

        session("C_SetAttributeValue", renamed, {"LABEL": labels[1].encode()})
        cluster.json("keys", "move", moved, "--to", "cms-3")
        assert [session.find(label) for label in labels] == [[], [renamed], [moved]]


def test_key_names_are_resolved_within_one_partition(cluster):
    old = cluster.generate()
    label, number = old["label"], old["keyID"]
    cluster.generate()
    cluster.json("partitions", "create", "names")
    names = ("--partition", "names")

    def generate(name, *options):
        return cluster.json("keys", "generate", name, "--type", "aes256", *options)["id"]

    namesake, _, twin, _ = generate(label, *names), generate(number, *names), generate("twin", *names), generate("twin")
    assert cluster.json("keys", "suspend", number)["label"] == label
    for _ in range(2):
        assert cluster.json("masterkey", "destroy", label, "--yes")["number"] == number
    for other in [label, *names], [namesake]:
        assert cluster.error("masterkey", "destroy", *other, "--yes") == "key-unknown"
    assert cluster.error("keys", "destroy", label, "--yes") == "key-unknown"

    assert cluster.json("keys", "destroy", "twin", "--partition", "default", "--yes")["destroyed"] != twin
    for command in ["destroy", "--yes"], ["suspend"], ["purge", "--yes"], ["history"], ["move", "--to", "default"]:
        assert cluster.error("keys", *command, "twin") == "key-ambiguous"
    assert cluster.json("keys", "show", "twin", *names)["id"] == twin
    assert cluster.json("keys", "suspend", "twin", *names)["number"] == twin
    states = {key["label"]: key["state"] for key in cluster.json("keys", "states", *names)}
    assert states == {label: "active", str(number): "active", "twin": "suspended"}
    assert cluster.error("keys", "states", "--partition", "misspelled") == "partition-unknown"


def test_changes_to_a_user_reach_open_sessions(cluster):
    slot = cluster.add_partition("till")
    with cluster.module() as module:
        session = Session(module, slot, "till")
        key = session.aes()

        def becomes(code):
            eventually(lambda: outcome(session.encrypt, key), code)

        cluster.json("users", "passwd", "till", "--overlap", "1h", stdin="second\n")
        for password in PASSWORD, "second":
            session.encrypt(key)
            session("C_Logout")
            eventually(lambda password=password: session.login("till", password), "CKR_OK")
        cluster.json("users", "passwd", "till", "--overlap", "2s", stdin=PASSWORD + "\n")
        becomes("USER_NOT_LOGGED_IN")
        assert [session.login("till", "second"), session.login("till")] == ["CKR_PIN_INCORRECT", "CKR_OK"]
        for change, code in [
            (["change", "till", "--role", "observer"], "KEY_FUNCTION_NOT_PERMITTED"),
            (["change", "till", "--role", "use-only", "--certificate", "other"], "USER_NOT_LOGGED_IN"),
            (["change", "till", "--certificate", "application"], "OK"),
            (["disable", "till"], "USER_NOT_LOGGED_IN"),
            (["enable", "till"], "OK"),
            (["remove", "till", "--yes"], "USER_NOT_LOGGED_IN"),
        ]:
            cluster.json("users", *change)
            becomes(code)
        assert (outcome(session.labels), session.login("till")) == ("USER_NOT_LOGGED_IN", "CKR_PIN_INCORRECT")
    cluster.add_user("till", "--partition", "till", "--certificate", "application")
    with cluster.module(local=True) as module:
        assert Session(module, slot).login("till") == "CKR_PIN_INCORRECT"


def test_slot_1_is_opened_after_a_partition(cluster):
    slot = cluster.add_partition("early")
    with cluster.module() as module:
        early = Session(module, slot, "early")
        key, late = early.aes("early"), Session(module, 1, "app", cluster.password)
        expected = early.encrypt(key)
        assert (len(late.find("CMS MK 4099")), late.find("early")) == (1, [])
        module.require("C_CloseAllSessions", 1)
        assert (outcome(late.labels), early.encrypt(key)) == ("SESSION_HANDLE_INVALID", expected)


@pytest.mark.long
@pytest.mark.needs("client")
def test_a_cms_nginx_and_a_java_ca_run_in_three_partitions(cluster):
    for client in "nginx", "java-ca":
        cluster.add_partition(client)
    for local in True, False:
        folder = cluster.folder / f"clients-{local}"
        folder.mkdir()
        variables = cluster.client("clients", local=local) | {"MODULE": str(cluster.provider)}
        variables["PORT"] = str(cluster.client_proxies[1].port + 8)
        with cluster.module(local=local) as module, ThreadPoolExecutor() as pool:
            runs = [
                pool.submit(
                    execute,
                    *("env", "-C", folder, REPOSITORY / "Tests/clients/run", "--here", "no", client),
                    **variables | {"TOKEN": client, "APP_PIN": f"{client}:{PASSWORD}"},
                )
                for client in ("nginx", "java-ca")
            ]
            cms = Session(module, 1, "app", cluster.password)
            label, value = f"CMS MK 0{local:d}", bytes([1 + local]) * 32
            cms.create(label, **AES, VALUE=value)
            while wait(runs, timeout=0.2).not_done:
                assert cms.encrypt(cms.find(label)[0]) == software_encrypt(value)
                assert {"w-key", "ca"} & set(cms.labels()) == set()
            for run in runs:
                run.result()


# Leaves the cluster without a quorum.
def test_logins_and_removals_hold_without_a_quorum(cluster):
    slot = cluster.add_partition("alone")
    cluster.json("keys", "generate", "lasting", "--type", "aes256", "--partition", "alone")
    assert [user["source"] for user in cluster.json("users", "import") if user["name"] == "app"] == ["catalog"]
    with cluster.module(local=True) as module:
        Session(module, 1, "app", cluster.password)
    cluster.json("users", "remove", "app", "--yes")
    cluster.settle()
    for node in cluster.nodes:
        cluster.script("kill", "node", node, "--process-only")
    for local in True, False:
        if not local:
            cluster.script("start", "node", 1)
        with cluster.module(local=local) as module:
            eventually(lambda: Session(module, 1).login("app", cluster.password), "CKR_PIN_INCORRECT")
            session = Session(module, slot, "alone")
            session.encrypt(session.find("lasting")[0])
