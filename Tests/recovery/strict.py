"""HSMs that export nothing: backups name the keys that they lack, and recovery leaves the cluster's own keys hidden."""

import yaml
from cryptoki import HEADER, SOFTHSM, Buffer, Mechanism, Words
from installation import MASTER

from cluster import REPOSITORY, execute

NAMES = ["hsm-a", "hsm-b"]
TRIPLE_DES = bytes.fromhex("0123456789abcdef23456789abcdef01456789abcdef0123")


def start_with_rules(site, rules):
    """Starts one node whose HSMs follow the fault module's vendor rules."""
    site.start(1, "--no-start", "--endpoints", ",".join(rules))
    module, path = site.folder / "faulty.so", site.folder / "node-1/node.yaml"
    source = REPOSITORY / "Tests/Support/FaultyModule/FaultyModule.c"
    execute("cc", "-O1", "-shared", "-fPIC", f"-I{HEADER.parents[1]}", source, "-o", module)
    configuration = yaml.safe_load(path.read_text())
    for endpoint in configuration["endpoints"]:
        control = site.folder / f"{endpoint['name']}.control"
        control.write_text(f"vendor {rules[endpoint['name']]}\n")
        endpoint["module"] = str(module)
        endpoint["environment"] |= {"FAULTY_MODULE_TARGET": SOFTHSM, "FAULTY_MODULE_CONTROL": str(control)}
    path.write_text(yaml.safe_dump(configuration, sort_keys=False))
    site.script("start", "node", 1)
    site.await_endpoints("in service", rules)
    site.ask("keystore", "add", "HSM")


def encrypt(application):
    (key,) = application.find(MASTER)
    application.call("C_EncryptInit", Mechanism("DES3_ECB"), key)
    return application.call("C_Encrypt", bytes(8), Buffer(8))


def run(site):
    start_with_rules(site, dict.fromkeys(NAMES, "primus-import-only"))
    site.enrol_recovery_key("vault")
    site.ask("backup", "old.backup")
    with site.application() as application:
        stored = {"TOKEN": True, "PRIVATE": True}
        # SoftHSM reports no length for an unwrapped AES key, which recovery needs where it cannot wrap the key.
        master = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_DES3", "LABEL": MASTER.encode(), "VALUE": TRIPLE_DES}
        application.call("C_CreateObject", master | stored | {"ENCRYPT": True}, Words())
        application.call("C_CreateObject", {"CLASS": "CKO_DATA", "VALUE": b"secret"} | stored, Words())
        ciphertext = encrypt(application)
    assert {MASTER, "storage key"} <= {key["label"] for key in site.ask("backup", "new.backup")["excluded"]}

    site.restore(site.folder / "old.backup")
    site.await_endpoints("in service", NAMES)
    site.await_ownership("read-only")
    result = site.ask("masterkey", "recover", "--yes")
    assert (result["recovered"], result["left"]) == ([MASTER], []), result
    with site.application() as application:
        assert encrypt(application) == ciphertext
