"""A replica whose value has changed gives no wrong result, and costs no more than that replica."""

import os
import re
import uuid

import pytest

from e2e.keys.test_result_checks import USES, software_mac
from e2e.recovery.installation import key_states, warns
from e2e.security.people import add_person, audit_records, request_approval
from e2e.support.commands import rounds, wait_for
from e2e.support.cryptoki import Mechanism, Words
from e2e.support.session import AES, BLOCK, Session, check_value, outcome, software_encrypt

HSMS = ["hsm-a", "hsm-b"]
ATTRIBUTES = [*USES, "PRIVATE", "ID", "SENSITIVE", "EXTRACTABLE", "MODIFIABLE"]

pytestmark = pytest.mark.cluster(nodes=1, vendors=dict.fromkeys(HSMS, ""))


def token_label(cluster, label):
    key = key_states(cluster)[label]
    return label if key["kind"] == "master" else f"HSMCluster key {key['number']}"


def create(cluster, labels, partition=None):
    """Returns the values by label."""
    values = {label: os.urandom(32) for label in labels}
    with cluster.application() as session:
        owner = Session(session.module, *partition) if partition else session
        for label, value in values.items():
            owner.create(label, **AES, **USES, VALUE=value)
    return values


def damage(cluster, *replicas, serving=True):
    """Changes only the values of these pairs of an HSM and a label, while nothing has the tokens open."""
    named = [(hsm, token_label(cluster, label)) for hsm, label in replicas]
    cluster.script("down")
    for hsm, label in named:
        with cluster.direct(hsm) as token:
            old = token.key(label)
            token.create(label, **AES, VALUE=os.urandom(32), **{name: token.get(old, name) for name in ATTRIBUTES})
            token("C_DestroyObject", old)
    cluster.script("start", "node", 1)
    if serving:
        cluster.await_service()


def stored(cluster, hsm, label):
    """What each object of the key on an HSM encrypts a block to."""
    with cluster.direct(hsm) as token:
        return [token.encrypt(key) for key in token.find(token_label(cluster, label))]


def await_repair(cluster, hsm, label, value):
    def is_repaired():
        history = cluster.cli("keys", "history", key_states(cluster)[label]["number"]).stdout
        return "lost" in history and key_states(cluster)[label]["replicas"] == HSMS

    wait_for(f"the repair of {label}", is_repaired)
    assert stored(cluster, hsm, label) == [software_encrypt(value)]
    # An idle HSM remains `failing` for some seconds after injected errors.
    assert [one["state"] in ("in service", "failing") for one in cluster.json("endpoints", "list")] == [True] * 2


def issues_card(session, label, value):
    """False if the call is refused."""
    results = []
    code = outcome(lambda: results.extend(session.derive(key) for key in session.find(label)))
    assert results in ([], [software_encrypt(value)])
    return code == "OK" and bool(results)


@pytest.mark.short
def test_damaged_replicas_on_both_hsms_are_replaced_without_an_outage(cluster):
    values = create(cluster, ["CMS MK 00", "CMS MK 01", "other", "CMS MK 4099"])
    damaged = [("hsm-a", "CMS MK 00"), ("hsm-b", "CMS MK 01"), ("hsm-b", "other")]
    damage(cluster, *damaged)
    with cluster.application() as session:

        def verifies():
            code = outcome(session.verify, "AES_CMAC", session.key("other"), software_mac(values["other"], BLOCK))
            assert code in ("OK", "DEVICE_ERROR")
            return code == "OK"

        def works(label):
            assert issues_card(session, "CMS MK 4099", values["CMS MK 4099"])
            return issues_card(session, label, values[label])

        wait_for("a call to the damaged replica", lambda: not verifies())
        for label in "CMS MK 00", "CMS MK 01":
            wait_for(label, lambda label=label: works(label))
    for hsm, label in damaged:
        await_repair(cluster, hsm, label, values[label])


@pytest.mark.parametrize(
    "absence", [pytest.param("failing", marks=pytest.mark.short), pytest.param("drained", marks=pytest.mark.long)]
)
def test_the_only_available_replica_is_proved_before_it_is_used_unchecked(cluster, absence):
    partition = cluster.add_partition("cms"), "cms"
    values = create(cluster, ["CMS MK 00", "CMS MK 01", "CMS MK 03", "CMS MK 04", "other", "streamed"], partition)
    values |= create(cluster, ["CMS MK 02", "CMS MK 4099"])
    damaged = ["CMS MK 00", "CMS MK 02", "CMS MK 03", "CMS MK 04", "other", "streamed"]
    damage(cluster, *(("hsm-a", label) for label in damaged))
    cluster.order("hsm-b", "operations 0x30", "C_VerifyInit 0x30")
    if absence == "drained":
        cluster.cli("endpoints", "drain", "hsm-b", "--yes")
    with cluster.module() as module:
        session = Session(module, *partition)
        for _ in range(5):
            assert not issues_card(session, "CMS MK 00", values["CMS MK 00"])
            assert issues_card(session, "CMS MK 01", values["CMS MK 01"])

        def verify(label):
            return outcome(session.verify, "AES_CMAC", session.key(label), software_mac(values[label], BLOCK))

        assert verify("CMS MK 03") == "DEVICE_ERROR"

        def verify_in_parts(label):
            # Shorter input would be sent in one piece.
            data = BLOCK * 20_000
            session("C_VerifyInit", Mechanism("AES_CMAC"), session.key(label))
            session("C_VerifyUpdate", data)
            session("C_VerifyFinal", software_mac(values[label], data))

        assert outcome(verify_in_parts, "CMS MK 04") == "DEVICE_ERROR"
        wait_for("the exclusion", lambda: outcome(verify_in_parts, "streamed") != "SIGNATURE_INVALID")
        # The leader checks an ordinary key after its first rejection.
        wait_for("the exclusion", lambda: verify("other") != "SIGNATURE_INVALID")
    body = {"method": "ecb-encrypt-data", "input": BLOCK.hex(), "bits": 128}
    assert cluster.call("/v1/diversifications", body | {"master": "CMS MK 02"})[0] == 503
    answer = cluster.call("/v1/diversifications", body | {"master": "CMS MK 4099"})[1]
    assert answer["kcv"] == check_value(software_encrypt(values["CMS MK 4099"]))
    wait_for("the warning", lambda: warns(cluster, "hsm-a has a damaged replica"))
    cluster.order("hsm-b")
    assert cluster.json("endpoints", "enable", "hsm-b")["inService"]
    cluster.await_service()
    for label in damaged:
        await_repair(cluster, "hsm-a", label, values[label])
    assert len(audit_records(cluster, "key.replica-damaged")) == len(damaged)


@pytest.mark.short
def test_a_key_without_an_intact_replica_is_kept_until_a_backup_restores_it(cluster):
    values = create(cluster, ["CMS MK 4099"])
    cluster.cli("recovery-keys", "generate", "vault", "--shares", 2, "--threshold", 2)
    cluster.cli("recovery-keys", "add", "vault", "vault.pem", "--yes")
    damage(cluster, *((hsm, "CMS MK 4099") for hsm in HSMS))
    cluster.cli("endpoints", "check", ok=False)
    wait_for("the exclusion", lambda: key_states(cluster)["CMS MK 4099"]["replicas"] == [])
    assert [len(stored(cluster, hsm, "CMS MK 4099")) for hsm in HSMS] == [1, 1]
    with cluster.application() as session:
        # A CMS that did not find its current key would issue cards with an older one.
        assert outcome(session.derive, session.key("CMS MK 4099")) == "DEVICE_ERROR"
    status = cluster.cli("status", ok=None).stdout
    assert "backups restore" in status and "add an" not in status
    assert "May be damaged: CMS MK 4099" in cluster.cli("backups", "save", "late.backup", ok=False).stdout
    cluster.cli("backups", "restore", "late.backup", "--share", "vault.share-1", "--share", "vault.share-2")
    for hsm in HSMS:
        await_repair(cluster, hsm, "CMS MK 4099", values["CMS MK 4099"])
    wait_for("a complete backup", lambda: cluster.try_json("backups", "save", "new.backup"))


@pytest.mark.long
def test_a_repaired_hsm_returns_without_its_damaged_replicas(cluster):
    values = create(cluster, ["CMS MK 4099"], (cluster.add_partition("cms"), "cms"))
    cluster.order("hsm-a", "C_Sign corrupt")
    cluster.cli("endpoints", "check", ok=False)
    wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))
    cluster.order("hsm-a")
    damage(cluster, ("hsm-a", "CMS MK 4099"), serving=False)
    wait_for("the test", lambda: cluster.try_json("endpoints", "enable", "hsm-a"))
    await_repair(cluster, "hsm-a", "CMS MK 4099", values["CMS MK 4099"])


@pytest.mark.short
@pytest.mark.cluster(vendors=dict.fromkeys([*HSMS, "hsm-c"], ""))
def test_damaged_sources_do_not_displace_the_last_intact_one(cluster):
    label = "CMS MK 4099"
    value = create(cluster, [label])[label]
    cluster.settle()
    original = key_states(cluster)[label]["sources"]
    cluster.cli("endpoints", "drain", original[0], "--yes")
    wait_for("the promotion", lambda: len(key_states(cluster)[label]["sources"]) == 3)
    damage(cluster, *((hsm, label) for hsm in original), serving=False)
    wait_for("the return", lambda: cluster.try_json("endpoints", "enable", original[0]))
    wait_for("an exclusion", lambda: audit_records(cluster, "key.replica-damaged"))
    cluster.cli("endpoints", "check", ok=None)
    wait_for("both exclusions", lambda: len(audit_records(cluster, "key.replica-damaged")) == 2)
    wait_for("the repairs", lambda: len(key_states(cluster)[label]["replicas"]) == 3)
    assert [stored(cluster, hsm, label) for hsm in original] == [[software_encrypt(value)]] * 2


@pytest.mark.short
def test_renaming_a_faulty_hsm_is_no_way_around_its_test(cluster):
    cluster.order("hsm-a", "C_Decrypt corrupt")
    cluster.cli("endpoints", "check", ok=False)
    wait_for("the fault", lambda: cluster.endpoint("hsm-a").get("fault"))
    cluster.cli("endpoints", "remove", "hsm-a", "--yes", "--force")
    assert "No such endpoint" not in cluster.cli("doctor", ok=None).stdout
    cluster.cli("endpoints", "add", "renamed", *cluster.definition("hsm-a", "hsm-a"))

    def is_faulty():
        state = cluster.endpoint("renamed")["state"]
        assert state != "in service"
        return state == "faulty"

    wait_for("the fault under the new name", is_faulty)
    assert "faulty" in cluster.cli("endpoints", "refill", "renamed", "--yes", ok=False).stderr


@pytest.mark.long
def test_a_distant_hsm_passes_its_check(cluster):
    create(cluster, ["CMS MK 00", "CMS MK 01"])
    cluster.order("hsm-a", "distance 100")
    assert "NOT all" not in cluster.cli("endpoints", "check").text


@pytest.mark.short
def test_a_check_fails_if_the_hsm_cannot_prove_a_key(cluster):
    create(cluster, ["CMS MK 4099"])
    cluster.order("hsm-a", "C_Encrypt 0x80000035")
    [report] = cluster.json("endpoints", "check", "hsm-a", ok=False)
    assert [step["outcome"] for step in report["steps"] if step["name"] == "master keys"] == ["failed"]


@pytest.mark.short
def test_sampled_signatures_reveal_another_rsa_key(cluster):
    def generate(session, is_stored, **private):
        public = {"TOKEN": is_stored, "MODULUS_BITS": 2048, "PUBLIC_EXPONENT": b"\1\0\1"}
        private |= {"TOKEN": True, "SIGN": True}
        session("C_GenerateKeyPair", Mechanism("RSA_PKCS_KEY_PAIR_GEN"), public, private, Words(), Words())

    def signatures(session):
        key = session.key("rsa", CLASS="CKO_PRIVATE_KEY")
        return {session.use("Sign", "SHA256_RSA_PKCS", key) for _ in range(100)}

    with cluster.application() as session:
        generate(session, True, LABEL=b"rsa")
        [right] = signatures(session)
    label = token_label(cluster, "rsa")
    cluster.script("down")
    with cluster.direct("hsm-a") as token:
        old = token.key(label, CLASS="CKO_PRIVATE_KEY")
        generate(token, False, **{name: token.get(old, name) for name in ("LABEL", "ID", "SENSITIVE", "EXTRACTABLE")})
        token("C_DestroyObject", old)
    cluster.script("start", "node", 1)
    cluster.await_service()
    with cluster.application() as session:
        wait_for("the exclusion", lambda: signatures(session) and audit_records(cluster, "key.replica-damaged"))
        wait_for("the repair", lambda: key_states(cluster)["rsa"]["replicas"] == HSMS)
        assert signatures(session) == {right}


@pytest.mark.short
def test_a_restore_repairs_damage_that_nobody_has_noticed(cluster):
    values = create(cluster, ["CMS MK 00", "CMS MK 4099"])
    cluster.cli("recovery-keys", "generate", "vault", "--shares", 2, "--threshold", 2)
    cluster.cli("recovery-keys", "add", "vault", "vault.pem", "--yes")
    cluster.cli("backups", "save", "early.backup")
    damage(cluster, *((hsm, label) for hsm in HSMS for label in values))
    shares = "--share", "vault.share-1", "--share", "vault.share-2"
    cluster.cli("backups", "restore", "early.backup", "--only", "CMS MK 00", "--only", 4099, *shares)
    for label, value in values.items():
        assert [stored(cluster, hsm, label) for hsm in HSMS] == [[software_encrypt(value)]] * 2


@pytest.mark.short
def test_several_purged_keys_are_restored_with_a_request_id(cluster):
    def purge():
        for label in values:
            cluster.cli("keys", "destroy", label, "--yes")
            cluster.cli("keys", "purge", label, "--yes")
        wait_for("the purge", lambda: not any(key["replicas"] for key in cluster.call("/v1/key-states")[1]))

    def assert_restored():
        for label, value in values.items():
            assert [stored(cluster, hsm, label) for hsm in HSMS] == [[software_encrypt(value)]] * 2

    values = create(cluster, ["first", "second"])
    cluster.cli("recovery-keys", "generate", "vault", "--shares", 2, "--threshold", 2)
    cluster.cli("recovery-keys", "add", "vault", "vault.pem", "--yes")
    cluster.cli("backups", "save", "early.backup")
    restore = ["backups", "restore", "early.backup", "--only", "first", "--only", "second"]
    restore += ["--share", "vault.share-1", "--share", "vault.share-2"]
    purge()
    cluster.cli(*restore, "--request-id", uuid.uuid4())
    assert_restored()

    purge()
    for name in "anna", "otto":
        add_person(cluster, name, "custodian")
    cluster.cli("policy", "require", "import")
    first = request_approval(cluster, *restore, by="anna")["id"]
    cluster.cli("approvals", "approve", first, by="otto")
    progress = cluster.cli(*restore, "--request-id", first, by="anna", ok=False).stdout
    assert re.search(r"first.*verified on.*\n.*second.*stopped here", progress)
    (second,) = (one["id"] for one in cluster.json("approvals", "list") if one["state"] == "waiting")
    cluster.cli("approvals", "approve", second, by="otto")
    cluster.cli(*restore, "--request-id", second, by="anna")
    assert_restored()


@pytest.mark.short
def test_a_lost_transport_key_is_reported_and_enrolled_again(cluster):
    create(cluster, ["CMS MK 00"])
    with cluster.direct("hsm-b") as token:
        for key in token.find("HSMCluster transport"):
            token("C_DestroyObject", key)
    assert "lost its transport key" in cluster.cli("endpoints", "check", "hsm-b", ok=False).text
    cluster.cli("endpoints", "remove", "hsm-b", "--yes", "--force")
    cluster.cli("endpoints", "enable", "hsm-b")
    cluster.settle()
    value = create(cluster, ["CMS MK 01"])["CMS MK 01"]
    assert stored(cluster, "hsm-b", "CMS MK 01") == [software_encrypt(value)]


def check_often(_, configuration):
    configuration["replicaChecks"] = {"intervalMinutes": 1, "perHour": 3600}


@pytest.mark.long
@pytest.mark.cluster(change=check_often)
def test_routine_checks_find_a_replica_that_nobody_uses(cluster):
    values = create(cluster, ["unused"])
    damage(cluster, ("hsm-a", "unused"))
    # A new replica is first checked in its second interval.
    assert any("is damaged" in cluster.read("node-1/log") for _ in rounds(200))
    await_repair(cluster, "hsm-a", "unused", values["unused"])


@pytest.mark.short
@pytest.mark.cluster(vendors=dict.fromkeys([*HSMS, "hsm-c"], ""))
def test_votes_convict_an_hsm_that_has_no_room_for_test_keys(cluster):
    value = create(cluster, ["CMS MK 4099"])["CMS MK 4099"]
    cluster.settle()
    cluster.order("hsm-a", "vendor no-session-objects", "C_Sign corrupt")

    def is_faulty():
        with cluster.application() as session:
            key = session.key("CMS MK 4099")
            assert {session.use("Sign", "AES_CMAC", key) for _ in range(30)} == {software_mac(value, BLOCK)}
        return cluster.endpoint("hsm-a").get("fault")

    wait_for("the fault", is_faulty)
