"""Bulk commands against a real cluster. openpyxl writes and reads the workbooks."""

import time
import zipfile

import openpyxl
import pytest

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True)]

KEY = "8F3A5C7E9B1D2F4061728394A5B6C7D8"
NAME = "CN=Zoë Müller,OU=Identity and Access Management,OU=Users,O=Example & Sons <Holding>,DC=example,DC=com"


@pytest.fixture
def kind(registry):
    return registry.define("--family", "piv")


def test_take_back_removes_only_what_the_import_added(registry, kind):
    registry.load(registry.file("serial\nAA01\n"), kind)
    file = registry.file("serial\nAA01\nAA02\nAA03\n")
    registry.load(file, kind)
    registry.run("credentials", "change", kind, "aa03", "--add", "Issued", "--holder", "Example")
    assert "1 card to remove: AA02\n" in registry.load(file, kind, "--take-back", "--check")
    assert "import 'abc'" in registry.load(file, kind, "--take-back", "--import-id", "abc", status=2)
    assert len(registry.cards(kind)) == 3
    registry.load(file, kind, "--take-back")
    assert list(registry.cards(kind)) == ["AA01", "AA03"]
    assert "1 card kept" in registry.load(registry.file("serial\nAA03\n"), kind, "--take-back", status=2)
    assert "different values" in registry.load(registry.file("serial,holder\nAA01,Other\n"), kind, status=2)
    history = registry.json("credentials", "show", kind, "AA03", "--history")
    assert [event["action"] for event in history] == ["credential.change", "credential.register"]
    assert "holder set, state Issued added" in history[0]["subject"]


def test_an_export_loses_nothing(registry, kind):
    original = registry.file(
        "serial|holder|note|states|key|keyAlgorithm\n"
        f"123456789012|{NAME}|=1+1  _x0041_|Issued|active|aes192\n0012||TRUE|Retired||\n12E4|007||||aes256\n"
    )
    registry.load(original, kind)
    assert registry.cards(kind)["123456789012"]["holder"] == NAME

    def essence(name):
        fields = ("serial", "holder", "note", "status", "masterKey", "key")
        return [[card.get(field) for field in fields] for card in registry.cards(name).values()]

    files, expected = [registry.folder / name for name in ("out.csv", "out.xlsx")], essence(kind)
    for file in files:
        assert registry.json("credentials", "export", file, "--type", kind)["retired"] == 1
        assert registry.json("credentials", "changes", file)["unchanged"] == 3
    assert '"=""123456789012"""' in (registry.folder / "out.csv").read_text()
    book = openpyxl.load_workbook(file)
    assert [cell.value for cell in book.active["B"]] == ["serial", "0012", "123456789012", "12E4"]
    book.active["F4"] = "edited"
    edited = registry.folder / "edited.xlsx"
    book.save(edited)
    assert registry.json("credentials", "changes", edited)["changed"] == 1
    assert registry.cards(kind)["12E4"]["note"] == "edited"
    registry.run("credentials", "export", registry.folder / "out.xls", status=64)
    # A card with a derived key can be in only one type.
    registry.run("credentials", "remove", kind, "123456789012")
    for file in files:
        copy = registry.define("--family", "piv")
        registry.load(file, copy, "--ignore-column", "type")
        assert essence(copy) == expected
        registry.load(file, copy, "--ignore-column", "type", "--take-back")


def test_an_old_export_does_not_revert_later_changes(registry, kind):
    registry.load(registry.file("serial,holder\nAA01,Ann\nAA02,Bob\n"), kind)
    file = registry.folder / "out.csv"
    registry.run("credentials", "export", file, "--type", kind)
    file.write_text(file.read_text().replace("Bob", "Robert"))
    # Timestamps have whole seconds.
    time.sleep(1)
    registry.run("credentials", "change", kind, "AA01", "--holder", "Anna")
    assert "out.csv:2: the card was changed after" in registry.run("credentials", "changes", file, status=2)
    assert [card["holder"] for card in registry.cards(kind).values()] == ["Anna", "Bob"]
    registry.run("credentials", "changes", file, "--ignore-column", "changedAt")
    assert [card["holder"] for card in registry.cards(kind).values()] == ["Ann", "Robert"]
    assert registry.json("credentials", "changes", file)["unchanged"] == 2


def test_nothing_is_applied_unless_all_rows_are_valid(registry, kind):
    registry.load(registry.file("serial\nAA01\n"), kind)
    before = registry.cards(kind)
    for command in ["changes"], ["tickets", "--to", registry.folder / "tickets"]:
        for row, options, status in ("AA01,B", [], 64), ("AA02,B", [], 2), ("aa:01,A", ["--check"], 0):
            file = registry.file(f"serial,holder\nAA01,A\n{row}\n")
            registry.run("credentials", *command, file, "--type", kind, *options, status=status)
    assert registry.cards(kind) == before
    assert not (registry.folder / "tickets").exists()
    # This method cannot derive a key from a serial number that is longer than a block.
    one_block = registry.define("--family", "piv", "--card-key", "aes128", "--method", "ecb-encrypt-data")
    assert ":3:" in registry.load(registry.file(f"serial,key\nAA01,\n{'AB' * 17},active\n"), one_block, status=2)
    assert registry.cards(one_block) == {}
    derive = ["diversify", "--master", "CMS MK 4099", "--method", "an10922", "--check", "--from"]
    registry.run(*derive, registry.file("serial,input\n1,0A\n2,0B\n"))
    registry.run(*derive, registry.file("serial,input\n1,0A\n1,0B\n"), status=64)


def test_errors_do_not_quote_keys(registry, kind):
    texts = [f"serial,{column}\nAA01,{KEY}\n" for column in ("key", "type", "states", "keyAlgorithm")]
    for text in *texts, f"AA01,{KEY}\n", f"serial\nAA01/{KEY}\n", f"serial,holder\nAA01,{KEY * 9}\n":
        assert KEY[:8] not in registry.load(registry.file(text), kind, status=64)


def test_a_key_column_is_not_taken_for_serial_numbers_silently(registry, kind):
    file = registry.file(f"serial\n{KEY}{KEY[:16]}\n")
    report = registry.load(file, kind, "--check")
    assert "as long as keys" in report
    assert KEY[:8] not in report
    file, yubikeys = registry.file("serial\n4294967295\n4294967296\n"), registry.define("--preset", "yubikey")
    assert ":3: the serial number '4294967296' is too large" in registry.load(file, yubikeys, status=64)
    registry.load(file, yubikeys, "--mixed-lengths")


def test_columns_are_mapped_by_position_without_a_header(registry, kind):
    file = registry.file("1;AA01;Example, A\n2;AA02;Example, B\n")
    registry.load(file, kind, "--no-header", "--column", "serial=2", "--column", "holder=C")
    assert registry.cards(kind)["AA01"]["holder"] == "Example, A"


def test_numeric_cells_are_read_as_displayed_or_rejected(registry, kind):
    registry.load(registry.workbook([["serial"], [1234], [123456789012]], [("A2", "00000000")]), kind)
    assert list(registry.cards(kind)) == ["00001234", "123456789012"]
    rows = [["serial"], [1234567890123456], [120000], [460000], ["=A1"], ["#N/A"]]
    file = registry.workbook(rows, [("A3", "0.00E+00"), ("A4", "yyyy-mm-dd")])
    assert "Invalid rows: 5." in registry.load(file, kind, status=64)


def test_limits_are_enforced(registry, kind):
    assert "longer than 64 KiB" in registry.load(registry.file("serial\n" + "A" * (20 << 20)), kind, status=64)
    with zipfile.ZipFile(registry.workbook([["serial"], ["AA01"]])) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    for content, reason in (
        (b" " * (257 << 20), "when unpacked"),
        (b'<!DOCTYPE a [<!ENTITY b "c">]><a/>', "document type"),
        (b"<a>" * 100, "nested"),
        (b'<a b="' + b"c" * (2 << 20), "too long"),
        (b"<c><t>" + b"c" * 70000, "64 KiB"),
    ):
        with zipfile.ZipFile(registry.folder / "bad.xlsx", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
            for name, data in (parts | {"xl/worksheets/sheet2.xml": content}).items():
                archive.writestr(name, data)
        assert reason in registry.load(registry.folder / "bad.xlsx", kind, status=64)
