"""Rows for scale.py, like those of many_things.py: groups whose waiting messages cannot simply be
delivered in order, streams that remove acknowledged records, and tables."""
import functools
import itertools
import random
from collections.abc import Callable, Iterable

import plain_clients as plain
from many_things import PAYLOAD, Node, Steps, delivery
from plain_clients import Message, Native

HOUR_MS = 3_600_000
STREAM, GROUP, KEYED = 1, 2, 2  # the kinds of Ensure, and a group's mode
ACKED, INTEREST = 1, 2  # retentions


def publish_all(node: Node, records: Iterable[Message], stream: str = "busy") -> None:
    rest = iter(records)
    while batch := list(itertools.islice(rest, 100)):
        node.link.call(plain.PUBLISH, {1: stream, 2: {1: batch}})


def member_of(node: Node, spec: Message) -> Native:
    node.link.call(plain.ENSURE, {1: GROUP, 2: "busy", 3: "work", 7: spec})
    return node.join(node.native(), "busy", "work")


def settle(member: Native, count: int, is_delayed: Callable[[int], bool]) -> None:
    """Takes so many messages. Delays some of them for an hour, and finishes the others."""
    while count:
        channel, got = delivery(member)
        offsets = range(got[1], got[2] + 1)
        member.send(plain.ACK, {
            1: [{1: n, 2: n} for n in offsets if not is_delayed(n)],
            3: [{1: {1: n, 2: n}, 2: HOUR_MS + n} for n in offsets if is_delayed(n)]}, channel)
        count -= len(offsets)


def priorities(levels: int, weights: list[int], node: Node, ranges: list[range]) -> Steps:
    """The member holds one message at a time, so the others keep waiting."""
    def record() -> Message:
        return {1: PAYLOAD, 13: chance.randrange(levels)}

    def step() -> None:
        publish_all(node, [record()])
        settle(member, 1, lambda _: False)

    chance, member = random.Random(1), member_of(node, {2: 1, 130: 1, 131: weights})
    for numbers in ranges:
        publish_all(node, (record() for _ in numbers))
        yield step


def holes(node: Node, ranges: list[range]) -> Steps:
    """Every second message is delayed, so the finished ones form many ranges."""
    member = member_of(node, {4: 100_000})
    for numbers in ranges:
        for _ in numbers[::50]:
            node.publish(count=100)
            settle(member, 100, lambda offset: offset % 2 == 0)
        yield lambda: node.pass_record(member)


def blocked_keys(node: Node, ranges: list[range]) -> Steps:
    """Each key has a delayed message, and a second message behind it."""
    def step() -> None:
        publish_all(node, [{1: PAYLOAD, 3: "free"}])
        settle(member, 1, lambda _: False)

    member = member_of(node, {1: KEYED, 4: 100_000})
    for numbers in ranges:
        records = [{1: PAYLOAD, 3: f"k{number}"} for number in numbers]
        for first in range(0, len(records), 100):
            publish_all(node, records[first:first + 100])
            settle(member, len(records[first:first + 100]), lambda _: True)
        publish_all(node, records)
        yield step


def paced_groups(node: Node, ranges: list[range]) -> Steps:
    """Each group has a member and a backlog, but may deliver only once in an hour."""
    member, link = node.join(node.native(), "busy", "work"), node.native()
    node.publish("idle", 100)
    for numbers in ranges:
        node.link.call_all(plain.ENSURE, [
            {1: GROUP, 2: "idle", 3: f"g{n}", 7: {132: 1, 133: HOUR_MS}} for n in numbers])
        for number in numbers:
            node.join(link, "idle", f"g{number}", number + 1)
        yield lambda: node.pass_record(member)


def filtered_groups(retention: int, node: Node, ranges: list[range]) -> Steps:
    """Each group has a member, and a filter of its own. A record goes when it is acknowledged."""
    def step(count: int) -> None:
        publish_all(node, [{1: PAYLOAD, 3: f"job.new.{chance.randrange(count)}"}], "jobs")
        channel, offsets = delivery(link)
        link.call(plain.ACK, {1: offsets, 4: 1}, channel)  # waits for the log

    chance, link = random.Random(1), node.native()
    node.link.call(plain.ENSURE, {1: STREAM, 2: "jobs", 6: {8: retention, 21: 1}})
    for numbers in ranges:
        node.link.call_all(plain.ENSURE, [
            {1: GROUP, 2: "jobs", 3: f"g{n}", 7: {61: f"job.*.{n}"}} for n in numbers])
        for number in numbers:
            node.join(link, "jobs", f"g{number}", number + 1)
        yield functools.partial(step, numbers.stop)


def table_keys(node: Node, ranges: list[range]) -> Steps:
    """Each key expires at another time. In a step, one key is set and another is read."""
    def record(number: int) -> Message:
        return {1: PAYLOAD, 3: f"k{number}", 9: HOUR_MS + chance.randrange(HOUR_MS)}

    def step(count: int) -> None:
        publish_all(node, [record(chance.randrange(count))], "table")
        node.link.call(plain.READ, {1: "table", 8: f"k{chance.randrange(count)}", 9: 1})

    chance = random.Random(1)
    node.link.call(plain.ENSURE, {1: STREAM, 2: "table", 6: {16: 1, 17: 1}})
    for numbers in ranges:
        publish_all(node, map(record, numbers), "table")
        yield functools.partial(step, numbers.stop)


THINGS: dict[str, tuple[str, int, str, Callable[[Node, list[range]], Steps]]] = {
    "priorities": ("waiting messages with 256 priorities", 2000, "nats",
                   functools.partial(priorities, 256, [])),
    "weights": ("waiting messages with 8 weighted priorities", 2000, "nats",
                functools.partial(priorities, 8, list(range(1, 9)))),
    "holes": ("delayed messages between finished ones", 900, "nats", holes),
    "blocked": ("blocked keys of the group", 400, "nats", blocked_keys),
    "paced": ("groups that wait for their rate", 20, "nats", paced_groups),
    "queue-filters": ("filtered groups of the work queue", 50, "nats",
                      functools.partial(filtered_groups, ACKED)),
    "interest-filters": ("filtered groups of the interest stream", 50, "nats",
                         functools.partial(filtered_groups, INTEREST)),
    "table": ("keys of the table, with TTLs", 2000, "nats", table_keys),
}
