"""AMQP's connections, channels, publishes and consumers."""
# mypy: allow-untyped-defs, no-check-untyped-defs

import random
import re
import socket
import struct
import sys
from pathlib import Path

from amqp_wire import Wire, message, method, raw
from gateway_node import PATIENCE, SEED, main, run, wait_for
from pika import frame  # type: ignore[import]
from pika.spec import Basic, Channel, Confirm, Connection, Queue, Tx  # type: ignore[import]

REPLIES = "amq.rabbitmq.reply-to"


def test_the_examples_of_the_manual_run(node):
    page = (Path(__file__).parents[2] / "docs/use/amqp.md").read_text()
    code = "".join(re.findall(r"```python\n(.*?)```", page, re.S))
    node.adminctl("stream", "ensure", "history")
    code = code.replace("127.0.0.1:5672", node.address("amqp"))
    assert run(sys.executable, "-c", code) == "resize 7.png\n"
    assert node.adminctl("read", "history", "-f", "%k %p") == "order.paid order 7"
    assert "order 7" in node.adminctl("consume", "invoices", "-g", "queue", "-n", "1")


def nested(depth):
    table = b""
    for _ in range(depth - 1):
        table = b"\1aF" + struct.pack(">I", len(table)) + table
    header = struct.pack(">HHQHI", 60, 0, 0, 1 << 13, len(table)) + table
    return method(Basic.Publish(routing_key="limits")) + raw(2, header)


def test_input_beyond_a_limit_closes_only_its_connection(node):
    start = method(Basic.Publish(routing_key="limits"))
    faults = [
        (501, struct.pack(">BHI", 1, 1, 2**32 - 1)),
        (501, nested(65)),
        (501, raw(1, struct.pack(">HH", 50, 10))),
        (501, method(Tx.Select())[:-1] + b"x"),
        (501, start + raw(2, struct.pack(">HHQH", 60, 0, 1, 0)) + raw(3, b"ab")),
        (503, raw(1, struct.pack(">HH", 99, 10))),
        (504, method(Channel.Open())),
        (504, method(Tx.Select(), 2)),
        (505, raw(3, b"a")),
        (505, start + start),
        (530, method(Channel.Open(), 2048)),
        (540, method(Channel.Flow(False))),
    ]
    with Wire(node) as other:
        other.declare("limits")
        for code, frames in faults:
            with Wire(node) as wire:
                wire.send(nested(64), frames)
                assert wire.read(Connection.Close).reply_code == code, frames[:40]
        wait_for(lambda: other.ready("limits") == len(faults))


def test_another_version_gets_our_protocol_header(node):
    host, _, port = node.address("amqp").rpartition(":")
    with socket.create_connection((host, int(port)), PATIENCE) as peer:
        peer.sendall(b"AMQP\3\1\0\0")
        assert peer.makefile("rb").read() == b"AMQP\0\0\x09\x01"


def test_the_largest_body_passes_a_queue_and_returns_as_a_reply(node):
    body = random.Random(SEED).randbytes(16 << 20)
    with Wire(node) as wire:
        wire.declare("large")
        wire.consume(REPLIES, no_ack=True)
        wire.send(message("large", body, reply_to=REPLIES), message("large", "small"))
        got = wire.call(Basic.Get(queue="large", no_ack=True))
        assert got.body == body and got.message_count == 1
        wire.send(message(got.properties.reply_to, body))
        assert wire.read(Basic.Deliver).body == body
        wire.send(message("large", body + b"!"))
        assert wire.read(Channel.Close).reply_code == 406
        wire.send(Channel.CloseOk())
        wire.call(Channel.Open())
        assert wire.ready("large") == 1


def test_commands_without_answers_take_effect_in_order(node):
    with Wire(node) as wire:
        wire.send(
            Queue.Declare(queue="hasty", nowait=True),
            message("hasty", 0, "amq.direct"),
            Queue.Bind(queue="hasty", exchange="amq.direct", routing_key="hasty", nowait=True),
            message("hasty", 1, "amq.direct"),
            message("hasty", 2),
        )
        wire.consume("hasty")
        assert wire.numbers(2) == [1, 2]


def test_a_full_queue_nacks_exactly_what_does_not_fit(node):
    with Wire(node) as wire:
        wire.declare("full", **{"x-max-length": 7, "x-overflow": "reject-publish"})
        wire.declare("free")
        wire.call(Confirm.Select())
        wire.send(*(message(queue, n) for n in range(20) for queue in ("full", "free")))
        assert wire.confirms(40) == [each for n in range(20) for each in (n < 7, True)]
        wire.consume("full")
        assert wire.numbers(7) == list(range(7))


def test_a_global_prefetch_is_shared_fairly_and_can_rise(node):
    with Wire(node, product="py-amqp") as wire, Wire(node) as other:
        wire.declare("low", range(100))
        wire.declare("high", range(100, 200))
        wire.declare("idle")
        wire.call(Basic.Qos(prefetch_count=1))
        for queue in "idle", "low", "high":
            wire.consume(queue)
        got = []
        for tag in range(1, 41):
            delivery = wire.read(Basic.Deliver)
            assert not delivery.redelivered
            got.append(int(delivery.body))
            wire.send(Basic.Ack(tag))
        low, high = [n for n in got if n < 100], [n - 100 for n in got if n >= 100]
        assert min(len(low), len(high)) >= 18, got
        assert low == list(range(len(low))) and high == list(range(len(high)))
        wire.numbers(1)
        wire.call(Basic.Qos(prefetch_count=4))
        wire.numbers(3)
        wait_for(lambda: other.ready("low") + other.ready("high") == 200 - 44)
        wire.call(Channel.Close(200, "", 0, 0))
        assert other.ready("low") + other.ready("high") == 200 - 40


def test_no_ack_loses_only_what_the_socket_has_taken(node):
    with Wire(node) as other:
        other.declare("unread", [b"x" * 100000] * 300)
        with Wire(node) as wire:
            wire.consume("unread", no_ack=True)
            wire.read(Basic.Deliver)
            wait_for(lambda: other.ready("unread") <= 260)
        wait_for(lambda: node.metric("amqp_connections", "frontd-15") == 1)
        assert 150 < other.ready("unread") < 300


def test_a_rollback_keeps_tags_and_a_commit_settles_them(node):
    with Wire(node) as wire:
        wire.declare("input", range(4))
        wire.declare("output")
        wire.call(Tx.Select())
        wire.consume("input")
        wire.numbers(4)
        for end in Tx.Rollback, Tx.Commit:
            wire.send(Basic.Ack(4), Basic.Ack(2, multiple=True), message("output", 1))
            wire.call(end())
        wire.send(Basic.Ack(3), message("output", 2), Basic.Ack(4))
        assert wire.read(Channel.Close).reply_text.endswith("unknown delivery tag 4")
    with Wire(node) as wire:
        assert (wire.ready("input"), wire.ready("output")) == (1, 1)


def test_a_deleted_queue_cancels_its_consumer_whose_tags_stay_valid(node):
    with Wire(node) as wire, Wire(node) as other:
        wire.declare("doomed", [1])
        wire.consume("doomed")
        wire.numbers(1)
        other.call(Queue.Delete(queue="doomed"))
        assert wire.read(Basic.Cancel).consumer_tag == "doomed"
        wire.send(Basic.Ack(1))
        wire.declare("doomed", [2])
        wire.consume("doomed")
        assert wire.numbers(1) == [2]


def test_the_next_single_active_consumer_begins_with_what_the_last_one_held(node):
    with Wire(node) as standby:
        with Wire(node) as active:
            active.declare("single", range(3), **{"x-single-active-consumer": True})
            active.call(Basic.Qos(prefetch_count=1))
            active.consume("single")
            active.numbers(1)
            standby.call(Basic.Consume(queue="single"))
        assert standby.numbers(3) == [0, 1, 2]


def test_a_silent_or_stuck_consumer_loses_its_message(node):
    with Wire(node, heartbeat=1) as silent, Wire(node) as stuck:
        stuck.declare("silent", [1])
        silent.call(Basic.Get(queue="silent"))
        assert isinstance(silent.frame(), frame.Heartbeat)
        stuck.consume("silent")
        assert stuck.read(Basic.Deliver).redelivered
        stuck.send(Basic.Ack(1))
        stuck.declare("stuck", [1], **{"x-consumer-timeout": 100})
        stuck.call(Basic.Get(queue="stuck"))
        assert "timed out" in stuck.read(Channel.Close).reply_text
    with Wire(node) as wire:
        assert (wire.ready("silent"), wire.ready("stuck")) == (0, 1)


def test_a_reply_has_no_bcc(node):
    with Wire(node) as wire:
        wire.declare("asked")
        wire.consume(REPLIES, no_ack=True)
        wire.send(message("asked", "", reply_to=REPLIES))
        address = wire.call(Basic.Get(queue="asked", no_ack=True)).properties.reply_to
        wire.send(message(address, "", headers={"BCC": ["hidden"], "shown": 1}))
        assert wire.read(Basic.Deliver).properties.headers == {"shown": 1}


def test_a_requester_that_does_not_read_keeps_its_replies_and_stops_no_server(node):
    with Wire(node) as busy, Wire(node) as server:
        busy.declare("served")
        busy.consume(REPLIES, no_ack=True)
        busy.send(message("served", "", reply_to=REPLIES))
        busy.ready("served")
        address = server.call(Basic.Get(queue="served", no_ack=True)).properties.reply_to
        server.send(*(message(address, bytes([n]) * (1 << 20)) for n in range(40)))
        server.ready("served")
        assert [busy.read(Basic.Deliver).body[0] for _ in range(40)] == list(range(40))


def test_a_consumer_of_a_quorum_queue_can_have_its_own_timeout(node):
    with Wire(node) as wire:
        wire.call(Queue.Declare(queue="timed", durable=True, arguments={"x-queue-type": "quorum"}))
        wire.send(message("timed", ""))
        wire.consume("timed", arguments={"x-consumer-timeout": 1})
        wire.read(Basic.Deliver)
        assert "Timeout value used: 1 ms" in wire.read(Channel.Close).reply_text


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
