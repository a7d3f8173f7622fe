"""Runs hsmcluster from PATH against the cluster in HSMCLUSTER_CONFIG, which Tests/cards/run starts."""

import json
import pathlib
import subprocess
import tempfile
import unittest
import uuid

import openpyxl


class CardTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def call(self, *arguments, status=0):
        result = subprocess.run(
            ["hsmcluster", *map(str, arguments)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result

    def text(self, *arguments, status=0):
        result = self.call(*arguments, status=status)
        return result.stdout + result.stderr

    def json(self, *arguments):
        return json.loads(self.call(*arguments, "--output", "json").stdout)

    def define(self, *options):
        name = f"t{uuid.uuid4().hex[:8]}"
        self.call("credentials", "types", "define", name, *options)
        return name

    def load(self, file, kind, *options, status=0):
        return self.text(
            "credentials", "import", file, "--type", kind, "--card-key", "factory", *options, status=status
        )

    def cards(self, kind):
        """All cards of a type by serial number. A search includes retired ones."""
        page = self.json("credentials", "list", "--type", kind, "--holder", "", "--all")
        return {card["serial"]: card for card in page["credentials"]}

    def file(self, text, name="list.csv"):
        (self.folder / name).write_text(text)
        return self.folder / name

    def workbook(self, rows, formats=()):
        book = openpyxl.Workbook()
        book.active.append(["Delivery note"])
        sheet = book.create_sheet("Keys")
        for row in rows:
            sheet.append(row)
        for cell, code in formats:
            sheet[cell].number_format = code
        book.save(self.folder / "list.xlsx")
        return self.folder / "list.xlsx"
