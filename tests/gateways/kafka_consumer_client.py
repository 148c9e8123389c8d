"""Consumers of the newest librdkafka, with group.protocol=consumer.

kafka_consumer_test.py runs this with that library's Python: kafka_consumer_client.py ADDRESS
"""

import sys
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, Producer  # type: ignore[import]
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic  # type: ignore[import]

BROKER = {"bootstrap.servers": sys.argv[1]}
owners: dict[tuple[str, int], Any] = {}
running: list[Any] = []
seen: list[bytes] = []


def start(topic: str, **more: str) -> Any:
    def assigned(consumer: Any, partitions: list[Any]) -> None:
        for each in partitions:
            assert owners.setdefault((each.topic, each.partition), consumer) is consumer

    def revoked(_: Any, partitions: list[Any]) -> None:
        for each in partitions:
            del owners[each.topic, each.partition]

    def lost(_: Any, partitions: list[Any]) -> None:
        raise AssertionError(f"lost {partitions}")

    settings = {"group.id": "real", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    settings |= {"enable.auto.commit": "false", "fetch.wait.max.ms": "50"}
    running.append(Consumer(BROKER | settings | {k.replace("_", "."): v for k, v in more.items()}))
    running[-1].subscribe([topic], on_assign=assigned, on_revoke=revoked, on_lost=lost)
    return running[-1]


def stop(consumer: Any) -> None:
    running.remove(consumer)
    consumer.close()


def work_until(*shares: int, and_: Callable[[], bool] = lambda: True) -> None:
    """Consume until the consumers have these numbers of partitions."""
    until = time.monotonic() + 60
    while tuple(list(owners.values()).count(each) for each in running) != shares or not and_():
        if time.monotonic() > until:
            raise TimeoutError((shares, owners, seen))
        for consumer in running:
            record = consumer.poll(0.02)
            if record and not record.error():
                seen.append(record.value())
                assert not consumer.commit(record, asynchronous=False)[0].error


def produce(topic: str, partitions: int, *shares: int) -> None:
    count = len(seen) + partitions
    producer = Producer(BROKER)
    for i in range(partitions):
        producer.produce(topic, f"{count} {i}", partition=i)
    assert producer.flush(60) == 0
    work_until(*shares, and_=lambda: len(seen) >= count)


admin = AdminClient(BROKER)
admin.create_topics([NewTopic("real-1", 4)])["real-1"].result()
first = start(r"^real-\d")
produce("real-1", 4, 4)
second = start(r"^real-\d", group_instance_id="pod")
produce("real-1", 4, 2, 2)
admin.create_partitions([NewPartitions("real-1", 6)])["real-1"].result()
admin.create_topics([NewTopic("real-2", 2)])["real-2"].result()
produce("real-1", 6, 4, 4)
produce("real-2", 2, 4, 4)

group = admin.describe_consumer_groups(["real"])["real"].result()
assert (group.type.name, group.partition_assignor) == ("CONSUMER", "uniform")
assert [len(each.assignment.topic_partitions) for each in group.members] == [4, 4]
listed = {each.group_id: each.type.name for each in admin.list_consumer_groups().result().valid}
assert listed["real"] == "CONSUMER"

kept = {key for key, owner in owners.items() if owner is second}
stop(second)
second = start(r"^real-\d", group_instance_id="pod")
produce("real-1", 6, 4, 4)
assert kept == {key for key, owner in owners.items() if owner is second}
admin.delete_topics(["real-2"])["real-2"].result()
work_until(3, 3)
stop(first)
produce("real-1", 6, 6)
stop(second)
assert len(seen) == len(set(seen)) == 28, seen


def settle(*shares: int) -> None:
    work_until(*shares)  # a classic member cannot commit during a rebalance
    produce("rolled", 6, *shares)


# A rolling deploy, and back. In the first group, the static member still holds all partitions.
admin.create_topics([NewTopic("rolled", 6)])["rolled"].result()
for strategy in "range", "cooperative-sticky":
    classic = {"group_protocol": "classic", "partition_assignment_strategy": strategy}
    first = start("rolled", group_id="rolled", heartbeat_interval_ms="100", **classic)
    settle(6)
    second = start("rolled", group_id="rolled")
    settle(3, 3)
    stop(second)
    settle(6)
    stop(first)
assert len(seen) == len(set(seen)) == 64, seen
