"""Former spellings, suggestions, `show`, and what the command line asks at a terminal."""

import os
import pty
import subprocess

import pytest

from e2e.security.people import add_person

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, nodes=1)]


def at_terminal(cluster, prompt, typed, *arguments):
    """The exit status, and what the terminal shows after the prompt."""
    ours, theirs = pty.openpty()
    command = [cluster.bin / "hsmcluster", *arguments, "--config", cluster.folder / "client/client.yaml"]
    with subprocess.Popen(command, stdin=theirs, stderr=theirs) as process:
        os.close(theirs)
        shown = b""
        while prompt.encode() not in shown:
            shown += os.read(ours, 1024)
        os.write(ours, typed.encode() + b"\n")
        result = process.wait(60), os.read(ours, 4096).decode()
    os.close(ours)
    return result


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("stauts", "status"),
        ("user list", "users"),
        ("keys delete tls", "keys destroy"),
        ("key list", "keys"),
        ("nodes delete 1", "nodes remove"),
        ("approvals reject 1", "approvals refuse"),
        ("backups sav", "backups save"),
        ("users ad web --partition default", "users add"),
    ],
)
def test_a_wrong_word_gets_a_suggestion(cluster, typed, meant):
    result = cluster.cli(*typed.split(), ok=False)
    assert result.returncode == 64 and f"Did you mean 'hsmcluster {meant}'?" in result.text


def test_former_spellings_work_and_are_hidden(cluster):
    label = cluster.json("masterkey", "generate", "--algorithm=aes128", "--use=encrypt", "--use=sign", "--yes")["label"]
    assert set(cluster.json("master-keys", "show", label)["use"]) == {"derive", "encrypt", "sign"}
    assert "master-key.generate " in cluster.cli("audit", "list", "--key-name", label).text
    assert "algorithm: aes128" in cluster.cli("master-keys", "show", label).text.lower()
    card = ("--method", "an10922", "--input", "04782E21801D80")
    assert cluster.json("diversify", "--master", label, *card) == cluster.json(
        "diversify", "--master-key", label, *card
    )
    cluster.cli("backup", "old.backup")
    assert (cluster.folder / "old.backup").read_bytes().startswith(b"hsmcluster backup 1\n")
    assert cluster.status()["lastBackupAt"] in cluster.cli("backup", "status").text
    helps = cluster.cli("--help").text + cluster.cli("masterkey", "generate", "--help").text
    assert "masterkey" not in helps and "--algorithm" not in helps


def test_every_command_takes_o_and_yes(cluster):
    assert '"id" : 1' in cluster.cli("-o", "json", "nodes", "show", 1, "--yes").text
    assert '"id" : 1' in cluster.cli("nodes", "-o", "json", "show", 1).text
    assert cluster.json("master-keys", "show", 4099)["label"] == "CMS MK 4099"
    assert cluster.json("audit", "show", 2)["number"] == 2
    assert cluster.cli("users", "show", "nobody", "-o", "json", ok=False).returncode == 2


def test_a_terminal_guards_passwords_and_dual_control(cluster):
    status, shown = at_terminal(cluster, "Password", "eleven-char", "users", "add", "weak", "--partition", "default")
    assert status == 64 and "at least 12" in shown
    add_person(cluster, "second", "administrator", "custodian")
    cluster.json("policy", "require", "generate")
    assert at_terminal(cluster, "Turn dual control off?", "n", "policy", "require")[0] != 0
    assert cluster.json("policy", "show")["approvals"] == ["generate"]
