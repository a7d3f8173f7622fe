"""An operator and an application on one seeded cluster. Violations are collected, so that one run shows them all."""

import json
import re
import time
from collections import Counter, defaultdict
from dataclasses import dataclass, field

from cryptography.hazmat.primitives.keywrap import aes_key_wrap

from e2e.makes import tokens
from e2e.makes.alone import creation
from e2e.makes.calls import CALLS, DATA, DEFAULTED, NO_INPUT, SPARSE, WRONG, Call
from e2e.makes.variants import MASTER, RSA2048, UNUSUAL, Key, Secret
from e2e.support.commands import rounds
from e2e.support.cryptoki import OK, Words
from e2e.support.session import AES, KEY_GENERATION, check_value, software_encrypt

MINIMUM_REPLICAS = 2
STEPS = "generate", "import", "export"
# The router prefers another of its equal routes after this time.
ROTATION_SECONDS = 0.1
# Several scans of the leader, which repair replicas and remove orphans.
SETTLING_SECONDS = 60
# These say that the HSM or the cluster is faulty, or that the call may work later.
INDEFINITE = {"CKR_DEVICE_ERROR", "CKR_DEVICE_MEMORY", "CKR_DEVICE_REMOVED", "CKR_GENERAL_ERROR", "CKR_FUNCTION_FAILED"}


@dataclass
class Request:
    """An attempt to create a key. Only token keys have a label."""

    variant: object
    step: str
    label: str | None
    # The HSMs that were in service.
    among: list
    code: str
    key: Key | None
    # The names of the calls that have succeeded, and of those that are not repeated because they were reported.
    worked: set = field(default_factory=set)
    reported: set = field(default_factory=set)

    def __str__(self):
        return f"{self.variant.name} {'token' if self.label else 'session'} key ({self.step})"


class Scenario:
    def __init__(self, cluster, makes, variants):
        self.cluster, self.makes, self.variants = cluster, makes, variants
        self.names, self.session = cluster.endpoints, None
        self.requests, self.reports, self.master, self.defaults = [], {}, None, set()
        self.default_uses = set()
        self.phase, self.violations, self.counts = "start", defaultdict(list), Counter()

    def violate(self, what, detail):
        if detail not in (details := self.violations[f"[{self.phase}] {what}"]):
            details.append(detail)

    def settle(self, what, problems):
        """Waits until `problems` yields nothing. A seed that has already failed gets less time."""
        for _ in rounds(SETTLING_SECONDS / (4 if self.violations else 1)):
            if not (found := list(problems())):
                return
        for problem in found:
            self.violate(what, problem)

    def states(self):
        return self.cluster.call("/v1/key-states")[1]

    def state(self, label):
        return next(state for state in self.states() if state["label"] == label)

    # The operator

    def await_service(self):
        def absent():
            for name in self.names:
                status = self.cluster.endpoint_status(name)
                # The policy of an HSM that replicates nothing is not tried.
                is_tried = "restrictions" in status or status.get("profile") == "keeps"
                if not (status.get("state") == "in service" and status["inService"] and is_tried):
                    yield f"{name} is {status.get('state')} (inService: {status.get('inService')}, tried: {is_tried})"

        self.settle("not in service", absent)

    def add(self, name):
        self.cluster.json("endpoints", "add", name, "--sessions", tokens.SESSIONS, *self.cluster.definition(name, name))
        self.names = [*self.names, name]
        self.await_service()

    def qualify(self):
        """Qualifies the HSMs that have no report yet, and compares each report with what the HSM does alone."""
        named = [variant for variant in self.variants if variant not in UNUSUAL]
        options = [f"--key-type={variant.name}" for variant in named]
        for name in sorted(set(self.names) - set(self.reports)):
            done = self.cluster.cli("endpoints", "qualify", name, *options, "--output", "json", ok=None)
            assert done.stdout.startswith("["), done.text
            (report,) = json.loads(done.stdout)
            self.reports[name] = {entry["name"]: entry for entry in report.get("keyTypes", [])}
            for variant in named:
                self.check_report(name, variant, {one["name"] for one in report["hsm"]["mechanisms"]})

    def check_report(self, name, variant, listed):
        make, what = self.makes[name], f"qualify misjudges {variant.name} on {name}"
        if not (entry := self.reports[name].get(variant.name)):
            self.violate(what, "no entry")
            return
        for step in STEPS:
            if make.replicates(variant, step) and not entry[step]:
                self.violate(what, f"denies {step}")
        if not (entry["generate"] or entry["import"]):
            return
        refused = {(use["mechanism"], use["function"], use.get("hash")) for use in entry["refusedUses"]}
        for call in CALLS[variant.type]:
            if call.use and (call.use in refused or call.use[0] not in listed) == make.can(variant, call.name):
                self.violate(what, f"{call.name} gives {make.outcomes[variant, call.name]}")

    def able(self, variant, step, names):
        """The HSMs that `qualify` expects to succeed. For a variant that it does not report, the quirks decide."""

        def is_able(name):
            entry = self.reports[name].get(variant.name)
            return entry[step] if entry else self.makes[name].replicates(variant, step)

        return set(filter(is_able, names))

    def is_predicted(self, request):
        generators, importers, exporters = (self.able(request.variant, step, request.among) for step in STEPS)
        if request.step == "import":
            return len(importers) >= MINIMUM_REPLICAS
        return any(len(importers | {origin}) >= MINIMUM_REPLICAS for origin in generators & exporters)

    def check_predictions(self):
        for request in self.requests:
            if request.label and request.among == self.names and self.is_predicted(request) != (request.code == OK):
                self.violate("qualify predicts the opposite", f"{request}: {request.code}")
        self.settle("replicas", self.misplaced)

    def misplaced(self):
        causes = [one["cause"] for one in self.cluster.status()["conditions"] if one["code"] == "keys-unsupported"]
        unnamed = defaultdict(list)
        for request in self.requests:
            if not request.label or request.code != OK:
                continue
            generators, importers, exporters = (self.able(request.variant, step, self.names) for step in STEPS)
            holders = set(self.state(request.label)["replicas"])
            # A later HSM can get a key only from one that exports it.
            wanted = importers if holders & exporters else importers & set(request.among)
            origins = generators if request.step == "generate" else set()
            if not wanted <= holders <= importers | origins or len(holders) < MINIMUM_REPLICAS:
                yield f"{request} is on {sorted(holders)}, and qualify predicts {sorted(wanted)}"
            for name in set(self.names) - holders - importers:
                if not any(cause.startswith(name) and request.label in cause for cause in causes):
                    unnamed[name].append(str(request))
        for name, keys in unnamed.items():
            # A condition names the first keys and counts the rest.
            counted = re.findall(rf"^{name} .*? and (\d+) more", "\n".join(causes), re.MULTILINE)
            if len(keys) > sum(map(int, counted)):
                yield f"status does not say that {name} cannot hold: {', '.join(keys)}"

    def generate_master_key(self):
        answer = self.cluster.status()["availability"]["createKeys"]
        done = self.cluster.cli("master-keys", "generate", "--type", "aes256", "--yes", "--output", "json", ok=None)
        result = json.loads(done.stdout or done.stderr.splitlines()[-1])
        code = f"{result['code']} ({result['detail']})" if done.returncode else OK
        if (answer["state"] == "yes") != (done.returncode == 0):
            self.violate("status mispredicts the master key", f"{answer}, then {code}")
        if done.returncode == 0:
            label = result["label"]
            self.master = label, tokens.secret_of(self.cluster, self.state(label))
            self.requests.append(Request(MASTER, "generate", label, self.names, OK, None))
            self.counts["master keys"] += 1
            return
        self.requests.append(Request(MASTER, "generate", "none", self.names, result["code"], None))
        if result["code"] not in ("hsm-policy", "invalid-request") or not any(name in code for name in self.names):
            self.violate("the master key fails without its cause", code)

    # The application

    def is_indefinite(self, code, variant, name, is_session_key):
        """An HSM's own return value may be passed on, however vague it is.

        The endpoints name no vendor, so a vendor's code for creating the key cannot be told from a fault.
        """
        makes = [self.makes[hsm] for hsm in self.names]
        if is_session_key and any(make.outcomes[variant, "import"].startswith("0x8") for make in makes):
            return False
        return code in INDEFINITE - {make.outcomes[variant, name] for make in makes}

    def create(self, variant, step, label=None):
        template = {"TOKEN": bool(label), "LABEL": (label or "session").encode()}
        code, key = creation(variant.generate if step == "generate" else variant.supply, self.session, **template)
        request = Request(variant, step, label, self.names, code, key)
        if any(str(earlier) == str(request) and earlier.code == OK != code for earlier in self.requests):
            self.violate("creation no longer works", f"{request}: {code}")
        elif not label and not key and any(self.makes[name].can(variant, step) for name in self.names):
            self.violate("creation works on an HSM alone", f"{request}: {code}")
        elif self.is_indefinite(code, variant, step, not label):
            self.violate("creation fails without a definite error", f"{request}: {code}")
        if label and key and not key.secret and isinstance(variant, Secret):
            key.secret = tokens.secret_of(self.cluster, self.state(label))
        self.counts["keys" if key else "refused keys"] += 1
        return request

    def create_keys(self):
        self.generate_master_key()
        self.requests.append(self.create(MASTER, "import", f"CMS MK {len(self.requests):02}"))
        for variant in self.variants:
            for step in ("generate", "import") if variant is not MASTER else ():
                label = f"key-{len(self.requests):02}"
                self.requests += [self.create(variant, step, label), self.create(variant, step)]

    def placements(self, request):
        """The sets of HSMs that may be the ones to hold the key."""
        variant, makes = request.variant, self.makes
        if request.label:
            return [set(self.state(request.label)["replicas"])]
        if request.step == "import":
            return [{name for name in self.names if makes[name].can(variant, "import")}]
        # The application does not learn where a session key was generated. It travels only under the storage key.
        has_storage_key = sum(makes[name].replicates(MASTER, "import") for name in request.among) >= MINIMUM_REPLICAS
        importers = {name for name in request.among if has_storage_key and makes[name].replicates(variant, "import")}
        return [
            importers if name in importers and makes[name].replicates(variant, "export") else {name}
            for name in request.among
            if makes[name].can(variant, "generate")
        ] or [set()]

    def check_call(self, request, call, placements):
        code = call.outcome(self.session, request.key)
        self.counts["calls" if code == OK else "refused calls"] += 1
        able = {name for name in self.names if self.makes[name].can(request.variant, call.name)}
        if code == OK:
            request.worked.add(call.name)
        if code in (OK, NO_INPUT):
            return
        if code == WRONG:
            problem = "is wrong"
        elif all(able & holders for holders in placements):
            problem = f"gives {code}, but works on {', '.join(sorted(able & set().union(*placements)))} alone"
        elif call.name in request.worked:
            problem = f"gives {code}, but has worked before"
        elif self.is_indefinite(code, request.variant, call.name, not request.label):
            problem = f"cannot work, but gives the indefinite {code}"
        else:
            return
        request.reported.add(call.name)
        self.violate(f"{request} {problem}", call.name)

    def check_card_key(self):
        label, secret = self.master
        body = {"master": label, "method": "ecb-encrypt-data", "input": DATA[:16].hex(), "bits": 128}
        answer = self.cluster.call("/v1/diversifications", body)[1]
        if answer.get("kcv") != check_value(software_encrypt(secret, DATA[:16])):
            self.violate("no card key from the default master key", str(answer.get("detail", answer)))

    def check_defaults(self):
        code, handle = creation(lambda session: session("C_GenerateKey", KEY_GENERATION, SPARSE, Words()), self.session)
        self.defaults.add(str(self.session.flags(handle, *DEFAULTED)) if handle else code)
        if handle:
            self.session("C_DestroyObject", handle)
        if len(self.defaults) > 1:
            self.violate(f"the defaults of {DEFAULTED} vary", " or ".join(sorted(self.defaults)))

    def check_default_uses(self):
        """A key can wrap and decrypt if it says so, although some HSMs allow a key only one of these uses."""
        template = AES | {"VALUE": DATA[:16], "EXTRACTABLE": True}
        if not (key := creation(lambda session: session("C_CreateObject", template, Words()), self.session)[1]):
            return
        importers = [make for name in self.names if (make := self.makes[name]).can(MASTER, "import")]
        ordinary = [make for make in importers if "no-wrap-decrypt" not in make.quirks]
        calls = {
            "WRAP": (
                Call("derive and wrap", lambda session, key: session.wrap(key, key) == aes_key_wrap(*[DATA[:16]] * 2)),
                ordinary,
            ),
            "DECRYPT": (
                Call("CKM_AES_ECB decrypt", lambda session, key: session.use("Decrypt", "AES_ECB", key, text) == DATA),
                importers,
            ),
        }
        text, flags = software_encrypt(DATA[:16], DATA), self.session.flags(key, *calls)
        self.default_uses.add(str(flags))
        for (use, (call, makes)), is_set in zip(calls.items(), flags, strict=True):
            code, is_possible = call.outcome(self.session, key), any(make.can(MASTER, call.name) for make in makes)
            if code == WRONG or (code == OK and not is_set) or (code != OK and is_set and is_possible):
                self.violate("a default use is not what the key says", f"{use} is {is_set}: {code}")
        self.session("C_DestroyObject", key)
        if len(self.default_uses) > 1:
            self.violate("the default uses vary", " or ".join(sorted(self.default_uses)))

    def use(self, request, placements):
        for call in CALLS[request.variant.type]:
            if call.name not in request.reported:
                self.check_call(request, call, placements)

    def use_new_session_keys(self):
        """A session key tends to stay where it was created, so only new ones reach the other routes."""
        for model in self.requests:
            is_slow = model.variant is RSA2048 and model.step == "generate"
            if model.label or not model.key or model.among != self.names or is_slow:
                continue
            if (request := self.create(model.variant, model.step)).key:
                request.reported = model.reported
                self.use(request, self.placements(request))
                request.key.destroy(self.session)

    def use_keys(self):
        keys = [(request, self.placements(request)) for request in self.requests if request.key]
        for _ in range(2 * len(self.names)):
            for request, placements in keys:
                self.use(request, placements)
            self.use_new_session_keys()
            self.check_defaults()
            self.check_default_uses()
            if self.master:
                self.check_card_key()
            time.sleep(ROTATION_SECONDS)

    # What remains

    def check_leaks(self):
        """The application stays connected, because closing its sessions would hide what they have piled up."""
        for request in self.requests:
            if request.key and not request.label:
                request.key.destroy(self.session)

        def leaks():
            for name, found in tokens.session_objects(self.cluster, self.names).items():
                for kind, count in found.items():
                    if count > tokens.allowance(kind):
                        yield f"{name} has {count} session objects of {kind}"
                for stray in tokens.strays(
                    self.cluster, name, self.states(), "always-token" in self.makes[name].quirks
                ):
                    yield f"{name} has {stray}"

        self.settle("leaks", leaks)
