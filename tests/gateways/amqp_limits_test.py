"""The limits of AMQP's queues: what they count, and what happens at a full queue."""

import json
from typing import Any

from amqp_monitor_test import Caller
from amqp_wire import Wire, message
from gateway_node import Node, main, wait_for
from pika.spec import Basic, Channel, Confirm, Queue  # type: ignore[import]

REFUSES: dict[str, Any] = {"x-overflow": "reject-publish"}
RELAY_INFO = "-ojson", "stream", "info", "_amqp.relay"


def dead_to(queue: str) -> dict[str, Any]:
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def store(node: Node, queue: str, *bodies: object, **properties: Any) -> list[bool]:
    """Publish at once, and return whether each message was confirmed."""
    with Wire(node) as wire:
        wire.call(Confirm.Select())
        wire.send(*(message(queue, body, **properties) for body in bodies))
        return wire.confirms(len(bodies))


def drain(wire: Wire, queue: str) -> list[str]:
    gets = (wire.call(Basic.Get(queue=queue, no_ack=True)) for _ in range(wire.ready(queue)))
    return [got.body.decode() for got in gets]


def letters(node: Node, queue: str) -> int:
    queues = json.loads(node.adminctl("-ojson", "queue", "ls"))
    return next(int(each["letters"]) for each in queues if each["name"] == queue)


def test_held_messages_count_for_no_limit(node: Node) -> None:
    for name, limit in ("x-max-length", 2), ("x-max-length-bytes", 4):
        with Wire(node) as wire:
            wire.declare(name, **{name: limit}, **REFUSES)
            assert store(node, name, 10, 11, 12, headers={"long": "x" * 99}) == [True, True, False]
            wire.call(Basic.Get(queue=name))
            assert store(node, name, 13, 14) == [True, False]
            wire.call(Basic.Get(queue=name))
            wire.send(Basic.Nack(1, requeue=True))
            wait_for(lambda: wire.ready(name) == 2)  # noqa: B023
            assert store(node, name, 15) == [False]


def test_the_smallest_limits_are_exact(node: Node) -> None:
    for length, size, confirms in [(9, 0, [False, False, True, True]),
                                   (9, 1, [False, True, True, True]),
                                   (1, 0, [False, False, True, False]),
                                   (1, 1, [False, True, False, False]),
                                   (0, 1, [False] * 4)]:
        name = f"tiny-{length}-{size}"
        with Wire(node) as wire:
            wire.declare(name, **{"x-max-length": length, "x-max-length-bytes": size}, **REFUSES)
        assert [store(node, name, body)[0] for body in ("ab", "c", "", "")] == confirms, name


def test_a_burst_is_not_refused_while_a_consumer_has_room(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("burst", **{"x-max-length": 3}, **REFUSES)
        wire.call(Basic.Qos(prefetch_count=20))
        wire.call(Basic.Consume(queue="burst"))
        assert store(node, "burst", *range(25)) == [True] * 23 + [False] * 2
        assert wire.numbers(20) == list(range(20))
        wire.call(Confirm.Select())
        wire.send(Basic.Ack(1), message("burst", 25))
        assert {type(wire.read()), type(wire.read())} == {Basic.Deliver, Basic.Ack}


def test_a_full_queue_refuses_a_burst_with_few_requests(node: Node) -> None:
    for name, limit in ("x-max-length", 3), ("x-max-length-bytes", 6):
        with Wire(node) as wire:
            wire.declare(f"burst-{name}", **{name: limit}, **REFUSES)
            assert store(node, f"burst-{name}", *range(10, 15)) == [True] * 3 + [False] * 2
            before = node.metric("publishes_total", "frontd-15")
            assert store(node, f"burst-{name}", *range(100, 600)) == [False] * 500
            assert node.metric("publishes_total", "frontd-15") - before < 50
            assert drain(wire, f"burst-{name}") == ["10", "11", "12"]


def test_a_smaller_message_of_a_refused_burst_is_stored(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("gaps", ["aaa"], **{"x-max-length-bytes": 6}, **REFUSES)
        assert wire.ready("gaps") == 1
        confirms = store(node, "gaps", "bbbb", "ccccc", "dddd", "ee", "ff", "ggg", "h", "i", "")
        assert confirms == [False, False, False, True, False, False, True, False, True]
        assert drain(wire, "gaps") == ["aaa", "ee", "h", ""]


def test_the_head_gives_way_at_a_limit_in_bytes(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("spilled")
        wire.declare("log", ["held"], **{"x-max-length-bytes": 6}, **dead_to("spilled"))
        wire.call(Basic.Get(queue="log"))
        store(node, "log", "a", "bb", "cc", "", "ddd", "e", headers={"long": "x" * 99})
        assert wire.ready("log") == 4
        wait_for(lambda: wire.ready("spilled") == 2)
        wire.send(Basic.Nack(1, requeue=True))
        wait_for(lambda: wire.ready("spilled") == 3)
        assert drain(wire, "spilled") == ["a", "bb", "held"]
        assert drain(wire, "log") == ["cc", "", "ddd", "e"]
        store(node, "log", "too long")
        assert wire.ready("log") == 0


def test_bytes_are_counted_for_all_priorities_and_after_a_restart(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            limits = {"x-max-priority": 2, "x-max-length-bytes": 6000, **REFUSES}
            wire.declare("mixed", **limits)
            wire.send(*(message("mixed", "xx", priority=n % 3) for n in range(3000)))
            wait_for(lambda: wire.ready("mixed") == 3000)
            assert wire.call(Basic.Get(queue="mixed", no_ack=True)).properties.priority == 2
            assert store(node, "mixed", "xxx", "x") == [False, True]
            wire.call(Basic.Get(queue="mixed"))
        node.adminctl("down")
        node.up()
        assert store(node, "mixed", "xx", "x") == [False, True]


def test_records_that_an_operator_has_removed_count_no_bytes(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("cut", **{"x-max-length-bytes": 4})
        store(node, "cut", "aa", "bb")
        assert wire.ready("cut") == 2
        node.adminctl("stream", "remove", "cut", "--offsets", "2", "--yes", "cut")
        store(node, "cut", "cc")
        assert drain(wire, "cut") == ["aa", "cc"]


def test_a_refused_publish_or_letter_can_become_a_dead_letter(node: Node) -> None:
    full = {"x-max-length": 1, "x-overflow": "reject-publish-dlx"}
    with Wire(node) as wire:
        wire.declare("refused")
        wire.declare("one", **full, **dead_to("refused"))
        wire.declare("before", **{"x-max-length": 0}, **dead_to("one"))
        wire.declare("nowhere", **full)
        assert store(node, "nowhere", 1, 2) == [True, False]
        assert store(node, "one", 1, 2, 3) == [True, False, False]
        assert store(node, "before", 4) == [True]
        wire.consume("refused")
        got = [wire.read(Basic.Deliver) for _ in range(3)]
        assert [int(each.body) for each in got] == [2, 3, 4]
        deaths = [(each["queue"], each["reason"]) for each in got[2].properties.headers["x-death"]]
        assert deaths == [("one", "maxlen"), ("before", "maxlen")]
        assert drain(wire, "one") == ["1"]


def test_a_queue_shows_limits_and_purges_its_waiting_letters(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("dead", ["first"], **{"x-max-length": 1}, **REFUSES)
            dying = {"x-message-ttl": 0, **dead_to("dead")}
            wire.declare("jobs", range(2), **{"x-max-length": 2}, **REFUSES, **dying)
            wire.declare("other", ["spared"], **dying)
            wait_for(lambda: (letters(node, "jobs"), letters(node, "other")) == (2, 1))
            assert store(node, "jobs", "refused") == [False]
            wire.call(Queue.Purge(queue="jobs"))
            assert letters(node, "jobs") == 0
            assert store(node, "jobs", "later") == [True]
        node.adminctl("down")
        node.up()
        with Wire(node) as wire:
            wire.consume("dead", no_ack=True)
            got = [wire.read(Basic.Deliver).body for _ in range(3)]
            assert sorted(got) == [b"first", b"later", b"spared"]
            wait_for(lambda: json.loads(node.adminctl(*RELAY_INFO))["records"] == 0)
            assert wire.ready("dead") == 0


def test_a_purge_includes_letters_that_the_relay_has_not_tried(_: Node) -> None:
    with Node("--amqp-port", "0") as node, Wire(node) as wire:
        api = Caller(node)
        wire.declare("dead", ["first"], **{"x-max-length": 1}, **REFUSES)
        wire.declare("jobs", range(20000), **{"x-message-ttl": 0}, **dead_to("dead"))
        wait_for(lambda: json.loads(node.adminctl(*RELAY_INFO))["records"] == 20000)
        wait_for(lambda: letters(node, "jobs") != 0)
        shown = api("queues/%2F/jobs")
        assert shown["messages"] == shown["messages_dlx"] > 0
        api("DELETE queues/%2F/jobs?if-empty=true", 400)
        wire.call(Queue.Purge(queue="jobs"))
        wire.call(Queue.Purge(queue="dead"))
        wait_for(lambda: json.loads(node.adminctl(*RELAY_INFO))["records"] == 0)
        assert wire.ready("dead") == 0


def test_a_purge_includes_letters_that_a_new_leader_has_not_heard_of(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("dead", ["first"], **{"x-max-length": 1}, **REFUSES)
            wire.declare("jobs", ["purged"], **{"x-message-ttl": 0}, **dead_to("dead"))
            wait_for(lambda: letters(node, "jobs") == 1)
        node.adminctl("group", "pause", "_amqp.relay", "relay")
        node.adminctl("down")
        node.up()
        with Wire(node) as wire:
            wire.call(Queue.Purge(queue="jobs"))
            assert store(node, "jobs", "later") == [True]
            wire.consume("dead", no_ack=True)
            node.adminctl("group", "resume", "_amqp.relay", "relay")
            wait_for(lambda: json.loads(node.adminctl(*RELAY_INFO))["records"] == 0)
            assert [wire.read(Basic.Deliver).body for _ in range(2)] == [b"first", b"later"]
            assert wire.ready("dead") == 0


def test_waiting_letters_do_not_keep_themselves_out_of_their_own_queue(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("loop", ["again"], **{"x-max-length": 1}, **REFUSES, **dead_to("loop"))
        wire.call(Basic.Get(queue="loop"))
        assert store(node, "loop", "next") == [True]
        wire.send(Basic.Nack(1, requeue=False))
        wait_for(lambda: letters(node, "loop") == 1)
        wire.consume("loop", no_ack=True)
        assert [wire.read(Basic.Deliver).body for _ in range(2)] == [b"next", b"again"]


def test_a_new_queue_does_not_purge_the_letters_of_a_deleted_one_of_its_name(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("target", ["first"], **{"x-max-length": 1}, **REFUSES)
        wire.declare("reborn", ["kept"], **{"x-message-ttl": 0}, **dead_to("target"))
        wait_for(lambda: letters(node, "reborn") == 1)
        wire.call(Queue.Delete(queue="reborn"))
        wire.declare("reborn", ["purged"], **{"x-message-ttl": 0}, **dead_to("target"))
        wait_for(lambda: letters(node, "reborn") != 0)
        wire.call(Queue.Purge(queue="reborn"))
        wire.consume("target", no_ack=True)
        assert [wire.read(Basic.Deliver).body for _ in range(2)] == [b"first", b"kept"]


def test_without_a_delivery_limit_a_requeued_message_goes_to_the_back(node: Node) -> None:
    endless: dict[str, Any] = {"x-queue-type": "quorum", "x-delivery-limit": -1}
    with Wire(node) as wire:
        wire.declare("endless", range(1, 6), **endless)
        for _ in range(3):
            wire.call(Basic.Get(queue="endless"))
        for ready, tag in enumerate((2, 1), start=3):
            wire.send(Basic.Nack(tag, requeue=True))
            wait_for(lambda: wire.ready("endless") == ready)  # noqa: B023
        store(node, "endless", 6)
        wire.call(Channel.Close(200, "", 0, 0))  # what it still holds keeps its place
    with Wire(node) as wire:
        wire.consume("endless")
        assert wire.numbers(6) == [3, 4, 5, 2, 1, 6]


def test_a_quorum_queue_gives_two_high_messages_for_each_older_normal_one(node: Node) -> None:
    priorities = [0, 4, None, 5, 255, 9, 9, 9, 9, 1, 9]
    order = [3, 4, 0, 5, 6, 1, 7, 8, 2, 10, 9]
    with Wire(node) as wire:
        for name in "got", "consumed", "capped":
            limit = {"x-max-length": 11} if name == "capped" else {}
            wire.declare(name, **{"x-queue-type": "quorum"}, **limit)
            wire.send(*(message(name, n, priority=each) for n, each in enumerate(priorities)))
            wait_for(lambda: wire.ready(name) == len(order))  # noqa: B023
        assert drain(wire, "got") == list(map(str, order))
        store(node, "capped", 11, 12, 13)
        assert drain(wire, "capped") == list(map(str, order[3:] + [11, 12, 13]))
        wire.consume("consumed")
        assert wire.numbers(len(order)) == order


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
