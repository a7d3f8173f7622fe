"""Checks and summarizes what the front ends of the main job recorded."""

from collections import Counter, defaultdict

from e2e.support.session import software_encrypt

CREATIONS = ("import", "generation")
COLUMNS = {
    "card key": ["card"],
    "session keys": ["archival"],
    "new or idle client": ["start", "first card"],
    "new master key": CREATIONS,
}


def confirmations(cluster, cards):
    """Counts for each card the tokens that derive the same key when SoftHSM is called directly."""
    counts, by_label = Counter(), defaultdict(list)
    for card in cards:
        by_label[card["label"]].append(card)
    for endpoint in cluster.endpoints:
        with cluster.direct(endpoint) as token:
            for label, group in by_label.items():
                # An interrupted attempt can leave a second object for a while. One key must fit all cards.
                matches = [
                    [
                        card["serial"]
                        for card in group
                        if token.derive(key, bytes.fromhex(card["serial"])).hex() == card["result"]
                    ]
                    for key in token.find(label, DERIVE=True)
                ]
                counts.update(max(matches, key=len, default=[]))
    return counts


def problems(cluster, events, listed):
    """For each requirement, what violates it. The cluster must be stopped; `listed` are the labels in its catalog."""
    keys = [event for event in events if event["kind"] in CREATIONS and "error" not in event]
    values = {key["label"]: bytes.fromhex(key["value"]) for key in keys if "value" in key}
    cards = [event for event in events if "result" in event]
    imported = [card for card in cards if card["label"] in values]
    # The value of a generated key is known only to the tokens.
    generated = [card for card in cards if card["label"] not in values]
    confirmed = confirmations(cluster, generated)
    wrong = [event for event in events if event.get("wrong")]
    wrong += [card for card in generated if confirmed[card["serial"]] < 2]
    wrong += [
        card
        for card in imported
        if software_encrypt(values[card["label"]], bytes.fromhex(card["serial"])).hex() != card["result"]
    ]
    labels = Counter(key["label"] for key in keys)
    work = {
        "imported keys": len(values),
        "generated keys": len(keys) - len(values),
        "cards from imported keys": len(imported),
        "cards from generated keys": len(generated),
        "archivals": sum("wrong" in event for event in events),
    }
    print(", ".join(f"{count} {name}" for name, count in work.items()))
    for error, count in Counter(
        event["error"] for event in events if event["kind"] in CREATIONS and "error" in event
    ).items():
        print(f"{count} requests for a master key were repeated after {error}")
    return {
        "failed uses": [
            "{kind} during {fault}: {error}".format(**event)
            for event in events
            if "error" in event and event["kind"] not in CREATIONS
        ],
        "wrong results": wrong,
        "labels given twice": [label for label, count in (labels | Counter(listed)).items() if count > 1],
        "lost keys": [label for label in labels if label not in listed],
        "kinds of work left out": [name for name, count in work.items() if count == 0],
    }


def stall_table(events, periods):
    """The longest operation that ended during each kind of fault or the recovery from it, as Markdown."""
    rows = [["fault", "times", *(f"{name} (ms)" for name in COLUMNS)], ["---", *["---:"] * (len(COLUMNS) + 1)]]
    for name, times in Counter(name for _, name in periods).items():
        rows.append([name, str(times)])
        for kinds in COLUMNS.values():
            stalls = [
                event["end"] - event["start"] for event in events if event["fault"] == name and event["kind"] in kinds
            ]
            rows[-1].append(f"{max(stalls) * 1000:.0f}" if stalls else "-")
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)
