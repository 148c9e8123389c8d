"""A gateway slows a crowd down, and turns nobody away."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import chain

from amqp_wire import Wire, message, method, raw
from gateway_node import Node, main, wait_for
from nats_link import Link
from pika.frame import Header  # type: ignore[import]
from pika.spec import Basic, BasicProperties, Channel, Confirm, Connection, Tx  # type: ignore[import]

MIB = 1 << 20
PIECE = 1 << 16
CROWD = 8


def small_node(*options: str, **env: str) -> Node:
    return Node(*options, env={"RAILGUN_FRONTD_LIMITS_INBOUND_TOTAL": "1M", **env})


def inbound_bytes(node: Node) -> int:
    return node.metric("inbound_bytes", "frontd-15")


def all_at_once(work: Callable[[], None]) -> None:
    with ThreadPoolExecutor(CROWD) as pool:
        for future in [pool.submit(work) for _ in range(CROWD)]:
            future.result()


def frames(queue: str, size: int, channel: int = 1) -> list[bytes]:
    start = method(Basic.Publish(routing_key=queue), channel)
    header = Header(channel, size, BasicProperties()).marshal()
    return [start, header] + [raw(3, bytes(PIECE), channel)] * (size // PIECE)


def interleaved(queue: str, size: int, channels: int) -> list[bytes]:
    each = (frames(queue, size, 1 + n) for n in range(channels))
    return list(chain.from_iterable(zip(*each, strict=True)))


def test_large_bodies_take_turns_also_if_they_are_interleaved_or_in_transactions(_: Node) -> None:
    def publish() -> None:
        with Wire(node) as wire:
            wire.call(Channel.Open(), 2)
            wire.send(message("files", bytes(2 * MIB)), *interleaved("files", MIB // 2, 2))
            wire.send(Tx.Select())
            wire.read(Tx.SelectOk, skipped=(Connection.Blocked, Connection.Unblocked))
            wire.send(*[message("files", bytes(50_000))] * 20, Tx.Commit())
            wire.read(Tx.CommitOk, skipped=(Connection.Blocked, Connection.Unblocked))

    with small_node("--amqp-port", "0", RAILGUN_FRONTD_TIMEOUTS_FRAME="1m") as node:
        with Wire(node) as other:
            other.declare("files")
            all_at_once(publish)
            wait_for(lambda: other.ready("files") == CROWD * 23)
        wait_for(lambda: inbound_bytes(node) == 0)


def test_a_stalled_sender_gives_way_to_one_that_waits_beyond_its_heartbeats(_: Node) -> None:
    with small_node("--amqp-port", "0", RAILGUN_FRONTD_TIMEOUTS_FRAME="4s") as node:
        with Wire(node) as stalled, Wire(node) as small:
            small.declare("files")
            stalled.send(*frames("files", 2 * MIB)[:-1])
            wait_for(lambda: inbound_bytes(node) > 2 * MIB - PIECE)
            with Wire(node, heartbeat=1) as waiting:
                waiting.call(Confirm.Select())
                sending = ThreadPoolExecutor().submit(waiting.send, *frames("files", MIB))
                small.declare("notes", ["passes"])
                assert small.ready("notes") == 1
                assert waiting.confirms(1) == [True] and sending.result() is None
            assert stalled.file.read() == b"" and small.ready("files") == 1
        assert "has stalled" in node.log()


def test_the_interleaved_bodies_of_one_connection_have_a_limit(_: Node) -> None:
    with small_node("--amqp-port", "0") as node, Wire(node) as wire:
        wire.send(*interleaved("nowhere", 11 * MIB, 3))
        close = wire.read(Connection.Close)
        assert close.reply_code == 506 and "limits.inbound_total" in close.reply_text


def test_large_messages_of_nats_take_turns(_: Node) -> None:
    def publish() -> None:
        link = Link(node.address("nats"))
        assert link.ask(*[f"PUB files {MIB}", "x" * MIB] * 2) == []

    with small_node("--nats-port", "0", RAILGUN_FRONTD_TIMEOUTS_FRAME="1m") as node:
        all_at_once(publish)


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
