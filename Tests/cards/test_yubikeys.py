"""Virtual YubiKeys in a virtual reader. yubico-piv-tool confirms the keys that they receive."""

import contextlib
import json
import pathlib
import subprocess
import time

from support import CardTest

HERE = pathlib.Path(__file__).parent
FACTORY_KEY = "0102030405060708" * 3
# The position of SET MANAGEMENT KEY among the commands of an update.
KEY_CHANGE = 9


class YubiKeyTests(CardTest):
    @contextlib.contextmanager
    def inserted(self, number, *options, **settings):
        state = self.folder / f"{number}.json"
        if not state.exists():
            fresh = {"kind": "des-ede3", "serial": f"{number:08X}", "wrong": 0, "changes": 0, "key": FACTORY_KEY}
            state.write_text(json.dumps(fresh | settings))
        card = subprocess.Popen([HERE / "card.py", "piv", "--state", state, *map(str, options)])
        try:
            self.wait_for_reader(True)
            yield
        finally:
            card.terminate()
            card.wait()
            self.wait_for_reader(False)

    def wait_for_reader(self, has_card):
        deadline = time.monotonic() + 60
        while (b" Yes " in subprocess.check_output(["opensc-tool", "--list-readers"])) != has_card:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)

    def state(self, number):
        return json.loads((self.folder / f"{number}.json").read_text())

    def update(self, *options, status=0):
        return self.text("cards", "update", "--new", "--once", *options, status=status)

    def confirm_key(self, number, algorithm, identifier=None):
        """The card has the key that the documented derivation yields, and Yubico's tool authenticates with it."""
        state = self.state(number)
        self.assertEqual((state["kind"], state["wrong"]), (algorithm, 0))
        master = next(key["label"] for key in self.json("status")["masterKeys"] if key["active"])
        data = b"CMS administration key\0" + (identifier or str(number).encode()) + b"\x00\xc0"
        is_aes = algorithm == "aes192"
        derived = self.json(
            "diversify",
            "--master",
            master,
            "--method",
            "sp800-108-cmac",
            "--input",
            data.hex(),
            "--bits",
            192,
            "--key-type",
            "aes" if is_aes else "des",
        )
        block = subprocess.check_output(
            ["openssl", "enc", "-aes-192-ecb" if is_aes else "-des-ede3-ecb", "-nopad", "-K", state["key"]],
            input=bytes(16),
        )
        self.assertEqual(block[:3].hex().upper(), derived["kcv"])
        result = subprocess.run(
            [
                HERE / "piv-tool",
                "--reader",
                "Virtual PCD 00 00",
                f"--key={state['key']}",
                "--action=set-mgm-key",
                f"--new-key={state['key']}",
                *["--new-key-algo=AES192"] * is_aes,
            ],
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_a_mixed_fleet_goes_from_a_workbook_to_aes_keys(self):
        kind = self.define("--preset", "yubikey")
        # 19088743 is 0x01234567.
        fleet = {1234567: {}, 19088743: {"kind": "aes192", "version": [5, 7, 1]}, 9000001: {"version": [5, 2, 7]}}
        rows = [
            ["Order 17"],
            [],
            ["Serial Number", "Type", "Key"],
            *([number, "5 NFC", FACTORY_KEY] for number in fleet),
        ]
        self.load(self.workbook(rows), kind, "--ignore-column", "Type", "--ignore-column", "Key")
        for number, settings in fleet.items():
            expected = "des-ede3" if number == 9000001 else "aes192"
            with self.inserted(number, **settings):
                self.update()
                self.confirm_key(number, expected)
            card = self.cards(kind)[str(number)]
            self.assertEqual((card["key"], card["updateNeeded"]), (expected, False))
        self.call("credentials", "retire", kind, 9000001, "--yes")
        with self.inserted(9000001):
            self.assertIn("--assume-touch", self.text("cards", "reset", "--yes", status=64))
            self.call("cards", "reset", "--yes", "--assume-touch", "on")
        self.assertEqual([self.state(9000001)[name] for name in ("key", "touch")], [FACTORY_KEY, True])

    def test_an_ambiguous_serial_is_rejected_until_the_format_is_declared(self):
        kind = self.define("--family", "piv")
        self.load(self.file("serial\n01234568\n"), kind)
        with self.inserted(0x01234568):
            self.assertIn("ambiguous", self.update(status=1))
            self.call("credentials", "types", "set-serials", kind, "--serials", "decimal")
            self.assertIn("not registered", self.update())
        self.assertEqual(self.state(0x01234568)["changes"], 0)
        with self.inserted(1234568):
            self.update()
            self.confirm_key(1234568, "des-ede3", bytes.fromhex("01234568"))
            self.call("credentials", "types", "set-key", kind, "--card-key", "aes192")
            self.update()
            self.confirm_key(1234568, "aes192", bytes.fromhex("01234568"))

    def test_an_interrupted_move_to_aes_fails_and_resumes_with_a_bare_ticket(self):
        kind = self.define("--preset", "yubikey")
        for number, moment, changes in (20000001, "--pull", 0), (20000002, "--pull-behind", 1):
            self.call("credentials", "register", kind, number, "--card-key", "factory")
            ticket = self.file(self.json("credentials", "ticket", kind, number)["ticket"] + "\r\n", "ticket")
            with self.inserted(number, moment, KEY_CHANGE):
                self.update(*["--ticket-file", ticket] * changes, status=1)
            self.assertEqual(self.state(number)["changes"], changes)
            with self.inserted(number):
                self.update("--ticket-file", ticket)
                self.confirm_key(number, "aes192")
                self.update("--ticket-file", ticket, status=77)

    def test_touch_is_preserved_and_a_protected_key_is_not_changed(self):
        kind = self.define("--preset", "yubikey")
        self.load(self.file("20000003\n20000004\n"), kind)
        with self.inserted(20000003, touch=True, missed_touches=1):
            self.assertIn("not touched", self.update(status=1))
            self.assertIn("touch the YubiKey", self.update())
        self.assertEqual([self.state(20000003)[name] for name in ("kind", "touch")], ["aes192", True])
        with self.inserted(20000004, protected=True):
            self.assertIn("PIN-protected", self.update(status=1))
        self.assertEqual(self.state(20000004)["changes"], 0)
