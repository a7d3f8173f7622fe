"""The differences between SoftHSM and the provider that are intended. docs/PKCS11.md lists the same ones.

A pattern matches `FUNCTION [case] SoftHSM's result -> the provider's result`.
"""

import re

ALLOWED = {
    "C_InitToken and C_SetPIN are not supported: users are administered in the cluster.": [
        r"C_(InitToken|SetPIN) .* -> CKR_FUNCTION_NOT_SUPPORTED"
    ],
    "Dual-function, recovery and operation state calls check their arguments even if the HSM lacks them.": [
        r"C_(\w+Recover(Init)?|[GS]etOperationState|(\w+Encrypt|Decrypt\w+)Update) .* CKR_FUNCTION_NOT_SUPPORTED -> "
        r"CKR_(OPERATION_NOT_INITIALIZED|KEY_HANDLE_INVALID|SAVED_STATE_INVALID)"
    ],
    "Bad ciphertext is CKR_ENCRYPTED_DATA_INVALID or CKR_WRAPPED_KEY_INVALID, once it is confirmed.": [
        r"C_Decrypt(Final)? .* (short|corrupt).* CKR_GENERAL_ERROR -> CKR_ENCRYPTED_DATA_INVALID",
        r"C_UnwrapKey .* corrupt\] CKR_GENERAL_ERROR -> CKR_WRAPPED_KEY_INVALID",
    ],
    "An unknown key handle is CKR_KEY_HANDLE_INVALID, as the standard specifies.": [
        r"C_SignInit \[destroyed\] CKR_OBJECT_HANDLE_INVALID -> CKR_KEY_HANDLE_INVALID"
    ],
    "If two errors apply to a call, either may be returned.": [
        r"C_GetAttributeValue .* CKR_ATTRIBUTE_TYPE_INVALID -> CKR_ATTRIBUTE_SENSITIVE",
        r"C_WrapKey .* CKR_KEY_FUNCTION_NOT_PERMITTED -> CKR_KEY_UNEXTRACTABLE",
        r"C_(Derive|Unwrap)Key \[token .* CKR_KEY_FUNCTION_NOT_PERMITTED -> CKR_SESSION_READ_ONLY",
    ],
    "Token objects do not reveal their size, and token keys cannot be digested.": [
        r"C_GetObjectSize \[token .* CKR_OK -> CKR_INFORMATION_SENSITIVE",
        r"C_DigestKey \[token .* CKR_OK -> CKR_KEY_INDIGESTIBLE",
    ],
}


ALLOWED_ON = {"softhsm": [], "nss": [], "opencryptoki": []}


def is_allowed(hsm, description):
    patterns = [pattern for patterns in ALLOWED.values() for pattern in patterns] + ALLOWED_ON[hsm]
    return any(re.fullmatch(pattern, description) for pattern in patterns)
