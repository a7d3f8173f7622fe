// The check of a key's use attribute, for mechanisms that this module computes itself.

static CK_RV require_use(
    const CK_FUNCTION_LIST *token, CK_SESSION_HANDLE session, CK_OBJECT_HANDLE key, CK_ATTRIBUTE_TYPE use) {
    CK_BBOOL is_permitted = CK_FALSE;
    CK_ATTRIBUTE query = {use, &is_permitted, sizeof is_permitted};
    CK_RV result = token->C_GetAttributeValue(session, key, &query, 1);
    if (result != CKR_OK) return result == CKR_OBJECT_HANDLE_INVALID ? CKR_KEY_HANDLE_INVALID : result;
    return is_permitted ? CKR_OK : CKR_KEY_FUNCTION_NOT_PERMITTED;
}
