"""Measures one part, and writes its section of the report as JSON."""

import argparse
import dataclasses
import json
from collections.abc import Callable
from pathlib import Path

from parts import changes, keys, overload, stalls, transactions
from parts.fixtures import Options
from parts.section import Section

PARTS: dict[str, Callable[[Options], Section]] = {
    "transactions": transactions.measure,
    "overload": overload.measure,
    "stalls": stalls.measure,
    "changes": changes.measure,
    "keys": keys.measure,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m parts", description=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--bin", type=Path, required=True, help="the programs and the provider")
    parser.add_argument("--base-port", type=int, default=17100, help="default: %(default)s")
    parser.add_argument("--quick", action="store_true", help="take short measurements")
    parser.add_argument("--json", type=Path, required=True, help="the file for the section")
    arguments = parser.parse_args()
    section = PARTS[arguments.part](Options(arguments.bin, arguments.base_port, arguments.quick))
    arguments.json.write_text(json.dumps(dataclasses.asdict(section) | {"name": arguments.part, "plots": []}))


if __name__ == "__main__":
    main()
