#!/usr/bin/python3
"""Copies an ICU data package from standard input to standard output, without translations, collation, text
segmentation and character sets. The programs print English only, and use iconv for encodings.

ICU's own tool, icupkg, cannot read a package of this size. A package consists of a header, the number of items, the
offsets of each item's name and data, the sorted names, and the data.
"""

import re
import struct
import sys

ALIGNMENT = 16
# ICU falls back to the root locale for one that is missing.
UNUSED = re.compile(
    rb"/(brkitr|coll|translit|rbnf)/|\.cnv$|/(unames\.icu|confusables\.cfu)$"
    rb"|/(?!(en|en_US|en_US_POSIX|en_001|res_index)\.)[a-z]{2,3}(_\w*)?\.res$"
)


def read_items(body: bytes) -> list[tuple[bytes, bytes]]:
    (count,) = struct.unpack_from("<I", body)
    table = list(struct.iter_unpack("<II", body[4 : 4 + 8 * count]))
    ends = [start for _, start in table[1:]] + [len(body)]
    return [(body[name : body.index(0, name)], body[start:end]) for (name, start), end in zip(table, ends, strict=True)]


def write_items(items: list[tuple[bytes, bytes]]) -> bytes:
    body = bytearray(struct.pack("<I", len(items)) + bytes(8 * len(items)))
    for index, (name, _) in enumerate(items):
        struct.pack_into("<I", body, 4 + 8 * index, len(body))
        body += name + b"\0"
    for index, (_, data) in enumerate(items):
        body += bytes(-len(body) % ALIGNMENT)
        struct.pack_into("<I", body, 8 + 8 * index, len(body))
        body += data
    return bytes(body)


def main() -> None:
    package = sys.stdin.buffer.read()
    (header,) = struct.unpack_from("<H", package)
    if package[12:17] != b"CmnD\x01" or header % ALIGNMENT:
        sys.exit("this toolchain's ICU data has an unknown format; adapt cluster/link/reduce_icu_data.py")
    items = [item for item in read_items(package[header:]) if not UNUSED.search(item[0])]
    sys.stdout.buffer.write(package[:header] + write_items(items))


if __name__ == "__main__":
    main()
