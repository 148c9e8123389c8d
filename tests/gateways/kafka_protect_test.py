"""What Kafka's operators rely on: exact times, and that only the right data is given up."""

import io
import json
import re
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from gateway_node import Node, main, wait_for
from kafka.protocol import admin, commit, metadata  # type: ignore[import]
from kafka.record import default_records  # type: ignore[import]
from kafka_wire_test import Client, batch

OUT_OF_RANGE, UNKNOWN_MEMBER, POLICY_VIOLATION, FENCED_EPOCH, UNKNOWN_EPOCH = 1, 25, 44, 74, 75


def partition_of(topic: str) -> bytes:
    """Return how a request begins its list with partition 0 of this topic."""
    return struct.pack(">ih", 1, len(topic)) + topic.encode() + struct.pack(">ii", 1, 0)


def ask(client: Client, key: int, version: int, body: bytes, tail: str) -> Any:
    """Return the last fields of the reply."""
    client.send_bytes(key, version, body)
    return struct.unpack(tail, client.receive_bytes()[-struct.calcsize(tail) :])


def find(client: Client, topic: str, time_ms: int) -> Any:
    """Return the error, the timestamp, the offset and the leader epoch."""
    body = struct.pack(">ib", -1, 0) + partition_of(topic) + struct.pack(">iq", -1, time_ms)
    return ask(client, 2, 4, body, ">hqqi")


def create(client: Client, topic: str, name: str, value: str) -> None:
    request = admin.CreateTopicsRequest[0]([(topic, 1, 1, [], [(name, value)])], 60000)
    assert client.send(request).receive().topic_errors == [(topic, 0)]


def stamped(*times: int) -> bytes:
    builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, -1, 0, -1, 1 << 30)
    for i, time_ms in enumerate(times):
        builder.append(i, time_ms, b"key", b"x", [])
    return bytes(builder.build())


@contextmanager
def events(node: Node) -> Iterator[Any]:
    """Yield a function that returns the next event of a type."""
    command = node.command("events", "--output", "json", "--for", "120s")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watcher:
        lines = watcher.stdout or io.StringIO()
        try:
            yield lambda kind: next(json.loads(each) for each in lines if f'"{kind}"' in each)
        finally:
            watcher.kill()


def test_a_search_by_time_is_exact_with_any_clock(node: Node) -> None:
    client = Client(node)
    node.adminctl("stream", "ensure", "clocks")
    assert find(client, "clocks", -3)[:3] == find(client, "clocks", 0)[:3] == (0, -1, -1)
    ahead = 1 << 42
    assert client.produce("clocks", stamped(*range(5000, 8000), 1000))[0] == 0
    node.adminctl("pub", "clocks", "native")
    assert client.produce("clocks", stamped(ahead, ahead + 5, ahead + 5, *range(2000)))[0] == 0
    assert find(client, "clocks", 5100)[:3] == (0, 5100, 100)
    assert find(client, "clocks", 8000)[2] == 3001
    assert find(client, "clocks", ahead + 1)[:3] == (0, ahead + 5, 3003)
    assert find(client, "clocks", -3)[:3] == (0, ahead + 5, 3003)
    assert find(client, "clocks", ahead + 6)[:3] == (0, -1, -1)
    create(client, "stored", "message.timestamp.type", "LogAppendTime")
    assert client.produce("stored", stamped(1, ahead, 2))[0] == 0
    highest = find(client, "stored", -3)
    assert highest[2] == 0 and find(client, "stored", highest[1]) == highest
    assert find(client, "stored", highest[1] + 1)[2] == -1


def test_no_records_are_deleted_from_a_topic_that_is_only_compacted(node: Node) -> None:
    client = Client(node)
    for topic, policy, first in ("state", "compact", 0), ("both", "delete,compact", 2):
        create(client, topic, "cleanup.policy", policy)
        assert client.produce(topic, stamped(1, 2))[0] == 0
        (error,) = ask(client, 21, 0, partition_of(topic) + struct.pack(">qi", -1, 1000), ">h")
        assert (error, find(client, topic, -2)[2]) == (0 if first else POLICY_VIOLATION, first)


def test_after_a_restore_a_consumer_is_told_and_skips_nothing(node: Node) -> None:
    def fetch(epoch: int, offset: int, other: Client | None = None) -> int:
        sender = other or client
        head = struct.pack(">iiiibii", -1, 0, 0, 1000, 0, 0, -1) + partition_of("back")
        sender.send_bytes(1, 9, head + struct.pack(">iqqii", epoch, offset, -1, 1000, 0))
        return int(struct.unpack_from(">h", sender.receive_bytes(), 28)[0])

    def end_of(epoch: int) -> Any:
        return ask(client, 23, 2, partition_of("back") + struct.pack(">ii", -1, epoch), ">hiiq")

    client, file = Client(node), str(node.dir / "back.tar")
    client.send(metadata.MetadataRequest[1](["back"])).receive()
    assert client.produce("back", batch(*[b"kept"] * 5)) == (0, 0)
    member = client.join("members")
    assert client.position("members", "back")[0] == -1
    assert client.commit("members", "back", 5, member).error() == 0
    assert client.commit("alone", "back", 5).error() == 0
    node.adminctl("stream", "backup", "back", file)
    assert client.produce("back", batch(*[b"lost"] * 5)) == (0, 5)
    old = find(client, "back", -1)[3]
    assert (fetch(old, 10), end_of(old)) == (0, (0, 0, old, 10))
    assert fetch(old + 1, 10) == UNKNOWN_EPOCH
    assert end_of(old + 1) == end_of(-1) == (0, 0, -1, -1)
    later = old + 60  # of a successor that was deleted, so that this topic could be undeleted
    assert (fetch(later, 10), end_of(later)) == (0, (0, 0, later, 10))
    assert end_of(7) == (0, 0, 7, 10)  # an epoch of Kafka, in an offset that was moved here
    stays, trusts = Client(node), Client(node)
    assert fetch(old, 10, trusts) == 0
    assert stays.ask_records(0, back=10).records() == [(0, 10, [])]

    def is_restored() -> bool:  # epochs count seconds
        node.adminctl("stream", "delete", "back", "--now", "--yes", "back")
        node.adminctl("stream", "restore", file)
        return bool(find(client, "back", -1)[3] > old)

    wait_for(is_restored)
    assert client.produce("back", batch(b"new", b"new")) == (0, 5)
    assert client.commit("alone", "back", 10).error() == OUT_OF_RANGE
    assert fetch(-1, 10) == OUT_OF_RANGE
    assert [find(client, "back", -1)[2] for _ in range(2)] == [5, 7]
    assert client.produce("back", batch(*[b"new"] * 10)) == (0, 7)  # now past the old position
    assert stays.ask_records(0, back=10).records()[0][0] == OUT_OF_RANGE
    assert find(stays, "back", -1)[2] == 5
    assert stays.ask_records(0, back=10).records()[0][0] == 0  # it may choose to go there
    assert client.commit("members", "back", 12, member).error() == UNKNOWN_MEMBER
    assert [client.position(group, "back")[0] for group in ("alone", "members")] == [5, 5]
    new = find(client, "back", -1)[3]
    assert [fetch(old, 10), fetch(old, 5), fetch(new, 10)] == [FENCED_EPOCH, 0, 0]
    # sarama takes the new epoch, and does not ask where the old one has ended
    assert [fetch(old, 10, trusts), fetch(new, 10, trusts)] == [FENCED_EPOCH, OUT_OF_RANGE]
    assert find(trusts, "back", -1)[2] == 5
    assert (end_of(old), end_of(new)) == ((0, 0, old, 5), (0, 0, new, 17))


def test_only_kafka_groups_that_are_long_empty_make_room(_: Node) -> None:
    def keep_briefly(group: str, topic: str = "t") -> None:
        request = commit.OffsetCommitRequest[2](group, -1, "", 1, [(topic, [(0, 1, "")])])
        assert client.send(request).error() == 0

    def groups() -> set[str]:
        return {each[0] for each in client.send(admin.ListGroupsRequest[0]()).receive().groups}

    with Node("--kafka-port", "0") as node, events(node) as next_event:
        client = Client(node)
        node.adminctl("stream", "ensure", "t")
        node.adminctl("stream", "ensure", "jobs", "--retention", "acked")
        assert client.produce("t", batch(*[b"x"] * 5))[0] == 0
        assert client.produce("jobs", batch(*[b"x"] * 5))[0] == 0
        for group in "joined", "consumed", "paused", "moved", "configured", "gone":
            keep_briefly(group)
        keep_briefly("worker", "jobs")
        assert client.commit("week", "t", 1).error() == 0
        client.join("joined")
        node.adminctl("consume", "t", "-g", "consumed", "--count", "1")
        node.adminctl("group", "pause", "t", "paused")
        node.adminctl("group", "seek", "t", "moved", "--to", "2", "--yes", "moved")
        node.adminctl("group", "set", "t", "configured", "--description", "mine")
        node.adminctl("group", "ensure", "t", "native")
        kept = groups() - {"gone"}
        assert len(kept) == 8 and "gone" in groups()  # there is room
        node.adminctl("quota", "set", "default", "--groups", "9")
        assert next_event("GROUP_DELETED")["group"] == "gone"
        keep_briefly("new")
        assert next_event("GROUP_DELETED")["group"] == "new"
        assert groups() == kept


def test_abandoned_groups_expire_although_there_is_room(_: Node) -> None:
    env = {"RAILGUN_FRONTD_KAFKA_OFFSETS_RETENTION": "1s"}
    with Node("--kafka-port", "0", env=env) as node, events(node) as next_event:
        client = Client(node)
        node.adminctl("stream", "ensure", "t")
        assert client.produce("t", batch(b"x"))[0] == 0
        node.adminctl("group", "ensure", "t", "native")
        node.adminctl("group", "ensure", "t", "prepared", "--description", "mine")
        assert client.commit("joined", "t", 1, client.join("joined")).error() == 0
        for group in "prepared", "abandoned":
            assert client.commit(group, "t", 1).error() == 0
        assert next_event("GROUP_DELETED")["group"] == "abandoned"
        node.adminctl("group", "ensure", "t", "unused", "--inactive-ttl", "1s")
        assert next_event("GROUP_DELETED")["group"] == "unused"
        listed = json.loads(node.adminctl("group", "ls", "t", "-o", "json"))
        assert {each["group"] for each in listed} == {"native", "prepared", "joined"}


def test_a_commit_holds_when_compaction_overtakes_it(node: Node) -> None:
    """Otherwise its group would never expire."""

    client = Client(node)
    node.adminctl("stream", "ensure", "squeezed", "--per-key", "1")
    node.adminctl("put", "squeezed", "key", "old")
    request = commit.OffsetCommitRequest[2]("slow", -1, "", -1, [("squeezed", [(0, 0, "mine")])])
    wait_for(lambda: client.send(request).error() == 0)
    node.adminctl("pub", "squeezed", "--key", "other", stdin="a\nb\n")
    node.adminctl("stream", "remove", "squeezed", "--offsets", "1-2", "--yes", "squeezed")
    node.adminctl("stream", "purge", "squeezed", "--before", "3", "--yes", "squeezed")
    assert client.position("slow", "squeezed") == (0, "mine", 0)


def test_a_group_that_was_just_deleted_is_not_listed(node: Node) -> None:
    client = Client(node)
    node.adminctl("stream", "ensure", "listed")
    for _ in range(5):
        node.adminctl("group", "ensure", "listed", "brief")
        assert "brief" in dict(client.send(admin.ListGroupsRequest[0]()).receive().groups)
        with node.hang_gateway():  # the request and the catalogue's change then arrive together
            node.adminctl("group", "delete", "listed", "brief", "--yes", "brief")
            client.send(admin.ListGroupsRequest[0]())
        assert "brief" not in dict(client.receive().groups)


def test_a_producer_of_timers_does_not_take_the_name_of_their_deleted_table(node: Node) -> None:
    client = Client(node)
    request = metadata.MetadataRequest[1](["later._timers"])
    node.adminctl("stream", "ensure", "later", "--timers")
    wait_for(lambda: client.send(request).receive().topics[0][0] == 0)
    node.adminctl("stream", "delete", "later", "--yes", "later")
    wait_for(lambda: client.send(request).receive().topics[0][0] != 0)
    node.adminctl("stream", "undelete", "later")


def test_on_a_full_disk_only_deleted_streams_give_up_their_space(_: Node) -> None:
    env = {"RAILGUN_LOGD_JOURNAL_FILE_SIZE": "4M", "RAILGUN_LOGD_LIMITS_BATCH_SIZE": "1M"}
    with Node("--kafka-port", "0", env=env) as node:
        client = Client(node)
        for name, batches in ("live", 1), ("back", 1), ("newer", 1), ("older", 9), ("empty", 0):
            node.adminctl("stream", "ensure", name)
            for _batch in range(batches):
                assert client.produce(name, batch(bytes(500_000)))[0] == 0
        node.adminctl("stream", "ensure", "timed", "--timers")
        node.adminctl("pub", "timed", "job", "--after", "1d")
        for name in "back", "empty", "older", "timed", "newer":
            node.adminctl("stream", "delete", name, "--yes", name)
        node.adminctl("stream", "undelete", "back")
        node.adminctl("down")
        node.env["RAILGUN_LOGD_JOURNAL_DISK_FREE"] = "1024G"
        node.up()
        with events(node) as next_event:
            while next_event("GRACE_ENDED")["stream"] != "newer":
                pass
        log = (node.dir / "log/logd.log").read_text()
        assert re.findall(r'its grace period".* stream=(\S+)', log) == ["older", "timed", "newer"]
        wait_for(lambda: "timed" not in node.adminctl("stream", "ls", "--deleted"))
        node.adminctl("stream", "undelete", "empty")
        client = Client(node)
        assert [find(client, name, -1)[2] for name in ("live", "back")] == [1, 1]


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
