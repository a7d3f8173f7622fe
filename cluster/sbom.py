#!/usr/bin/python3
"""Prints a CycloneDX 1.5 bill of materials of the release build: its files, and what is statically linked into each.

usage: cluster/sbom.py VERSION FILE...

Shared libraries belong to the target system, and appear in the packages' own dependencies.
"""

import hashlib
import json
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

REPOSITORY = Path(__file__).resolve().parents[1]
BUILD = REPOSITORY / ".build"
PROGRAMS = ["hsmclusterd", "hsmtokend", "hsmcluster", "hsmcluster-bench"]
# Libraries that Swift packages contain as source code: the module, the name, and where the version is stated.
VENDORED = [
    ("CNIOBoringSSL", "boringssl", "swift-nio-ssl/Package.swift", rb"BoringSSL Commit: (\w+)"),
    ("CNIOLLHTTP", "llhttp", "swift-nio/Sources/CNIOLLHTTP/include/*llhttp.h", rb"define LLHTTP_VERSION_\w+ (\d+)"),
    ("CNIOExtrasZlib", "zlib", "swift-nio-extras/Sources/CNIOExtrasZlib/**/*.h", rb'define \w*ZLIB_VERSION "(.+)"'),
    ("CYaml", "libyaml", "Yams/Sources/CYaml/**/*.h", rb'define YAML_VERSION_STRING "(.+)"'),
]

Component = dict[str, object]


def library(kind: str, name: str, version: str) -> Component:
    purl = f"pkg:{kind}/{name}" + (f"@{quote(version)}" if version else "")
    component: Component = {"type": "library", "bom-ref": purl, "name": name.split("/")[-1], "purl": purl}
    return component | {"version": version} if version else component


def debian(package: str) -> Component:
    query = ["dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}", package]
    return library("deb/debian", *subprocess.check_output(query, text=True).split())


def version_in(data: bytes, pattern: bytes) -> str:
    if not (found := re.search(pattern, data)):
        sys.exit(f"no version matches {pattern.decode()}; adapt cluster/sbom.py")
    return found[1].decode()


def swift_packages(products: list[str]) -> list[Component]:
    """The packages with a module among the linked objects."""
    objects = "".join((BUILD / f"release/{name}.product/Objects.LinkFileList").read_text() for name in products)
    modules = set(re.findall(r"/(\w+)\.build/", objects))
    components = []
    for pin in json.loads((REPOSITORY / "Package.resolved").read_text())["pins"]:
        name = pin["location"].removeprefix("https://").removesuffix(".git")
        checkout = BUILD / "checkouts" / name.split("/")[-1]
        if modules & {path.name for pattern in ("*", "Sources/*") for path in checkout.glob(pattern)}:
            components.append(library("swift", name, pin["state"]["version"]))
    for module, name, files, pattern in VENDORED:
        if module in modules:
            text = b"".join(path.read_bytes() for path in (BUILD / "checkouts").glob(files))
            components.append(library("generic", name, b".".join(re.findall(pattern, text)).decode()))
    return components


def main(version: str, *files: str) -> None:
    compiler = subprocess.check_output(["swift", "--version"], stderr=subprocess.STDOUT)
    runtime = library("generic", "swift", version_in(compiler, rb"Swift version ([\d.]+)"))
    icu = library("generic", "icu", version_in((BUILD / "linked/hsmclusterd").read_bytes(), rb"icudt(\d+)l"))
    header = (BUILD / "provider-windows/headers/openssl/opensslv.h").read_bytes()
    openssl = library("generic", "openssl", version_in(header, rb"OpenSSL (\d+\.\d+\.\d+)"))
    windows = [runtime, openssl, debian("mingw-w64-x86-64-dev"), debian("gcc-mingw-w64-base")]
    provider = [runtime, debian("libssl-dev"), *swift_packages(["hsmcluster-pkcs11"])]
    node = [*provider, icu, debian("libgfshare-dev"), *swift_packages(PROGRAMS)]
    components = {component["bom-ref"]: component for component in node + windows}
    dependencies: list[Component] = [{"ref": "hsmcluster", "dependsOn": [Path(file).name for file in files]}]
    for path in map(Path, files):
        digest = {"alg": "SHA-256", "content": hashlib.sha256(path.read_bytes()).hexdigest()}
        components[path.name] = {"type": "file", "bom-ref": path.name, "name": path.name, "hashes": [digest]}
        linked = windows if path.suffix == ".zip" else provider if "-provider" in path.name else node
        dependencies.append({"ref": path.name, "dependsOn": sorted({str(each["bom-ref"]) for each in linked})})
    product = {"type": "application", "bom-ref": "hsmcluster", "name": "hsmcluster", "version": version}
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": product},
        "components": list(components.values()),
        "dependencies": dependencies,
    }
    print(json.dumps(document, indent=2))


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
