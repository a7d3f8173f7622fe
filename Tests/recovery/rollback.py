"""A restore onto HSMs that are ahead of the backup: ownership, quarantined keys, and cards with newer keys."""

import shutil

from installation import HSMS, MASTER, Card, Installation
from lifecycle import error_of

from cluster import wait_for


def run(site):
    site.start(1)
    site.ask("keys", "policy", "--deletion-delay", "off")
    shares = site.enrol_recovery_key("vault")
    site.ask("access", "add", "leaver", "--role", "auditor")
    cards = [Card(site, serial) for serial in ("0A0A0A0A", "0B0B0B0B", "0C0C0C0C")]
    for card in cards:
        card.update()
    with site.application() as application:
        application.generate_rsa("web")
        site.ask("backup", "old.backup")
        application.generate_rsa("newer")
        signatures = application.sign("web"), application.sign("newer")
    newer = f"HSMCluster key {site.key_states()['newer']['number']}"
    for card in cards[1:]:
        site.rotate()
        card.update()
    before = [site.replicas(name) for name in HSMS]

    assert "leaver" in site.restore(site.folder / "old.backup")
    site.await_endpoints("in service", HSMS)
    site.await_ownership("read-only")
    site.refused("endpoint-read-only", "masterkey", "generate", "--algorithm", "aes256", "--yes")
    hide_the_owner_of_an_unreachable_hsm(site, HSMS[0])
    lost = ["CMS MK 4100", "CMS MK 4101", newer]
    wait_for(
        "the quarantine", lambda: [key["label"] for key in site.ask("masterkey", "recover", "--check")["left"]] == lost
    )
    assert site.warns("quarantined")
    assert site.ask("masterkey", "recover", "--yes")["recovered"] == lost
    assert not site.warns("quarantined")
    with site.application() as application:
        assert error_of(application.destroy, newer) == "CKR_TOKEN_WRITE_PROTECTED"
        assert (application.sign("web"), application.sign(newer)) == signatures
    assert "not been confirmed" in site.refused("key-state", "masterkey", "destroy", lost[0], "--yes")["detail"]
    find_card_keys(site, *cards)
    assert [site.replicas(name) for name in HSMS] == before

    site.ask("endpoints", "take-over", "--all", "--yes")
    assert site.rotate() == "CMS MK 4102"
    with site.application() as application:
        application.destroy(newer)
    wait_for("the destruction", lambda: all(newer not in dict(site.replicas(name)) for name in HSMS))
    share_hsms_with_another_cluster(site, shares)


def hide_the_owner_of_an_unreachable_hsm(site, name):
    """Taking it over cannot work, so the status must show why it is unreachable."""
    assert site.warns(f"take-over {name}")
    site.script("kill", "endpoint", name)
    wait_for("the connection error", lambda: not site.warns(f"take-over {name}"))
    site.script("start", "endpoint", name)
    wait_for("the owner", lambda: site.warns(f"take-over {name}"))
    site.await_endpoints("in service", HSMS)


def find_card_keys(site, unchanged, middle, newest):
    assert unchanged.authenticate()
    assert not newest.authenticate() and newest.authenticate()
    assert not middle.authenticate() and not middle.authenticate()
    last_try = site.attempt("credentials", "unblock", *middle.name, "--challenge", "00" * 8)
    assert last_try.returncode == 2, last_try
    middle.tries = 3
    site.ask("credentials", "try-again", *middle.name, "--tries-left", 3)
    assert middle.authenticate()


def share_hsms_with_another_cluster(site, shares):
    with Installation(site.bin, site.port + 5) as other:
        other.start(1, "--no-start")
        for name in HSMS:
            for file in (f"{name}/softhsm2.conf", f"secrets/{name}.pin"):
                shutil.copy(site.folder / file, other.folder / file)
        other.script("up", "--yes", "--no-key")
        other.await_ownership("read-only")
        other.refused("recovery-failed", "backup", "restore", site.folder / "old.backup", *shares)
        other.ask("keystore", "add", "HSM Keystore")
        other.ask("endpoints", "take-over", "--all", "--yes")
        result = other.ask("masterkey", "recover", "--yes")
        assert result["recovered"] == [] and MASTER in [key["label"] for key in result["left"]]

        # The first cluster has not necessarily noticed yet, so its token hosts must refuse.
        before = [site.replicas(name) for name in HSMS]
        with site.application() as application:
            error_of(application.destroy, "web")
        site.await_ownership("read-only")
        assert [site.replicas(name) for name in HSMS] == before
        assert MASTER in other.ask("masterkey", "recover", "--yes", "--from-cluster", "local")["recovered"]
        assert other.card_key() == site.card_key()
