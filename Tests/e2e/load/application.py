"""An application that produces load: python3 -m e2e.load.application PROVIDER CLUSTER_FOLDER SLOT USER

Each line of standard input is an `Order` in JSON. The reply is a line with the counts of the outcomes. No transaction
is retried, and a wrong result ends the program.
"""

import itertools
import json
import os
import random
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils

from e2e.routing.test_requests import LABEL, VALUE, challenge, master_key
from e2e.support.cryptoki import OS_LOCKING, Module
from e2e.support.session import outcome, software_encrypt
from e2e.vendors.cms import Application

# More than can be waiting at once, so that arrivals never depend on replies.
MOST_CALLERS = 2000


class Order(NamedTuple):
    """Times are those of time.monotonic(). No transaction begins after `end`.

    A success counts only if it is complete between `counted_from` and `end`. A later one has the outcome LATE.
    """

    transactions: list
    counted_from: float
    end: float
    # Threads that each begin a transaction when their previous one has ended.
    callers: int = 0
    # Transactions that begin each second, at random moments, however many are still waiting.
    rate: float = 0


def create_keys(session):
    master_key(session)
    session.generate_pair("signer")


class Transactions:
    def __init__(self, session):
        self.session = session
        self.master, self.signer = session.key(LABEL), session.key("signer", CLASS="CKO_PRIVATE_KEY")
        point = session.get(session.key("signer", CLASS="CKO_PUBLIC_KEY"), "EC_POINT")[2:]
        self.public = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)

    def sign(self, session):
        signature = session.use("Sign", "ECDSA", self.signer, digest := os.urandom(32))
        encoded = utils.encode_dss_signature(
            *(int.from_bytes(half, "big") for half in (signature[:32], signature[32:]))
        )
        self.public.verify(encoded, digest, ec.ECDSA(utils.Prehashed(hashes.SHA256())))

    def encrypt(self, session):
        assert session.encrypt(self.master, data := os.urandom(16)) == software_encrypt(VALUE, data)

    def card(self, session):
        challenge(session, self.master)

    def token_key(self, session):
        key = session.import_key(os.urandom(8).hex(), value := os.urandom(32), ENCRYPT=True)
        assert session.encrypt(key, data := os.urandom(16)) == software_encrypt(value, data)
        session("C_DestroyObject", key)

    def generated_key(self, session):
        session("C_DestroyObject", session.generate(os.urandom(8).hex(), ENCRYPT=True))

    def run(self, name):
        """Runs a transaction in a session of its own."""
        session = self.session.another()
        try:
            getattr(self, name)(session)
        finally:
            session.code("C_CloseSession")

    def carry_out(self, order):
        names, outcomes = itertools.cycle(order.transactions), []

        def once():
            code = outcome(self.run, next(names))
            if (now := time.monotonic()) >= order.counted_from:
                outcomes.append("LATE" if code == "OK" and now > order.end else code)

        def call():
            while time.monotonic() < order.end:
                once()

        with ThreadPoolExecutor(MOST_CALLERS) as pool:
            tasks, arrival = [pool.submit(call) for _ in range(order.callers)], time.monotonic()
            while order.rate and (arrival := arrival + random.expovariate(order.rate)) < order.end:
                time.sleep(max(0, arrival - time.monotonic()))
                tasks.append(pool.submit(once))
        for task in tasks:
            task.result()
        return Counter(outcomes)


def main(provider, _, slot, user):
    module = Module(provider)
    module.require("C_Initialize", OS_LOCKING)
    transactions = Transactions(Application(module, int(slot), user))
    print("{}", flush=True)
    for line in sys.stdin:
        print(json.dumps(transactions.carry_out(Order(*json.loads(line)))), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
