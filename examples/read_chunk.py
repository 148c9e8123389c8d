#!/usr/bin/env python3
"""Print offset, time and payload of each record of a chunk file.

Usage: read_chunk.py FILE               a file of DATA_DIR/chunks, or from a backup of a stream
       read_chunk.py FILE KEYS STATE    an object from the folder `s` of the object store. KEYS: the
                                        file with the output of `adminctl store key`. STATE: the
                                        newest object from the stream's folder in `h`
       read_chunk.py FILE KEY           KEY: the stream's own key as 64 hexadecimal digits

docs/internals/disk-format.md describes the format. Checksums are not checked here. An encrypted chunk cannot
be changed unnoticed. Needs Debian's python3-zstandard and python3-cryptography, and for batches
that Kafka's producers have compressed, python3-lz4 or python3-snappy.
"""
import gzip
import hmac
import importlib
import signal
import struct
import sys
from collections.abc import Iterator

import zstandard
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

Field = tuple[int, int, bytes]  # number, value of a number, value of bytes


def varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        value |= (data[at] & 127) << shift
        shift += 7
        at += 1
        if data[at - 1] < 128:
            return value, at


def fields(message: bytes) -> Iterator[Field]:
    """The fields of a protobuf message, as far as chunks have them."""
    at = 0
    while at < len(message):
        tag, at = varint(message, at)
        if tag & 7 == 0:
            value, at = varint(message, at)
            yield tag >> 3, value, b""
        elif tag & 7 == 1:
            yield tag >> 3, int.from_bytes(message[at:at + 8], "little"), b""
            at += 8
        else:
            size, at = varint(message, at)
            yield tag >> 3, 0, message[at:at + size]
            at += size


def blanks(block: bytes) -> dict[int, int]:
    """How many offsets were removed right before each record of a block."""
    data = b"".join(content for field, _, content in fields(block) if field == 3)
    found: dict[int, int] = {}
    at = after = 0
    while at < len(data):
        between, at = varint(data, at)
        after += between
        found[after], at = varint(data, at)
    return found


def decompress(codec: int, data: bytes) -> bytes:
    if codec == 1:
        return gzip.decompress(data)
    if codec == 4:
        return zstandard.ZstdDecompressor().decompressobj().decompress(data)
    library = importlib.import_module("snappy" if codec == 2 else "lz4.frame")
    if not data.startswith(b"\x82SNAPPY\0"):
        return bytes(library.decompress(data))
    parts = []
    at = 16
    while at < len(data):  # Java writes snappy in blocks, each after its size
        end = at + 4 + int.from_bytes(data[at:at + 4], "big")
        parts.append(library.decompress(data[at + 4:end]))
        at = end
    return b"".join(parts)


def kafka_bytes(data: bytes, at: int) -> tuple[bytes, int]:
    """Bytes after their size, which is doubled; an odd number means null."""
    size, at = varint(data, at)
    end = at if size % 2 else at + size // 2
    return data[at:end], end


def payloads(batch: bytes) -> Iterator[bytes]:
    for field, _, content in fields(batch):
        if field == 1:
            yield {name: value for name, _, value in fields(content)}.get(1, b"")
            continue
        data = decompress(content[1], content[58:])  # a packed batch
        end = 0
        while end < len(data):
            record, end = kafka_bytes(data, end)
            _, at = varint(record, 1)  # time
            _, at = varint(record, at)  # offset
            _, at = kafka_bytes(record, at)  # key
            yield kafka_bytes(record, at)[0]


def cipher_for(key: bytes, salt: bytes) -> AESGCM:
    return AESGCM(hmac.digest(key, b"railgun chunk 1" + salt, "sha256"))


def find_key(keys_file: str, state_file: str) -> bytes:
    """The stream's key, which its state has in encrypted form."""
    with open(state_file, "rb") as file:
        state = {number: value for number, _, value in fields(file.read())}
    with open(keys_file, encoding="utf-8-sig") as file:
        masters = [bytes.fromhex(word) for word in file.read().split()]
    for master in masters:
        try:
            aes = cipher_for(master, state[2][:16])
            return aes.decrypt(bytes(12), state[2][16:], state[1])
        except InvalidTag:
            continue
    raise SystemExit("this is not the master key of the store")


def records(data: bytes, head: int, stream_key: bytes) -> Iterator[tuple[int, int, bytes]]:
    """The records of the chunk whose head begins at this byte."""
    position, tag, version, _, cipher, blocks = struct.unpack_from("<I16sHBBI", data, head + 12)
    if data[head:head + 8] != b"RAILCHK1" or version not in (1, 2, 3, 4):
        raise SystemExit("not a chunk, or of a newer version")
    position += head
    if cipher:
        if not stream_key:
            raise SystemExit("this chunk is encrypted: KEYS and STATE are missing")
        aes = cipher_for(stream_key, data[head + 80:head + 96])
        aes.decrypt(bytes(12), tag, data[head + 32:head + 128 + 32 * blocks])
    if blocks and position >= len(data):
        raise SystemExit("this file has no records any more: they are in the object store")
    for number in range(1, blocks + 1):
        entry = head + 96 + 32 * number
        offset, _, _, raw_size, size, _ = struct.unpack_from("<QQIIII", data, entry)
        block = data[position:position + size]
        position += size
        if cipher:
            block = aes.decrypt(struct.pack("<I8x", number), block, None)
        if len(block) != raw_size:
            block = zstandard.decompress(block)
        times: dict[int, int] = {}
        for field, _, content in fields(block):
            if field == 1:  # this time counts from record number `after` on
                mark = {name: value for name, value, _ in fields(content)}
                times[mark[1]] = mark[2]
            if field != 2:
                continue
            time = 0
            removed = blanks(block)
            for after, payload in enumerate(payloads(content)):
                offset += removed.get(after, 0)
                time = times.get(after, time)
                yield offset + after, time, payload


def main() -> None:
    if len(sys.argv) not in (2, 3, 4):
        raise SystemExit(__doc__)
    key = b""
    if len(sys.argv) > 2:
        key = find_key(*sys.argv[2:]) if len(sys.argv) == 4 else bytes.fromhex(sys.argv[2])
    with open(sys.argv[1], "rb") as file:
        data = file.read()
    if len(data) < 128:
        raise SystemExit("not a chunk: it is too short")
    head = 0
    heads_end = int.from_bytes(data[12:16], "little")  # the first block follows the last head
    while head < heads_end:
        for offset, time, payload in records(data, head, key):
            print(offset, time, payload.decode(errors="replace"))
        head += 128 + 32 * int.from_bytes(data[head + 36:head + 40], "little")


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # for `| head`
    try:
        main()
    except InvalidTag:
        raise SystemExit("the key is of another stream, or the file is damaged") from None
