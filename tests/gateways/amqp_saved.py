"""amqp_saved: a vhost that uses all kinds of routing, and the check that it works elsewhere."""

from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from typing import Any

import pika  # type: ignore[import]
from gateway_node import wait_for
from mirror_sites import Site

OPTIONS = "--listen", "127.0.0.1", "--amqp-port", "0"
RELAY = "_amqp.relay"
DAY_MS = 86_400_000
LARGE = Random(1).randbytes(2**12) * 2**12  # the greatest size
HEADERS = {"retries": 3, "chain": [None, "next"]}
ODD = 'odd "name"\t\\ä'
EXCHANGES = {
    "orders": ("topic", {"alternate-exchange": "dead"}),
    "inner": ("fanout", {}),
    "dead": ("fanout", {}),
    "later": ("x-delayed-message", {"x-delayed-type": "fanout"}),
    ODD: ("headers", {}),
}
QUEUES = {
    "failed": {"x-queue-type": "quorum"},
    "jobs": {"x-max-priority": 5, "x-dead-letter-exchange": "dead", "x-message-ttl": DAY_MS},
    "retry": {"x-dead-letter-exchange": "dead", "x-expires": DAY_MS, "x-max-length": 1},
}


@contextmanager
def channel_at(site: Site) -> Iterator[Any]:
    parameters = pika.URLParameters(site.node.amqp_url(vhost=site.namespace) + "?heartbeat=0")
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def send(channel: Any, exchange: str, key: str, body: bytes, **properties: object) -> None:
    channel.basic_publish(exchange, key, body, pika.BasicProperties(**properties))


def take(channel: Any, queue: str, rejects: bool = False) -> tuple[bytes, Any]:
    """Wait for the next message, and return its body and headers."""
    got: list[Any] = []

    def has_come() -> bool:
        got[:] = channel.basic_get(queue)
        return got[0] is not None

    wait_for(has_come)
    if rejects:
        channel.basic_reject(got[0].delivery_tag, requeue=False)
    else:
        channel.basic_ack(got[0].delivery_tag)
    return got[2], got[1].headers


def streams(site: Site) -> set[str]:
    return {each["name"] for each in site.ask("stream ls")}


def declare(site: Site) -> None:
    with channel_at(site) as channel:
        for name, (kind, settings) in EXCHANGES.items():
            channel.exchange_declare(name, kind, durable=True, arguments=settings)
        for name, arguments in QUEUES.items():
            channel.queue_declare(name, durable=True, arguments=arguments)
        channel.exchange_bind("inner", "orders", "order.#")
        channel.exchange_bind("amq.fanout", ODD, ODD, {"x-match": "all", ODD: 1})
        for source in "inner", "later", "amq.fanout":
            channel.queue_bind("jobs", source)
        channel.queue_bind("failed", "dead")


def fill(site: Site, body: bytes = b"usual") -> None:
    with channel_at(site) as channel:
        send(channel, "orders", "order.paid", body, headers=HEADERS, expiration=str(DAY_MS))
        send(channel, "orders", "order.paid", b"urgent", priority=4)


def has_the_messages(site: Site, body: bytes = b"usual") -> None:
    with channel_at(site) as channel:
        assert take(channel, "jobs")[0] == b"urgent"
        assert take(channel, "jobs", rejects=True) == (body, HEADERS)
        letter, headers = take(channel, "failed")
        assert letter == body and headers["x-death"][0]["original-expiration"] == str(DAY_MS)


def routes(site: Site) -> None:
    """All routes work without a declare, and the declares then change nothing."""
    with channel_at(site) as channel:
        for exchange, key, headers, queue in (
            ("orders", "order.new", {}, "jobs"),
            ("orders", "unknown", {}, "failed"),
            (ODD, "odd", {ODD: 1}, "jobs"),
            ("later", "delayed", {"x-delay": 1}, "jobs"),
        ):
            send(channel, exchange, key, key.encode(), headers=headers)
            assert take(channel, queue)[0] == key.encode()
        send(channel, "", "retry", b"maxlen")
        send(channel, "", "retry", b"expired", expiration="1")
        for reason in "maxlen", "expired":
            body, death = take(channel, "failed")
            assert (body.decode(), death["x-first-death-reason"]) == (reason, reason)
    before = site.do("stream plan")
    declare(site)
    assert site.do("stream plan") == before
