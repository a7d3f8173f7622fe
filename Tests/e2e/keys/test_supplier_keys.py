"""A supplier's factory key has a label of the operator's choice, unlike every other key of the cluster."""

import os
import uuid

import pytest

from e2e.security.people import add_person
from e2e.support.commands import wait_for
from e2e.support.session import check_value

pytestmark = [pytest.mark.short, pytest.mark.cluster(shared=True, nodes=1)]

SUPPLIER = "ACME 2026"


def test_scans_find_the_replicas_of_a_supplier_key(cluster):
    value = bytes(range(16))
    component = cluster.write("component", f"{value.hex()}\n{check_value(value)}\n")
    cluster.cli(
        "masterkey", "import", "--algorithm", "aes128", "--component", component, "--supplier", "ACME 2025", "--yes"
    )
    label = cluster.generate()["label"]

    def lost():
        return [each["subject"] for each in cluster.audit() if each["action"] == "master-key.replica-lost"]

    # The report of a real loss shows that the HSM has been compared with the catalog.
    with cluster.direct("hsm-a") as session:
        session("C_DestroyObject", session.key(label))
    wait_for("a report of the lost replica", lost)
    assert lost() == [f"{label} on hsm-a"]


def test_a_ceremony_checks_the_name_before_components_are_entered(cluster):
    for name in ("bert", "carl"):
        add_person(cluster, name, "custodian")

    def start(supplier, **options):
        custodians = ("--custodian=bert", "--custodian=carl")
        arguments = ("--algorithm", "aes128", *custodians, "--supplier", supplier, "--request-id", request)
        return cluster.cli("ceremony", "start", *arguments, **options).text

    request = str(uuid.uuid4())
    assert "1 to 64 printable bytes" in start("x" * 65, ok=False)
    start(SUPPLIER)
    for name in ("bert", "carl"):
        part = os.urandom(16)
        lines = f"{part.hex()}\n{check_value(part)}\n"
        cluster.cli("ceremony", "enter", request, by=name, stdin=lines)
    assert "completed" in start(SUPPLIER)
    request = str(uuid.uuid4())
    assert "Another key has or had the label" in start(SUPPLIER, ok=False)
