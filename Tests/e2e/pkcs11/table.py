"""The names and numbers in the product's table of mechanisms, and what a module lists."""

import re
import struct

from e2e.support.commands import REPOSITORY
from e2e.support.cryptoki import CONSTANTS, Buffer, Words

SOURCE = REPOSITORY / "Sources/Core/ClusterModel/Mechanisms/MechanismTable.swift"
ROWS = {int(number, 0): name for number, name in re.findall(r'\badd\(\s*(0x[\dA-F_]+),\s*"(\w+)"', SOURCE.read_text())}
for number, name in ROWS.items():
    assert CONSTANTS.setdefault(f"CKM_{name}", number) == number, f"the table and the header disagree about {name}"

# The functions, by their bits in CK_MECHANISM_INFO.
FUNCTIONS = {
    8: "Encrypt",
    9: "Decrypt",
    10: "Digest",
    11: "Sign",
    12: "SignRecover",
    13: "Verify",
    14: "VerifyRecover",
    15: "GenerateKey",
    16: "GenerateKeyPair",
    17: "WrapKey",
    18: "UnwrapKey",
    19: "DeriveKey",
}


def listed(module, slot):
    """Maps the name of each listed mechanism, or its number in hexadecimal, to its functions."""
    found = {}
    for (number,) in sorted(struct.iter_unpack("L", module.require("C_GetMechanismList", slot, Buffer(1024, 8)))):
        flags = module.require("C_GetMechanismInfo", slot, number, Words(3))[2]
        found[ROWS.get(number, hex(number))] = [name for bit, name in FUNCTIONS.items() if flags >> bit & 1]
    return found
