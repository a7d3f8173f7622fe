"""Runs recovery scenarios, each on a new local cluster."""

import argparse
import signal
import sys
import time
from pathlib import Path

import disaster
import lifecycle
import replacement
import rollback
import strict
from installation import Installation

from cluster import REPOSITORY

SCENARIOS = {each.__name__: each for each in (disaster, replacement, rollback, lifecycle, strict)}

parser = argparse.ArgumentParser(prog="Tests/recovery/run", description=__doc__)
parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)}; default: all")
parser.add_argument("--bin", type=Path, default=REPOSITORY / ".build/debug", help="the programs and the provider")
parser.add_argument("--base-port", type=int, default=17100, help="default: %(default)s")
options = parser.parse_args()
if unknown := set(options.names) - set(SCENARIOS):
    parser.error(f"unknown scenario: {', '.join(unknown)}")
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
for name in options.names or SCENARIOS:
    start = time.monotonic()
    with Installation(options.bin, options.base_port) as site:
        SCENARIOS[name].run(site)
    print(f"passed: {name} ({time.monotonic() - start:.0f} s)", flush=True)
