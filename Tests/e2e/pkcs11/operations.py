"""Random steps that encrypt, sign and digest, and calls that are made out of order."""

import re

from e2e.pkcs11.lockstep import Both, Diverged, exact, ignored, length
from e2e.pkcs11.materials import SECRET_LENGTHS
from e2e.pkcs11.recipes import is_repeatable, recipe
from e2e.pkcs11.tokens import SINGLE_PART
from e2e.support.cryptoki import OK, Buffer, Mechanism, Words

ROOM = 80_000


def message(actor, name):
    if not actor.makes_errors:
        sizes = recipe(name).sizes
    else:
        sizes = [1, 20, 32, 64] if recipe(name).is_single_part else [0, 1, 15, 16, 16, 32, 48, 64, 1024, 70_000]
    data = actor.rng.randbytes(actor.rng.choice(sizes))
    return Both(data, data)


def begin(actor, verb, how, key):
    codes, _ = actor.pair.run(f"C_{verb}Init", actor.session, how, key.handle)
    case = f"{how.name} {key}"
    if codes.reference != OK and codes.provider == OK:
        # An error that only the HSM can detect must arrive with the first data.
        last = bytes(32) if verb == "Verify" else Buffer(ROOM)
        code, _ = actor.pair.modules.provider.call(f"C_{verb}", actor.session.provider, bytes(32), last)
        case += " deferred" if code == codes.reference else f" then {code}"
    actor.pair.compare(f"C_{verb}Init", case, codes)
    if codes.reference == OK and actor.errs(0.05):
        actor.call(f"C_{verb}Init", how, key.handle, case="twice")
    return codes.reference == OK


def fetch(actor, function, *arguments, view, case):
    """Gets an output with a large buffer, after a length query, or after a buffer that is too small."""
    # NSS reports lengths that are too small, and opencryptoki crashes if it is asked for that of an HMAC.
    style = actor.rng.choice([ROOM, ROOM, None, 0]) if actor.makes_errors else ROOM
    room = Both(ROOM, ROOM)
    if style != ROOM:
        codes, outputs = actor.pair.run(function, actor.session, *arguments, Buffer(style))
        is_pending = codes.map(lambda code: code == (OK if style is None else "CKR_BUFFER_TOO_SMALL"))
        if not all(is_pending):
            # A length may be an upper bound (PKCS#11 section 5.2), so one module may finish a call earlier.
            results = list(zip(codes, outputs, strict=True))
            for side in (0, 1):
                if is_pending[side]:
                    own = [value[side] for value in (actor.session, *arguments)]
                    results[side] = actor.pair.modules[side].call(function, *own, Buffer(outputs[side]))
            codes, outputs = (Both(*values) for values in zip(*results, strict=True))
            actor.pair.compare(function, case, codes)
            if codes.reference != OK:
                return None
            actor.pair.compare(function, case, outputs.map(view))
            return outputs
        room = outputs
    return actor.call(function, *arguments, room.map(Buffer), view=view, case=case)


def process(actor, verb, how, data, view=exact, signature=None, case=""):
    """Runs an initialized operation in one part or in several. Returns its whole output, or None."""
    case = f"{how.name} {case}{'' if data.reference else ' empty'}".strip()
    is_single_part = recipe(how.name).is_single_part or re.fullmatch(SINGLE_PART[actor.pair.hsm], how.name)
    if is_single_part or actor.rng.random() < 0.6:
        if signature:
            return actor.call("C_Verify", data, signature, case=case)
        return fetch(actor, f"C_{verb}", data, view=view, case=case)
    size = len(data.reference)
    cuts = sorted(actor.rng.randint(0, size) for _ in range(actor.rng.randint(0, 2)))
    is_cipher = verb in ("Encrypt", "Decrypt")
    outputs = []
    for start, end in zip([0, *cuts], [*cuts, size], strict=True):
        if verb == "Decrypt" and start == end:
            # SoftHSM 2.6.1 computes a negative output length for an empty part.
            continue
        part = Both(*(value[start:end] for value in data))
        output = actor.call(f"C_{verb}Update", part, *[Buffer(ROOM)] * is_cipher, view=ignored, case=case)
        if not output:
            return None
        outputs += [output] * is_cipher
    if signature:
        return actor.call("C_VerifyFinal", signature, case=case)
    if not (last := fetch(actor, f"C_{verb}Final", view=ignored, case=case)):
        return None
    whole = Both(*map(b"".join, zip(*outputs, last, strict=True)))
    actor.pair.compare(f"C_{verb}Final", case, whole.map(view))
    return whole


def damage(actor, values):
    if not values.reference or not actor.errs(0.3):
        return values, ""
    if actor.rng.random() < 0.5:
        return values.map(lambda value: value[:-1]), "short"
    return values.map(lambda value: value[:-1] + bytes([value[-1] ^ 1])), "corrupt"


def choose_mechanism(actor, table, key):
    kind = key.kind
    if kind in SECRET_LENGTHS and actor.errs(0.08):
        kind = actor.rng.choice([other for other in table if other in SECRET_LENGTHS])
    return actor.mechanism(actor.rng.choice(table[kind]))


def encrypt_and_decrypt(actor):
    ciphers = actor.mechanisms("Encrypt", "Decrypt")
    key = actor.key(ciphers)
    how = choose_mechanism(actor, ciphers, key)
    if not begin(actor, "Encrypt", how, key.public or key):
        return
    is_same = key.is_same and is_repeatable(how.name, "Encrypt")
    encrypted = process(actor, "Encrypt", how, message(actor, how.name), exact if is_same else length)
    if encrypted and begin(actor, "Decrypt", how, key):
        encrypted, case = damage(actor, encrypted) if is_same else (encrypted, "")
        process(actor, "Decrypt", how, encrypted, case=case)


def sign_and_verify(actor):
    signatures = actor.mechanisms("Sign", "Verify")
    key = actor.key(signatures)
    how = choose_mechanism(actor, signatures, key)
    if not begin(actor, "Sign", how, key):
        return
    data = message(actor, how.name)
    is_same = key.is_same and is_repeatable(how.name, "Sign")
    signature = process(actor, "Sign", how, data, exact if is_same else length)
    if signature and begin(actor, "Verify", how, key.public or key):
        if key.is_same:
            # Each module verifies the signature of the other.
            signature = Both(*reversed(signature))
        signature, case = damage(actor, signature)
        process(actor, "Verify", how, data, signature=signature, case=case)


def digest(actor):
    how = actor.mechanism(actor.choose(actor.mechanisms("Digest").get(None)))
    if actor.call("C_DigestInit", how):
        process(actor, "Digest", how, message(actor, how.name))


def digest_key(actor):
    key = actor.key(SECRET_LENGTHS)
    actor.call("C_DigestInit", Mechanism("SHA256"))
    actor.call("C_DigestUpdate", actor.rng.randbytes(5))
    if not actor.call("C_DigestKey", key.handle, case=str(key)):
        raise Diverged
    fetch(actor, "C_DigestFinal", view=exact if key.is_same else length, case="key")


def unsuitable_mechanism(actor):
    key = actor.key(["AES"])
    verb, name = actor.rng.choice(
        [
            ("Encrypt", "SHA256"),
            ("Sign", "AES_ECB"),
            ("Decrypt", "AES_CMAC"),
            ("Encrypt", "RC4"),
            ("Encrypt", "AES_CBC"),
        ]
    )
    if key.template[verb.upper()]:
        begin(actor, verb, Mechanism(name), key)


def random_bytes(actor):
    actor.call("C_SeedRandom", actor.rng.randbytes(actor.rng.choice([0, 16])))
    actor.call("C_GenerateRandom", Words(4), actor.rng.choice([0, 8, 32]), view=lambda out: [*map(bool, out)])


def out_of_order(actor):
    data, room = bytes(16), Buffer(64)
    calls = [("C_Verify", data, data), ("C_VerifyFinal", data), ("C_DigestInit", Mechanism("AES_ECB"))]
    calls += [("C_FindObjects", Words(), 1, Words()), ("C_FindObjectsFinal",), ("C_CreateObject", {}, Words())]
    calls += [("C_GetFunctionStatus",), ("C_CancelFunction",), ("C_InitPIN", data)]
    calls += [(f"C_{verb}Update", data) for verb in ("Sign", "Verify", "Digest")]
    calls += [(f"C_{verb}Update", data, room) for verb in ("Encrypt", "Decrypt")]
    for verb in ("Encrypt", "Decrypt", "Sign", "Digest"):
        calls += [(f"C_{verb}", data, room), (f"C_{verb}Final", room)]
    for call in actor.rng.sample(calls, 4):
        actor.call(*call, case="idle")


VALID_STEPS = [*[encrypt_and_decrypt, sign_and_verify] * 7, digest]
OTHER_STEPS = [digest_key, unsuitable_mechanism, random_bytes, out_of_order]
