"""scanner: finds marks in files, also inside compressed and encrypted parts.

It looks for compressed data at any position, so it also reads what no index points to any more.
docs/internals/disk-format.md has the formats. It uses no code of the daemons.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import zstandard
from cryptography.exceptions import InvalidTag
from read_chunk import cipher_for, decompress, fields, varint

from .verdict import NotYet

MARK = re.compile(rb"mk-(\d+)-([a-z]+)-")
ZSTD_FRAME = re.compile(rb"\x28\xb5\x2f\xfd")
# The length, version 1, the codec, and two small counts.
PACKED_BATCH = re.compile(rb"\x12[\x80-\xff]{0,3}[\x00-\x7f](?=\x01[\x01-\x04]..\0\0..\0\0)", re.S)
PACKED_HEAD_BYTES = 58
CHUNK_MAGIC = b"RAILCHK1"
OBJECT_SUFFIXES = ".rgc", ".rgh", ".rgr"


def mark(number: int, field: str) -> str:
    return f"mk-{number}-{field}-"


def numbers_in(text: str) -> set[int]:
    return {int(found[1]) for found in MARK.finditer(text.encode())}


@dataclass(frozen=True, order=True)
class Find:
    file: Path
    layers: tuple[str, ...]  # around the mark, from the outside
    number: int
    field: str


def message(data: bytes) -> dict[int, bytes]:
    return {number: content for number, _, content in fields(data)}


def chunk_heads(data: bytes) -> Iterator[tuple[int, int]]:
    """Yield the position of each chunk of a file, and its number of blocks."""
    head = 0
    while data.startswith(CHUNK_MAGIC, head):
        (blocks,) = struct.unpack_from("<I", data, head + 36)
        yield head, blocks
        head += 128 + 32 * blocks


def compressed_parts(data: bytes) -> Iterator[tuple[str, bytes]]:
    """Any bytes may look like the beginning of such a part, so errors mean nothing."""
    for found in ZSTD_FRAME.finditer(data):
        with suppress(zstandard.ZstdError):
            reader = zstandard.ZstdDecompressor().decompressobj()
            yield "zstd", reader.decompress(memoryview(data)[found.start() :])
    for found in PACKED_BATCH.finditer(data):
        size, at = varint(data, found.start() + 1)
        with suppress(Exception):  # each codec has errors of its own
            yield "packed", decompress(data[at + 1], data[at + PACKED_HEAD_BYTES : at + size])


def search(file: Path, data: bytes, layers: tuple[str, ...]) -> Iterator[Find]:
    for number, field in {*MARK.findall(data)}:
        yield Find(file, layers, int(number), field.decode())
    for layer, content in compressed_parts(data):
        yield from search(file, content, (*layers, layer))


def contents(folders: Iterable[Path]) -> Iterator[tuple[Path, bytes]]:
    for folder in folders:
        files = None
        while files is None:
            with suppress(FileNotFoundError):  # a daemon has just removed a folder
                files = [file for file in folder.rglob("*") if file.is_file()]
        for file in files:
            with suppress(FileNotFoundError):
                yield file, file.read_bytes()


def scan_files(*folders: Path) -> set[Find]:
    return {find for file, data in contents(folders) for find in search(file, data, ())}


class StoreScanner:
    """It remembers the streams' keys, so it can open what a shredded stream has left."""

    def __init__(self, folder: Path, master_keys: str) -> None:
        self.folder = folder
        self.masters = [bytes.fromhex(word) for word in master_keys.split()]
        self.keys: dict[bytes, bytes] = {}  # by their IDs

    @staticmethod
    def decrypt(keys: Iterable[bytes], salt: bytes, data: bytes, extra: bytes = b"") -> bytes:
        for key in keys:
            with suppress(InvalidTag):
                return cipher_for(key, salt).decrypt(bytes(12), data, extra)
        raise InvalidTag

    def open_head(self, data: bytes) -> Iterator[bytes]:
        head = message(data)
        key = self.keys[head[1]] = self.decrypt(self.masters, head[2][:16], head[2][16:], head[1])
        yield self.decrypt([key], head[3], head[4] + head[5])

    def open_recent(self, data: bytes) -> Iterator[bytes]:
        for number, _, stored in fields(data):
            if number == 1:
                part = message(stored[:-4])  # a checksum follows
                yield self.decrypt(self.keys.values(), part[9], part[11])

    def open_chunk(self, data: bytes) -> Iterator[bytes]:
        for head, blocks in chunk_heads(data):
            cipher = cipher_for(self.keys[data[head + 64 : head + 80]], data[head + 80 : head + 96])
            at = head + struct.unpack_from("<I", data, head + 12)[0]
            for number in range(1, blocks + 1):
                (size,) = struct.unpack_from("<I", data, head + 96 + 32 * number + 24)
                yield cipher.decrypt(struct.pack("<I8x", number), data[at : at + size], None)
                at += size

    def scan(self) -> set[Find]:
        """Raises NotYet if an object cannot be opened: its stream's head may be on its way."""
        finds: set[Find] = set()
        objects = list(contents([self.folder]))
        # A name does not always tell the kind: an interrupted upload leaves a temporary file.
        closed = {file for file, _ in objects if file.suffix in OBJECT_SUFFIXES}
        for opener in self.open_head, self.open_recent, self.open_chunk:
            for file, data in objects:
                with suppress(InvalidTag, LookupError, ValueError, struct.error):
                    has_parts = False
                    for content in opener(data):
                        has_parts = True
                        finds.update(search(file, content, ("encrypted",)))
                    if has_parts:
                        closed.discard(file)
        if closed:
            raise NotYet(f"no known key opens {sorted(closed)[:3]}")
        return finds | {find for file, data in objects for find in search(file, data, ())}
