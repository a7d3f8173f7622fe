"""Sends the examples of the description, in an order in which each finds what it is about."""

import http.client
import json
import ssl
import sys
import urllib.parse

# On a new local cluster with a master key, and with a key `contract` that an application has made.
STORY = """
    makeRandomBytes sign verify diversify generateMasterKey commentMasterKey activateKeyStore importMasterKey
    defineCredentialType setDiversification changeCardKey registerCredentials changeCredential beginUpdate
    answerCard reportCard getNewCardKey issueTicket startCampaign createAccount changeAccount issueToken scanModule
    createPartition changePartition addUser setUserPassword changeUser disableUser enableUser removeUser generateKey
    tryEndpoint addEndpoint drainEndpoint enableEndpoint removeEndpoint addNode removeNode transferLeadership
    setPolicy removeAccount""".split()


def main(url, directory, description):
    with open(description) as file:
        paths = json.load(file)["paths"]
    operations = {operation["operationId"]: (path, operation) for path, methods in paths.items()
                  for method, operation in methods.items() if method == "post"}
    trust = ssl.create_default_context(cafile=f"{directory}/ca/ca.pem")
    trust.load_cert_chain(f"{directory}/client/admin.pem", f"{directory}/client/admin.key")
    failures = []
    for name in [*STORY, *(operations.keys() - set(STORY))]:
        path, operation = operations[name]
        given = {each["name"]: each.get("example") for each in operation["parameters"] if each.get("in") == "path"}
        if None in given.values() or name not in STORY and "requestBody" not in operation:
            # There is no example.
            continue
        for example in examples(operation):
            connection = http.client.HTTPSConnection(urllib.parse.urlsplit(url).netloc, context=trust, timeout=60)
            connection.request("POST", path.format(**given), example, {"Content-Type": "application/json"} if example else {})
            answer = connection.getresponse()
            text = answer.read().decode()
            connection.close()
            # What is about things that a new cluster does not have is understood all the same.
            if answer.status >= 300 if name in STORY else answer.status in (400, 405, 415, 500):
                failures.append(f"{name} {example}: {answer.status} {text}")
    if failures:
        sys.exit("\n".join(failures))
    print(f"passed: examples of {len(operations)} operations")


def examples(operation):
    """Their JSON; None for a request without a body."""
    body = operation.get("requestBody")
    if not body:
        return [None]
    content = body["content"]["application/json"]
    values = [content["example"]] if "example" in content else [each["value"] for each in content["examples"].values()]
    return [json.dumps(value) for value in values]


main(*sys.argv[1:])
