// The vendor rules, their presets, and the choice of rules from a seed. README.md describes each rule.

// The number is the percentage of seeds that choose the rule. It is low for rules that leave an HSM of little use, and
// 0 for those that model a fault or forbid cleaning up. Add rules at the end, so that seeds keep their other rules.
#define EACH_RULE(X) \
    X(ALWAYS_SENSITIVE, "always-sensitive", 10) \
    X(NO_PLAIN_EXPORT, "no-plain-export", 10) \
    X(NO_EXPORT, "no-export", 10) \
    X(NO_PRIVATE_WRAP, "no-private-wrap", 12) \
    X(NO_PLAIN_IMPORT, "no-plain-import", 15) \
    X(NO_IMPORT, "no-import", 3) \
    X(NO_SESSION_OBJECTS, "no-session-objects", 2) \
    X(NO_DESTROY, "no-destroy", 0) \
    X(INVALIDATION, "invalidation", 8) \
    X(UNIQUE_ID, "unique-id", 12) \
    X(ALWAYS_PRIVATE, "always-private", 12) \
    X(ALWAYS_MODIFIABLE, "always-modifiable", 12) \
    X(NO_COPY, "no-copy", 12) \
    X(NO_EXTRACTABLE_TOKEN_KEYS, "no-extractable-token-keys", 3) \
    X(DERIVE_UNLISTED, "derive-unlisted", 10) \
    X(DERIVE_REFUSED, "derive-refused", 10) \
    X(NO_OAEP_SHA1, "no-oaep-sha1", 2) \
    X(UNWRAP_NEEDS_LENGTH, "unwrap-needs-length", 15) \
    X(OTHER_SERIAL, "other-serial", 0) \
    X(REPLICATION_LAG, "replication-lag", 0) \
    X(FULL, "full", 0) \
    X(EVEN_PARITY, "even-parity", 10) \
    X(NO_DIGEST_VERIFY, "no-digest-verify", 20) \
    X(NO_PKCS1_CIPHER, "no-pkcs1-cipher", 20) \
    X(NO_OAEP_WRAP, "no-oaep-wrap", 3) \
    X(NO_OAEP_CIPHER, "no-oaep-cipher", 15) \
    X(NO_RAW_RSA, "no-raw-rsa", 20) \
    X(NO_PSS, "no-pss", 15) \
    X(NO_PSS_SHA384, "no-pss-sha384", 20) \
    X(NO_SHA1_SIGN, "no-sha1-sign", 20) \
    X(NO_SHA512, "no-sha512", 15) \
    X(NO_CMAC, "no-cmac", 20) \
    X(NO_GCM, "no-gcm", 20) \
    X(NO_ECDH, "no-ecdh", 20) \
    X(NO_DES_ENCRYPT, "no-des-encrypt", 10) \
    X(DES_UNLISTED, "des-unlisted", 8) \
    X(NO_DES2, "no-des2", 20) \
    X(NO_DES3, "no-des3", 10) \
    X(NO_AES192, "no-aes192", 20) \
    X(NO_GENERIC, "no-generic", 8) \
    X(NO_RSA3072, "no-rsa3072", 3) \
    X(NO_P384, "no-p384", 20) \
    X(NO_P521, "no-p521", 20) \
    X(NO_BRAINPOOL, "no-brainpool", 25) \
    X(NO_EDWARDS, "no-edwards", 20) \
    X(GENERATE_ONLY, "generate-only", 1) \
    X(ALWAYS_TOKEN, "always-token", 6) \
    X(SESSION_LOCAL_OBJECTS, "session-local-objects", 12) \
    X(STRICT_ATTRIBUTES, "strict-attributes", 20) \
    X(OTHER_DEFAULTS, "other-defaults", 25) \
    X(NO_RSA1024, "no-rsa1024", 20) \
    X(NO_CTR, "no-ctr", 15) \
    X(NO_CBC_DERIVE, "no-cbc-derive", 15) \
    X(SHORT_LIST, "short-list", 15) \
    X(NO_WRAP_DECRYPT, "no-wrap-decrypt", 10) \
    X(NO_CHECK_VALUE, "no-check-value", 20)

#define RULE_CONSTANT(CONSTANT, NAME, PERCENT) CONSTANT,
#define RULE_ROW(CONSTANT, NAME, PERCENT) {NAME, PERCENT},
#define BIT(RULE) (1UL << (RULE))

typedef enum { EACH_RULE(RULE_CONSTANT) RULES } rule_t;
typedef unsigned long rules_t;
_Static_assert(RULES <= 8 * sizeof(rules_t), "each rule needs a bit");

static const struct { const char *name; unsigned percent; } rule_table[RULES] = {EACH_RULE(RULE_ROW)};

#define LUNA_RULES (BIT(ALWAYS_SENSITIVE) | BIT(NO_PLAIN_IMPORT) | BIT(UNWRAP_NEEDS_LENGTH))
static const struct { const char *name; rules_t rules; } presets[] = {
    {"primus-import-only", BIT(NO_EXPORT) | BIT(DERIVE_REFUSED)},
    {"primus-wrapped-export", BIT(NO_PLAIN_EXPORT)},
    {"primus-cluster", BIT(NO_EXPORT) | BIT(INVALIDATION)},
    {"luna", LUNA_RULES | BIT(NO_PRIVATE_WRAP)},
    {"luna-fips", LUNA_RULES | BIT(NO_DIGEST_VERIFY) | BIT(NO_PKCS1_CIPHER)},
    {"aws", BIT(ALWAYS_PRIVATE) | BIT(ALWAYS_MODIFIABLE) | BIT(NO_COPY) | BIT(UNIQUE_ID) | BIT(DERIVE_UNLISTED)},
    {"nshield", BIT(NO_EXTRACTABLE_TOKEN_KEYS)},
    {"nethsm", BIT(ALWAYS_TOKEN) | BIT(GENERATE_ONLY)},
    {"wolf", BIT(NO_OAEP_WRAP) | BIT(SESSION_LOCAL_OBJECTS) | BIT(STRICT_ATTRIBUTES) | BIT(DES_UNLISTED)},
};

enum { PATH_BYTES = 1024 };

static _Atomic rules_t active_rules;

static int enforces(rule_t rule) { return atomic_load(&active_rules) >> rule & 1; }

// The rules that a preset or a rule name stands for. A misspelt name must not look like a passed test.
static rules_t rules_named(const char *name) {
    for (size_t index = 0; index < sizeof presets / sizeof *presets; index++) {
        if (strcmp(presets[index].name, name) == 0) return presets[index].rules;
    }
    for (int rule = 0; rule < RULES; rule++) {
        if (strcmp(rule_table[rule].name, name) == 0) return BIT(rule);
    }
    fprintf(stderr, "FaultyModule: unknown vendor rule '%s'\n", name);
    abort();
}

// Replaces the file CONTROL.SUFFIX by renaming, so that a test never reads half of it.
static void publish(const char *suffix, const char *text) {
    char path[PATH_BYTES], draft[PATH_BYTES];
    snprintf(path, sizeof path, "%.800s.%s", getenv("FAULTY_MODULE_CONTROL"), suffix);
    snprintf(draft, sizeof draft, "%.900s.%lx", path, random_number());
    FILE *file = fopen(draft, "we");
    if (file == NULL) return;
    fputs(text, file);
    fclose(file);
    rename(draft, path);
}

static rules_t rules_from_seed(unsigned long seed) {
    rules_t rules = 0;
    char names[32 * RULES] = "", *end = names;
    for (int rule = 0; rule < RULES; rule++) {
        if (scrambled(scrambled(seed) + rule + 1) % 100 >= rule_table[rule].percent) continue;
        rules |= BIT(rule);
        end += sprintf(end, "%.30s\n", rule_table[rule].name);
    }
    publish("quirks", names);
    return rules;
}
