"""The daily tasks of a front end, with the generated client. test_clients.py runs this program."""

import ssl
import subprocess
import sys
import uuid

from hsmcluster_client import AuthenticatedClient, Client
from hsmcluster_client.api.access import create_account, get_me, issue_token
from hsmcluster_client.api.cards import (
    answer_card,
    begin_update,
    define_credential_type,
    get_credential_history,
    get_new_card_key,
    list_credentials,
    register_credentials,
    report_card,
)
from hsmcluster_client.api.keys import generate_master_key, list_master_keys
from hsmcluster_client.api.operations import diversify
from hsmcluster_client.api.watching import get_status
from hsmcluster_client.models import (
    CardChallenge,
    CardOutcome,
    CreateAccount,
    DefineCredentialType,
    DiversifyKey,
    GenerateMasterKey,
    IssueToken,
    NewKeyRequest,
    Problem,
    RegisterCredentials,
)


class Card:
    """A minidriver card in a reader, with its factory key."""

    def __init__(self):
        self.key = bytes(24).hex()

    def answers(self, challenge):
        """What it expects, by OpenSSL: triple DES with its own key."""
        return subprocess.run(
            ["openssl", "enc", "-des-ede3", "-nopad", "-K", self.key],
            input=bytes.fromhex(challenge),
            stdout=subprocess.PIPE,
            check=True,
        ).stdout.hex()


def main(url, directory):
    trust = ssl.create_default_context(cafile=f"{directory}/ca/ca.pem")
    trust.load_cert_chain(f"{directory}/client/admin.pem", f"{directory}/client/admin.key")
    administrator = Client(url, verify_ssl=trust, timeout=60)
    assert get_status.sync(client=administrator).quorum

    create_account.sync(client=administrator, body=CreateAccount.from_dict({"name": "desk", "roles": ["front-end"]}))
    name = str(uuid.uuid4())
    token = issue_token.sync(
        "desk", client=administrator, body=IssueToken(comment="help desk"), idempotency_key=name
    ).token
    again = issue_token.sync("desk", client=administrator, body=IssueToken(comment="help desk"), idempotency_key=name)
    assert isinstance(again, Problem) and again.code == "secret-shown", again
    other = issue_token.sync("desk", client=administrator, body=IssueToken(comment="another"), idempotency_key=name)
    assert isinstance(other, Problem) and other.code == "request-id-conflict", other

    desk = AuthenticatedClient(
        url, token, verify_ssl=ssl.create_default_context(cafile=f"{directory}/ca/ca.pem"), timeout=60
    )
    assert get_me.sync(client=desk).name == "desk"
    refused = generate_master_key.sync(client=desk, body=GenerateMasterKey.from_dict({"algorithm": "aes256"}))
    assert isinstance(refused, Problem) and refused.code == "not-allowed", refused
    cards(desk)

    key = generate_master_key.sync(client=administrator, body=GenerateMasterKey.from_dict({"algorithm": "aes256"}))
    assert key.label in [each.label for each in list_master_keys.sync(client=desk)]
    body = DiversifyKey.from_dict({"master": key.label, "method": "an10922", "input": "04782E21801D80"})
    assert diversify.sync(client=desk, body=body).master == key.label
    assert list_credentials.sync(client=desk).update_needed == 1


def cards(desk):
    """A card is registered and gets its own key; the sequence is that of the description."""
    define_credential_type.sync(
        client=desk, body=DefineCredentialType.from_dict({"name": "visitor", "family": "minidriver"})
    )
    result = register_credentials.sync(
        client=desk,
        body=RegisterCredentials.from_dict(
            {
                "type": "visitor",
                "key": "factory",
                "credentials": [{"serial": f"4F00AA{number:02X}", "holder": "Dora Example"} for number in range(3)],
            }
        ),
    )
    assert result.added == 3, result
    page = list_credentials.sync_detailed(client=desk, holder="dora", limit=2)
    assert len(page.parsed.credentials) == 2 and 'rel="next"' in page.headers["Link"], page.headers
    rest = list_credentials.sync(client=desk, holder="dora", limit=2, after=page.parsed.next_)
    assert [each.serial for each in rest.credentials] == ["4F00AA02"], rest

    place, card, challenge = ("visitor", "4F00AA00"), Card(), "A892D75601617C5D"
    begin_update.sync(*place, client=desk)
    while True:
        answer = answer_card.sync(*place, client=desk, body=CardChallenge(challenge=challenge, tries_left=3))
        accepted = answer.response.lower() == card.answers(challenge)
        assert accepted, "the card has refused its own key"
        record = report_card.sync(*place, client=desk, body=CardOutcome(attempt=answer.attempt, accepted=accepted))
        if not record.update:
            break
        card.key = get_new_card_key.sync(*place, client=desk, body=NewKeyRequest(attempt=answer.attempt)).value
        challenge = uuid.uuid4().bytes[:8].hex()
    assert card.key != Card().key and record.master_key, record
    assert "credential.new-key" in [event.action for event in get_credential_history.sync(*place, client=desk)]


main(*sys.argv[1:])
