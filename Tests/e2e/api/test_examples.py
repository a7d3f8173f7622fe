"""Sends the examples of the OpenAPI document, in an order in which each finds the objects that it names."""

import json
from contextlib import closing

import pytest

from e2e.api.document import save_document

# On a new local cluster with a master key, and with a key `contract` that an application has made.
ORDER = """
    makeRandomBytes sign verify diversify generateMasterKey commentMasterKey activateKeyStore importMasterKey
    defineCredentialType setDiversification changeCardKey registerCredentials changeCredential beginUpdate
    answerCard reportCard getNewCardKey issueTicket startCampaign createAccount changeAccount issueToken scanModule
    createPartition changePartition addUser setUserPassword changeUser disableUser enableUser removeUser generateKey
    tryEndpoint addEndpoint drainEndpoint enableEndpoint removeEndpoint addNode removeNode transferLeadership
    setPolicy removeAccount"""
STORY = ORDER.split()


@pytest.mark.short
def test_every_example_is_accepted(cluster):
    cluster.pkcs11_tool("--keypairgen", "--key-type", "EC:prime256v1", "--label", "contract", "--id", "61")
    paths = json.loads(save_document(cluster).read_text())["paths"]
    operations = {
        operation["operationId"]: (path, operation)
        for path, methods in paths.items()
        for method, operation in methods.items()
        if method == "post"
    }
    failures = []
    for name in [*STORY, *sorted(operations.keys() - set(STORY))]:
        path, operation = operations[name]
        given = {each["name"]: each.get("example") for each in operation["parameters"] if each.get("in") == "path"}
        if None in given.values() or name not in STORY and "requestBody" not in operation:
            # There is no example.
            continue
        for example in examples(operation):
            headers = {"Content-Type": "application/json"} if example else {}
            with closing(cluster.connect()) as connection:
                connection.request("POST", path.format(**given), example, headers)
                answer = connection.getresponse()
                text = answer.read().decode()
            # What is about things that a new cluster does not have is understood all the same.
            if answer.status >= 300 if name in STORY else answer.status in (400, 405, 415, 500):
                failures.append(f"{name} {example}: {answer.status} {text}")
    assert not failures, "\n".join(failures)


def examples(operation):
    """Their JSON; None for a request without a body."""
    body = operation.get("requestBody")
    if not body:
        return [None]
    content = body["content"]["application/json"]
    values = [content["example"]] if "example" in content else [each["value"] for each in content["examples"].values()]
    return [json.dumps(value) for value in values]
