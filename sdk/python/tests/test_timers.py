"""What only Python has of timers and priorities: its dates, its outputs and its threads."""
import os
import pickle
import threading
from datetime import datetime, timedelta, timezone

import pytest
from conftest import WAIT, Node
from test_run import until

from railgun import Client, Error, Message, NewRecord, NewTimer, NotFoundError, UsageError, connect


def test_a_date_needs_a_zone(client: Client) -> None:
    jobs = client.ensure_stream("dates", timers=True)
    with pytest.raises(UsageError, match="no time zone"):
        jobs.schedule("x", at=datetime(2090, 1, 1))
    with pytest.raises(UsageError, match="give after"):
        jobs.schedule("x")
    at = datetime(2090, 1, 1, 9, 0, 0, 1, timezone(timedelta(hours=5)))
    assert jobs.schedule("x", at=at).due == at
    assert jobs.schedule("x", every=timedelta(days=1), name="daily").every == 86400
    assert len(jobs.timers(limit=1)) == 1


def test_a_negative_delay_is_due_at_once(client: Client) -> None:
    jobs = client.ensure_stream("overdue", timers=True)
    jobs.schedule("x", after=-0.5)
    jobs.schedule("x", after=timedelta(days=-1))
    with pytest.raises(UsageError):
        jobs.schedule("x", after=float("nan"))
    with jobs.consume("g") as consumer:
        assert [next(consumer).text for _ in range(2)] == ["x", "x"]


def test_many_timers_are_set_in_one_call(client: Client) -> None:
    jobs = client.ensure_stream("many", timers=True)
    names = [f"cart.{number}" for number in range(2500)]
    timers = jobs.schedule_all(NewTimer("x" * 300, name=name, after=3600) for name in names)
    assert [(each.name, each.change) for each in timers] == [(name, "created") for name in names]
    assert len(jobs.timers()) == len(names) and not jobs.schedule_all([])


def test_a_due_job_can_be_revoked(client: Client) -> None:
    jobs = client.ensure_stream("revoked", timers=True)
    jobs.schedule("waits", name="a", key="a", after=3600)
    jobs.schedule_all(NewTimer(name, name=name, key=name, after=0) for name in "bc")
    with jobs.read(follow=True, timeout=WAIT) as reader:
        assert [next(reader).text for _ in range(2)] == ["b", "c"]
    assert (jobs.revoke("a"), jobs.revoke("b")) == (0, 1)
    with pytest.raises(NotFoundError):
        jobs.revoke("b")
    assert [each.text for each in jobs.read()] == ["c"] and not jobs.timers()


def test_runs_that_replace_each_other_do_not_pile_up(client: Client) -> None:
    jobs = client.ensure_stream("latest", timers=True, table=True, per_key=0)
    jobs.ensure_group("g")
    jobs.publish_batch(["plain", NewRecord("keyed", key="k"), NewRecord("keyed", key="k")])
    jobs.schedule("sweep", name="sweeper", every=1, after=0, replaces=True)
    with jobs.watch(key="sweeper", timeout=WAIT) as reader:
        assert len({next(reader).offset for _ in range(3)}) == 3
    jobs.cancel("sweeper")
    with jobs.consume("g", timeout=WAIT) as consumer:
        assert [next(consumer).text for _ in range(4)] == ["plain", "keyed", "keyed", "sweep"]
        assert consumer.receive(0.1) is None


def test_a_timer_and_its_stream_share_their_message_ids(client: Client) -> None:
    jobs = client.ensure_stream("invoices", timers=True)
    jobs.publish("invoice 7", id="7")
    jobs.schedule_all([NewTimer(f"invoice {id}", id=id, after=0) for id in "78"])
    with jobs.read(follow=True, timeout=WAIT) as reader:
        assert [next(reader).text for _ in range(2)] == ["invoice 7", "invoice 8"]
    assert jobs.publish("invoice 8", id="8") == 2


def test_an_output_may_be_a_single_timer(client: Client) -> None:
    jobs = client.ensure_stream("single", timers=True)
    jobs.publish("today")
    with jobs.consume("g", transactional=True) as consumer:
        consumer.commit(next(consumer), {"single": NewTimer("tomorrow", after=0)})
        assert next(consumer).text == "tomorrow"


def test_a_record_keeps_its_eight_items(client: Client) -> None:
    record = NewRecord("x", "a", priority=3)
    assert tuple(record) == ("x", "a", None, None, None, False, None, False)
    assert NewRecord(**record._asdict()).priority == 3
    jobs = client.ensure_stream("items")
    jobs.publish_batch([pickle.loads(pickle.dumps(record)), record._replace(key="b"),
                        record._replace(key="c", priority=4), NewRecord("x", "d")])
    assert [found.priority for key in "abcd" if (found := jobs.get(key))] == [3, 3, 4, 0]


def test_jobs_with_priorities_fill_all_places(client: Client) -> None:
    jobs = client.ensure_stream("places")
    with pytest.raises(UsageError, match="'strict', or weights"):
        jobs.ensure_group("g", priorities=[])
    jobs.ensure_group("g", priorities="strict")
    jobs.publish_batch(["x"] * 4)
    consumer = jobs.consume("g")
    together = threading.Barrier(4, timeout=60)

    def meet(_: Message) -> None:
        try:
            together.wait()
        finally:
            consumer.drain()

    consumer.run(meet, concurrency=4)
    assert not together.broken


def test_a_revoke_fails_while_a_run_is_on_its_way(client: Client) -> None:
    jobs = client.ensure_stream("crowded", timers=True, max_records=1, refuse_when_full=True)
    jobs.publish("takes the room")
    due = jobs.schedule("x", name="sweeper", key="sweeper", every=3600, after=0).due
    until(lambda: jobs.timer("sweeper").due != due)
    with pytest.raises(TimeoutError, match="still to be stored"):
        jobs.revoke("sweeper")


def test_a_known_message_id_needs_no_room(node: Node) -> None:
    def is_refused() -> bool:
        try:
            jobs.publish("new", id=os.urandom(8))
        except Error as error:
            return "quota" in str(error)
        return False
    with connect(namespace="tight", timeout=WAIT) as client:
        jobs = client.ensure_stream("jobs")
        assert jobs.publish("x", id="known") == 1
        node.adminctl("quota", "set", "tight", "--bytes", "1B")
        until(is_refused)
        assert jobs.publish("x", id="known") == 1
