"""Bulk commands against a real cluster. openpyxl writes and reads the workbooks."""

import time
import zipfile

import openpyxl
from support import CardTest

KEY = "8F3A5C7E9B1D2F4061728394A5B6C7D8"
NAME = "CN=Zoë Müller,OU=Identity and Access Management,OU=Users,O=Example & Sons <Holding>,DC=example,DC=com"


class ListTests(CardTest):
    def setUp(self):
        super().setUp()
        self.kind = self.define("--family", "piv")

    def test_take_back_removes_only_what_the_import_added(self):
        self.load(self.file("serial\nAA01\n"), self.kind)
        file = self.file("serial\nAA01\nAA02\nAA03\n")
        self.load(file, self.kind)
        self.call("credentials", "change", self.kind, "aa03", "--add", "Issued", "--holder", "Example")
        self.assertIn("1 card to remove: AA02\n", self.load(file, self.kind, "--take-back", "--check"))
        self.assertIn("import 'abc'", self.load(file, self.kind, "--take-back", "--import-id", "abc", status=2))
        self.assertEqual(len(self.cards(self.kind)), 3)
        self.load(file, self.kind, "--take-back")
        self.assertEqual(list(self.cards(self.kind)), ["AA01", "AA03"])
        history = self.json("credentials", "show", self.kind, "AA03", "--history")
        self.assertEqual([event["action"] for event in history], ["credential.change", "credential.register"])
        self.assertIn("holder set, state Issued added", history[0]["subject"])

    def test_an_export_loses_nothing(self):
        self.load(
            self.file(
                "serial|holder|note|states|key|keyAlgorithm\n"
                f"123456789012|{NAME}|=1+1  _x0041_|Issued|active|aes192\n0012||TRUE|Retired||\n12E4|007||||aes256\n"
            ),
            self.kind,
        )
        self.assertEqual(self.cards(self.kind)["123456789012"]["holder"], NAME)

        def essence(kind):
            fields = ("serial", "holder", "note", "status", "masterKey", "key")
            return [[card.get(field) for field in fields] for card in self.cards(kind).values()]

        for name in "out.csv", "out.xlsx":
            file, copy = self.folder / name, self.define("--family", "piv")
            self.assertEqual(self.json("credentials", "export", file, "--type", self.kind)["retired"], 1)
            self.load(file, copy, "--ignore-column", "type")
            self.assertEqual(essence(copy), essence(self.kind))
            self.assertEqual(self.json("credentials", "changes", file)["unchanged"], 3)
        self.assertIn('"=""123456789012"""', (self.folder / "out.csv").read_text())
        book = openpyxl.load_workbook(file)
        self.assertEqual([cell.value for cell in book.active["B"]], ["serial", "0012", "123456789012", "12E4"])
        book.active["F4"] = "edited"
        book.save(file)
        self.assertEqual(self.json("credentials", "changes", file)["changed"], 1)
        self.assertEqual(self.cards(self.kind)["12E4"]["note"], "edited")
        self.call("credentials", "export", self.folder / "out.xls", status=64)

    def test_an_old_export_does_not_revert_later_changes(self):
        self.load(self.file("serial,holder\nAA01,Ann\nAA02,Bob\n"), self.kind)
        file = self.folder / "out.csv"
        self.call("credentials", "export", file, "--type", self.kind)
        file.write_text(file.read_text().replace("Bob", "Robert"))
        # Timestamps have whole seconds.
        time.sleep(1)
        self.call("credentials", "change", self.kind, "AA01", "--holder", "Anna")
        self.assertIn("out.csv:2: the card was changed after", self.text("credentials", "changes", file, status=2))
        self.assertEqual([card["holder"] for card in self.cards(self.kind).values()], ["Anna", "Bob"])
        self.call("credentials", "changes", file, "--ignore-column", "changedAt")
        self.assertEqual([card["holder"] for card in self.cards(self.kind).values()], ["Ann", "Robert"])
        self.assertEqual(self.json("credentials", "changes", file)["unchanged"], 2)

    def test_nothing_is_applied_unless_all_rows_are_valid(self):
        self.load(self.file("serial\nAA01\n"), self.kind)
        before = self.cards(self.kind)
        for command in ["changes"], ["tickets", "--to", self.folder / "tickets"]:
            for row, options, status in ("AA01,B", [], 64), ("AA02,B", [], 2), ("aa:01,A", ["--check"], 0):
                file = self.file(f"serial,holder\nAA01,A\n{row}\n")
                self.call("credentials", *command, file, "--type", self.kind, *options, status=status)
        self.assertEqual(self.cards(self.kind), before)
        self.assertFalse((self.folder / "tickets").exists())
        # This method cannot derive a key from a serial number that is longer than a block.
        kind = self.define("--family", "piv", "--card-key", "aes128", "--method", "ecb-encrypt-data")
        self.assertIn(":3:", self.load(self.file(f"serial,key\nAA01,\n{'AB' * 17},active\n"), kind, status=2))
        self.assertEqual(self.cards(kind), {})
        derive = ["diversify", "--master", "CMS MK 4099", "--method", "an10922", "--check", "--from"]
        self.call(*derive, self.file("serial,input\n1,0A\n2,0B\n"))
        self.call(*derive, self.file("serial,input\n1,0A\n1,0B\n"), status=64)

    def test_errors_do_not_quote_keys(self):
        texts = [f"serial,{column}\nAA01,{KEY}\n" for column in ("key", "type", "states", "keyAlgorithm")]
        for text in *texts, f"AA01,{KEY}\n", f"serial\nAA01/{KEY}\n", f"serial,holder\nAA01,{KEY * 9}\n":
            self.assertNotIn(KEY[:8], self.load(self.file(text), self.kind, status=64))

    def test_a_key_column_is_not_taken_for_serial_numbers_silently(self):
        file = self.file(f"serial\n{KEY}{KEY[:16]}\n")
        report = self.load(file, self.kind, "--check")
        self.assertIn("as long as keys", report)
        self.assertNotIn(KEY[:8], report)
        file, yubikeys = self.file("serial\n4294967295\n4294967296\n"), self.define("--preset", "yubikey")
        self.assertIn(":3: the serial number '4294967296' is too large", self.load(file, yubikeys, status=64))
        self.load(file, yubikeys, "--mixed-lengths")

    def test_columns_are_mapped_by_position_without_a_header(self):
        file = self.file("1;AA01;Example, A\n2;AA02;Example, B\n")
        self.load(file, self.kind, "--no-header", "--column", "serial=2", "--column", "holder=C")
        self.assertEqual(self.cards(self.kind)["AA01"]["holder"], "Example, A")

    def test_numeric_cells_are_read_as_displayed_or_rejected(self):
        self.load(self.workbook([["serial"], [1234], [123456789012]], [("A2", "00000000")]), self.kind)
        self.assertEqual(list(self.cards(self.kind)), ["00001234", "123456789012"])
        rows = [["serial"], [1234567890123456], [120000], [460000], ["=A1"], ["#N/A"]]
        file = self.workbook(rows, [("A3", "0.00E+00"), ("A4", "yyyy-mm-dd")])
        self.assertIn("Invalid rows: 5.", self.load(file, self.kind, status=64))

    def test_limits_are_enforced(self):
        self.assertIn("longer than 64 KiB", self.load(self.file("serial\n" + "A" * (20 << 20)), self.kind, status=64))
        with zipfile.ZipFile(self.workbook([["serial"], ["AA01"]])) as archive:
            parts = {name: archive.read(name) for name in archive.namelist()}
        for content, reason in (
            (b" " * (257 << 20), "when unpacked"),
            (b'<!DOCTYPE a [<!ENTITY b "c">]><a/>', "document type"),
            (b"<a>" * 100, "nested"),
            (b'<a b="' + b"c" * (2 << 20), "too long"),
            (b"<c><t>" + b"c" * 70000, "64 KiB"),
        ):
            with zipfile.ZipFile(self.folder / "bad.xlsx", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
                for name, data in (parts | {"xl/worksheets/sheet2.xml": content}).items():
                    archive.writestr(name, data)
            self.assertIn(reason, self.load(self.folder / "bad.xlsx", self.kind, status=64))
