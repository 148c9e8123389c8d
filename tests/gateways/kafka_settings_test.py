"""What the settings of the gateway and of Kafka's topics do, and the rarer calls of admin tools."""

import os
import struct
from contextlib import closing
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import Node, main, wait_for
from kafka import admin, errors
from kafka.protocol import metadata  # type: ignore[import]
from kafka_groups_test import administrator, commit, consumer, fill, offsets, options, refused
from kafka_wire_test import Client, batch


def text(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


def partitions(node: Node, topic: str) -> tuple[int, int]:
    """Ask for a topic as a producer does. Return the error and the number of partitions."""
    (found,) = Client(node).send(metadata.MetadataRequest[1]([topic])).receive().topics
    return found[0], len(found[3])


def create(node: Node, topic: str, count: int, settings: dict[str, str]) -> None:
    with administrator(node) as client:
        client.create_topics([admin.NewTopic(topic, count, 1, topic_configs=settings)])


def send(node: Node, topic: str, partition: int, times: list[int]) -> list[Any]:
    with closing(kafka.KafkaProducer(**options(node))) as out:
        sent = [out.send(topic, b"x" * 400, partition=partition, timestamp_ms=at) for at in times]
        return [each.get() for each in sent]


def test_a_topic_that_creates_itself_has_the_configured_partitions(node: Node) -> None:
    assert partitions(node, "fresh") == (0, 3)
    fill(node, "stale._p2", 1)
    assert partitions(node, "stale") == (errors.PolicyViolationError.errno, 0)
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_KAFKA_AUTO_CREATE": "false"}) as strict:
        assert partitions(strict, "fresh") == (errors.UnknownTopicOrPartitionError.errno, 0)


def test_a_topic_without_its_first_stream_does_not_create_itself(_: Node) -> None:
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_KAFKA_PARTITIONS": "1"}) as node:
        create(node, "wide", 2, {})
        node.adminctl("stream", "delete", "wide", "--yes", "wide", "--partition=0")
        wait_for(lambda: partitions(node, "wide") != (0, 2))  # until the gateway knows
        assert partitions(node, "wide") == (errors.UnknownTopicOrPartitionError.errno, 0)
        node.adminctl("stream", "undelete", "wide")
        wait_for(lambda: partitions(node, "wide") == (0, 2))


def test_the_search_by_time_uses_the_timestamps(node: Node) -> None:
    future = 1 << 43
    part = kafka.TopicPartition("times", 0)
    send(node, "times", 0, [*range(10, 15000, 10), future, 7])  # several pages
    with consumer(node, "any") as client:
        for wanted, found in (1, (0, 10)), (14001, (1400, 14010)), (future, (1499, future)):
            assert client.offsets_for_times({part: wanted})[part] == found
        assert client.offsets_for_times({part: future + 1})[part] is None
    client = Client(node)
    client.send_bytes(2, 1, struct.pack(">ii", -1, 1) + text("times") + struct.pack(">iiq", 1, 0, -3))
    assert struct.unpack(">qq", client.receive_bytes()[-16:]) == (future, 1499)  # the highest


def test_log_append_time_replaces_the_timestamps(node: Node) -> None:
    part = kafka.TopicPartition("stamped", 1)
    create(node, "stamped", 2, {"message.timestamp.type": "LogAppendTime"})
    times = [each.timestamp for _ in "ab" for each in send(node, "stamped", 1, [5])]
    assert 5 < times[0] < times[1]
    with consumer(node, "any") as client:
        client.assign([part])
        records = [next(client) for _ in times]
        assert [(each.offset, each.timestamp) for each in records] == list(enumerate(times))
        assert records[0].timestamp_type == 1
        assert client.offsets_for_times({part: times[1]})[part] == (1, times[1])


def test_unknown_settings_and_compacted_records_without_a_key_are_refused(node: Node) -> None:
    wrong = errors.InvalidConfigurationError
    assert "retention.days" in refused(wrong, lambda: create(node, "t", 1, {"retention.days": "1"}))
    create(node, "keyed", 1, {"cleanup.policy": "compact"})
    records = batch(b"a", b"b")
    assert Client(node).produce("keyed", records) == (87, -1)
    client = Client(node)
    head = struct.pack(">hhii", -1, -1, 1000, 1) + text("keyed")
    client.send_bytes(0, 8, head + struct.pack(">iii", 1, 0, len(records)) + records)
    assert struct.pack(">iihih", 2, 0, -1, 1, -1) in client.receive_bytes()  # which records
    with closing(kafka.KafkaProducer(**options(node))) as out:
        assert out.send("keyed", b"a", key=b"").get().offset == 0


def test_offsets_are_deleted_unless_a_member_has_the_topic(node: Node) -> None:
    def delete(group: str, topic: str) -> tuple[int, int]:
        client = Client(node)
        request = text(group) + struct.pack(">i", 1) + text(topic) + struct.pack(">ii", 1, 0)
        client.send_bytes(47, 0, request)
        reply = client.receive_bytes()
        return reply[1], reply[-1]

    for topic in "left", "used":
        fill(node, topic, 2)
        commit(node, "partly", topic, 1)
    with consumer(node, "partly") as member, administrator(node) as client:
        member.subscribe(["used"])
        next(member)
        assert [delete("partly", "used"), delete("partly", "left")] == [(0, 86), (0, 0)]
        assert delete("nobody", "left") == (errors.GroupIdNotFoundError.errno, 0)
        assert offsets(client, "partly") == {"used": (1, "note")}


def test_groups_are_listed_by_state_and_type(node: Node) -> None:
    def lists(state: bytes, kind: bytes) -> bool:
        client = Client(node)
        filters = b"".join(bytes([2, len(word) + 1]) + word for word in (state, kind))
        client.send_bytes(16, 5, b"\0" + filters + b"\0")
        return b"\7listed\1\6Empty\10classic" in client.receive_bytes()

    fill(node, "listed", 1)
    commit(node, "listed", "listed", 1)
    assert lists(b"empty", b"Classic")
    assert not lists(b"Stable", b"classic") and not lists(b"Empty", b"share")


def test_an_offset_beyond_the_end_is_kept(node: Node) -> None:
    fill(node, "short", 2)
    with administrator(node) as client:
        for offset in 1, 99, 2:
            commit(node, "far", "short", offset)
            assert offsets(client, "far") == {"short": (offset, "note")}
    commit(node, "far", "short", 3)
    node.adminctl("pub", "short", stdin="a\nb\n")
    assert node.adminctl("consume", "short", "-g", "far", "-n", "1").split()[-1] == "a"


def test_requests_that_are_not_supported_are_refused_or_logged(node: Node) -> None:
    client = Client(node)
    client.send_bytes(1, 99, b"")
    assert client.input.read(1) == b"" and "key=1 version=99" in node.log()


if __name__ == "__main__":
    os.environ["RAILGUN_FRONTD_KAFKA_PARTITIONS"] = "3"
    main(globals(), "--kafka-port", "0")
