"""AMQP's dead letters and delayed messages, and the end of auto-delete exchanges."""

import random
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import pika  # type: ignore[import]
from gateway_node import PATIENCE, SEED, Node, main, wait_for

OPTIONS = "--amqp-port", "0"


@contextmanager
def channel_of(node: Node, login: str = "guest:guest") -> Iterator[Any]:
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(login))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def declare(channel: Any, queue: str, to: str = "", **arguments: object) -> None:
    """`to` is the queue for its dead letters."""
    if to:
        arguments |= {"dead_letter_exchange": "", "dead_letter_routing_key": to}
    named = {"x-" + name.replace("_", "-"): value for name, value in arguments.items()}
    channel.queue_declare(queue, durable=True, arguments=named)


def send(channel: Any, key: str, body: bytes = b"", exchange: str = "", **more: object) -> None:
    channel.basic_publish(exchange, key, body, pika.BasicProperties(**more))


def take(channel: Any, queue: str, count: int = 1, rejects: bool = False) -> list[Any]:
    """Return the method, the properties and the body of each."""
    got: list[Any] = []
    for each in channel.consume(queue, inactivity_timeout=PATIENCE):
        if each[0] is None:
            raise TimeoutError(f"{queue} has given {len(got)} of {count}")
        got.append(each)
        if len(got) == count:
            channel.cancel()
        if not rejects:
            channel.basic_ack(each[0].delivery_tag)
        if len(got) == count:
            break
    if rejects:
        channel.basic_nack(got[-1][0].delivery_tag, multiple=True, requeue=False)
    return got


def bodies(channel: Any, queue: str, count: int = 1) -> list[bytes]:
    return [body for _, _, body in take(channel, queue, count)]


def deaths(properties: Any) -> list[str]:
    return ["{queue} {reason} {count:d}".format(**each) for each in properties.headers["x-death"]]


def ready(channel: Any, queue: str) -> int:
    return int(channel.queue_declare(queue, passive=True).method.message_count)


def metric(node: Node, name: str) -> int:
    return node.metric(f"amqp_{name}", "frontd-15")


def declare_delayer(channel: Any, name: str) -> None:
    channel.exchange_declare(name, "x-delayed-message", arguments={"x-delayed-type": "direct"})
    declare(channel, name)
    channel.queue_bind(name, name, name)


def test_retries_are_counted_until_a_client_publishes_again(node: Node) -> None:
    with channel_of(node) as channel:
        declare(channel, "jobs", to="pause")
        declare(channel, "pause", to="jobs", message_ttl=10)
        send(channel, "jobs", expiration="600000", headers={"rg-dlq-note": "own", "list": [None]})
        for _ in range(2):
            take(channel, "jobs", rejects=True)
        [(method, got, _)] = take(channel, "jobs")
        assert deaths(got) == ["pause expired 2", "jobs rejected 2"], got
        assert got.headers["x-death"][1]["original-expiration"] == "600000"
        assert got.expiration is None and not method.redelivered
        own = {name: value for name, value in got.headers.items() if "death" not in name}
        assert own == {"rg-dlq-note": "own", "list": [None]}, own
        send(channel, "pause", headers=got.headers)
        assert deaths(take(channel, "jobs")[0][1]) == ["pause expired 1"]


def test_a_delivery_limit_is_a_reason_of_its_own(node: Node) -> None:
    with channel_of(node) as channel:
        declare(channel, "spent")
        declare(channel, "limited", to="spent", queue_type="quorum", delivery_limit=0)
        send(channel, "limited")
        channel.basic_reject(channel.basic_get("limited")[0].delivery_tag, requeue=True)
        assert deaths(take(channel, "spent")[0][1]) == ["limited delivery_limit 1"]


def test_more_letters_than_the_relay_holds_keep_their_order(node: Node) -> None:
    lines = [str(number) for number in range(3000)]
    with channel_of(node) as channel:
        declare(channel, "spilled")
        declare(channel, "short", to="spilled", max_length=1)
        node.adminctl("pub", "short", stdin="\n".join([*lines, "stays"]))
        got = take(channel, "spilled", len(lines))
        assert [body.decode() for _, _, body in got] == lines
        assert deaths(got[0][1]) == ["short maxlen 1"]


def test_a_letter_keeps_all_its_keys_unless_the_queue_names_one(node: Node) -> None:
    with channel_of(node) as channel:
        for name in "cc", "bcc", "named":
            declare(channel, f"got-{name}")
            channel.queue_bind(f"got-{name}", "amq.direct", name)
        dying: dict[str, Any] = {"dead_letter_exchange": "amq.direct", "message_ttl": 1}
        declare(channel, "keeps", **dying)
        declare(channel, "renames", dead_letter_routing_key="named", **dying)
        send(channel, "renames", b"renamed", headers={"CC": ["cc"], "BCC": ["bcc"]})
        assert bodies(channel, "got-named") == [b"renamed"]
        send(channel, "keeps", b"kept", headers={"CC": ["cc"], "BCC": ["bcc"]})
        for queue in "got-cc", "got-bcc":
            [(_, got, body)] = take(channel, queue)
            assert body == b"kept" and "BCC" not in got.headers, (body, got)
            assert got.headers["x-death"][0]["routing-keys"] == ["keeps", "cc"]


def test_letters_in_a_cycle_or_without_a_route_are_dropped_and_counted(node: Node) -> None:
    before = metric(node, "relay_dropped_total")
    with channel_of(node) as channel:
        declare(channel, "ping ü", to="pong", message_ttl=1)
        declare(channel, "pong", to="ping ü", message_ttl=1)
        declare(channel, "astray", dead_letter_exchange="missing", message_ttl=1)
        send(channel, "ping ü")
        send(channel, "astray")
        wait_for(lambda: metric(node, "relay_dropped_total") == before + 2)
        assert ready(channel, "ping ü") == ready(channel, "pong") == 0


def test_full_and_frozen_targets_get_their_letters_later_and_others_once(node: Node) -> None:
    sent = [b"%d" % number for number in range(4)]
    with channel_of(node) as channel:
        declare(channel, "source", dead_letter_exchange="amq.fanout", message_ttl=1)
        declare(channel, "full", max_length=2, overflow="reject-publish")
        declare(channel, "healthy")
        node.adminctl("stream", "ensure", "frozen")  # a queue would freeze the relay, too
        for name in "full", "frozen", "healthy":
            channel.queue_bind(name, "amq.fanout")
        node.adminctl("stream", "freeze", "frozen")
        for body in sent:
            send(channel, "source", body)
        assert bodies(channel, "healthy", len(sent)) == sent
        wait_for(lambda: metric(node, "relay_waiting") == len(sent))
        node.adminctl("stream", "freeze", "frozen", "--undo")
        assert sorted(bodies(channel, "full", len(sent))) == sent
        wait_for(lambda: metric(node, "relay_waiting") == 0)
        assert sorted(node.adminctl("read", "frozen").encode().split()) == sent
        assert ready(channel, "full") == ready(channel, "healthy") == 0


def test_a_target_that_stays_full_gets_few_attempts_and_later_all_letters(_: Node) -> None:
    def await_retries(count: int) -> None:
        end = node.metric("group_redelivered_records_total") + count
        wait_for(lambda: node.metric("group_redelivered_records_total") >= end)

    large = [b"%7000d" % number for number in range(300)]
    small = bytes(2000)
    with Node(*OPTIONS) as node, channel_of(node) as channel:
        declare(channel, "full", max_length_bytes=10_000, overflow="reject-publish")
        declare(channel, "free")
        for target in "full", "free":
            declare(channel, f"to-{target}", to=target, message_ttl=1)
        for size in 5000, 4000:
            send(channel, "full", bytes(size))
        for body in *large, small:
            send(channel, "to-full", body)
        await_retries(4 * len(large))  # the pauses have begun
        before = node.metric("publish_refused_total")
        await_retries(len(large))
        attempts = node.metric("publish_refused_total") - before
        assert attempts < len(large) / 5, attempts

        send(channel, "to-free", b"other")
        assert bodies(channel, "free") == [b"other"]
        channel.basic_get("full", auto_ack=True)  # only the small letter fits now
        wait_for(lambda: ready(channel, "full") == 2)
        got = sorted(bodies(channel, "full", len(large) + 2))
        assert got == sorted([bytes(4000), small, *large])


def test_a_letter_outlives_its_queue_and_a_freeze(node: Node) -> None:
    with channel_of(node) as channel:
        declare(channel, "heir", max_length=1, overflow="reject-publish")
        declare(channel, "brief", to="heir", message_ttl=1)
        send(channel, "heir", b"first")
        send(channel, "brief", b"second")
        wait_for(lambda: metric(node, "relay_waiting") == 1)
        channel.queue_delete("brief")
        node.adminctl("stream", "freeze", "heir")
        node.adminctl("stream", "freeze", "heir", "--undo")
        assert bodies(channel, "heir", 2) == [b"first", b"second"]


def test_a_delayed_message_waits_for_its_own_time(node: Node) -> None:
    with channel_of(node) as channel:
        declare_delayer(channel, "later")
        for delay in 3_600_000, 20:
            send(channel, "later", exchange="later", headers={"x-delay": delay, "a": "b"})
        [(method, got, _)] = take(channel, "later")
        assert (method.exchange, method.routing_key) == ("later", "later")
        assert got.headers == {"x-delay": -20, "a": "b"} and ready(channel, "later") == 0


def test_a_native_publisher_cannot_steer_its_dead_letter(node: Node) -> None:
    forged = "rg-delayed-at=amq.direct", 'rg-dlq-note=queue=q exchange="" key=elsewhere'
    with channel_of(node) as channel:
        declare(channel, "right")
        declare(channel, "native", to="right", message_ttl=1)
        node.adminctl("pub", "native", "text", *(f"--header={each}" for each in forged))
        assert deaths(take(channel, "right")[0][1]) == ["native expired 1"]


def test_the_largest_body_passes_as_a_dead_letter_and_a_timer(node: Node) -> None:
    body = random.Random(SEED).randbytes(16 << 20)
    with channel_of(node) as channel:
        declare_delayer(channel, "large")
        route = {"dead_letter_exchange": "large", "dead_letter_routing_key": "large"}
        declare(channel, "large-first", message_ttl=1, **route)
        headers = {f"h{number}": "x" * 1000 for number in range(100)}
        send(channel, "large-first", body, headers=headers | {"x-delay": 1})
        [(_, got, same)] = take(channel, "large")
        assert same == body and got.headers["x-delay"] == -1
        assert headers.items() <= got.headers.items()


def test_an_auto_delete_exchange_ends_after_its_last_queue(node: Node) -> None:
    with channel_of(node) as channel:
        for name in "unused", "shared", "passing":
            channel.exchange_declare(name, auto_delete=True)
        for queue, exchange in ("stays", "shared"), ("goes", "shared"), ("goes", "passing"):
            declare(channel, queue)
            channel.queue_bind(queue, exchange)
    node.adminctl("stream", "delete", "goes", "--yes", "goes")
    wait_for(lambda: "passing" not in node.adminctl("exchange", "ls"))
    assert {"unused", "shared"} <= set(node.adminctl("exchange", "ls").split())


def test_the_relay_needs_no_login_or_connection_and_delays_no_stop(_: Node) -> None:
    env = {"LISTEN_LOCAL": "none", "TIMEOUTS_DRAIN_GRACE": "60s", "LIMITS_CONNECTIONS": "2"}
    with Node(*OPTIONS, env={f"RAILGUN_FRONTD_{name}": env[name] for name in env}) as node:
        added = node.adminctl("-N", "shop", "user", "add", "app", "--role", "admin,consume,write")
        login = "app:" + re.findall(r"rgt1[\w.-]+", added)[0]
        node.adminctl("quota", "set", "shop", "--connections", "2")
        with channel_of(node, login) as channel, channel_of(node, login):
            declare(channel, "b", max_length=1, overflow="reject-publish")
            declare(channel, "a", to="b", message_ttl=1)
            send(channel, "a", b"1")
            send(channel, "a", b"2")
            wait_for(lambda: metric(node, "relay_waiting") == 1 == metric(node, "relayed_total"))
        node.adminctl("down")
        assert "drain took too long" not in node.log()
        node.up()
        with channel_of(node, login) as channel:
            assert bodies(channel, "b", 2) == [b"1", b"2"]


def test_a_relay_in_use_can_be_deleted_only_when_frozen(_: Node) -> None:
    relay = "_amqp.relay"
    stream = "stream", "delete", relay, "--yes", relay
    group = "group", "delete", relay, "relay", "--yes", "relay"
    with Node(*OPTIONS) as node, channel_of(node) as channel:
        declare_delayer(channel, "later")
        channel.queue_delete("later")
        former = re.findall(r"[-0-9a-f]{36}", node.adminctl(*stream))[0]
        declare(channel, "failed")
        declare(channel, "jobs", "failed", message_ttl=1)
        for words in stream, (*stream, "--now"), group:
            done = subprocess.run(node.command(*words), capture_output=True, text=True, check=False)
            assert done.returncode != 0 and "need it" in done.stderr, done
        node.adminctl(*stream, "--now", "--id", former)
        send(channel, "jobs", b"pear")
        assert bodies(channel, "failed") == [b"pear"]
        node.adminctl("stream", "freeze", relay)
        node.adminctl(*stream)


def test_declaring_a_delaying_exchange_again_brings_back_a_deleted_relay(_: Node) -> None:
    with Node(*OPTIONS) as node, channel_of(node) as channel:
        declare_delayer(channel, "later")
        channel.queue_delete("later")
        node.adminctl("stream", "delete", "_amqp.relay", "--yes", "_amqp.relay")
        declare_delayer(channel, "later")
        send(channel, "later", b"plum", "later", headers={"x-delay": 1})
        assert bodies(channel, "later") == [b"plum"]


def test_declaring_a_queue_again_brings_back_a_deleted_relay(_: Node) -> None:
    with Node(*OPTIONS) as node, channel_of(node) as channel:
        declare(channel, "failed")
        declare(channel, "jobs", "failed", message_ttl=1)
        node.adminctl("stream", "freeze", "_amqp.relay")
        node.adminctl("stream", "delete", "_amqp.relay", "--yes", "_amqp.relay")
        send(channel, "jobs", b"plum")
        declare(channel, "jobs", "failed", message_ttl=1)
        assert bodies(channel, "failed") == [b"plum"]


def test_an_at_least_once_letter_waits_for_a_route_while_its_queue_exists(_: Node) -> None:
    def dropped() -> float:
        return node.metric("amqp_relay_dropped_total", "frontd-15")

    with Node(*OPTIONS) as node, channel_of(node) as channel:
        quorum = {"queue_type": "quorum", "overflow": "reject-publish", "message_ttl": 0}
        for queue in "kept", "deleted":
            declare(channel, queue, "failed", dead_letter_strategy="at-least-once", **quorum)
        declare(channel, "careless", "failed", **quorum)
        for queue in "kept", "deleted":
            send(channel, queue, queue.encode())
        wait_for(lambda: "error=NO_ROUTE" in node.log())
        send(channel, "careless", b"careless")
        channel.queue_delete("deleted")
        wait_for(lambda: dropped() == 2)
        declare(channel, "failed")
        assert bodies(channel, "failed") == [b"kept"]


def test_a_full_table_of_timers_nacks(_: Node) -> None:
    delay = {"x-delay": 3_600_000}
    with Node(*OPTIONS, env={"RAILGUN_LOGD_MEMORY_KEYS": "1M"}) as node:
        with channel_of(node) as channel:
            declare_delayer(channel, "later")
            with channel.connection.channel() as hasty:
                for _turn in range(10_000):  # each takes 80 bytes; more would wait for room
                    send(hasty, "later", b"", "later", headers=delay)
            with suppress(pika.exceptions.NackError):
                for _turn in range(4_000):
                    send(channel, "later", b"", "later", headers=delay)
                raise AssertionError("all were confirmed")


if __name__ == "__main__":
    main(globals(), *OPTIONS)
