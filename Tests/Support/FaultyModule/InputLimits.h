// Models an HSM that limits the input of one call, or needs time for each byte.

// 0 for no limit.
static atomic_ulong input_limit;
static atomic_long nanoseconds_per_byte;
static CK_FUNCTION_LIST unlimited;

static void look(void);
static void sleep_until(long instant);

static int accepts_input(CK_ULONG length) {
    look();
    unsigned long limit = atomic_load(&input_limit);
    if (limit != 0 && length > limit) return 0;
    long duration = (long)length * atomic_load(&nanoseconds_per_byte);
    if (duration > 0) sleep_until(now() + duration);
    return 1;
}

// LAST_ARGUMENT is that of the final function, which terminates the rejected operation.
#define LIMITED(NAME, FINAL, LAST_ARGUMENT, PARAMETERS, ARGUMENTS) \
    static CK_RV limited_##NAME PARAMETERS { \
        if (accepts_input(data_length)) return unlimited.NAME ARGUMENTS; \
        CK_BYTE scratch[1024] = {0}; \
        CK_ULONG room = sizeof scratch; \
        unlimited.FINAL(session, scratch, LAST_ARGUMENT); \
        return CKR_DATA_LEN_RANGE; \
    }
#define LIMITED_INPUT(NAME, FINAL, LAST_ARGUMENT) \
    LIMITED(NAME, FINAL, LAST_ARGUMENT, (S, IN(data)), (session, data, data_length))
#define LIMITED_WITH_OUTPUT(NAME, FINAL) \
    LIMITED(NAME, FINAL, &room, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length))

LIMITED_WITH_OUTPUT(C_Sign, C_SignFinal)
LIMITED_WITH_OUTPUT(C_Digest, C_DigestFinal)
LIMITED_WITH_OUTPUT(C_EncryptUpdate, C_EncryptFinal)
LIMITED_INPUT(C_SignUpdate, C_SignFinal, &room)
LIMITED_INPUT(C_DigestUpdate, C_DigestFinal, &room)
LIMITED_INPUT(C_VerifyUpdate, C_VerifyFinal, room)
LIMITED(C_Verify, C_VerifyFinal, room, (S, IN(data), IN(signature)),
        (session, data, data_length, signature, signature_length))

static void limit_input(CK_FUNCTION_LIST *list) {
    unlimited = *list;
    list->C_Sign = limited_C_Sign;
    list->C_Digest = limited_C_Digest;
    list->C_EncryptUpdate = limited_C_EncryptUpdate;
    list->C_SignUpdate = limited_C_SignUpdate;
    list->C_DigestUpdate = limited_C_DigestUpdate;
    list->C_VerifyUpdate = limited_C_VerifyUpdate;
    list->C_Verify = limited_C_Verify;
}
