"""Migration on opencryptoki, which reports less about its keys than SoftHSM and NSS."""

import os

import pytest

from e2e.migration.estate import report
from e2e.support.cluster import MODULES
from e2e.support.session import software_encrypt

pytestmark = [
    pytest.mark.short,
    pytest.mark.cluster(nodes=1, endpoints=["hsm-a", "hsm-b"], hsm="opencryptoki", key=False),
]


def store(cluster, label, value):
    (file := cluster.folder / "value").write_bytes(value)
    token = ["--module", MODULES["opencryptoki"], "--token-label", "hsm-a", "--pin", "env:TOKEN_PIN"]
    key = ["--type", "secrkey", "--key-type", f"AES:{len(value)}", "--label", label, "--id", label.encode().hex()]
    flags = ["--usage-decrypt", "--sensitive", "--private", "--extractable"]
    pin = cluster.pin("hsm-a").decode()
    cluster.run(*cluster.launcher, "pkcs11-tool", *token, "--write-object", file, *key, *flags, TOKEN_PIN=pin)


def test_imported_keys_of_each_length_become_redundant(cluster):
    values = {f"key {length}": os.urandom(length) for length in (16, 24, 32)}
    cluster.await_service()
    for label, value in values.items():
        store(cluster, label, value)
    adopted = report(cluster, "adopt", "hsm-a")["objects"]
    assert [one["object"]["replicas"] for one in adopted] == [["hsm-a", "hsm-b"]] * len(values)
    with cluster.application() as session:
        for label, value in values.items():
            key = session.key(label)
            assert session.encrypt(key) == software_encrypt(value)
            assert int.from_bytes(session.get(key, "VALUE_LEN"), "little") == len(value)
