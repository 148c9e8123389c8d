"""Compressed batches: who gets them as they came, what is refused, and the gateway's workers."""

import gzip
import random
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import lz4.frame  # type: ignore[import]
import zstandard
from gateway_node import Node, build_dir, main, run
from kafka import codec  # type: ignore[import]
from kafka.protocol import fetch, produce  # type: ignore[import]
from kafka.record import memory_records, util  # type: ignore[import]
from kafka_fetch_test import metric
from kafka_settings_test import create
from kafka_test import kcat, stored
from kafka_txn_test import begin
from kafka_wire_test import Client

NONE, GZIP, SNAPPY, LZ4, ZSTD = range(5)
CODECS = GZIP, SNAPPY, LZ4, ZSTD
COMPRESS: Any = bytes, gzip.compress, codec.snappy_encode, codec.lz4_encode, zstandard.compress
JAVA = "apache-kafka-java"
HEADER_BYTES = 61
MIB = 1 << 20
VALUES = [random.Random(i).randbytes(800).hex().encode() * 2 for i in range(4)]
BINDING = """
import sys, confluent_kafka as kafka
client = kafka.Consumer({"bootstrap.servers": sys.argv[1], "group.id": "g", "check.crcs": True})
client.assign([kafka.TopicPartition("real", 0, 0)])
for each in client.consume(16):
    print(each.offset(), each.timestamp()[1], each.value().decode())
"""


def varint(number: int) -> bytes:
    out = bytearray()
    util.encode_varint(number, out.append)
    return bytes(out)


def records(values: list[bytes], numbers: Iterable[bytes] = ()) -> bytes:
    """Each record is a millisecond later than the one before."""
    numbers = numbers or map(varint, range(len(values)))
    bodies = [b"\0" + varint(i) + number + b"\1" + varint(len(value)) + value + b"\0"
              for i, (number, value) in enumerate(zip(numbers, values))]
    return b"".join(varint(len(body)) + body for body in bodies)


def wrap(attributes: int, content: bytes, count: int = 4, at: int = 1000,
         producer: tuple[int, int, int] = (-1, -1, -1)) -> bytes:
    """The header's highest time is wrong: the broker must not rely on it."""
    checked = struct.pack(">hiqqqhii", attributes, count - 1, at, 7, *producer, count) + content
    return struct.pack(">qiibI", 0, len(checked) + 9, 0, 2, util.calc_crc32c(checked)) + checked


PLAIN = records(VALUES)
SENT = [wrap(number, compress(PLAIN)) for number, compress in enumerate(COMPRESS)]


def named(node: Node, library: str = JAVA) -> Client:
    client = Client(node)
    client.send_bytes(18, 3, b"\0%c%s\x021\0" % (len(library) + 1, library.encode()))
    client.receive_bytes()
    return client


def fill(node: Node, topic: str, batches: list[bytes], settings: Any = ()) -> None:
    create(node, topic, 1, dict(settings))
    client = Client(node)
    assert [client.produce(topic, each)[0] for each in batches] == [0] * len(batches)


def batches_of(client: Client, topic: str, offset: int = 0, version: int = 10, most: int = MIB,
               isolation: int = 0, least: int = 1) -> list[bytes]:
    """Fetch once."""
    topics = [(topic, [(0, -1, offset, -1, most)])]
    client.send(fetch.FetchRequest[version](-1, 50, least, MIB, isolation, 0, -1, topics, []))
    _, error, *_, rest = client.receive().topics[0][1][0]
    assert error == 0
    found = []
    while rest:
        size = 12 + int.from_bytes(rest[8:12], "big")
        found.append(rest[:size])
        rest = rest[size:]
    return found


def codecs_of(batches: list[bytes]) -> list[int]:
    return [each[22] & 7 for each in batches]


def content(batches: list[bytes]) -> list[tuple[int, int, int, bytes]]:
    """Check the headers. Return each record's offset, time, type of time and value."""
    found = []
    for raw in batches:
        batch = memory_records.MemoryRecords(raw).next_batch()
        assert batch.validate_crc()
        own = [(each.offset, each.timestamp, each.timestamp_type, each.value) for each in batch]
        assert batch.base_offset + batch.last_offset_delta == own[-1][0]
        assert batch.max_timestamp == max(each[1] for each in own)
        found += own
    return found


def expected(offsets: Iterable[int]) -> list[tuple[int, int, int, bytes]]:
    return [(offset, 1000 + offset % 4, 0, VALUES[offset % 4]) for offset in offsets]


def test_a_library_gets_the_codecs_that_it_has_as_they_came(node: Node) -> None:
    fill(node, "all", SENT)
    found = batches_of(named(node), "all")
    assert [each[HEADER_BYTES:] for each in found] == [each[HEADER_BYTES:] for each in SENT]
    assert len({each[12:16] for each in found}) == 1  # the leader's epoch
    for client, version, codecs in (
        (named(node), 10, [NONE, *CODECS]),
        (named(node), 9, [NONE, GZIP, SNAPPY, LZ4, NONE]),
        (named(node, "librdkafka"), 10, [NONE, SNAPPY, LZ4, NONE]),
        (named(node, "kafka-python"), 10, [NONE]),
        (named(node, JAVA * 5), 10, [NONE]),
        (Client(node), 10, [NONE]),
    ):
        found = batches_of(client, "all", version=version)
        assert (codecs_of(found), content(found)) == (codecs, expected(range(20)))
    old = named(node).send(fetch.FetchRequest[3](-1, 0, 1, MIB, [("all", [(0, 4, MIB)])]))
    assert old.records() == [(0, 20, VALUES[:1])]


def test_librdkafka_and_its_binding_read_them(node: Node) -> None:
    fill(node, "real", SENT[1:])
    lines = "".join(f"{at} {ms} {value.decode()}\n" for at, ms, _, value in expected(range(16)))
    before = metric(node, "frontd", "kafka_fetched_compressed_records_total", 15)
    assert kcat(node, "-C", "-t", "real", "-e", "-Xcheck.crcs=true", "-f", "%o %T %s\n") == lines
    assert run(sys.executable, "-c", BINDING, node.address("kafka")) == lines
    assert metric(node, "frontd", "kafka_fetched_compressed_records_total", 15) >= before + 16


def test_a_setting_comes_before_the_list_of_libraries(_: Node) -> None:
    env = {"RAILGUN_FRONTD_KAFKA_FETCH_CODECS": "apache-*=none, *=gzip+zstd"}
    with Node("--kafka-port", "0", env=env) as node:
        fill(node, "t", SENT[1:])
        assert codecs_of(batches_of(named(node), "t")) == [NONE]
        assert codecs_of(batches_of(Client(node), "t")) == [GZIP, NONE, ZSTD]
    for wrong in "lz4", "=lz4", "a=lz5", "a=lz4,zstd":
        words = str(build_dir() / "bin/frontd"), "--check-config", "--set"
        done = subprocess.run([*words, f"kafka.fetch_codecs={wrong}"], capture_output=True,
                              check=False)
        assert done.returncode == 2 and b"must be like" in done.stderr


def test_a_batch_that_clients_might_read_differently_goes_out_plain(node: Node) -> None:
    wide = zstandard.ZstdCompressor(write_content_size=False).compress(PLAIN)
    halves = PLAIN[:5000], PLAIN[5000:]
    linked = lz4.frame.LZ4FrameCompressor(block_linked=True)
    long_numbers = [bytes([2 * i | 128]) + b"\x80" * 5 + b"\0" for i in range(4)]
    odd = [
        *(wrap(each, b"".join(map(COMPRESS[each], halves))) for each in (GZIP, LZ4, ZSTD)),
        wrap(LZ4, linked.begin() + linked.compress(PLAIN) + linked.flush()),
        wrap(ZSTD, wide[:5] + bytes([(30 - 10) << 3]) + wide[6:]),  # a window of 1 GiB
        wrap(ZSTD, wide + b"\x50\x2a\x4d\x18\1\0\0\0x"),  # a frame that is to be skipped
        wrap(GZIP, gzip.compress(records(VALUES, map(varint, (0, 0, 9, 3))))),
        wrap(GZIP, gzip.compress(records(VALUES, long_numbers))),
    ]
    fill(node, "odd", [*odd, wrap(ZSTD, wide, at=-1)])
    found = batches_of(named(node), "odd")
    assert (codecs_of(found), content(found)[:-4]) == ([NONE], expected(range(4 * len(odd))))


def test_nothing_of_a_damaged_batch_is_stored(node: Node) -> None:
    fill(node, "bad", [])
    client = Client(node)
    for each in CODECS:
        whole = SENT[each][HEADER_BYTES:]
        assert client.produce("bad", SENT[each][:-1] + bytes([whole[-1] ^ 1])) == (2, -1)
        for wrong in (wrap(each, whole[:-9]), wrap(each, whole + b"more"), wrap(each, whole, 3),
                      wrap(each, whole, 5), wrap(each, COMPRESS[each](PLAIN[:-1]))):
            assert client.produce("bad", wrong) == (87, -1)
    too_large = zstandard.compress(records([*VALUES[:3], bytes(40 * MIB)]))
    assert client.produce("bad", wrap(ZSTD, too_large)) == (10, -1)
    assert client.produce("bad", SENT[LZ4]) == (0, 0)


def test_only_whole_batches_go_out_compressed(node: Node) -> None:
    fill(node, "parts", [SENT[LZ4]] * 3)
    client = named(node)
    assert codecs_of(batches_of(client, "parts", most=1)) == [LZ4]
    assert codecs_of(batches_of(client, "parts", most=len(SENT[LZ4]) * 5 // 2)) == [LZ4] * 2
    assert codecs_of(batches_of(client, "parts", least=MIB)) == [LZ4] * 3
    node.adminctl("stream", "purge", "parts", "--before", "3", "--yes", "parts")
    found = batches_of(client, "parts", 2)
    assert (codecs_of(found), content(found)) == ([NONE, LZ4, LZ4], expected(range(2, 12)))
    node.adminctl("stream", "remove", "parts", "--offsets", "6", "--yes", "parts")
    assert content(batches_of(client, "parts", 4))[:3] == expected([4, 6, 7])
    assert codecs_of(batches_of(client, "parts", 8)) == [LZ4]


def test_transactions_hide_compressed_batches(node: Node) -> None:
    producer, client = begin(node, "txn"), named(node)
    for first, commits in (0, False), (4, True):
        who = producer.id, producer.epoch, first
        sent = wrap(LZ4 | 16, SENT[LZ4][HEADER_BYTES:], producer=who)
        assert (producer.add("txn"), producer.client.produce("txn", sent)) == (0, (0, first))
        assert codecs_of(batches_of(client, "txn", first)) == [LZ4]
        assert not batches_of(client, "txn", first, isolation=1)
        assert producer.end(commits) == 0
    assert producer.add("txn") == 0  # the last transaction has ended everywhere
    found = batches_of(client, "txn", isolation=1)
    assert (codecs_of(found), content(found)) == ([LZ4], expected(range(4, 8)))


def test_the_settings_of_a_topic_hold_for_compressed_batches(node: Node) -> None:
    for kind, number in ("producer", LZ4), ("lz4", LZ4), ("zstd", NONE), ("uncompressed", NONE):
        fill(node, kind, [SENT[LZ4]], {"compression.type": kind})
        assert codecs_of(batches_of(named(node), kind)) == [number]

    fill(node, "append", SENT, {"message.timestamp.type": "LogAppendTime"})
    found = batches_of(named(node), "append")
    assert codecs_of(found) == [NONE, *CODECS]
    assert content(found) == content(batches_of(Client(node), "append"))

    late = wrap(LZ4, SENT[LZ4][HEADER_BYTES:], at=2000 * int(time.time()))
    for name, value, sent, error in (
        ("cleanup.policy", "compact", SENT[LZ4], 87),
        ("max.decompressed.message.bytes", "3000", SENT[LZ4], 87),
        ("max.message.bytes", "3000", SENT[LZ4], 10),
        ("message.timestamp.before.max.ms", "1000", SENT[LZ4], 32),
        ("message.timestamp.after.max.ms", "1000", late, 32),
    ):
        fill(node, name, [], {name: value})
        assert Client(node).produce(name, sent) == (error, -1)


def test_workers_keep_the_order_of_a_connection(node: Node) -> None:
    """Some batches need more room than their connection has needed before."""
    fill(node, "order", [])
    for number in CODECS:
        client = Client(node)
        for i, size in enumerate((10, MIB // 2, 10, 2 * MIB, 10, 10)):
            packed = COMPRESS[number](records([*VALUES[:3], bytes(size)]))
            topics = [("order", [(0, wrap(number, packed, producer=(number, 0, 4 * i)))])]
            client.send(produce.ProduceRequest[7](None, -1, 1000, topics))
        found = [client.receive().topics[0][1][0][1:3] for _ in range(6)]
        assert found == [(0, 24 * (number - 1) + 4 * i) for i in range(6)]
    threads = Path(f"/proc/{node.pid('frontd-15')}/task").glob("*/comm")
    assert "convert-1\n" in [each.read_text() for each in threads]


def test_a_client_may_leave_while_a_worker_has_its_batch(node: Node) -> None:
    slow = wrap(GZIP, gzip.compress(records([*VALUES[:3], b"x" * MIB])))
    fill(node, "left", [])
    for _ in range(20):
        client = named(node).send(produce.ProduceRequest[7](None, 1, 0, [("no", [(0, slow)] * 9)]))
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.input.close()
        client.socket.close()
    client = Client(node)
    for sent in slow, SENT[NONE]:
        client.send(produce.ProduceRequest[7](None, 0, 0, [("left", [(0, sent)])]))
    client.socket.shutdown(socket.SHUT_WR)
    assert client.input.read() == b""
    assert len(stored(node, "left")) == 8


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
