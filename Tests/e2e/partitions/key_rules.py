"""Who may do what with a key in which state. Each operation needs a rule here, or a reason for having none."""

import os
import re
from collections.abc import Callable
from typing import NamedTuple

from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.support.commands import REPOSITORY
from e2e.support.cryptoki import Buffer, Mechanism, Words
from e2e.support.session import BLOCK, check_value

CORE = REPOSITORY / "Sources/Core"


def cases(file, enum):
    """The cases of a Swift enum, by their raw text if they have one."""
    indent, body = re.search(
        rf"^( *)package enum {enum}\b.*?\{{\n(.*?)^\1\}}", (CORE / file).read_text(), re.S | re.M
    ).groups()
    lines = re.findall(rf"^{indent}    case ([^(\n]*)", body, re.M)
    names = [part.strip() for line in lines for part in line.split(",")]
    return [name.split('"')[1] if '"' in name else name.split()[0] for name in names]


def api_operations():
    text = "".join(file.read_text() for file in (CORE / "ManagementModel/Operations").glob("API+*.swift"))
    return set(re.findall(r'"(\w+)",\s+\.(?:get|post),', text))


STATES = cases("ClusterModel/KeyState.swift", "KeyState")
USER_ROLES = cases("ClusterModel/ApplicationUser.swift", "Role")
ACCOUNT_ROLES = cases("ClusterModel/AccessRole.swift", "AccessRole")

NEVER = set()
ACTIVE = {"active"}
# What a key has protected stays readable.
RECOVERING = {"active", "deactivated", "compromised"}
RECOVERING_MASTER = {"active", "deactivated"}
EXISTING = {"active", "suspended", "deactivated", "compromised"}
ALWAYS = EXISTING | {"destroyed"}

MANAGERS = {"user"}
USERS = MANAGERS | {"use-only"}
EVERYONE = USERS | {"observer"}

# The value of every application key under test.
VALUE = bytes(range(32))
# More than the provider holds back, so that it opens a stream.
LONG = bytes(1 << 18)


class Call(NamedTuple):
    """A PKCS#11 call, the declarations that it exercises, and when it succeeds."""

    declarations: str
    roles: set
    states: set
    master_states: set
    attempt: Callable


def stream(session, keys):
    session("C_EncryptInit", Mechanism("AES_ECB"), keys.secret)
    session("C_EncryptUpdate", LONG, Buffer(len(LONG)))
    session("C_EncryptFinal", Buffer(16))


def digest_key(session, keys):
    session("C_DigestInit", Mechanism("SHA256"))
    session("C_DigestKey", keys.secret)
    session("C_DigestFinal", Buffer(32))


def derive(session, keys):
    how = Mechanism("AES_ECB_ENCRYPT_DATA", (BLOCK, len(BLOCK)))
    template = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES", "VALUE_LEN": 16, "ENCRYPT": True}
    session.encrypt(session("C_DeriveKey", how, keys.secret, template, Words()))


CALLS = {
    "encrypt": Call("encrypt data", USERS, ACTIVE, ACTIVE, lambda s, k: s.encrypt(k.secret)),
    "encrypt in parts": Call("streamBegin streamUpdate streamEnd", USERS, ACTIVE, ACTIVE, stream),
    "decrypt": Call(
        "decrypt", USERS, RECOVERING, RECOVERING_MASTER, lambda s, k: s.use("Decrypt", "AES_ECB", k.secret)
    ),
    "sign": Call("sign", USERS, ACTIVE, ACTIVE, lambda s, k: s.use("Sign", "AES_CMAC", k.secret)),
    "verify": Call(
        "verify", EVERYONE, RECOVERING, RECOVERING_MASTER, lambda s, k: s.verify("AES_CMAC", k.secret, k.mac)
    ),
    "sign with recovery": Call(
        "signRecover", USERS, ACTIVE, None, lambda s, k: s.use("SignRecover", "RSA_PKCS", k.private)
    ),
    "digest the key": Call("digest streamUpdateKey", USERS, NEVER, NEVER, digest_key),
    "derive": Call("derive", USERS, ACTIVE, ACTIVE, derive),
    "derive and read": Call("deriveValue", USERS, ACTIVE, ACTIVE, lambda s, k: s.derive(k.secret)),
    "wrap": Call("wrap", USERS, ACTIVE, ACTIVE, lambda s, k: s.wrap(k.secret, s.aes(TOKEN=False, EXTRACTABLE=True))),
    "unwrap": Call(
        "unwrap", USERS, RECOVERING, RECOVERING_MASTER, lambda s, k: s.unwrap(k.secret, k.wrapped, TOKEN=False)
    ),
    "export": Call("wrap", MANAGERS, ACTIVE, NEVER, lambda s, k: s.wrap(s.aes(TOKEN=False, WRAP=True), k.secret)),
    "copy": Call(
        "copyObject keep",
        MANAGERS,
        ACTIVE,
        NEVER,
        lambda s, k: s("C_CopyObject", k.secret, {"LABEL": b"copy"}, Words()),
    ),
    "read attributes": Call("getAttributes", EVERYONE, EXISTING, EXISTING, lambda s, k: s.get(k.secret, "KEY_TYPE")),
    "change": Call(
        "objects change", MANAGERS, EXISTING, NEVER, lambda s, k: s("C_SetAttributeValue", k.secret, {"ID": b"new"})
    ),
    "destroy": Call("destroy", MANAGERS, EXISTING, NEVER, lambda s, k: s("C_DestroyObject", k.secret)),
}

CALLS_WITHOUT_RULE = {
    "takes a public key, which has no state": "verifyRecover",
    "reveals nothing about a key's value": "objectSize listObjects listPublicObjects",
    "only a node may send it; see the API's `diversify`": "diversify",
    "names no existing key": "generate create generateKey generateKeyPair generatePackaged createObject randomBytes "
    "seedRandom logIn logOut closeSession clients cancel report reportResult streamRest streamAbandon sealData "
    "openData",
    "takes only session objects; see RevocationTests": "destroyObject setAttributes restore fingerprint",
}


class Request(NamedTuple):
    """An API request, and when it succeeds. `make` returns the path and the body."""

    roles: set
    states: set
    make: Callable


def wrapped_import(keys):
    value = os.urandom(32)
    body = {"algorithm": "aes256", "wrapping": "aes-kw", "wrapped": aes_key_wrap(VALUE, value).hex()}
    # A supplier's key does not replace the current master key.
    names = {"wrappingKey": f"HSMCluster key {keys.number}", "supplier": check_value(value)}
    return "/v1/master-keys/import-wrapped", body | names | {"checkValue": check_value(value)}


def signing(keys):
    return {"key": keys.label, "mechanism": "AES_CMAC", "data": BLOCK.hex()}


FRONT_END = {"front-end"}
CUSTODIAN = {"custodian"}
INVENTORY = {"administrator", "custodian", "auditor"}

APPLICATION_KEY_REQUESTS = {
    "sign": Request(FRONT_END, ACTIVE, lambda k: ("/v1/keys/sign", signing(k))),
    "verify": Request(FRONT_END, RECOVERING, lambda k: ("/v1/keys/verify", signing(k) | {"signature": k.mac.hex()})),
    "importWrappedKey": Request(CUSTODIAN, RECOVERING, wrapped_import),
    "adoptObject": Request(
        CUSTODIAN,
        NEVER,
        lambda k: (
            "/v1/endpoints/hsm-a/adopt",
            {"type": "secret-key", "label": f"HSMCluster key {k.number}", "id": ""},
        ),
    ),
    "adoptMasterKey": Request(
        CUSTODIAN,
        NEVER,
        lambda k: (
            "/v1/master-keys/adopt",
            {"endpoint": "hsm-a", "label": f"HSMCluster key {k.number}", "checkValue": check_value(VALUE)},
        ),
    ),
    "getKey": Request(INVENTORY, EXISTING, lambda k: (f"/v1/keys/{k.number}", None)),
    "getKeyHistory": Request(INVENTORY, ALWAYS, lambda k: (f"/v1/key-states/history?key={k.number}", None)),
    "moveKeys": Request({"administrator"}, EXISTING, lambda k: ("/v1/keys/move", {"ids": [k.number], "to": "other"})),
    "destroyKey": Request(CUSTODIAN, EXISTING, lambda k: (f"/v1/keys/{k.number}/destroy", {})),
}

MASTER_KEY_REQUESTS = {
    "diversify": Request(
        FRONT_END, ACTIVE, lambda k: ("/v1/diversifications", {"master": k.label, "method": "an10922", "input": "0102"})
    ),
}

# The state is that of the current master key, which no longer exists when it is destroyed.
CARD_REQUESTS = {
    "answerCard": Request(
        {"front-end", "help-desk"},
        RECOVERING_MASTER,
        lambda c: (f"{c.updated}/challenges", {"challenge": "00" * 8, "triesLeft": 3}),
    ),
    "beginUpdate": Request(FRONT_END, ACTIVE, lambda c: (f"{c.new}/update", {})),
    "getNewCardKey": Request(FRONT_END, ACTIVE, lambda c: (f"{c.authenticated}/keys", {"attempt": c.attempt})),
}

REQUESTS_WITHOUT_RULE = {
    "names no key": "getMe renewToken listAccounts createAccount changeAccount bindAccount removeAccount "
    "issueToken revokeToken convertWitness "
    "enrol suspendAccount resumeAccount listRevocations revokeCertificate listApprovals approve refuse "
    "getSecurityReview confirmAuditExport getPolicy setPolicy getAudit makeRandomBytes listEndpoints tryEndpoint "
    "checkEndpoint drainEndpoint qualifyEndpoint retryLogin listConnectionTemplates scanModule listNodes addNode "
    "listSites declareSiteDown declareSiteUp promoteNode removeNode transferLeadership migrateControlPlane "
    "listPartitions createPartition getPartition changePartition removePartition listUsers addUser importUsers "
    "getUsage listApplications hashPassword "
    "setUserPassword changeUser disableUser enableUser removeUser getStatus getOperation decideNumbering "
    "recordBackupVerification reserveLabels setLifecyclePolicy listMechanisms declareMechanism removeMechanism",
    "creates a key without using one": "generateKey generateMasterKey importMasterKey listCeremonies startCeremony "
    "enterComponent cancelCeremony",
    "replicates keys in every state": "addEndpoint enableEndpoint shareEndpoint removeEndpoint createKeyStore "
    "activateKeyStore changePassphrase removeKeyStore getBackup completeBackup addRecoveryKey removeRecoveryKey "
    "takeOverEndpoints refillEndpoints getSealing setSealing checkSealing",
    "reads or annotates the catalog": "listKeyStores listMasterKeys activateMasterKey commentMasterKey listKeys "
    "findKey getRecovery listKeyStates",
    "lists objects of other programs": "listTokenObjects discoverMasterKeys",
    "migrates a token; see Tests/e2e/migration": "surveyToken compareObject beginAdoption beginHandOver "
    "handOverObject finishHandOver",
    "changes a key's state; see recovery/test_lifecycle.py": "changeKeyState restoreKey recoverKeys",
    "keeps card records, and computes nothing": "abandonUpdate resetCard reportCard tryAgain issueTicket "
    "recordAlgorithm getTicketCard listCampaigns startCampaign cancelCampaign listCredentialTypes "
    "defineCredentialType setDiversification changeCardKey removeCredentialType listCredentials "
    "registerCredentials getCredential getCredentialHistory changeCredential setReaderSerials",
}
