"""Random steps that create, combine, inspect and destroy objects."""

from dataclasses import dataclass, replace

from e2e.pkcs11.lockstep import Both, exact, ignored, length
from e2e.pkcs11.materials import (
    DES_KINDS,
    P256,
    SECRET_LENGTHS,
    TOKEN_KINDS,
    USES,
    pair_values,
    secret_value,
    supported_uses,
)
from e2e.pkcs11.recipes import SESSION_DERIVATIONS, mechanism
from e2e.support.cryptoki import UNAVAILABLE, Buffer, Mechanism, Query, Words

USUAL_SECRETS = ["AES", "AES", "DES3", "GENERIC_SECRET"]


@dataclass(eq=False)
class Item:
    handle: Both
    session: Both
    template: dict
    # Whether both modules hold the same value. Generated keys differ, and are compared by round trips.
    is_same: bool
    public: "Item | None" = None

    @property
    def kind(self):
        return self.template.get("KEY_TYPE", "CKK_DATA")[4:]

    @property
    def role(self):
        return self.template["CLASS"].split("_")[1]

    def __str__(self):
        return f"{'token' if self.template['TOKEN'] else 'session'} {self.role} {self.kind}"


def new_template(actor, role, kind, token=None):
    rng = actor.rng
    if token is None:
        token = rng.random() < 0.15 and actor.creates_token_keys and kind in TOKEN_KINDS and kind != "EC_EDWARDS"
    template = {"CLASS": f"CKO_{role}_KEY", "KEY_TYPE": "CKK_" + kind, "TOKEN": token, "PRIVATE": role != "PUBLIC"}
    label = actor.new_label()
    # NSS replaces a stored key that has the same CKA_ID.
    template |= {"LABEL": label, "ID": label if actor.pair.hsm == "nss" else actor.name.encode()}
    template |= {use: not actor.errs(0.07) for use in USES[role]}
    if not actor.makes_errors:
        template |= {use: use in supported_uses(role, kind) for use in USES[role]}
    if role != "PUBLIC":
        template |= {"SENSITIVE": token or actor.errs(0.4), "EXTRACTABLE": not token and not actor.errs(0.2)}
        # The cluster verifies the replicas of a token key by using it.
        template["SIGN"] |= token
    return template


def add(actor, function, *arguments, template, is_same, case=""):
    item = Item(None, actor.session, template, is_same)
    item.handle = actor.call(function, *arguments, template, Words(), view=ignored, case=f"{item} {case}".strip())
    if item.handle:
        actor.items.append(item)
        return item
    return None


def choose_kind(actor, usual, function, is_secret):
    """Mostly one of the usual kinds, and otherwise any with which the token has this function."""
    kinds = sorted(kind for kind in actor.mechanisms(function) if (kind in SECRET_LENGTHS) == is_secret)
    return actor.rng.choice([kind for kind in usual if kind in kinds] if actor.rng.random() < 0.7 else kinds)


def import_secret(actor):
    kind = choose_kind(actor, USUAL_SECRETS, "GenerateKey", is_secret=True)
    template = new_template(actor, "SECRET", kind) | {"VALUE": secret_value(actor.rng, kind)}
    add(actor, "C_CreateObject", template=template, is_same=True)


def import_pair(actor):
    kind = choose_kind(actor, ["RSA", "EC"], "GenerateKeyPair", is_secret=False)
    public, private = (
        add(actor, "C_CreateObject", template=new_template(actor, role, kind) | values, is_same=True)
        for role, values in zip(["PUBLIC", "PRIVATE"], pair_values(actor.rng, kind), strict=True)
    )
    if private:
        private.public = public


def create_data(actor):
    template = {"CLASS": "CKO_DATA", "TOKEN": actor.rng.random() < 0.3, "PRIVATE": False, "LABEL": actor.new_label()}
    template["VALUE"] = actor.rng.randbytes(actor.rng.choice([0, 1, 900]))
    add(actor, "C_CreateObject", template=template, is_same=True)


def generate_secret(actor):
    kind = choose_kind(actor, USUAL_SECRETS, "GenerateKey", is_secret=True)
    template = new_template(actor, "SECRET", kind)
    if kind not in DES_KINDS:
        template["VALUE_LEN"] = actor.rng.choice(SECRET_LENGTHS[kind])
    add(actor, "C_GenerateKey", Mechanism(kind + "_KEY_GEN"), template=template, is_same=False)


def generate_pair(actor):
    kind = actor.rng.choice([kind for kind in ("RSA", "EC", "EC") if kind in actor.mechanisms("GenerateKeyPair")])
    private = new_template(actor, "PRIVATE", kind)
    public = new_template(actor, "PUBLIC", kind, private["TOKEN"])
    public |= {"EC_PARAMS": P256} if kind == "EC" else {"MODULUS_BITS": 1024, "PUBLIC_EXPONENT": b"\1\0\1"}
    how = Mechanism("EC_KEY_PAIR_GEN" if kind == "EC" else "RSA_PKCS_KEY_PAIR_GEN")
    first = Item(None, actor.session, public, False)
    if handles := actor.call("C_GenerateKeyPair", how, public, private, Words(), Words(), view=len, case=str(first)):
        first.handle = handles.map(lambda pair: pair[0])
        actor.items += [first, Item(handles.map(lambda pair: pair[1]), actor.session, private, False, first)]


def derive(actor):
    derivations = actor.mechanisms("DeriveKey")
    base = actor.key(derivations)
    names = [name for name in derivations[base.kind] if not base.template["TOKEN"] or name not in SESSION_DERIVATIONS]
    how = mechanism(actor.rng, actor.choose(names))
    kind, token = actor.rng.choice(["AES", "GENERIC_SECRET"]), None
    if (actor.pair.hsm, base.kind) == ("opencryptoki", "DH"):
        # It ignores CKA_VALUE_LEN.
        kind, token = "GENERIC_SECRET", False
    template = new_template(actor, "SECRET", kind, token) | {"VALUE_LEN": 32}
    case = f"{how.name} from {base}"
    if made := add(actor, "C_DeriveKey", how, base.handle, template=template, is_same=base.is_same, case=case):
        read(actor, made, ["VALUE"])


def wrap_and_unwrap(actor):
    wraps = actor.mechanisms("WrapKey", "UnwrapKey")
    wrapping = actor.key(wraps)
    how = mechanism(actor.rng, actor.rng.choice(wraps[wrapping.kind]))
    kinds = ["AES", "DES3", *["GENERIC_SECRET", "RSA", "EC"] * (how.name == "AES_KEY_WRAP_PAD" and actor.makes_errors)]
    # Token keys are not extractable.
    key = actor.key(kinds, may_be_stored=actor.makes_errors)
    # The encoding of a generated private key varies in length.
    view = length if key.role == "SECRET" else ignored
    if key.is_same and wrapping.is_same and wrapping.role == "SECRET":
        view = exact
    case = f"{how.name} with {wrapping}"
    outer = (wrapping.public or wrapping).handle
    wrapped = actor.call("C_WrapKey", how, outer, key.handle, Buffer(2048), view=view, case=case)
    if not wrapped:
        return
    if how.name != "RSA_PKCS" and actor.errs(0.15):
        wrapped, case = wrapped.map(lambda value: value[:-1] + bytes([value[-1] ^ 1])), case + " corrupt"
    template = new_template(actor, key.role, key.kind)
    made = add(actor, "C_UnwrapKey", how, wrapping.handle, wrapped, template=template, is_same=key.is_same, case=case)
    if made:
        made.public = key.public


def copy(actor):
    item = actor.choose(actor.items)
    changes = {"LABEL": actor.new_label()}
    if handle := actor.call("C_CopyObject", item.handle, changes, Words(), view=ignored, case=str(item)):
        actor.items.append(replace(item, handle=handle, session=actor.session, template=item.template | changes))


def change(actor):
    item = actor.choose(actor.items)
    options = [{"LABEL": actor.new_label()}, {"CLASS": "CKO_CERTIFICATE"}]
    if item.role in ("SECRET", "PRIVATE") and not item.template["TOKEN"]:
        options += [{name: actor.rng.random() < 0.5} for name in ("SIGN", "DERIVE", "SENSITIVE", "EXTRACTABLE")]
    changes = actor.rng.choice(options)
    if actor.call("C_SetAttributeValue", item.handle, changes, case=f"{item} {next(iter(changes))}"):
        item.template = item.template | changes


def read(actor, item, names, size=1024):
    codes, outputs = actor.pair.run("C_GetAttributeValue", actor.session, item.handle, Query(names, size))
    for name in names:
        values = Both(*(output[name] for output in outputs))
        if not item.is_same and name in ("VALUE", "MODULUS", "EC_POINT"):
            values = values.map(length)
            if item.role == "PRIVATE" and name == "VALUE":
                # A generated scalar loses its leading zeros.
                values = values.map(lambda size: size != UNAVAILABLE)
        actor.pair.compare("C_GetAttributeValue", f"{item} {name}", values)
    actor.pair.compare("C_GetAttributeValue", str(item), codes)


def inspect(actor):
    item = actor.choose(actor.items)
    names = [*item.template, "VALUE", "MODULUS", "EC_POINT", "ID", "SIGN", "VERIFY", "MODIFIABLE", "LOCAL"]
    names = actor.rng.sample(sorted(set(names)), actor.rng.randint(1, 4))
    read(actor, item, names, actor.rng.choice([1024, 1024, None, 1]))
    if actor.rng.random() < 0.1:
        actor.call("C_GetObjectSize", item.handle, Words(), case=str(item))


def search(actor):
    model = actor.choose(actor.items).template
    # Either attribute limits the search to the objects of this thread.
    names = [actor.rng.choice(["ID", "LABEL"]) if "ID" in model else "LABEL"]
    names += [name for name in ("CLASS", "KEY_TYPE", "TOKEN", "SIGN") if name in model and actor.rng.random() < 0.3]
    actor.call("C_FindObjectsInit", {name: model[name] for name in names})
    found, most = Both([], []), actor.rng.choice([2, 16])
    while batch := actor.call("C_FindObjects", Words(most), most, Words(), view=lambda output: output[1]):
        for side, (handles, count) in enumerate(batch):
            labels = {item.handle[side]: item.template["LABEL"] for item in actor.items}
            found[side].extend(labels.get(handle, b"unknown") for handle in handles[:count])
        if batch.reference[1] == 0:
            break
    actor.call("C_FindObjectsFinal")
    actor.pair.compare("C_FindObjects", "labels", found.map(sorted))


def destroy(actor):
    item = actor.choose(actor.items)
    if actor.call("C_DestroyObject", item.handle, case=str(item)):
        actor.items.remove(item)
        function, *arguments = actor.rng.choice(
            [
                ("C_DestroyObject", item.handle),
                ("C_GetAttributeValue", item.handle, Query(["LABEL"])),
                ("C_SignInit", Mechanism("AES_CMAC"), item.handle),
            ]
        )
        actor.call(function, *arguments, case="destroyed")


CREATING = [import_secret, import_secret, import_pair, generate_secret, generate_pair]
VALID_STEPS = [*CREATING, *[derive, wrap_and_unwrap] * 3]
OTHER_STEPS = [create_data, copy, change, search, destroy, *[inspect] * 3]
