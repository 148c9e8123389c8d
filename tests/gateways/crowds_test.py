"""A gateway slows a crowd down, and turns nobody away."""

import os
import select
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import chain, pairwise
from threading import Semaphore

from amqp_wire import Wire, message, method, raw
from gateway_cluster import enter_network
from gateway_node import PATIENCE, Node, Skipped, main, run, wait_for
from kafka_settings_test import create
from kafka_wire_test import Client, batch
from nats_link import Link
from pika import BasicProperties  # type: ignore[import]
from pika.frame import Header  # type: ignore[import]
from pika.spec import Basic, Channel, Confirm, Connection, Tx  # type: ignore[import]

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


def test_blocked_publishes_hold_up_no_others_and_a_blocked_commit_has_not_stalled(_: Node) -> None:
    def publish() -> None:
        with Wire(node) as wire:
            wire.call(Confirm.Select())
            sending = ThreadPoolExecutor().submit(wire.send, message("frozen", bytes(2 * MIB)))
            wire.read(Connection.Blocked)  # it has waited longer than timeouts.frame
            waited.release()
            assert wire.confirms(1) == [True] and sending.result() is None

    waited = Semaphore(0)
    env = {"RAILGUN_FRONTD_TIMEOUTS_FRAME": "3s", "RAILGUN_FRONTD_LIMITS_PUBLISH_WINDOW": "4M"}
    with small_node("--amqp-port", "0", **env) as node, ThreadPoolExecutor() as pool:
        with Wire(node) as committer, Wire(node) as other:
            other.declare("files")
            other.declare("frozen")
            node.adminctl("stream", "freeze", "frozen")
            committer.call(Tx.Select())
            committer.send(*[message("frozen", bytes(50_000))] * 100, Tx.Commit())
            committer.read(Connection.Blocked)
            crowd = pool.submit(all_at_once, publish)
            assert all(waited.acquire(timeout=PATIENCE) for _ in range(CROWD))
            assert inbound_bytes(node) < 7 * MIB  # the crowd waits unread
            other.call(Confirm.Select())
            other.send(*[message("files", bytes(2 * MIB))] * 2)
            assert other.confirms(2) == [True, True]
            node.adminctl("stream", "freeze", "frozen", "--undo")
            committer.read(Tx.CommitOk, skipped=Connection.Unblocked)
            crowd.result()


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


def test_large_requests_of_kafka_take_turns(_: Node) -> None:
    def produce() -> None:
        assert Client(node).produce("files", records)[0] == 0

    records = batch(bytes(2 * MIB))
    with small_node("--kafka-port", "0", RAILGUN_FRONTD_TIMEOUTS_FRAME="1m") as node:
        create(node, "files", 1, {"max.message.bytes": str(3 * MIB)})
        all_at_once(produce)


def test_logins_from_one_address_wait_for_their_turn(_: Node) -> None:
    def connect(source: str) -> socket.socket:
        port = int(node.address("amqp").rpartition(":")[2])
        client = socket.create_connection(("127.0.0.1", port), PATIENCE, (source, 0))
        client.sendall(b"AMQP\0\0\x09\x01")
        return stack.enter_context(client)

    def is_greeted(client: socket.socket) -> bool:
        with suppress(ConnectionResetError):
            return client.recv(1) == b"\1"
        return False

    def log_in(client: socket.socket) -> None:
        client.sendall(method(Connection.StartOk({}, "PLAIN", "\0guest\0guest"), 0))

    if "GATEWAY_NETWORK" not in os.environ:
        raise Skipped("no network namespaces")
    proxy, other = "10.9.0.1", "10.9.0.2"
    for address in proxy, other:
        run("ip", "address", "add", address, "dev", "lo")
    env = {"RAILGUN_FRONTD_INSECURE_LISTEN": "true", "RAILGUN_FRONTD_LIMITS_CONNECTIONS": "8"}
    env["RAILGUN_FRONTD_LIMITS_CONNECTIONS_PER_ADDRESS"] = "1"
    with Node("--amqp-port", "0", env=env) as node, ExitStack() as stack:
        first, *waiting, surplus = [connect(proxy) for _ in range(1 + 8 + 1)]
        assert is_greeted(first) and not is_greeted(surplus)
        near, behind = connect(other), connect(other)
        assert is_greeted(near) and not is_greeted(waiting.pop())  # the longest line gives way
        log_in(near)
        assert is_greeted(behind) and select.select(waiting, [], [], 0)[0] == []
        waiting[-1].sendall(bytes(20_000))
        assert not is_greeted(waiting.pop())
        for client, following in pairwise([first, *waiting[:4]]):
            log_in(client)
            assert is_greeted(following)


if __name__ == "__main__":
    if enter_network():
        run("ip", "link", "set", "lo", "up")
    main(globals(), "--amqp-port", "0")
