"""Rows for scale.py, like those of many_things.py: Kafka's groups in a topic of many partitions,
and an AMQP exchange with many queues."""
import contextlib
import sys
from collections.abc import Callable

import pika  # type: ignore[import]
import plain_clients as plain
from gateways import Gateway
from kafka.protocol import admin, commit  # type: ignore[import]
from many_things import PAYLOAD, Node, Steps, stored
from settings import Settings

GROUPS, MESSAGES = 20, 20
PARTITIONS = 100, 1_000
DELETED_GROUPS = 200, 2_000


def listed_groups(node: Node, ranges: list[range]) -> Steps:
    def step() -> None:
        link.call(admin.ListGroupsRequest[0]())
        link.call(admin.DescribeGroupsRequest[0](["g0"]))

    link = node.keep(plain.Kafka(node.gateway_port()))
    node.topic("wide", ranges[-1].stop)
    for numbers in ranges:
        for group in range(GROUPS):
            stored(link.call(commit.OffsetCommitRequest[2](
                f"g{group}", -1, "", -1, [("wide", [(each, 0, "") for each in numbers])])))
        yield step


def delete_groups(link: plain.Kafka, groups: list[str]) -> None:
    answer = link.call(admin.DeleteGroupsRequest[0](groups))
    if any(error for _, error in answer.results):
        sys.exit(f"the server refuses: {answer}")


def groups_deleted_together(settings: Settings, count: int) -> dict[str, float]:
    """A row for ageing.py. Each group has one position, and one request deletes all groups."""
    groups = [f"g{number}" for number in range(count)]
    with (Gateway(settings, settings.programs, "kafka") as node,
          contextlib.closing(plain.Kafka(int(node.address().split(":")[-1]))) as link):
        link.call(admin.CreateTopicsRequest[2]([("one", 1, 1, [], [])], 30_000, False))
        for group in groups:
            stored(link.call(commit.OffsetCommitRequest[2](
                group, -1, "", -1, [("one", [(0, 0, "")])])))
        before = node.cpu_seconds()
        delete_groups(link, groups)
        return {"processor µs a group": (node.cpu_seconds() - before) / count * 1e6}


def short_lived_groups(settings: Settings, partitions: int) -> dict[str, float]:
    """A row for ageing.py. Each group has a position in all partitions."""
    def cost(step: Callable[[str], None]) -> float:
        before = node.cpu_seconds()
        for group in range(GROUPS):
            step(f"g{group}")
        return (node.cpu_seconds() - before) / GROUPS / partitions * 1e6

    def commit_all(group: str) -> None:
        stored(link.call(commit.OffsetCommitRequest[2](
            group, -1, "", -1, [("wide", [(each, 0, "") for each in range(partitions)])])))

    def delete(group: str) -> None:
        delete_groups(link, [group])

    with (Gateway(settings, settings.programs, "kafka") as node,
          contextlib.closing(plain.Kafka(int(node.address().split(":")[-1]))) as link):
        link.call(admin.CreateTopicsRequest[2]([("wide", partitions, 1, [], [])], 30_000, False))
        return {"first commit, processor µs a partition": cost(commit_all),
                "second commit, processor µs a partition": cost(commit_all),
                "DeleteGroups, processor µs a partition": cost(delete)}


def fanout(node: Node, ranges: list[range]) -> Steps:
    """The work of a step grows with the queues: each queue gets a copy of each message."""
    def step() -> None:
        for _ in range(MESSAGES):
            channel.basic_publish("amq.fanout", "", PAYLOAD)
        channel.tx_commit()

    address = pika.ConnectionParameters("127.0.0.1", node.gateway_port(), heartbeat=0)
    channel = node.cleanup.enter_context(pika.BlockingConnection(address)).channel()
    channel.tx_select()
    for numbers in ranges:
        for number in numbers:
            channel.queue_declare(f"q{number}", durable=True)
            channel.queue_bind(f"q{number}", "amq.fanout")
        yield step


THINGS = {
    "kafka-list": (f"partitions of {GROUPS} listed Kafka groups", 10, "kafka", listed_groups),
    "fanout": (f"AMQP queues that each get {MESSAGES} messages", 5, "amqp", fanout),
}
