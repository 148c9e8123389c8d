"""Appends, histories, saved positions, and what a publish reports."""
import asyncio
import pickle
import uuid
from collections.abc import Callable
from typing import Any

import pytest
from conftest import WAIT
from test_blocking import take
from test_run import run_async, run_blocking

import railgun
from railgun import Append, Client, NewRecord, Offset, Stream, aio


def test_an_append_needs_the_version_of_its_key(stream: Stream) -> None:
    assert stream.append("ann", ["a", NewRecord("b", "ann", headers={"h": "1"})], if_offset=0) == 2
    assert stream.append(b"bob", "c", if_offset=0) == 3
    for key, stale, version in ("ann", 0, 2), ("ann", 1, 2), ("ann", 3, 2), ("eve", 3, 0):
        with pytest.raises(railgun.WrongOffsetError) as conflict:
            stream.append(key, ["x", "y"], if_offset=stale)
        assert conflict.value.key_offset == version
    assert stream.append("ann", iter(["d"]), if_offset=2) == 4
    assert [(it.offset, it.text) for it in stream.history("ann")] == [(4, "d"), (2, "b"), (1, "a")]
    assert [it.headers for it in stream.history("ann", last=2)] == [[], [("h", b"1")]]
    assert stream.history("eve") == []


def test_an_append_that_would_ignore_something_is_refused(stream: Stream) -> None:
    wrong: list[tuple[Any, Any, Any]] = [("", "x", 0), (None, "x", 0), ("k", [], 0), ("k", "x", -1),
                                         ("k", "x", None), ("k", NewRecord("x", "other"), 0)]
    stream.publish("order")
    with stream.consume("g", transactional=True) as consumer:
        message = take(consumer)
        for key, records, version in wrong:
            with pytest.raises((railgun.UsageError, TypeError)):
                stream.append(key, records, if_offset=version)
            with pytest.raises((railgun.UsageError, TypeError)):
                consumer.commit(message, {stream.name: Append(key, records, if_offset=version)})
        with pytest.raises(railgun.UsageError):
            consumer.commit(message, {stream.name: [Append("k", "x", if_offset=0), "plain"]})
    with pytest.raises(TypeError):
        stream.publish_batch([Append("k", "x", if_offset=0)])  # type: ignore[list-item]
    with pytest.raises(railgun.UsageError):
        stream.history("k", last=0)
    assert stream.info().next_offset == 2


def test_a_conflict_in_a_commit_gives_the_message_back(client: Client, stream: Stream) -> None:
    accounts = client.ensure_stream(stream.name + "-accounts")
    accounts.append("ann", "opened", if_offset=0)
    stream.publish("order")
    with stream.consume("g", transactional=True) as consumer:
        with pytest.raises(railgun.WrongOffsetError):
            consumer.commit(take(consumer), {accounts.name: Append("ann", "x", if_offset=0)})
        again = take(consumer)
        assert (again.offset, again.failed) == (1, 0)
        consumer.commit(again, {accounts.name: Append("ann", ["a", "b"], if_offset=1)})
    assert [it.text for it in accounts.history("ann")] == ["b", "a", "opened"]


@pytest.mark.parametrize("concurrency", [1, 2])
def test_run_retries_a_conflict_in_a_commit(client: Client, stream: Stream, concurrency: int,
                                            caplog: pytest.LogCaptureFixture) -> None:
    accounts = client.ensure_stream(stream.name + "-accounts")
    accounts.append("ann", "opened", if_offset=0)
    stream.publish("order")
    failures: list[int] = []

    async def main() -> None:
        async def bill(order: railgun.Message) -> None:
            append = Append("ann", "billed", if_offset=len(failures))
            failures.append(order.failed)
            await consumer.commit(order, {accounts.name: append})
            consumer.drain()
        async with aio.connect(timeout=WAIT) as client:
            consumer = await client.stream(stream.name).consume("g", transactional=True)
            await consumer.run(bill, concurrency)
    asyncio.run(main())
    assert failures == [0, 0] and "has failed" not in caplog.text
    assert [it.text for it in accounts.history("ann")] == ["billed", "opened"]


@pytest.mark.parametrize("run", [run_blocking, run_async])
def test_a_conflict_outside_a_commit_is_a_failure(client: Client, stream: Stream, run: Any,
                                                  caplog: pytest.LogCaptureFixture) -> None:
    accounts = client.ensure_stream(stream.name + "-accounts")
    stream.ensure_group("g", backoff=[0])
    stream.publish("order")
    run(stream, lambda order: accounts.append("ann", "x", if_offset=1 - order.failed), {})
    assert "offset 1 has failed" in caplog.text


def test_a_saved_offset_is_refused_by_another_stream(client: Client, stream: Stream) -> None:
    stream.publish_batch(["a", "b"])
    saved = stream.info().id
    forms: list[railgun.StreamId] = [saved, str(uuid.UUID(bytes=saved))]
    for form in forms:
        with stream.read(2, stream_id=form) as reader:
            assert reader.stream_id == saved and [it.text for it in reader] == ["b"]
    stream.delete()
    client.ensure_stream(stream.name).publish_batch(["c", "d"])
    stream.ensure_group("g")
    calls: list[Callable[[Any], object]] = [
        lambda id: stream.read(2, stream_id=id), lambda id: stream.seek_group("g", 2, stream_id=id),
        lambda id: stream.consume("g", start=2, stream_id=id),
        lambda id: stream.history("k", stream_id=id),
        lambda id: stream.append("k", "x", if_offset=0, stream_id=id)]
    for call in calls:
        with pytest.raises(railgun.Error, match="STREAM_CHANGED"):
            call(saved)
        for malformed in b"", b"short", "text":
            with pytest.raises(railgun.UsageError):
                call(malformed)
    assert stream.group_info("g").floor == 0
    stream.seek_group("g", 2, stream_id=stream.info().id)
    assert stream.group_info("g").floor == 1


def test_a_consumer_continues_at_its_saved_offset(stream: Stream) -> None:
    stream.publish_batch(["a", "b", "c"])
    for start in 2, 1, 3, 0:
        with stream.consume("g", mode="exclusive", start=start, stream_id=stream.info().id) as it:
            message = take(it)
            assert (message.offset, it.stream_id) == (start or 1, stream.info().id)
            it.ack_sync(message)


def test_each_publish_says_whether_it_was_a_duplicate(client: Client) -> None:
    stream = client.ensure_stream("duplicates", dedup="optional")
    ways: list[Callable[[str], Offset]] = [
        lambda id: stream.publish("x", id=id),
        lambda id: stream.publish("x", id=id, expect_offset=2),
        lambda id: stream.publish_async("x", id=id).result(),
        lambda id: stream.publish_batch([NewRecord("x", id=id), NewRecord("y", id=id + "+")]),
        lambda id: stream.put(id, "x", id=id),
        lambda id: stream.put(id, "x", id=id, if_offset=0),
        lambda id: stream.append(id, [NewRecord("x", id=id), NewRecord("y", id=id + "+")],
                                 if_offset=0)]
    for number, publish in enumerate(ways):
        first, second = publish(str(number)), publish(str(number))
        assert first == second and (first.is_duplicate, second.is_duplicate) == (False, True)
    receipts = [stream.publish_async("x", id=id) for id in ("new", "0", "newer")]
    assert [receipt.result().is_duplicate for receipt in receipts] == [False, True, False]
    assert not stream.publish_batch([NewRecord("x", id="0"), NewRecord("x", id="z")]).is_duplicate
    assert repr(second) == f"{int(second)}" and pickle.loads(pickle.dumps(second)).is_duplicate


@pytest.mark.parametrize("large", [NewRecord(bytes(2000)), NewRecord(bytes(5 << 20)),
                                   NewRecord("x", id="i" * 200)])
def test_too_large_names_the_record_of_a_batch(client: Client, large: NewRecord) -> None:
    stream = client.ensure_stream("small-records", record_max_bytes=1000)
    calls: list[Callable[[Any], object]] = [
        stream.publish_batch, lambda batch: stream.publish_batch(batch, expect_offset=1),
        lambda batch: stream.append("k", batch, if_offset=0)]
    for call in calls:
        with pytest.raises(railgun.Error, match="TOO_LARGE.* record 2 of the batch: "):
            call(["a", "b", large, "c"])
