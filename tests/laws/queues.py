"""queues: AMQP's queues and routes, while days pass between all kinds of maintenance.

They are declared only once. Each drawn stream is bound, so `bindings` meets all other settings.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from . import refusals, uses
from .gateways import amqp, amqp_publish
from .rows import HOUR_MS
from .verdict import Law, eventually, expect, require
from .world import DAY_S, RETURN_S, World

RELAY = "_amqp.relay"
EXCHANGES = {
    "outer": ("topic", {}),
    "inner": ("direct", {}),
    "delaying": ("x-delayed-message", {"x-delayed-type": "direct"}),
}
DEAD = {"x-dead-letter-exchange": "outer", "x-dead-letter-routing-key": "q.dead"}
QUEUES: dict[str, dict[str, object]] = {
    "q.dead": {"x-queue-type": "quorum"},
    "q.urgent": {"x-max-priority": 255},
    "q.short": {"x-max-length": 1, **DEAD},
    "q.waiting": {"x-message-ttl": 84 * HOUR_MS, **DEAD},
    "q.unused": {"x-expires": 36 * HOUR_MS},
}
NUMBERS = count(1)


@dataclass
class Sent:
    """A request without an answer is repeated, so a message may be there twice."""

    urgent: list[str] = field(default_factory=list)
    due_ms: dict[str, float] = field(default_factory=dict)  # when each message reaches q.dead


def call(world: World, work: Callable[[Any], object]) -> None:
    def attempt() -> None:
        with amqp(world.nodes[next(NUMBERS) % len(world.nodes)]) as channel:
            work(channel)

    eventually(attempt)


def bind(turn: uses.Turn) -> None:
    name = turn.view.name
    turn.world.machine.note(f"AMQP: queue.bind {name} inner {name}.eu.a")
    call(turn.world, lambda channel: channel.queue_bind(name, "inner", f"{name}.eu.a"))
    turn.view.spec.put({"bindings": f"inner {name}.eu.a"})


def publish_through_amqp(turn: uses.Turn) -> None:
    record = {"key": f"{turn.view.name}.eu.a", "payload": "routed"}
    with_header = record | {"payload": "x" * 100}
    if not any(refusals.of_publish(turn.view, [with_header], has_fence=False)):
        turn.world.machine.note(f"AMQP: basic.publish outer {record}")
        with amqp(turn.node) as channel:
            amqp_publish(channel, "outer", record["key"], record["payload"])
        turn.view.add(record)


def begin(world: World) -> Sent:
    def declare(channel: Any) -> None:
        for name, (kind, settings) in EXCHANGES.items():
            channel.exchange_declare(name, kind, durable=True, arguments=settings)
        channel.exchange_bind("inner", "outer", "#")
        for name, arguments in QUEUES.items():
            channel.queue_declare(name, durable=True, arguments=arguments)
            channel.queue_bind(name, "inner", name)
        channel.queue_bind("q.dead", "delaying", "q.dead")
        channel.queue_declare("q.transient")
        amqp_publish(channel, "", "q.transient", "it may be left behind")
        amqp_publish(channel, "outer", "q.waiting", "36", expiration=str(36 * HOUR_MS))
        amqp_publish(channel, "delaying", "q.dead", "60", headers={"x-delay": 60 * HOUR_MS})
        amqp_publish(channel, "outer", "q.waiting", "84")

    with world.checking(Law.SUCCESS, "declare", "queues"):
        call(world, declare)
    uses.use_all(world, 1, bind)
    return Sent([], {str(h): world.machine.now_ms() + h * HOUR_MS for h in (36, 60, 84)})


def end_idling(world: World, sent: Sent) -> None:
    """Without any database, a cluster knows a stream's time only from its last entry."""
    if sent.due_ms:
        with world.checking(Law.SUCCESS, "publish", "queues"):
            call(world, lambda channel: amqp_publish(channel, "outer", "q.waiting", "next"))


def judge(world: World, sent: Sent, step: str) -> None:
    """Routing and dead letters still work. Messages expire on their day."""
    if not sent.due_ms:  # the level has no queues yet
        return
    job = f"job {len(sent.urgent)}"
    sent.urgent.append(job)
    sent.due_ms[job] = 0

    def publish(channel: Any) -> None:
        amqp_publish(channel, "outer", "q.urgent", job, priority=len(sent.urgent))
        for body in job, "next":
            amqp_publish(channel, "outer", "q.short", body)

    def check() -> None:
        dead = {each["payload"] for each in world.node.get("streams/q.dead/records")} - {"next"}
        past = {name for name, due_ms in sent.due_ms.items() if due_ms <= world.machine.now_ms()}
        require(dead <= past, f"{sorted(dead - past)} are dead letters too early")
        expect(dead == past, f"the dead letters {sorted(past - dead)} do not come")

    with world.checking(Law.MAINTENANCE, step, "queues"):
        call(world, publish)
        eventually(check)


def finish(world: World, sent: Sent) -> None:
    """The later a job has come, the more urgent it is."""
    order: dict[str, None] = {}

    def work(channel: Any) -> None:
        while (got := channel.basic_get("q.urgent"))[0]:
            order[got[2].decode()] = None
            channel.basic_ack(got[0].delivery_tag)
        expect(len(order) >= len(sent.urgent), f"of {sent.urgent}, only {[*order]} come")

    def has_ended() -> None:
        names = [stream["name"] for stream in world.node.get("streams")]
        expect("q.unused" not in names, "an unused queue does not end")

    with world.checking(Law.MAINTENANCE, "priorities", "queues"):
        call(world, work)
        require([*order] == sent.urgent[::-1], f"the jobs come in the order {[*order]}")
    uses.use_all(world, 1, publish_through_amqp)
    with world.checking(Law.GONE, "a queue is unused", "queues"):
        eventually(
            has_ended, lambda: world.skip(2 * DAY_S), calm_s=RETURN_S * (world.setup.nodes > 1)
        )
