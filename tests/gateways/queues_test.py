"""The rules of a queue, with native frames."""

import random
import signal

from gateway_node import SEED, Node, main, wait_for
from queue_client import Queue, counts_of, error_of, offsets_in
from rights_native import ERRORS, Fields, decode


def compare_with_a_list(node: Node, lot: random.Random, priorities: int, limit: int) -> None:
    dlq = {"ready_below": limit + 1}
    queue = Queue(node, priorities=priorities > 1, max_waiting=512, dlq=dlq)
    member = queue.join(passive=True, takes_skips=priorities > 1 or limit < 10)
    ready: list[int] = []
    held: list[int] = []
    dead: list[int] = []
    records = [{"priority": 0}]

    def expire() -> None:
        ready.sort(key=lambda offset: (-records[offset]["priority"], offset))
        while ready and records[ready[0]]["ttl_ms"]:
            dead.append(ready.pop(0))

    for _ in range(300):
        step, number = lot.randrange(40), lot.randint(1, 5)
        if step < 12:
            for _ in range(number):
                ready.append(len(records))
                expires = limit > 10 and lot.random() < 0.3
                records.append({"priority": lot.randrange(priorities), "ttl_ms": expires})
            queue.publish(*records[-number:])
        elif step < 20:
            got: list[int] = []
            while ready and len(got) < number:
                got.append(ready.pop(0))
                expire()
            assert queue.pull(member, number) == got
            held += got
        elif step == 20:
            assert queue.control("DISCARD") == (len(ready), len(held), 0)
            ready.clear()
        elif held:
            offset = held.pop(lot.randrange(len(held)))
            if step < 28:
                queue.ack(member, offset)
            else:
                queue.nack(member, offset, reject=step < 31, no_count=step > 33, unseen=step > 36)
                (dead if step < 31 else ready).append(offset)
        expire()
        while len(ready) > limit:
            dead.append(ready.pop(0))
        if lot.random() < 0.5:
            assert queue.counts() == (len(ready), len(held), 0)
    assert sorted(offsets_in(queue.dead_letters(len(dead)))) == sorted(dead)
    wait_for(lambda: queue.stream_info()["records"] == len(ready) + len(held))
    assert queue.info()["dead"] == queue.info()["check_errors"] == 0


def test_a_queue_behaves_like_a_sorted_list(node: Node) -> None:
    lot = random.Random(SEED)
    for priorities in 1, 3:
        for limit in 9, 1000:
            compare_with_a_list(node, lot, priorities, limit)


def test_a_surplus_stays_new_and_only_a_crash_makes_all_doubtful(node: Node) -> None:
    queue = Queue(node)
    queue.publish(times=5)
    listed = queue.call("list", kind="GROUP", stream=queue.name, counts=True)
    assert counts_of(decode("ListItem", listed["items"])) == (5, 0, 0)
    member = queue.join(passive=True)
    for unseen in True, False:
        assert queue.get(member) == (1, False)
        queue.nack(member, 1, no_count=True, unseen=unseen)
    assert queue.get(member) == (1, True)
    for offset, how in enumerate((signal.SIGTERM, signal.SIGKILL, signal.SIGTERM), 2):
        restart_logd(node, how)
        assert queue.get(member) == (offset, offset > 2)
    queue.publish()
    assert [queue.get(member), queue.get(member)] == [(5, True), (6, False)]
    assert counts_of(queue.call("pull", member, messages=1)) == (0, 6, 0)


def restart_logd(node: Node, how: int = signal.SIGKILL) -> None:
    pid = node.pid("logd")
    node.kill("logd", how)
    wait_for(lambda: node.pid("logd") != pid)


def test_a_draining_member_is_no_consumer_and_keeps_its_messages(node: Node) -> None:
    queue = Queue(node, drain_timeout_ms=1000)
    queue.publish(times=4)
    first = queue.join(2, sole=True)
    assert queue.take(first, 2) == [1, 2]
    assert queue.refusal("consume").startswith("FENCED")
    queue.drain(first)
    second = queue.join(1, sole=True)
    assert queue.take(second, 1) == [3]
    queue.ack(first, 1, sync=True)
    restart_logd(node)
    assert queue.counts() == (1, 2, 1)
    assert queue.refusal("consume").startswith("FENCED")
    queue.drain(second)
    queue.call("cancel", second)
    queue.ack(first, 2)
    queue.next_frame(first, "cancel_ok")
    assert queue.pull(queue.join()) == [3, 4]
    assert queue.refusal("consume", sole=True).startswith("FENCED")


def test_the_next_consumer_is_active_as_soon_as_the_former_drains(node: Node) -> None:
    queue = Queue(node, mode="MODE_EXCLUSIVE", order="ORDER_RELAXED")
    queue.join(passive=True)
    first, third, second = queue.join(1), queue.join(9), queue.join(9, priority=5)
    queue.publish(times=3)
    assert queue.take(first, 1) == [1]
    assert queue.counts() == (2, 1, 3)
    queue.drain(first)
    assert queue.take(second, 2) == [2, 3]
    queue.ack(first, 1)
    queue.call("cancel", second)
    assert queue.take(third, 2) == [2, 3]


def test_a_lost_member_counts_as_a_failure_only_if_that_is_set(node: Node) -> None:
    for on_crash, left in ("COUNT", 0), ("IGNORE", 1):
        queue = Queue(node, on_crash=on_crash, dlq={"stream": "", "max_failed": 2})
        queue.publish()
        member = queue.join(1)
        assert queue.take(member, 1) == [1]
        queue.call("cancel", member, count_failed=True)
        assert queue.pull(queue.join()) == [1]
        queue.connect_again()
        assert queue.counts() == (left, 0, 0)


def test_the_head_expires_without_members_also_after_a_restart(node: Node) -> None:
    queue = Queue(node, dlq={"max_age_ms": 1500, "note": "to the retries"})
    queue.publish({"ttl_ms": 50}, {"ttl_ms": 1 << 63}, {"ttl_ms": 1})
    letter = queue.dead_letters(1)
    assert b"MAX_AGE" in letter and b"rg-dlq-note\x12\x0eto the retries" in letter
    restart_logd(node)
    assert offsets_in(queue.dead_letters(3)) == [1, 2, 3]
    assert queue.refusal("publish", replaces=True).startswith("BAD_REQUEST")


def test_a_waiting_consumer_gets_what_the_limits_would_drop(node: Node) -> None:
    for priorities in False, True:
        for limit, reason in ("max_age_ms", b"MAX_AGE"), ("ready_below", b"MAX_READY"):
            queue = Queue(node, priorities=priorities, dlq={limit: 1})
            member = queue.join(3)
            queue.publish(times=5)
            assert offsets_in(queue.dead_letters(2)) == [4, 5]
            assert queue.take(member, 3) == [1, 2, 3]
            queue.publish()
            assert not queue.pull(member)
            assert queue.dead_letters(3).count(reason) == 3
            assert queue.counts() == (0, 3, 1)


def test_removed_records_do_not_count_for_the_length(node: Node) -> None:
    queue = Queue(node, priorities=True, max_waiting=512, dlq={"ready_below": 21})
    queue.publish(times=20)
    queue.call("remove", stream=queue.name, ranges={"first": 11, "last": 20})
    queue.publish(times=12)
    assert offsets_in(queue.dead_letters(2)) == [1, 2]
    wait_for(lambda: queue.counts() == (20, 0, 0))
    assert queue.pull(queue.join()) == [*range(3, 11), *range(21, 33)]


def test_a_full_queue_has_room_right_after_a_delivery(node: Node) -> None:
    for limit in {"max_records": 2}, {"max_bytes": 2500}:
        queue = Queue(node, {"refuse_when_full": True, **limit})
        member, record = queue.join(), {"payload": "x" * 1000}
        queue.publish(record, record)
        assert queue.refusal("publish", **record).startswith("QUOTA")
        assert queue.pull(member) == [1, 2]
        queue.publish(record, record)
        assert queue.refusal("publish", **record).startswith("QUOTA")


def test_a_queue_ends_on_its_conditions_and_works_after_an_undelete(node: Node) -> None:
    queue = Queue(node)
    member = queue.join()
    queue.publish()
    for condition, phrase in (
        ("if_no_consumers", "has consumers"),  # CAUSE_HAS_CONSUMERS
        ("if_no_members", "has members"),  # CAUSE_HAS_MEMBERS
        ("if_none_ready", "not empty"),  # CAUSE_NOT_EMPTY
    ):
        refusal = queue.refusal("group_control", op="END", **{condition: True})
        assert refusal.startswith("FENCED") and phrase in refusal
    for op in "END", "DISCARD":
        assert "STREAM_CHANGED" in queue.refusal("group_control", op=op, stream_id=b"x" * 16)
    assert queue.control("END") == (1, 0, 1)
    assert ERRORS[queue.next_frame(member, "cancel")["code"]] == "STREAM_DELETED"
    wait_for(queue.is_deleted)
    node.adminctl("stream", "undelete", queue.name)
    queue.publish()
    assert queue.pull(queue.join()) == [1, 2]


def test_a_new_queue_awaits_its_first_member_before_it_ends_for_lack_of_one(node: Node) -> None:
    unused, queue = Queue(node), Queue(node)
    for each in unused, queue:
        each.publish()
        assert each.counts() == (1, 0, 0)  # the group has its position
    # Another connection asks for the end, because a connection's requests act in their order.
    unused.send("group_control", queue.of_group(op="END", if_no_members=True), corr=999)
    unused.ask("ping", {})
    queue.join(passive=True)
    while not (answers := [each for each in unused.frames[0] if each.get("corr") == 999]):
        unused.receive()
    assert error_of(answers[0]).startswith("FENCED")
    assert unused.control("END", if_no_members=True) == (1, 0, 0)
    wait_for(unused.is_deleted)


def test_a_publish_and_the_end_of_an_empty_queue_never_both_succeed(node: Node) -> None:
    for order in (1, -1) * 5:
        queue = Queue(node)
        queue.join(passive=True)
        requests = [
            ("publish", {"stream": queue.name, "batch": {"records": {"payload": "x"}}}),
            ("group_control", queue.of_group(op="END", if_none_ready=True)),
        ]
        for frame, fields in requests[::order]:
            queue.send(frame, fields, corr=next(queue.numbers))
        answers = (frame for frame in iter(queue.receive, None) if frame.get("corr"))
        assert ("error" in next(answers)) != ("error" in next(answers))


def test_an_ended_queue_takes_nothing_and_first_stores_its_dead_letters(node: Node) -> None:
    queue = Queue(node, dlq={})
    dead: Fields = {"kind": "STREAM", "name": f"{queue.name}-dead"}
    queue.call("delete", **dead)
    queue.publish({"ttl_ms": 1}, {})
    for restarts in False, True:
        if restarts:
            restart_logd(node)
        assert queue.control("END") == (1, 0, 0)
        assert queue.refusal("publish").startswith("STREAM_DELETED")
        assert queue.refusal("consume", passive=True).startswith("STREAM_DELETED")
        assert not queue.is_deleted()
    queue.call("ensure", **dead)
    wait_for(queue.is_deleted)
    assert offsets_in(queue.dead_letters(1)) == [1]


def test_an_unused_queue_ends_unless_it_is_frozen_or_has_a_member(node: Node) -> None:
    used = Queue(node, inactive_ttl_ms=2500)
    used.join(passive=True)
    frozen = Queue(node, inactive_ttl_ms=2500, dlq={})
    frozen.join(passive=True)
    frozen.publish({"ttl_ms": 2000})
    node.adminctl("stream", "freeze", frozen.name)
    records = frozen.stream_info()["records"]
    wait_for(Queue(node, inactive_ttl_ms=3000).is_deleted)
    assert used.counts() == (0, 0, 0) and frozen.counts() == (records, 0, 0)
    node.adminctl("stream", "freeze", "--undo", frozen.name)
    assert offsets_in(frozen.dead_letters(1)) == [1]


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
