"""A minimal ctypes binding of PKCS#11 that passes arguments on unchanged and returns codes by name."""

import ctypes
import os
import re
import struct
from dataclasses import dataclass
from pathlib import Path

# If set, applications work in this partition instead of slot 1.
PARTITION = os.environ.get("HSMCLUSTER_TEST_PARTITION")
SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
HEADER = Path("/usr/include/p11-kit-1/p11-kit/pkcs11.h")
UNAVAILABLE = 2**64 - 1
OK = "CKR_OK"
CONSTANTS = {
    name: int(number, 0) << int(shift or 0)
    for name, number, shift in re.findall(
        r"#define\s+(CK[A-Z]_\w+)\s+\(?(0x[0-9a-fA-F]+|\d+)U?L?(?: << (\d+))?\)?", HEADER.read_text()
    )
}
# The pattern above misses the first two, and the third is a vendor's.
CONSTANTS.update(CKA_UNWRAP_TEMPLATE=0x40000212, CKA_ALLOWED_MECHANISMS=0x40000600, CKA_USAGE_LIMIT=0x80000200)
CODES = {number: name for name, number in CONSTANTS.items() if name.startswith("CKR_")}
READ_ONLY = CONSTANTS["CKF_SERIAL_SESSION"]
READ_WRITE = READ_ONLY | CONSTANTS["CKF_RW_SESSION"]


@dataclass
class Mechanism:
    """`parameter` is bytes, or a tuple of structure fields in which bytes stand for a pointer to them."""

    name: str
    parameter: bytes | tuple | None = None


@dataclass
class Pointer:
    """A pointer to bytes, without a length."""

    content: bytes


@dataclass
class Buffer:
    """An output buffer of `size` items and its length pointer. A size of None is a length query."""

    size: int | None
    item_bytes: int = 1


@dataclass
class Words:
    """An output of `count` CK_ULONGs."""

    count: int = 1


@dataclass
class Query:
    """A template for C_GetAttributeValue with `size` bytes for each value. None is a length query."""

    names: list
    size: int | None = 1024


class TokenError(Exception):
    def __init__(self, function, code):
        super().__init__(f"{function}: {code}")
        self.function, self.code = function, code

    def __reduce__(self):
        """Lets the error pass between processes."""
        return TokenError, (self.function, self.code)


def words(*values):
    return struct.pack(f"{len(values)}L", *(CONSTANTS.get(value, value) for value in values))


class Frame:
    """The C arguments of one call, the memory behind them, and a reader for each output."""

    def __init__(self, arguments):
        self.memory, self.readers = [], []
        self.words = [word for argument in arguments for word in self.expand(argument)]

    def allocate(self, content):
        self.memory.append(ctypes.create_string_buffer(content, len(content) + 1))
        return ctypes.addressof(self.memory[-1])

    def expand(self, argument):
        match argument:
            case None:
                return [0]
            case int():
                return [argument]
            case str():
                return [CONSTANTS[argument]]
            case bytes():
                return [self.allocate(argument), len(argument)]
            case Pointer(content):
                return [self.allocate(content)]
            case dict():
                return [self.allocate(b"".join(map(self.attribute, argument.items()))), len(argument)]
            case Mechanism(name, parameter):
                if isinstance(parameter, tuple):
                    parameter = words(*(self.expand(field)[0] for field in parameter))
                return [self.allocate(words("CKM_" + name, *([0, 0] if parameter is None else self.expand(parameter))))]
            case Words(count):
                start = self.allocate(bytes(8 * count))
                self.readers.append(lambda: self.read(start, count) if count > 1 else self.read(start, 1)[0])
                return [start]
            case Buffer(size, item_bytes):
                start = 0 if size is None else self.allocate(bytes(size * item_bytes))
                length = self.allocate(words(size or 0))
                self.readers.append(lambda: self.output(start, self.read(length, 1)[0], size, item_bytes))
                return [start, length]
            case Query(names, size):
                rows = [("CKA_" + name, 0 if size is None else self.allocate(bytes(size)), size or 0) for name in names]
                start = self.allocate(b"".join(words(*row) for row in rows))
                self.readers.append(
                    lambda: {name: self.output(*self.read(start + 24 * n + 8, 2), size) for n, name in enumerate(names)}
                )
                return [start, len(names)]
        raise TypeError(argument)

    def attribute(self, item):
        name, value = item
        if not isinstance(value, bytes):
            value = bytes([value]) if isinstance(value, bool) else words(value)
        return words("CKA_" + name, *self.expand(value))

    @staticmethod
    def read(start, count):
        return struct.unpack(f"{count}L", ctypes.string_at(start, 8 * count))

    @staticmethod
    def output(start, length, size, item_bytes=1):
        """The bytes that were written, or the reported length if there was no room for them."""
        return length if size is None or length > size else ctypes.string_at(start, length * item_bytes)


OS_LOCKING = Pointer(words(0, 0, 0, 0, "CKF_OS_LOCKING_OK", 0))


class Module:
    def __init__(self, path):
        self.library = ctypes.CDLL(str(path))

    def call(self, function, *arguments):
        """Returns the code and the output: None, one value, or a list of several."""
        frame = Frame(arguments)
        entry = getattr(self.library, function)
        entry.restype = ctypes.c_ulong
        code = entry(*map(ctypes.c_ulong, frame.words))
        outputs = [read() for read in frame.readers]
        return CODES.get(code, hex(code)), outputs[0] if len(outputs) == 1 else outputs or None

    def require(self, function, *arguments):
        code, output = self.call(function, *arguments)
        if code != OK:
            raise TokenError(function, code)
        return output

    def slot(self):
        """The slot of the partition under test, if the module has it. Otherwise the first."""
        slots = self.require("C_GetSlotList", True, Buffer(8, 8))
        if not slots:
            raise TokenError("C_GetSlotList", "no token")
        slots = [slot for (slot,) in struct.iter_unpack("L", slots)]
        return next((slot for slot in slots if PARTITION and self.token_label(slot) == PARTITION), slots[0])

    def token_label(self, slot):
        return struct.pack("4L", *self.require("C_GetTokenInfo", slot, Words(26))[:4]).decode().rstrip()

    def open_session(self):
        return self.require("C_OpenSession", self.slot(), READ_WRITE, None, None, Words())

    def connect(self, pin):
        self.require("C_Initialize", OS_LOCKING)
        session = self.open_session()
        self.require("C_Login", session, "CKU_USER", pin)
        return session

    def find(self, session, **template):
        self.require("C_FindObjectsInit", session, template)
        found = []
        while True:
            handles, count = self.require("C_FindObjects", session, Words(64), 64, Words())
            found += handles[:count]
            if count == 0:
                self.require("C_FindObjectsFinal", session)
                return found

    def attribute(self, session, handle, name):
        return self.require("C_GetAttributeValue", session, handle, Query([name]))[name]
