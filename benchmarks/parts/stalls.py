"""The longest time that a connected front end needs for one task, during each kind of fault."""

from parts.fixtures import Options, e2e
from parts.section import Ratio, Section, Table

SEED = 1
# The longest stall that each of these faults may cause, in milliseconds.
GOALS = {"leader-killed": 100, "token-host-killed": 100, "leader-paused": 500, "token-host-paused": 500}
GOALS |= {"hsm-silent": 500}
OTHER_FAULTS = ["node-killed", "first-node-silent", "rolling-restart", "hsm-restarted", "hsm-failing", "hsm-slow"]
OTHER_FAULTS += ["client-link-reset", "client-link-silent", "disk-stalled"]
METHOD = """Two front ends work without pause over TLS, on three nodes and three SoftHSM tokens. A task derives a card
key, archives a session key, or uses keys in three partitions, and takes several PKCS#11 calls. The table gives the
longest task in milliseconds, during each fault and the recovery from it. No task may fail. Each fault is injected once,
at a randomly chosen node or link, which may not be the one in use. The row 'none' shows the longest task without any
fault, which includes the start of the front ends."""


def longest(options: Options, control_plane: str, faults: list[str]) -> dict[str, float]:
    verdict = e2e("failover.verdict")
    with options.cluster(faults=True, control_plane=control_plane) as cluster:
        with e2e("failover.test_main_job").checked_job(cluster, SEED, has_backup=False) as job:
            for name in faults:
                job.endure(name)
        stalls = verdict.longest_stalls(job)
    return {name: max(stalls[name].get(column, 0) for column in verdict.USES) for name in ["none", *faults]}


def measure(options: Options) -> Section:
    faults = [*GOALS] if options.is_quick else [*GOALS, *OTHER_FAULTS]
    engines = {"built-in engine": longest(options, "builtin", faults)}
    if not options.is_quick:
        engines["etcd"] = longest(options, "etcd", faults)
    rows = [
        [name, *(f"{stalls[name]:.0f}" for stalls in engines.values())]
        for name in ["none", *faults]
        if name not in GOALS
    ]
    ratios = [
        Ratio(f"longest stall, {name}, {engine}: ms", stalls[name], goal, True)
        for engine, stalls in engines.items()
        for name, goal in GOALS.items()
    ]
    method = METHOD.replace("\n", " ") + " The faults that have a goal are in the table of goals."
    return Section("Stalls during faults", method, [Table(["fault", *engines], rows)], ratios)
