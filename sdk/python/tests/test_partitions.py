"""The name of a Kafka topic means all its partitions."""
import asyncio
import os

import pytest
from conftest import WAIT, Node, Start
from test_blocking import take
from test_run import until

import railgun
from railgun import CancelTimer, Client, Message, Mode, NewTimer, Stream, aio

KEYS = [f"k{number}" for number in range(30)]


@pytest.fixture
def topic(node: Node, client: Client) -> Stream:
    name = "t" + os.urandom(6).hex()
    node.adminctl("stream", "ensure", name, "--partitions", "3")
    stream = client.stream(name)
    receipts = [stream.publish_async(key, key=key) for key in KEYS]
    client.flush()
    stored = {record.text: (number, record.offset)
              for number in range(3) for record in stream.partition(number).read()}
    assert stored == {key: (it.partition, it.result()) for key, it in zip(KEYS, receipts)}
    assert {number for number, _ in stored.values()} == {0, 1, 2}
    return stream


def test_reads_cover_all_partitions(topic: Stream) -> None:
    records = list(topic.read())
    assert sorted(record.text for record in records) == sorted(KEYS)
    for record in records:
        found = topic.get(record.key)
        assert found and (found.partition, found.offset) == (record.partition, record.offset)
    assert sorted(topic.keys()) == sorted(key.encode() for key in KEYS)
    assert topic.info().records == len(KEYS) and not list(topic.read("latest"))
    with topic.watch() as watcher:
        assert len(watcher.catch_up()) == len(KEYS)
        for key in KEYS[:6]:
            offset = topic.put(key, "new")
            change = take(watcher)
            assert (change.key.decode(), change.offset) == (key, offset)


@pytest.mark.parametrize("mode", ["shared", "keyed", "exclusive", "relaxed"])
def test_a_worker_does_the_jobs_of_all_partitions(topic: Stream, mode: Mode) -> None:
    async def main() -> None:
        async def handle(message: Message) -> None:
            if message.offset == 2 and not message.failed:
                raise ValueError
            done.setdefault(message.partition, []).append(message.offset)
            if sum(map(len, done.values())) == len(KEYS):
                consumer.drain()
        async with aio.connect(timeout=WAIT) as client:
            consumer = await client.stream(topic.name).consume("g", timeout=WAIT)
            await consumer.run(handle, concurrency=4)
    done: dict[int, list[int]] = {}
    topic.ensure_group("g", mode=mode, backoff=[0.001])
    asyncio.run(main())
    for offsets in done.values():
        in_order = offsets if mode == "exclusive" else sorted(offsets)
        assert in_order == [*range(1, len(offsets) + 1)]
    assert len(done) == 3 and topic.group_info("g").lag == 0


def test_strict_order_holds_within_each_partition(topic: Stream) -> None:
    with topic.consume("g", mode="exclusive") as consumer:
        held = [take(consumer) for _ in KEYS]
        first, second, third = ([it for it in held if it.partition == n] for n in range(3))
        third[-1].ack()
        first[0].nack(0)
        second[1].nack(0)
        again = [take(consumer) for _ in first + second[1:]]
        assert topic.partition(0).group_info("g").floor == 0
        for before in first, second[1:]:
            after = [it for it in again if it.partition == before[0].partition]
            assert [it.offset for it in after] == [it.offset for it in before]
            consumer.ack_sync(after[-1])
    assert topic.group_info("g").lag == 0


def test_a_commit_takes_messages_of_one_partition(topic: Stream, stream: Stream) -> None:
    with topic.consume("g", transactional=True) as consumer:
        held = [take(consumer) for _ in KEYS]
        with pytest.raises(railgun.UsageError, match="one partition"):
            consumer.commit(held)
        receipts = [consumer.commit_async(it, {stream.name: it.payload}) for it in held]
        assert [receipt.result(WAIT) for receipt in receipts] == [0] * len(KEYS)
    assert sorted(record.text for record in stream.read()) == sorted(KEYS)


def test_a_worker_follows_into_new_partitions(node: Node, stream: Stream) -> None:
    with stream.consume("g") as consumer:
        node.adminctl("stream", "set", stream.name, "--partitions", "2")
        stream.partition(1).publish("new")
        message = take(consumer)
        assert (message.partition, message.offset) == (1, 1)
        consumer.ack_sync(message)


def test_a_reader_follows_a_plain_stream_into_new_partitions(node: Node, stream: Stream) -> None:
    stream.publish("old")
    with stream.read(follow=True) as reader:
        assert take(reader).text == "old"
        node.adminctl("stream", "set", stream.name, "--partitions", "3")
        for number in range(3):
            stream.partition(number).publish("new")
        records = [take(reader) for _ in range(3)]
        assert sorted((it.partition, it.offset) for it in records) == [(0, 2), (1, 1), (2, 1)]


def test_a_read_fails_if_its_stream_becomes_a_topic_halfway(node: Node, stream: Stream) -> None:
    for _ in range(16):  # more than a reader fetches ahead
        stream.publish_batch([bytes(1000)] * 900)
    with stream.read() as reader:
        node.adminctl("stream", "set", stream.name, "--partitions", "2")
        stream.partition(1).publish("new")
        with pytest.raises(railgun.UsageError, match="partitions"):
            list(reader)


def test_offsets_need_a_partition_and_deleting_needs_them_all(topic: Stream) -> None:
    with pytest.raises(railgun.UsageError, match="partitions"):
        topic.read(2)
    with pytest.raises(railgun.UsageError, match="partitions"):
        topic.delete()
    topic.ensure_group("g")
    topic.seek_group("g", "latest", all_partitions=True)
    assert topic.group_info("g").lag == 0
    topic.delete(all_partitions=True)
    with pytest.raises(railgun.NotFoundError):
        topic.partition(2).info()


def test_the_log_names_the_partition_of_a_failed_job(
        topic: Stream, caplog: pytest.LogCaptureFixture) -> None:
    def handle(message: Message) -> None:
        if (message.partition, message.offset) == (2, 1):
            if not message.failed:
                raise ValueError
            consumer.drain()

    topic.ensure_group("g", backoff=[0.001])
    with topic.consume("g", timeout=WAIT) as consumer:
        consumer.run(handle)
    assert "offset 1 of partition 2 has failed" in caplog.text


def test_a_job_is_revoked_in_any_partition(node: Node, topic: Stream) -> None:
    node.adminctl("stream", "set", topic.name, "--timers")
    for key in KEYS[:6]:
        topic.schedule("later", name=key, key=key, after=3600)
        assert topic.revoke(key) == 1
        with pytest.raises(railgun.NotFoundError):
            topic.timer(key)
    assert sorted(record.text for record in topic.read()) == sorted(KEYS[6:])


def test_a_crash_beside_a_job_of_another_partition_proves_nothing(topic: Stream,
                                                                  start: Start) -> None:
    topic.ensure_group("g", start="latest", isolate=0.2)
    for partition in 0, 1:
        topic.partition(partition).publish("x")
    for _ in range(3):  # then a suspect that was alone has failed
        program = start(f"""
            import threading
            both = threading.Barrier(2, lambda: os.kill(os.getpid(), 9))
            consumer = client.stream({topic.name!r}).consume("g")
            consumer.run(lambda _: both.wait(), concurrency=2)""")
        assert program.process.wait(WAIT) == -9
    with topic.consume("g") as consumer:
        assert [take(consumer).failed for _ in range(2)] == [0, 0]


def test_timers_go_by_their_key_and_a_name_means_one(node: Node, client: Client,
                                                     topic: Stream) -> None:
    def waiting() -> list[tuple[str, int]]:
        return sorted((it.name, number) for number in range(3)
                      for it in topic.partition(number).timers())
    node.adminctl("stream", "set", topic.name, "--timers")
    places = {record.text: record.partition for record in topic.read()}
    timers = topic.schedule_all(NewTimer("x", name=key, key=key, after=3600) for key in KEYS)
    assert [it.name for it in timers] == KEYS and waiting() == sorted(places.items())
    moved, *cancelled = KEYS
    far = next(key for key in KEYS if places[key] not in (0, places[moved]))
    source = client.ensure_stream(f"{topic.name}-source")
    source.publish("x")
    with source.consume("g", transactional=True) as consumer:
        consumer.commit(take(consumer), {topic.name: [NewTimer("x", name=moved, key=far, after=3600),
                                                      *map(CancelTimer, cancelled)]})
    until(lambda: waiting() == [(moved, places[far])])


def test_concurrent_settings_in_two_partitions_leave_one_timer(node: Node, topic: Stream) -> None:
    async def main() -> None:
        async with aio.connect(timeout=WAIT) as client:
            await asyncio.gather(*(client.stream(topic.name).partition(number).schedule(
                "x", name=key, after=3600) for key in KEYS for number in range(3)))
    node.adminctl("stream", "set", topic.name, "--timers")
    asyncio.run(main())
    names = [it.name for number in range(3) for it in topic.partition(number).timers()]
    assert sorted(names) == sorted(KEYS)
