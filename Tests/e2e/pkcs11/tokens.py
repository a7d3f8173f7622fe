"""Where the lists of mechanisms of the tested tokens differ from what works. Patterns match `MECHANISM Function`."""

import re

# What a token lists but rejects even without the cluster. The provider cannot know this, and lists it too.
REJECTED = {
    "softhsm": r"(DES_ECB|DES_CBC|DES_CBC_PAD|DES3_CBC) WrapKey",
    "nss": r"RC2_ECB \w+|\w+_[CH]MAC_GENERAL \w+|AES_(CMAC|XCBC_MAC|XCBC_MAC_96) Verify|HKDF_KEY_GEN \w+",
    "opencryptoki": r"",
}
# What a token lists and the provider does not: password-based keys, SSL 3 derivation, derivation of data objects,
# and vendor mechanisms without a declared layout.
UNLISTED = {
    "softhsm": r"",
    "nss": r"(PBE_\w+|PKCS5_PBKD2|PBA_SHA1_WITH_SHA1_HMAC|HKDF_DATA|0x(8000000|ce5343\w)\w) \w+",
    "opencryptoki": r"SSL3_(MASTER_KEY|KEY_AND_MAC)_DERIVE DeriveKey",
}
# The mechanisms whose multi-part functions a token lacks or gets wrong.
SINGLE_PART = {"softhsm": r"", "nss": r"AES_(CTS|GCM)|MD2_\w+", "opencryptoki": r"\w+_PSS|MD5_HMAC\w*"}


def calls(mechanisms):
    """The `MECHANISM Function` strings of a result of `table.listed`."""
    return {f"{name} {function}" for name, functions in mechanisms.items() for function in functions}


def matching(pattern, names):
    return {name for name in names if re.fullmatch(pattern, name)}
