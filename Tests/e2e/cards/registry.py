"""The card registry through the command line, and the list files that it reads."""

import uuid

import openpyxl


class Registry:
    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.json = cluster, folder, cluster.json

    def run(self, *arguments, status=0):
        """Runs hsmcluster, checks its exit status, and returns both outputs."""
        done = self.cluster.cli(*arguments, ok=None)
        assert done.returncode == status, done.text
        return done.text

    def define(self, *options):
        name = f"t{uuid.uuid4().hex[:8]}"
        self.run("credentials", "types", "define", name, *options)
        return name

    def load(self, file, kind, *options, status=0):
        return self.run("credentials", "import", file, "--type", kind, "--card-key", "factory", *options, status=status)

    def cards(self, kind):
        """All cards of a type by serial number. A search includes retired ones."""
        page = self.json("credentials", "list", "--type", kind, "--holder", "", "--all")
        return {card["serial"]: card for card in page["credentials"]}

    def active_master(self):
        return next(key["label"] for key in self.json("status")["masterKeys"] if key["active"])

    def derived_check_value(self, master, identifier, algorithm):
        """The check value of the key that the documented derivation gives a card."""
        bits = 256 if algorithm == "aes256" else 192
        data = b"CMS administration key\0" + identifier + bits.to_bytes(2, "big")
        options = ["--bits", bits, "--key-type", *(["des", "--odd-parity"] if algorithm == "des-ede3" else ["aes"])]
        derive = ("diversify", "--master", master, "--method", "sp800-108-cmac", "--input", data.hex())
        return self.json(*derive, *options)["kcv"]

    def file(self, text, name="list.csv"):
        return self.cluster.write(self.folder / name, text)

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
