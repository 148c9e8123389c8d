"""Compacted topics: their settings, and how clients read over removed offsets."""

import struct
from contextlib import closing
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import Node, main, wait_for
from kafka import admin
from kafka.protocol import fetch  # type: ignore[import]
from kafka.record import memory_records  # type: ignore[import]
from kafka_groups_test import administrator, commit, consumer, options, spec
from kafka_settings_test import create
from kafka_test import kcat
from kafka_wire_test import Client

COMPACT = {"cleanup.policy": "compact"}
HOUR = 3600 * 1000


def fetched(node: Node, version: int, offset: int) -> Any:
    limits = (1 << 20, 0) if version == 4 else ()
    rest: Any = (*limits, [("state", [(0, offset, 1 << 20)])])
    if version == 10:
        rest = 1 << 20, 0, 0, -1, [("state", [(0, -1, offset, 0, 1 << 20)])], []
    request = fetch.FetchRequest[version](-1, 10, 1, *rest)
    return Client(node).send(request).receive().topics[0][1][0][-1]


def offsets(records: bytes) -> list[int]:
    batches: Any = iter(memory_records.MemoryRecords(records).next_batch, None)
    return [record.offset for each in batches for record in each]


def alter(node: Node, topic: str, settings: dict[str, str]) -> None:
    with administrator(node) as client:
        reply = client.alter_configs([admin.ConfigResource("topic", topic, configs=settings)])
        assert reply.resources[0][0] == 0, reply


def compaction(node: Node, stream: str) -> list[int]:
    found = spec(node, stream)
    return [found.get(name, 0) for name in ("per_key", "compact_after_ms", "tombstone_ms")]


def test_an_idle_topic_is_compacted_after_a_restart_and_read_with_true_offsets(node: Node) -> None:
    soon = {"max.compaction.lag.ms": "500", "delete.retention.ms": "0"}
    create(node, "state", 1, {**COMPACT, **soon})
    with closing(kafka.KafkaProducer(**options(node))) as out:
        for at, key in enumerate(["", "b", "", "", "", "c", "c"]):
            out.send("state", b"x" if at < 6 else None, key.encode(), timestamp_ms=10 + at).get()
    node.kill("logd")
    wait_for(lambda: offsets(fetched(node, 4, 0)) == [1, 4, 6])
    node.adminctl("stream", "remove", "state", "--offsets", "7", "--yes", "state")
    assert offsets(fetched(node, 4, 0)) == [1, 4]
    assert [offsets(fetched(node, version, 0)) for version in (0, 2)] == [[1, 4], [1, 4]]
    assert struct.unpack(">q15xi30xi", fetched(node, 4, 5)) == (5, 1, 0)  # no records, two offsets
    assert fetched(node, 2, 5) == fetched(node, 10, 5) == fetched(node, 4, 7) == b""
    assert kcat(node, "-C", "-t", "state", "-e", "-q", "-f", "%o%k ").split() == ["1b", "4"]

    part = kafka.TopicPartition("state", 0)
    commit(node, "gap", "state", 2)
    with consumer(node, "gap") as client:
        assert (client.beginning_offsets([part])[part], client.end_offsets([part])[part]) == (0, 7)
        assert [client.offsets_for_times({part: at})[part] for at in (12, 15)] == [(4, 14), None]
        client.assign([part])
        assert (client.committed(part), next(client).offset) == (2, 4)
    waiting = Client(node).ask_records(60000, state=5)
    node.javascript("kafka_compaction.mjs")
    assert waiting.records() == [(0, 8, [b"x"])]


def test_the_settings_of_compaction_reach_all_partitions(node: Node) -> None:
    create(node, "wide", 2, COMPACT)
    assert compaction(node, "wide._p1") == [1, HOUR, 24 * HOUR]
    times = {"segment.ms": "5", "min.compaction.lag.ms": "9", "retention.ms": "7000"}
    alter(node, "wide", {"cleanup.policy": "compact,delete", **times})
    with administrator(node) as client:
        client.create_partitions({"wide": admin.NewPartitions(3)})
    assert compaction(node, "wide") == compaction(node, "wide._p2") == [1, 9, 24 * HOUR]
    assert spec(node, "wide")["max_age_ms"] == 7000
    alter(node, "wide", {})
    assert compaction(node, "wide") == compaction(node, "wide._p1") == [0, 0, 0]
    node.adminctl("stream", "ensure", "native", "--per-key", "3")
    alter(node, "native", times)
    assert compaction(node, "native") == [3, 0, 0]


def test_more_partitions_do_not_begin_the_compaction_of_an_old_topic(node: Node) -> None:
    node.adminctl("stream", "ensure", "old", "--set", "gateway=kafka.config.cleanup.policy=compact")
    with administrator(node) as client:
        client.create_partitions({"old": admin.NewPartitions(2)})
    assert compaction(node, "old") == compaction(node, "old._p1") == [0, 0, 0]
    alter(node, "old", {**COMPACT, "max.compaction.lag.ms": "1000"})
    assert compaction(node, "old") == compaction(node, "old._p1") == [1, 1000, 24 * HOUR]


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
