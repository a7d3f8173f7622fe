"""Short-lived applications: python3 -m e2e.load.churn PROVIDER CLUSTER_FOLDER SLOT USER CLIENTS TRANSACTION...

Each client is a new process that connects, logs in and runs the transactions.
"""

import multiprocessing
import sys
from functools import partial

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec

from e2e.load.application import Transactions
from e2e.support.cryptoki import OS_LOCKING, Module
from e2e.support.session import software_encrypt
from e2e.vendors.cms import Application

# Enough for a direct channel to open.
BUSY_CALLS = 40


def client(module, slot, user, names, number):
    """Every second client ends without C_Finalize, and every fifth is busy."""
    module.require("C_Initialize", OS_LOCKING)
    transactions = Transactions(Application(module, slot, user))
    for _ in range(0 if number % 5 else BUSY_CALLS):
        transactions.encrypt(transactions.session)
    for name in names:
        getattr(transactions, name)(transactions.session)
    if number % 2:
        module.require("C_Finalize", None)


def main(provider, _, slot, user, clients, *names):
    # Otherwise each client would spend most of its time initializing the library that checks its results.
    ec.generate_private_key(ec.SECP256R1()).sign(software_encrypt(bytes(16)), ec.ECDSA(hashes.SHA256()))
    work = partial(client, Module(provider), int(slot), user, names)
    for number in range(int(clients)):
        process = multiprocessing.get_context("fork").Process(target=work, args=[number])
        process.start()
        process.join()
        assert process.exitcode == 0


if __name__ == "__main__":
    main(*sys.argv[1:])
