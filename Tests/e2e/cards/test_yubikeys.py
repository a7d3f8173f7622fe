"""Virtual YubiKeys in a virtual reader. yubico-piv-tool confirms the keys that they receive."""

from pathlib import Path

import pytest

from e2e.cards.readers import PIV_FACTORY_KEY, Card, check_value, reader_name
from e2e.support.commands import execute

pytestmark = [
    pytest.mark.short,
    pytest.mark.root,
    pytest.mark.usefixtures("readers"),
    pytest.mark.cluster(shared=True),
    pytest.mark.needs("card"),
]

# The position of SET MANAGEMENT KEY among the commands of an update.
KEY_CHANGE = 9


def yubikey(registry, number, **memory):
    return Card(registry.folder, "piv", f"{number:08X}", **memory)


def update(registry, *options, status=0):
    return registry.run("cards", "update", "--new", "--once", *options, status=status)


def confirm_key(registry, card, algorithm, identifier=None):
    """The card has the key that the documented derivation yields, and Yubico's tool authenticates with it."""
    key, identifier = card["key"], identifier or str(int(card.serial, 16)).encode()
    assert (card["kind"], card["wrong"]) == (algorithm, 0)
    assert check_value(algorithm, key) == registry.derived_check_value(registry.active_master(), identifier, algorithm)
    options = [f"--key={key}", f"--new-key={key}", *["--new-key-algo=AES192"] * (algorithm == "aes192")]
    execute(Path(__file__).with_name("piv-tool"), "--reader", reader_name(0), "--action=set-mgm-key", *options)


def test_a_mixed_fleet_goes_from_a_workbook_to_aes_keys(registry):
    kind = registry.define("--preset", "yubikey")
    # 19088743 is 0x01234567.
    fleet = {1234567: {}, 19088743: {"kind": "aes192", "version": [5, 7, 1]}, 9000001: {"version": [5, 2, 7]}}
    rows = [
        ["Order 17"],
        [],
        ["Serial Number", "Type", "Key"],
        *([number, "5 NFC", PIV_FACTORY_KEY] for number in fleet),
    ]
    registry.load(registry.workbook(rows), kind, "--ignore-column", "Type", "--ignore-column", "Key")
    cards = {number: yubikey(registry, number, **memory) for number, memory in fleet.items()}
    for number, card in cards.items():
        expected = "des-ede3" if number == 9000001 else "aes192"
        with card.inserted():
            update(registry)
            confirm_key(registry, card, expected)
        record = registry.cards(kind)[str(number)]
        assert (record["key"], record["updateNeeded"]) == (expected, False)
    registry.run("credentials", "retire", kind, 9000001, "--yes")
    with cards[9000001].inserted() as card:
        assert "--assume-touch" in registry.run("cards", "reset", "--yes", status=64)
        registry.run("cards", "reset", "--yes", "--assume-touch", "on")
    assert [card[name] for name in ("key", "touch")] == [PIV_FACTORY_KEY, True]


def test_an_ambiguous_serial_is_rejected_until_the_format_is_declared(registry):
    kind = registry.define("--family", "piv")
    registry.load(registry.file("serial\n01234568\n"), kind)
    with yubikey(registry, 0x01234568).inserted() as card:
        assert "ambiguous" in update(registry, status=1)
        registry.run("credentials", "types", "set-serials", kind, "--serials", "decimal")
        assert "not registered" in update(registry, status=1)
    assert card["changes"] == 0
    with yubikey(registry, 1234568).inserted() as card:
        update(registry)
        confirm_key(registry, card, "des-ede3", bytes.fromhex("01234568"))
        registry.run("credentials", "types", "set-key", kind, "--card-key", "aes192")
        update(registry)
        confirm_key(registry, card, "aes192", bytes.fromhex("01234568"))


def test_an_interrupted_move_to_aes_fails_and_resumes_with_a_bare_ticket(registry):
    kind = registry.define("--preset", "yubikey")
    for number, moment, changes in (20000001, "--pull", 0), (20000002, "--pull-behind", 1):
        registry.run("credentials", "register", kind, number, "--card-key", "factory")
        ticket = registry.file(registry.json("credentials", "ticket", kind, number)["ticket"] + "\r\n", "ticket")
        with yubikey(registry, number).inserted(moment, KEY_CHANGE) as card:
            update(registry, *["--ticket-file", ticket] * changes, status=1)
        assert card["changes"] == changes
        with card.inserted():
            update(registry, "--ticket-file", ticket)
            confirm_key(registry, card, "aes192")
            update(registry, "--ticket-file", ticket, status=77)


def test_touch_is_preserved_and_a_protected_key_is_not_changed(registry):
    kind = registry.define("--preset", "yubikey")
    registry.load(registry.file("20000003\n20000004\n"), kind)
    with yubikey(registry, 20000003, touch=True, missed_touches=1).inserted() as card:
        assert "not touched" in update(registry, status=1)
        assert "touch the YubiKey" in update(registry)
    assert [card[name] for name in ("kind", "touch")] == ["aes192", True]
    with yubikey(registry, 20000004, protected=True).inserted() as card:
        assert "PIN-protected" in update(registry, status=1)
    assert card["changes"] == 0
