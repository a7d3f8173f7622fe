"""Checks and summarizes what the front ends of the main job recorded."""

from collections import Counter, defaultdict

from e2e.support.commands import wait_for
from e2e.support.session import software_encrypt

CREATIONS = ("import", "generation")
# The tasks of a front end that is connected and busy.
USES = {"card key": ["card"], "session keys": ["archival"], "known keys": ["known key"]}
COLUMNS = USES | {"new or idle client": ["start", "first card"], "new master key": CREATIONS}
DETECTION_SECONDS = 10


def periods_of(job, event):
    """The periods that the event overlaps."""
    ends = [period.start for period in job.periods[1:]] + [float("inf")]
    pairs = zip(job.periods, ends, strict=True)
    return [period for period, end in pairs if period.start <= event["end"] and event["start"] < end]


def fits(card, card_key):
    """Whether the result is right, given the function from a serial number to the card's key."""
    key = card_key(bytes.fromhex(card["serial"]))
    return card["result"] == (software_encrypt(key) if card["way"] == "use_card_key" else key).hex()


def unconfirmed(cluster, cards):
    """The cards of generated master keys that cannot be derived again. Stops the cluster."""
    counts, by_label = Counter(), defaultdict(list)
    for card in cards:
        by_label[card["label"]].append(card)

    def confirm(session, compute):
        for label, group in by_label.items():
            # An interrupted attempt can leave a second object for a while. One key must fit all cards.
            matches = [
                [card["serial"] for card in group if fits(card, lambda serial, key=key: compute(key, serial))]
                for key in session.find(label, DERIVE=True)
            ]
            counts.update(max(matches, key=len, default=[]))

    if cluster.settings.hsm != "softhsm":
        # This process cannot open the other tokens. No HSM is faulty any more, and the cluster compares two.
        with cluster.application() as session:
            confirm(session, session.encrypt)
        cluster.stop()
        return [card for card in cards if not counts[card["serial"]]]
    cluster.stop()
    for endpoint in cluster.endpoints:
        with cluster.direct(endpoint) as token:
            confirm(token, token.derive)
    return [card for card in cards if counts[card["serial"]] < 2]


def problems(job):
    """For each requirement, what violates it. Stops the cluster."""
    cluster, events = job.cluster, job.events()
    catalog = wait_for("the list of master keys", lambda: cluster.try_json("masterkey", "list"))
    listed = [key["label"] for key in catalog if key["state"] != "failed"]
    keys = [event for event in events if event["kind"] in CREATIONS and "error" not in event]
    imports = {key["label"]: bytes.fromhex(key["value"]) for key in keys if "value" in key}
    values = imports | job.workload.master_keys
    cards = [event for event in events if "result" in event]
    imported = [card for card in cards if card["label"] in values]
    # The value of a generated key is known only to the tokens.
    generated = [card for card in cards if card["label"] not in values]
    wrong = [event for event in events if event.get("wrong")] + unconfirmed(cluster, generated)
    wrong += [
        card
        for card in imported
        if not fits(card, lambda data, card=card: software_encrypt(values[card["label"]], data))
    ]
    labels = Counter(key["label"] for key in keys)
    finished = Counter(event["kind"] for event in events if "wrong" in event)
    work = {
        "imported keys": len(imports),
        "generated keys": len(keys) - len(imports),
        "cards from imported keys": len(imported),
        "cards from generated keys": len(generated),
        "uses of known keys": finished["known key"],
    } | ({"archivals": finished["archival"]} if job.workload.macs_and_wraps else {})
    print(", ".join(f"{count} {name}" for name, count in work.items()))
    print(f"seconds until a corrupt HSM left service: {[round(seconds, 1) for seconds in job.detections]}")

    failed, tolerated = [], Counter()
    for event in (event for event in events if "error" in event):
        periods = periods_of(job, event)
        # Requests for a master key or the first session key are repeated, and a changing key is absent at times.
        is_exempt = event["kind"] in (*CREATIONS, "first session key", "changing key")
        if is_exempt or any(period.may_fail for period in periods):
            tolerated[f"{event['kind']}: {event['error']}"] += 1
        else:
            failed.append(f"{event['kind']} during {periods[-1].name}: {event['error']}")
    for error, count in tolerated.most_common():
        print(f"tolerated {count} x {error}")
    return {
        "failed uses": failed,
        "wrong results": [f"during {periods_of(job, event)[-1].name}: {event}" for event in wrong],
        "labels given twice": [label for label, count in (labels | Counter(listed)).items() if count > 1],
        "lost keys": [label for label in [*labels, *job.workload.master_keys] if label not in listed],
        "late removals of a corrupt HSM": [seconds for seconds in job.detections if seconds > DETECTION_SECONDS],
        "kinds of work left out": [name for name, count in work.items() if count == 0],
    }


def longest_stalls(job):
    """The milliseconds of the longest operation that ended during each kind of fault or the recovery, by column."""
    columns, stalls = {kind: name for name, kinds in COLUMNS.items() for kind in kinds}, defaultdict(dict)
    for event in job.events():
        if column := columns.get(event["kind"]):
            row = stalls[periods_of(job, event)[-1].name]
            row[column] = max(row.get(column, 0), (event["end"] - event["start"]) * 1000)
    return stalls


def stall_table(job):
    """The longest stalls as Markdown."""
    stalls = longest_stalls(job)
    rows = [["fault", "times", *(f"{name} (ms)" for name in COLUMNS)], ["---", *["---:"] * (len(COLUMNS) + 1)]]
    for name, times in Counter(period.name for period in job.periods).items():
        rows.append(
            [name, str(times), *(f"{stalls[name][one]:.0f}" if one in stalls[name] else "-" for one in COLUMNS)]
        )
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)
