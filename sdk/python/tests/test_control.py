"""Pauses, purges, releases and dead letters."""
import pytest
from test_blocking import take
from test_run import until

import railgun
from railgun import Client, Stream


def test_a_paused_group_delivers_after_it_is_resumed(stream: Stream) -> None:
    stream.ensure_group("g")
    assert [stream.pause_group("g"), stream.pause_group("g")] == [True, False]
    stream.publish("a")
    with stream.consume("g") as consumer:
        info = stream.group_info("g")
        assert (info.paused, info.in_flight) == (True, 0)
        assert [stream.resume_group("g"), stream.resume_group("g")] == [True, False]
        assert take(consumer).text == "a"


def test_a_purge_removes_the_oldest_records(client: Client) -> None:
    stream = client.ensure_stream("purged", dedup="optional")
    stream.publish_batch(railgun.NewRecord("x", id=id) for id in "abcdef")
    for wrong in {"before": 0}, {"before": 2, "keep": 0}:
        with pytest.raises(railgun.UsageError):
            stream.purge(**wrong)  # type: ignore[arg-type]
    assert [stream.purge(before=3), stream.purge(keep=1), stream.purge()] == [2, 3, 1]
    assert stream.publish("x", id="a").is_duplicate
    stream.purge(forget_ids=True)
    assert stream.publish("x", id="a") == 7


def test_a_release_delivers_delayed_messages_at_once(stream: Stream) -> None:
    stream.publish_batch(["a", "b", "c"])
    with stream.consume("g") as consumer:
        for _ in range(3):
            take(consumer).nack(3600)
        until(lambda: stream.group_info("g").delayed == 3)
        assert stream.release_group("g", 2) == 1
        consumer.ack_sync(released := take(consumer))
        assert released.text == "b" and stream.release_group("g") == 2
        assert {take(consumer).text, take(consumer).text} == {"a", "c"}


def test_dead_letters_are_listed_replayed_and_dropped(stream: Stream) -> None:
    dead = stream.name + ".dead"
    stream.ensure_group("g", dlq_stream=dead)
    stream.publish_batch(["a", "b", "c", "d"])
    with stream.consume("g") as consumer:
        for _ in range(4):
            take(consumer).nack(reject=True, reason="rotten")
        until(lambda: stream.group_info("g").dead == 4)
        [first] = stream.dead_letters("g", limit=1)
        assert (first.offset, first.reason, first.last_error, first.attempts, first.dlq_stream,
                first.dlq_offset) == (1, "REJECTED", "rotten", 1, dead, 1)
        nothing: list[int | range] = [0, range(0), range(1)]  # librailgun would take 0 for all
        for none in nothing:
            with pytest.raises(railgun.UsageError):
                stream.drop_dead_letters("g", none)
        assert stream.drop_dead_letters("g", range(1, 3)) == 2
        assert stream.replay_dead_letters("g", 4) == 1
        consumer.ack_sync(replayed := take(consumer))
        assert replayed.text == "d" and [it.offset for it in stream.dead_letters("g")] == [3]
        assert stream.drop_dead_letters("g") == 1 and stream.dead_letters("g") == []
