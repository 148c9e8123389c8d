"""kafka_batches: compressed batches, and fetches by a client that gets them as they were stored."""

import base64
import struct
from collections.abc import Callable, Sequence
from random import Random
from typing import Any, NamedTuple

from kafka import codec  # type: ignore[import]
from kafka.protocol.fetch import FetchRequest  # type: ignore[import]
from kafka.record import default_records, memory_records, util  # type: ignore[import]

# In the order of their numbers.
CODECS: dict[str, Callable[[bytes], bytes]] = {
    "none": bytes,
    "gzip": codec.gzip_encode,
    "snappy": codec.snappy_encode,
    "lz4": codec.lz4_encode,
    "zstd": codec.zstd_encode,
}
PACKING = list(CODECS)[1:]
ENOUGH_NOISE = 3000  # with so many characters of `noise`, a batch is large enough to stay packed
# The key, version and body of an ApiVersions request from a library that reads all codecs.
JAVA_GREETING = 18, 3, b"\0\x12apache-kafka-java\x064.0.0\0"


class Record(NamedTuple):
    time_ms: int
    key: bytes | None
    value: bytes | None
    headers: Sequence[tuple[str, bytes | None]] = ()


def noise(dice: Random, size: int) -> str:
    return base64.b64encode(dice.randbytes(size)).decode()[:size]


def compressed(name: str, records: Sequence[Record]) -> bytes:
    """Return a batch with this codec, even if that makes it larger."""
    builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, -1, -1, -1, 1 << 30)
    for at, record in enumerate(records):
        builder.append(at, *record)
    plain = bytes(builder.build())
    checked = struct.pack(">h", list(CODECS).index(name)) + plain[23:61] + CODECS[name](plain[61:])
    return struct.pack(">qiibI", 0, len(checked) + 9, 0, 2, util.calc_crc32c(checked)) + checked


def fetch_request(topic: str, offset: int, size: int) -> Any:
    """Return a request in the first version that allows zstd."""
    return FetchRequest[10](-1, 200, 1, size, 0, 0, -1, [(topic, [(0, -1, offset, -1, size)])], [])


def batches_in(content: bytes | None) -> list[Any]:
    return list(iter(memory_records.MemoryRecords(content or b"").next_batch, None))
