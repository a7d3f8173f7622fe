#!/usr/bin/env python3
"""A PIV or GIDS card in a virtual reader (vpcd of the vsmartcard project), as far as its administration key goes.

It is as strict as a real one: nobody changes the key without having proved the present one, wrong answers count, and
what was proved ends with the session. Its memory is a file, so that a card that was pulled is put in again as it was.

    card.py piv  --state card.json [--kind aes192] [--serial 00BC614E]
    card.py gids --state card.json

--pull N takes the card out when command N comes, --pull-behind N when it has done what command N says and before
anybody hears of it.

The state file of a PIV card can also set "version" (such as [5, 7, 1]), "touch", "missed_touches" and "protected".
"""
import argparse, json, os, secrets, socket, subprocess, sys, time

KINDS = {"des-ede3": (0x03, 24, 8), "aes128": (0x08, 16, 16), "aes192": (0x0A, 24, 16), "aes256": (0x0C, 32, 16)}
CIPHERS = {"des-ede3": "-des-ede3-cbc", "aes128": "-aes-128-cbc", "aes192": "-aes-192-cbc", "aes256": "-aes-256-cbc"}
TOUCH_SECONDS = 3.2
OK, DENIED, WRONG_DATA, NOT_FOUND, UNKNOWN = b"\x90\x00", b"\x69\x82", b"\x6A\x80", b"\x6A\x82", b"\x6D\x00"


def cipher(kind, key, data, decrypt=False):
    vector = "00" * KINDS[kind][2]
    command = ["openssl", "enc", CIPHERS[kind], "-K", key, "-iv", vector, "-nopad"] + ["-d"] * decrypt
    return subprocess.run(command, input=data, capture_output=True, check=True).stdout


def tlv(tag, value):
    length = [len(value)] if len(value) < 0x80 else [0x81, len(value)]
    return bytes.fromhex(tag) + bytes(length) + value


def read(data):
    """The objects of a template, by tag."""
    objects = {}
    while data:
        size = 2 if data[0] & 0x1F == 0x1F else 1
        tag, data = data[:size].hex().upper(), data[size:]
        length, data = data[0], data[1:]
        if length > 0x80:
            size = length - 0x80
            length, data = int.from_bytes(data[:size], "big"), data[size:]
        objects[tag], data = data[:length], data[length:]
    return objects


class Card:
    def __init__(self, path, fresh):
        self.path = path
        self.memory = json.load(open(path)) if os.path.exists(path) else fresh
        self.save()
        self.reset()

    def save(self):
        with open(self.path + ".new", "w") as file:
            json.dump(self.memory, file)
        os.rename(self.path + ".new", self.path)

    def reset(self):
        self.is_proved, self.pending, self.parts = False, None, b""

    def judge(self, is_right):
        """Notes an answer to a challenge, before anybody hears of it."""
        self.pending, self.is_proved = None, is_right
        self.memory["wrong"] += not is_right
        self.save()
        return is_right

    def set_key(self, kind, key):
        self.memory["kind"], self.memory["key"] = kind, key.hex()
        self.memory["changes"] += 1
        self.save()

    def command(self, apdu):
        instruction, p1, p2, rest = apdu[1], apdu[2], apdu[3], apdu[4:]
        data = rest[1:1 + rest[0]] if len(rest) > 1 else b""
        if apdu[0] & 0x10:
            self.parts += data
            return OK
        data, self.parts = self.parts + data, b""
        return self.perform(instruction, p1, p2, data)


class PIV(Card):
    NAME = bytes.fromhex("A000000308")

    def perform(self, instruction, p1, p2, data):
        memory = self.memory
        algorithm, length, block = KINDS[memory["kind"]]
        version = memory.get("version", [5, 4, 3])
        if instruction == 0xA4:
            if p1 != 4 or not data.startswith(self.NAME):
                return NOT_FOUND
            self.reset()
            return tlv("61", tlv("4F", bytes.fromhex("000010000100")) + tlv("79", tlv("4F", self.NAME))) + OK
        if instruction == 0xFD:
            return bytes(version) + OK
        if instruction == 0xF8:
            return bytes.fromhex(memory["serial"]) + OK
        if instruction == 0xF7 and p2 == 0x9B and version >= [5, 3]:
            return tlv("01", bytes([algorithm])) + tlv("02", bytes([0, 2 if memory.get("touch") else 1])) + OK
        if instruction == 0x20 and not data:
            return b"\x63\xC3"
        if instruction == 0xCB:
            if memory.get("protected") and data == bytes.fromhex("5C035FFF00"):
                return tlv("53", tlv("80", tlv("81", bytes([2])))) + OK
            return NOT_FOUND
        if instruction == 0x87 and p2 == 0x9B:
            if p1 != algorithm:
                return WRONG_DATA
            objects = read(read(data).get("7C", b""))
            if objects.get("80") == b"":
                self.pending = secrets.token_bytes(block)
                witness = cipher(memory["kind"], memory["key"], self.pending)
                return tlv("7C", tlv("80", witness)) + OK
            if memory.get("touch") and memory.get("missed_touches"):
                memory["missed_touches"] -= 1
                time.sleep(TOUCH_SECONDS)
                return DENIED
            if self.pending is None or not self.judge(objects.get("80") == self.pending):
                return DENIED
            proof = cipher(memory["kind"], memory["key"], objects["81"])
            return tlv("7C", tlv("82", proof)) + OK
        if instruction == 0xFF and p1 == 0xFF:
            kind = next((name for name, values in KINDS.items() if values[0] == data[0]), None)
            if not self.is_proved:
                return DENIED
            if kind is None or data[1] != 0x9B or data[2] != KINDS[kind][1] or len(data) != 3 + data[2]:
                return WRONG_DATA
            if kind != "des-ede3" and version < [5, 4]:
                return WRONG_DATA
            memory["touch"] = p2 == 0xFE
            self.set_key(kind, data[3:])
            return OK
        return UNKNOWN


class GIDS(Card):
    NAME = bytes.fromhex("A00000039742544659")
    TRIES = 3

    def perform(self, instruction, p1, p2, data):
        memory, file = self.memory, f"{p1:02X}{p2:02X}"
        if instruction == 0xA4:
            if p1 == 0 and data == b"\x3F\xFF":
                return OK
            if p1 != 4 or not data or not (self.NAME + b"\x01").startswith(data):
                return NOT_FOUND
            self.reset()
            return tlv("61", tlv("4F", self.NAME + b"\x01")) + OK
        if instruction == 0x44:
            memory["is_ready"] = memory["is_ready"] or bool(memory["objects"])
            self.save()
            return OK
        if instruction in (0xE0, 0x24):
            return DENIED if memory["is_ready"] else OK
        if instruction == 0x20:
            if p2 == 0x82:
                self.is_proved = False
            return OK
        if instruction == 0x2C:
            if not self.is_proved:
                return DENIED
            memory["pin"] = data.decode()
            self.save()
            return OK
        if instruction == 0xCB:
            value = memory["objects"].get(file + data[2:].hex().upper())
            return NOT_FOUND if value is None else tlv(data[2:].hex(), bytes.fromhex(value)) + OK
        if instruction == 0xDB:
            ((tag, value),) = read(data).items()
            if tag != "70":
                if memory["is_ready"] and not self.is_proved:
                    return DENIED
                memory["objects"][file + tag] = value.hex()
                self.save()
                return OK
            if memory["is_ready"] and not self.is_proved:
                return DENIED
            key = read(read(value)["A5"])
            if len(key["87"]) != 24 or len(key["88"]) != 3:
                return WRONG_DATA
            self.set_key("des-ede3", key["87"])
            return OK
        if instruction == 0x22:
            return OK
        if instruction == 0x87:
            objects = read(read(data)["7C"])
            if "81" in objects:
                self.pending = (objects["81"], secrets.token_bytes(16))
                return tlv("7C", tlv("81", self.pending[1])) + OK
            if self.pending is None or memory["left"] == 0:
                return b"\x69\x83"
            theirs, own = self.pending
            plain = cipher("des-ede3", memory["key"], objects["82"], decrypt=True)
            is_right = plain[:32] == own + theirs and plain[39:] == b"\x80"
            memory["left"] = self.TRIES if is_right else memory["left"] - 1
            if not self.judge(is_right):
                return DENIED
            answer = theirs + own + secrets.token_bytes(7) + b"\x80"
            return tlv("7C", tlv("82", cipher("des-ede3", memory["key"], answer))) + OK
        return UNKNOWN


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("family", choices=["piv", "gids"])
    parser.add_argument("--state", required=True)
    parser.add_argument("--kind", choices=KINDS, default="des-ede3")
    parser.add_argument("--serial", default="00BC614E")
    parser.add_argument("--port", type=int, default=35963)
    parser.add_argument("--pull", type=int)
    parser.add_argument("--pull-behind", type=int)
    arguments = parser.parse_args()
    memory = {"kind": arguments.kind, "serial": arguments.serial, "wrong": 0, "changes": 0}
    if arguments.family == "piv":
        key = (bytes(range(1, 9)) * 4)[:KINDS[arguments.kind][1]]
        card = PIV(arguments.state, memory | {"key": key.hex()})
    else:
        fresh = {"kind": "des-ede3", "key": "00" * 24, "left": GIDS.TRIES, "is_ready": False, "objects": {}, "pin": ""}
        card = GIDS(arguments.state, memory | fresh)
    reader = socket.create_connection(("127.0.0.1", arguments.port))

    def take(count):
        data = b""
        while len(data) < count:
            part = reader.recv(count - len(data))
            if not part:
                sys.exit(0)
            data += part
        return data

    number = 0
    while True:
        message = take(int.from_bytes(take(2), "big"))
        if len(message) == 1:
            # Power off, on, reset; 4 asks for the answer to reset: T=1, nothing else.
            if message[0] != 4:
                card.reset()
                continue
            answer = bytes.fromhex("3B800181")
        else:
            if number == arguments.pull:
                sys.exit(0)
            answer = card.command(message)
            if os.environ.get("CARD_TRACE"):
                print(number, message.hex(), "->", answer.hex(), file=sys.stderr, flush=True)
            if number == arguments.pull_behind:
                sys.exit(0)
            number += 1
        reader.sendall(len(answer).to_bytes(2, "big") + answer)


main()
