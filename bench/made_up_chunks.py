"""Writes as many chunk files as a very large node has (docs/internals/disk-format.md). Each has
one block of 8 MiB that is a hole in the file. Its checksum is right, but it has no records."""
import os
import struct
import time
import uuid

BLOCK_BYTES, HEAD_BYTES, RECORDS = 8 << 20, 160, 8000


def crc_of_byte(value: int) -> int:
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


TABLE = [crc_of_byte(value) for value in range(256)]


def crc32c(data: bytes, before: int = 0) -> int:
    value = before ^ 0xFFFFFFFF
    for byte in data:
        value = value >> 8 ^ TABLE[(value ^ byte) & 255]
    return value ^ 0xFFFFFFFF


def write(folder: str, count: int, stream_ids: list[str]) -> None:
    """The streams get the files in turn."""
    now, block_crc = time.time_ns() // 1000, crc32c(bytes(BLOCK_BYTES))
    headers = [struct.pack("<I16xHBBIQ16s32xQQ16x", HEAD_BYTES, 1, 1, 0, 1, now,
                           uuid.UUID(each).bytes, BLOCK_BYTES, RECORDS + 1) for each in stream_ids]
    header_crcs = [crc32c(header) for header in headers]
    for number in range(count):
        turn, stream = divmod(number, len(headers))
        index = struct.pack("<QQIIII", turn * RECORDS + 1, now, RECORDS, BLOCK_BYTES, BLOCK_BYTES,
                            block_crc)
        crc = struct.pack("<I", crc32c(index, header_crcs[stream]))
        with open(os.path.join(folder, f"{number + 1:016x}-{0:016x}.rgc"), "wb", 0) as file:
            file.write(b"RAILCHK1" + crc + headers[stream] + index)
            file.truncate(HEAD_BYTES + BLOCK_BYTES)
