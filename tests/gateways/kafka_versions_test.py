"""The oldest and the newest versions of Kafka's requests, and sarama, which sends old ones."""

import gzip
import struct
import zlib
from contextlib import closing
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import Node, main
from kafka.protocol import admin, commit, fetch  # type: ignore[import]
from kafka.protocol import metadata, produce
from kafka.protocol.offset import OffsetRequest  # type: ignore[import]
from kafka.record import legacy_records, memory_records  # type: ignore[import]
from kafka_test import LINES, kcat
from kafka_wire_test import Client, batch

# The highest version of each request in Kafka 3.9.
NEWEST = {0: 11, 1: 18, 2: 11, 3: 12, 10: 6, 12: 4, 13: 5, 14: 5, 15: 6, 16: 5}
NEWEST |= {17: 1, 18: 4, 19: 7, 20: 6, 21: 2, 22: 5, 29: 3, 32: 4, 33: 2, 35: 4, 36: 2, 37: 3}
NEWEST |= {23: 4, 42: 2, 44: 1, 47: 0, 60: 2, 43: 2, 45: 1, 46: 0, 48: 1, 50: 0, 74: 1}
NEWEST |= {30: 3, 31: 3, 51: 0}
PAIRS = [(b"key", b"value"), (None, b""), (b"", None)]


def old_batch(form: int, codec: int = 0, pairs: Any = PAIRS) -> bytes:
    builder = legacy_records.LegacyRecordBatchBuilder(form, codec, 1 << 30)
    for i, (key, value) in enumerate(pairs):
        builder.append(i, 1000 + i, key, value)
    return bytes(builder.build())


def wrapper(inner: bytes) -> bytes:
    value = gzip.compress(inner)
    checked = struct.pack(">bbii", 0, 1, -1, len(value)) + value
    return struct.pack(">qiI", 0, len(checked) + 4, zlib.crc32(checked)) + checked


def send_old(client: Client, version: int, topic: str, records: bytes) -> Any:
    client.send(produce.ProduceRequest[version](1, 1000, [(topic, [(0, records)])]))
    return client.receive().topics[0][1][0][1:3]


def read(client: Client, version: int, topic: str, offset: int, size: int = 1 << 20) -> list[Any]:
    limits = [1 << 20, 0][: max(version - 2, 0)]
    client.send(fetch.FetchRequest[version](-1, 0, 1, *limits, [(topic, [(0, offset, size)])]))
    data = client.receive().topics[0][1][0][-1]
    assert data[16] == min(version // 2, 2)  # the format
    batches, found = memory_records.MemoryRecords(data), []
    while each := batches.next_batch():
        assert each.validate_crc()
        found += list(each)
    return found


def ask(client: Client, key: int, version: int, body: bytes) -> bytes:
    """For flexible versions. Return the reply without the tags of its header."""
    client.send_bytes(key, version, b"\0" + body + b"\0")
    return client.receive_bytes()[key != 18 :]


def test_each_request_has_all_versions_of_kafka_3(node: Node) -> None:
    listed = Client(node).send(admin.ApiVersionRequest[0]()).receive().api_versions
    assert all(lowest == 0 for key, lowest, _ in listed if key in NEWEST)
    assert NEWEST.items() <= {(key, highest) for key, _, highest in listed}


def test_old_formats_keep_keys_times_and_null_with_every_codec(node: Node) -> None:
    node.adminctl("stream", "ensure", "old")
    client = Client(node)
    for i, (version, codec) in enumerate((v, c) for v in range(3) for c in range(3 + v // 2)):
        form = version // 2
        assert send_old(client, version, "old", old_batch(form, codec) * 2) == (0, 6 * i)
        for reader in range(5):
            found = read(client, reader, "old", 6 * i)
            assert [(each.key, each.value) for each in found] == PAIRS * 2
            assert [each.offset for each in found] == list(range(6 * i, 6 * i + 6))
            if reader >= 2:  # format 0 has no time, so it gets that of storing
                assert (found[1].timestamp == 1001) if form else (found[1].timestamp > 1 << 40)
    assert [len(read(client, 0, "old", 0, size)) for size in (1, 59, 60)] == [1, 1, 2]


def test_bad_old_records_are_refused_as_a_whole(node: Node) -> None:
    node.adminctl("stream", "ensure", "bad")
    client, good = Client(node), old_batch(0)
    large = wrapper(old_batch(0, pairs=[(None, bytes(1000))]) * 1000)
    for records, error in [
        (good[:-1], 87),
        (good.replace(b"value", b"other"), 2),
        (wrapper(good.replace(b"value", b"other")), 2),
        (good + batch(b"new"), 87),
        (good + wrapper(b""), 87),
        (wrapper(wrapper(good)), 87),
        (large * 1000, 10),
    ]:
        assert send_old(client, 0, "bad", records) == (error, -1)
    assert send_old(client, 0, "bad", wrapper(good) + good) == (0, 0)


def test_old_versions_list_commit_and_fetch_offsets(node: Node) -> None:
    node.adminctl("stream", "ensure", "marks")
    node.adminctl("pub", "marks", stdin="x\n" * 5)
    client = Client(node)
    asked = [(0, -1, 1), (0, -2, 9), (0, 0, 1), (0, 1 << 50, 1), (0, -1, 0), (1, -1, 1)]
    found = client.send(OffsetRequest[0](-1, [("marks", asked)])).receive().topics[0][1]
    wanted = [(0, [5]), (0, [0]), (0, [0]), (0, [5]), (0, []), (3, [])]
    assert [each[1:] for each in found] == wanted
    assert client.send(commit.OffsetCommitRequest[0]("g", [("marks", [(0, 2, "a")])])).error() == 0
    client.send(commit.OffsetFetchRequest[0]("g", [("marks", [0])]))
    assert client.receive().topics[0][1] == [(0, 2, "a", 0)]
    member, topics = client.join("g"), [("marks", [(0, 3, -1, "b")])]
    assert client.send(commit.OffsetCommitRequest[1]("g", 2, member, topics)).error() == 22
    assert client.send(commit.OffsetCommitRequest[1]("g", 1, member, topics)).error() == 0
    assert client.position("g", "marks") == (3, "b", 0)


def test_kafka_python_works_as_for_old_brokers(node: Node) -> None:
    for version in (0, 8, 2), (0, 9), (0, 10, 1):
        name = f"python{version[1]}"
        settings: Any = {"bootstrap_servers": node.address("kafka"), "api_version": version}
        with closing(kafka.KafkaProducer(compression_type="gzip", **settings)) as out:
            assert [out.send(name, value).get().offset for value in (b"a", b"b")] == [0, 1]
        settings |= {"group_id": name, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 10}
        with closing(kafka.KafkaConsumer(name, **settings)) as consumer:
            assert [next(consumer).value for _ in range(2)] == [b"a", b"b"]
            consumer.commit()
        assert Client(node).position(name, name)[0] == 2


def test_kcat_sends_the_wrong_lz4_header_of_kafka_0_9(node: Node) -> None:
    old = "-t", "lz4", "-Xapi.version.request=false", "-Xbroker.version.fallback=0.9.0"
    kcat(node, "-P", *old, "-z", "lz4", stdin=LINES)
    assert kcat(node, "-C", *old, "-e", "-Xcheck.crcs=true") == LINES


def test_the_newest_versions_are_understood(node: Node) -> None:
    node.adminctl("stream", "ensure", "new")
    client, records = Client(node), batch(b"v")
    topic = ask(client, 3, 12, b"\2" + bytes(16) + b"\4new\0\0\0").partition(b"\4new")[2][:16]
    partition = bytes([2, 0, 0, 0, 0, len(records) + 1]) + records + b"\0"
    reply = ask(client, 0, 11, b"\0\xff\xff\0\0\0\1\2\4new" + partition + b"\0")
    assert reply.startswith(b"\2\4new\2" + bytes(14))
    position = struct.pack(">biiqiqi", 2, 0, -1, 0, -1, -1, 1000) + b"\0\0\1\1"
    for version, replica in (14, b"\xff" * 4), (15, b""), (18, b""):
        head = replica + struct.pack(">iiibii", 0, 1, 1000, 0, 0, -1)
        assert ask(client, 1, version, head + b"\2" + topic + position).endswith(b"\2v\0\0\0\0")
    for version, time, error, offset in (7, -4, 35, -1), (8, -4, 0, 0), (9, -5, 0, -1):
        asked = struct.pack(">ib", -1, 0) + b"\2\4new\2" + struct.pack(">iiq", 0, -1, time)
        reply = ask(client, 2, version, asked + b"\0\0")
        assert struct.unpack_from(">hqq", reply, 14) == (error, -1, offset)
    member = client.join("leaving").encode()
    leaving = bytes([len(member) + 1]) + member + b"\0"
    reply = ask(client, 13, 5, b"\10leaving\3\2?\0\4why\0" + leaving + b"\4why\0")
    assert reply == bytes(6) + b"\3\2?\0\0\x19\0" + leaving + bytes(4)
    assert ask(client, 10, 6, b"\0\2\2g") == ask(client, 10, 4, b"\0\2\2g")
    assert ask(client, 18, 4, b"\2c\2v") == ask(client, 18, 3, b"\2c\2v")
    assert ask(client, 22, 5, bytes(15))[:6] == bytes(6)
    before = ask(client, 60, 0, b"\0")
    assert ask(client, 60, 1, b"\0\1") == before[:7] + b"\1" + before[7:]
    assert ask(client, 60, 1, b"\0\2")[4:6] == b"\0\x72"  # it is no controller


def test_internal_topics_are_never_created_and_a_leftover_can_go(node: Node) -> None:
    def errors(client: Client) -> list[int]:
        client.send(metadata.MetadataRequest[1](names))
        return [each[0] for each in client.receive().topics]

    names = ["__consumer_offsets", "__transaction_state", "__other"]
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_KAFKA_PARTITIONS": "2"}) as several:
        assert errors(Client(several)) == [3, 3, 0]
    client = Client(node)
    assert errors(client) == [3, 3, 0]
    client.send(admin.CreateTopicsRequest[0]([(name, 2, 1, [], []) for name in names], 1000))
    assert [each[1] for each in client.receive().topic_errors] == [17, 17, 36]
    assert "__consumer" not in node.adminctl("stream", "ls")
    node.adminctl("stream", "ensure", names[0])  # as an earlier release did
    node.adminctl("pub", names[0], "kept")
    assert errors(client) == [0, 3, 0] and read(client, 4, names[0], 0)[0].value == b"kept"
    client.send(admin.DeleteTopicsRequest[0](names[:1], 1000))
    assert client.receive().topic_error_codes == [(names[0], 0)] and errors(client) == [3, 3, 0]


def test_a_request_that_is_not_listed_gets_an_error_if_its_form_is_known(node: Node) -> None:
    client, refusal = Client(node), b"\0\x23"
    entity, change = b"\2\5user\4ann\0", b"\2\5rate" + bytes(10)
    reply = ask(client, 49, 1, b"\3" + (entity + change + b"\0") * 2 + b"\0")
    assert reply.count(refusal) == reply.count(b"quota set`" + entity + b"\0") == 2
    partition = b"\2\2t\2\0\0\0\7"
    reply = ask(client, 34, 2, b"\2\2/" + partition + b"\0\0")
    assert reply == bytes(4) + partition + refusal + bytes(3)
    assert ask(client, 57, 0, bytes(4) + b"\1")[4:6] == refusal
    for key, size in (38, 35), (39, 15), (40, 15), (41, 8):
        reply = ask(client, key, 2, b"\1" + bytes(8))
        assert (reply[:2], len(reply)) == (refusal, size)


def test_sarama(node: Node) -> None:
    node.go("kafka_sarama.go", "kafka", "--debian")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
