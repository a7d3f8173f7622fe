"""The keys with known values that the main job uses, in three partitions."""

import json
import os
from dataclasses import asdict, dataclass

from e2e.support.actions import CHANGING_KEYS, PARTITIONS

MASTER_PREFIX = "CMS MK "
# The label of every derived key.
CARD_KEY = "card key"
KEYS_PER_PARTITION = 6


@dataclass
class Workload:
    # The slot of each partition but the default one.
    slots: dict
    # The partition, label and value of each key.
    keys: list
    # Whether applications can derive by encryption. opencryptoki cannot, and NSS does not list the mechanism.
    derives: bool
    # Whether the HSMs have AES-CMAC and AES key wrap, which opencryptoki lacks.
    macs_and_wraps: bool

    @classmethod
    def create(cls, cluster):
        numbers = range(10, 10 + KEYS_PER_PARTITION)
        # These are lower than the number of the cluster's first master key, so none becomes the active one.
        places = [("default", f"{MASTER_PREFIX}{number}") for number in numbers]
        # Both partitions use the same labels, for different keys.
        places += [(partition, f"key {number}") for partition in PARTITIONS for number in numbers]
        places += [(PARTITIONS[0], label) for label in CHANGING_KEYS]
        workload = cls(
            slots={name: cluster.add_partition(name) for name in PARTITIONS},
            keys=[{"partition": name, "label": label, "value": os.urandom(32).hex()} for name, label in places],
            derives=cluster.settings.hsm == "softhsm",
            macs_and_wraps=cluster.settings.hsm != "opencryptoki",
        )
        cluster.write("workload.json", json.dumps(asdict(workload)))
        return workload

    @classmethod
    def load(cls, folder):
        return cls(**json.loads((folder / "workload.json").read_text()))

    @property
    def master_keys(self):
        return {key["label"]: bytes.fromhex(key["value"]) for key in self.keys if key["partition"] == "default"}
