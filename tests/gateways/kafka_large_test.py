"""What Kafka stores is stored: large records, headers and batches. Other clients read them, too."""

import random
import signal
import socket
import subprocess
import time
from functools import partial
from typing import Any

import zstandard
from gateway_node import PATIENCE, Node, main, wait_for
from kafka import admin, errors  # type: ignore[import]
from kafka.protocol import produce  # type: ignore[import]
from kafka.record import default_records, memory_records  # type: ignore[import]
from kafka_fetch_test import metric
from kafka_groups_test import administrator, refused
from kafka_settings_test import create
from kafka_test import kcat, kcat_fails, stored
from kafka_wire_test import Client, batch, packed
from operate_test import get

MIB = 1 << 20
ZSTD = 4


def record(value: bytes, key: bytes | None = None, headers: Any = (), at: int = 1000) -> bytes:
    builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, -1, -1, -1, 1 << 30)
    builder.append(0, at, key, value, list(headers))
    return bytes(builder.build())


def zeros(size: int) -> bytes:
    """Return a small batch with one record of this size."""
    head = bytearray(b"\0\0\0\1")  # attributes, time, number, and no key
    default_records.encode_varint(size, head.append)
    length = bytearray()
    default_records.encode_varint(len(head) + size + 1, length.append)
    return packed(ZSTD, zstandard.compress(bytes(length + head) + bytes(size + 1)))


def shown(node: Node, topic: str) -> dict[str, str]:
    with administrator(node) as client:
        (found,) = client.describe_configs([admin.ConfigResource("topic", topic)])[0].resources
    return {entry[0]: entry[1] for entry in found[4]}


def fails(node: Node, *words: str) -> str:
    done = subprocess.run(
        node.command(*words), capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    assert done.returncode != 0
    return done.stderr


def test_large_keys_and_headers_and_many_headers_are_kept(node: Node) -> None:
    headers = [("trace", b"x" * 200000), *((f"h{i}", b"v") for i in range(2000))]
    node.adminctl("stream", "ensure", "traces")
    client = Client(node)
    assert client.produce("traces", record(b"v", b"k" * 100000, headers)) == (0, 0)
    fetched = client.ask_records(0, traces=0).receive().topics[0][1][0][-1]
    (back,) = memory_records.MemoryRecords(fetched).next_batch()
    assert (back.key, back.headers) == (b"k" * 100000, headers)
    assert len(stored(node, "traces")[0]["headers"]) == len(headers)


def test_a_compressed_batch_is_measured_as_sent_and_stored_once(node: Node) -> None:
    builder = default_records.DefaultRecordBatchBuilder(2, 1, 0, 7, 0, 0, 1 << 30)
    for i in range(500):
        builder.append(i, 1000, None, b"%d" % i + b"." * 10000, [])
    records = bytes(builder.build())
    node.adminctl("stream", "ensure", "logs")
    assert [Client(node).produce("logs", records) for _ in "ab"] == [(0, 0), (0, 0)]
    assert Client(node).produce("logs", zeros(30 * MIB)) == (10, -1)
    assert Client(node).produce("logs", batch(b"next")) == (0, 500)


def test_a_topic_takes_what_its_setting_says_and_backups_keep_it(node: Node) -> None:
    line = random.Random(1).randbytes(9 * MIB // 2).hex() + "\n"
    large = ("-X", f"message.max.bytes={20 * MIB}")
    file = node.dir / "line"
    file.write_text(line[:-1])
    create(node, "files", 2, {"max.message.bytes": str(10 * MIB)})
    assert shown(node, "files")["max.message.bytes"] == str(10 * MIB)
    kcat(node, "-P", "-t", "files", "-p", "1", *large, str(file))
    file.write_text("x" * 10 * MIB)
    assert "too large" in kcat_fails(node, "-P", "-t", "files", *large, str(file))
    assert kcat(node, "-C", "-t", "files", "-p", "1", "-e") == line
    assert node.adminctl("consume", "files._p1", "-g", "g", "-n", "1").endswith(line)
    node.adminctl("stream", "backup", "files._p1", str(node.dir / "copy"))
    node.adminctl("stream", "restore", str(node.dir / "copy"), "--as", "copy")
    assert node.adminctl("read", "copy").endswith(line)


def test_http_sends_a_record_whose_json_is_larger_than_the_limit_of_output(node: Node) -> None:
    node.adminctl("stream", "ensure", "zeros")
    assert Client(node).produce("zeros", zeros(8 * MIB)) == (0, 0)
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    assert len(get(address, "/v1/streams/zeros/records")) > 48 * MIB


def test_a_slow_reader_gets_several_large_records_at_once(node: Node) -> None:
    def frame(body: bytes) -> bytes:
        return len(body).to_bytes(4, "little") + body

    def receive() -> int:
        return len(file.read(int.from_bytes(file.read(4), "little")))

    node.adminctl("stream", "ensure", "s")
    assert Client(node).produce("s", zeros(12 * MIB)) == (0, 0)
    host, _, port = (node.dir / "run/frontd-0.address").read_text().strip().rpartition(":")
    with socket.create_connection((host, int(port)), PATIENCE) as raw, raw.makefile("rb") as file:
        raw.sendall(frame(b"\x10\1\x82\1\0"))  # Hello
        receive()
        reads = [frame(b"\x10%c\xc2\1\7\n\1s\x12\2\x08\1" % corr) for corr in range(2, 8)]
        raw.sendall(b"".join(reads))
        node.adminctl("read", "s")  # its answer comes after the others
        assert all(receive() > 12 * MIB for _ in reads)


def test_batches_that_unpack_to_much_take_turns(_: Node) -> None:
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_LIMITS_INBOUND_TOTAL": "8M"}) as node:
        create(node, "t", 1, {})
        clients = [Client(node) for _ in range(6)]
        assert all(each.produce("t", batch(b"small"))[0] == 0 for each in clients)
        request = produce.ProduceRequest[7](None, -1, 1000, [("t", [(0, zeros(3 * MIB))])] * 2)
        node.kill("logd", signal.SIGSTOP)
        try:
            for each in clients:
                each.send(request)
                assert Client(node).position("g", "missing")[2] == 0  # others are still served
                wait_for(lambda: metric(node, "frontd", "publishes_total", 15) >= 8)
            assert metric(node, "frontd", "publishes_total", 15) == 8  # 6 small ones, one request
        finally:
            node.kill("logd", signal.SIGCONT)
        stored_at = [found[1:3] for each in clients for _, (found,) in each.receive().topics]
        assert sorted(stored_at) == [(0, offset) for offset in range(6, 18)]
        while clients := [each.ask_records(1000, t=6) for each in clients]:
            clients = [each for each in clients if len(each.receive().topics[0][1][0][-1]) == 0]


def test_a_record_that_no_frame_holds_is_an_error_for_its_readers(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        create(node, "t", 1, {"max.message.bytes": str(10 * MIB)})
        assert Client(node).produce("t", zeros(9 * MIB)) == (0, 0)
        node.adminctl("down")
        node.env["RAILGUN_FRONTD_LIMITS_FRAME"] = "8M"
        node.up()
        assert "limits.frame" in fails(node, "read", "t")
        assert "limits.frame" in fails(node, "consume", "t", "-g", "g", "-n", "1")
        wait_for(lambda: Client(node).produce("t", batch(b"small"))[0] == 0)
        assert Client(node).produce("t", zeros(9 * MIB)) == (10, -1)
        assert int(shown(node, "t")["max.message.bytes"]) == 10 * MIB


def test_settings_that_cannot_take_effect_are_refused(node: Node) -> None:
    wrong = {
        "max.compaction.lag.ms": "soon",
        "confluent.value.schema.validation": "true",
        "segment.ms": "soon",
        "segment.colour": "1",
    }
    usual = {
        "cleanup.policy": "compact,delete",
        "compression.type": "lz4",
        "max.compaction.lag.ms": str(2**63 - 1),
        "min.cleanable.dirty.ratio": "0.01",
        "min.compaction.lag.ms": "0",
        "retention.ms": "-1",
        "segment.bytes": "52428800",
        "leader.replication.throttled.replicas": "",
    }
    with administrator(node) as client:
        for name, value in wrong.items():
            topics = [admin.NewTopic("wrong", 1, 1, topic_configs={name: value})]
            action = partial(client.create_topics, topics)
            assert name in refused(errors.InvalidConfigurationError, action)
    create(node, "usual", 1, {**usual, "min.insync.replicas": "2"})
    assert {**usual, "min.insync.replicas": "2"}.items() <= shown(node, "usual").items()


def test_timestamps_beyond_the_limits_of_a_topic_are_refused(node: Node) -> None:
    day = 24 * 3600 * 1000
    limits = {"difference.max.ms": day, "before.max.ms": 3 * day}
    create(node, "near", 1, {f"message.timestamp.{name}": str(ms) for name, ms in limits.items()})
    times = [int(time.time() * 1000) + days * day for days in (-4, -2, 0, 2)]
    assert [Client(node).produce("near", record(b"", at=at))[0] for at in times] == [32, 0, 0, 32]


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
